//! `millstream retire`, and a new pipeline that replaces its predecessor.

use millstream_engine::config::Config;
use millstream_engine::pipeline::{self, RunOptions};
use millstream_engine::reason::StopReason;
use millstream_tests::doris::{Fault, Knob, Op, TxnState};
use millstream_tests::rig::PATIENCE;

use super::{Claims as _, shared_cluster};

#[test]
fn a_retired_pipeline_that_wakes_up_commits_nothing() {
    let Some(rig) = shared_cluster() else { return };
    let (first, second) = (rig.pipeline("gone_a"), rig.pipeline("gone_b"));
    let mut engine = first.spawn();
    engine.wait_until("its rows", || rig.ods_rows("t").len() == 2);
    // The engine is suspended after its checkpoint, while it tries to commit.
    rig.sim().set(Knob::always(Fault::NotMaster { op: Op::Commit, text: None }));
    rig.server.sql("INSERT INTO gone_a.t VALUES (3, 'late')");
    engine.wait_until("a commit", || rig.sim().knobs_fired() > 0);
    engine.signal("STOP").unwrap();

    second.command(&["retire", "nobody"]).expect(2, &["no pipeline \"nobody\"", "\"gone_a\""]);
    second.command(&["retire", "gone_a"]).expect(0, &["is retired, with 1 claim"]);
    rig.sim().clear_knobs();
    assert!(rig.sim().transactions("ods").iter().all(|txn| txn.state != TxnState::PreCommitted));
    second.try_run(&second.with("[sink]", "on_existing = \"truncate\"")).expect(0, &[]);
    rig.server.sql("TRUNCATE gone_a.t; INSERT INTO gone_a.t VALUES (4, 'later')");
    engine.signal("CONT").unwrap();
    engine.finish(PATIENCE).expect(3, &["E0308"]);
    first.try_run(&first.config).expect(2, &["this pipeline was retired"]);

    // A full resync needs a new claim.
    first.command(&["resync", "--all", "--truncate"]).expect(0, &[]);
    first.try_run(&first.config).expect(2, &["belongs to pipeline \"gone_b\""]);
    assert_eq!(rig.ods_rows("t"), ["1 gone_b", "2 gone_b"]);
    first.command(&["retire", "gone_b"]).expect(0, &[]);
    first.run();
    assert_eq!(rig.ods_rows("t"), ["4 later"]);
}

#[test]
fn retire_prints_no_statement_for_a_table_that_another_pipeline_uses() {
    let Some(rig) = shared_cluster() else { return };
    let first = rig.pipeline("tidy_a");
    let mut second = rig.pipeline("tidy_b");
    second.config = second.config.replace("ods.", "ods.other_");
    first.run();
    second.run();

    let dropped = |name| {
        let output = first.command(&["retire", name]).stdout;
        let statements = Vec::from_iter(output.lines().filter(|line| line.starts_with("DROP TABLE")));
        for statement in &statements {
            rig.sql(statement.trim_end_matches(';')).unwrap();
        }
        statements.len()
    };
    assert_eq!(dropped("tidy_a"), 1, "only its marker table");
    second.run();
    assert_eq!(dropped("tidy_b"), 2);
    assert_eq!(rig.sim().tables("ods"), ["other_t", "t"]);
}

#[test(quick)]
fn a_new_pipeline_retires_its_predecessor_only_if_it_may_start() {
    let Some(rig) = shared_cluster() else { return };
    let (old, new) = (rig.pipeline("heir"), rig.pipeline_on(rig.server.leased(), "heir"));
    let mut engine = old.spawn();
    engine.wait_until("its rows", || rig.ods_rows("t").len() == 2);
    // `pipeline::run` skips the preflight checks, so startup itself must detect the old pipeline's rows.
    let text = new.config.replace("\"state\"", &format!("{:?}", new.home.path().join("state")));
    let config = Config::parse("heir.toml".as_ref(), &text, &|_| None).unwrap();
    let error = rig.runtime.block_on(Box::pin(pipeline::run(&config, &RunOptions::default()))).unwrap_err();
    assert_eq!(error.reason(), Some(StopReason::Claimed), "{error}");
    rig.server.sql("INSERT INTO heir.t VALUES (3, 'old')");
    engine.wait_until("a new row", || rig.ods_rows("t").len() == 3);
    drop(engine);
    let error = rig.runtime.block_on(Box::pin(pipeline::run(&config, &RunOptions::default()))).unwrap_err();
    assert_eq!(error.reason(), Some(StopReason::TargetHasRows), "{error}");

    new.try_run(&new.with("[sink]", "on_existing = \"truncate\"")).expect(0, &["retiring an earlier pipeline"]);
    rig.server.sql("DELETE FROM heir.t WHERE id = 1");
    old.try_run(&old.config).expect(2, &["E0308"]);
    assert_eq!((rig.ods_rows("t").len(), rig.claims("t")), (3, vec!["heir owned".into(), "heir retired".into()]));
}
