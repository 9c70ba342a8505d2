//! `millstream retire`, and a new pipeline that replaces its predecessor.

use millstream_tests::doris::{Fault, Knob, Op, TxnState};
use millstream_tests::rig::PATIENCE;

use super::{Site, expect};
use millstream_engine::config::Config;
use millstream_engine::pipeline::{self, RunOptions};
use millstream_engine::reason::StopReason;

#[test]
fn a_retired_pipeline_that_wakes_up_commits_nothing() {
    let Some(site) = Site::new() else { return };
    let (first, second) = (site.pipeline("gone_a"), site.pipeline("gone_b"));
    let mut engine = first.spawn();
    engine.wait_until("its rows", || site.rows("t").len() == 2);
    // The engine is suspended after its checkpoint, while it tries to commit.
    site.sim().set(Knob::always(Fault::NotMaster { op: Op::Commit, text: None }));
    site.server.sql("INSERT INTO gone_a.t VALUES (3, 'late')");
    engine.wait_until("a commit", || site.sim().knobs_fired() > 0);
    engine.signal("STOP").unwrap();

    expect(second.command(&["retire", "nobody"]), 2, &["no pipeline \"nobody\"", "\"gone_a\""]);
    expect(second.command(&["retire", "gone_a"]), 0, &["is retired, with 1 claim"]);
    site.sim().clear_knobs();
    assert!(site.sim().transactions("ods").iter().all(|txn| txn.state != TxnState::PreCommitted));
    expect(second.try_run(&second.with("[sink]", "on_existing = \"truncate\"")), 0, &[]);
    site.server.sql("TRUNCATE gone_a.t; INSERT INTO gone_a.t VALUES (4, 'later')");
    engine.signal("CONT").unwrap();
    expect(engine.finish(PATIENCE), 3, &["E0308"]);
    expect(first.try_run(&first.config), 2, &["this pipeline was retired"]);

    // A full resync needs a new claim.
    expect(first.command(&["resync", "--all", "--truncate"]), 0, &[]);
    expect(first.try_run(&first.config), 2, &["belongs to pipeline \"gone_b\""]);
    assert_eq!(site.rows("t"), ["1 gone_b", "2 gone_b"]);
    expect(first.command(&["retire", "gone_b"]), 0, &[]);
    first.run();
    assert_eq!(site.rows("t"), ["4 later"]);
}

#[test]
fn a_new_pipeline_retires_its_predecessor_only_if_it_may_start() {
    let Some(site) = Site::new() else { return };
    let (old, new) = (site.pipeline("heir"), site.pipeline_on(site.server, "heir"));
    let mut engine = old.spawn();
    engine.wait_until("its rows", || site.rows("t").len() == 2);
    // `pipeline::run` skips the preflight checks, so startup itself must detect the old pipeline's rows.
    let text = new.config.replace("\"state\"", &format!("{:?}", new.home.path().join("state")));
    let config = Config::parse("heir.toml".as_ref(), &text, &|_| None).unwrap();
    let error = site.rig.runtime.block_on(Box::pin(pipeline::run(&config, &RunOptions::default()))).unwrap_err();
    assert_eq!(error.reason(), Some(StopReason::Claimed), "{error}");
    site.server.sql("INSERT INTO heir.t VALUES (3, 'old')");
    engine.wait_until("a new row", || site.rows("t").len() == 3);
    drop(engine);
    let error = site.rig.runtime.block_on(Box::pin(pipeline::run(&config, &RunOptions::default()))).unwrap_err();
    assert_eq!(error.reason(), Some(StopReason::TargetHasRows), "{error}");

    expect(new.try_run(&new.with("[sink]", "on_existing = \"truncate\"")), 0, &["retiring an earlier pipeline"]);
    site.server.sql("DELETE FROM heir.t WHERE id = 1");
    expect(old.try_run(&old.config), 2, &["E0308"]);
    assert_eq!((site.rows("t").len(), site.claims("t")), (3, vec!["heir owned".into(), "heir retired".into()]));
}
