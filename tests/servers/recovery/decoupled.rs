//! Doris in compute-storage decoupled mode (`docs/sink-doris.md`).

use millstream_tests::doris::{Fault, Knob, LostAt, Op, Profile, SimOptions};
use millstream_tests::rig::Rig;
use millstream_tests::server::{self, Flavor};

use super::two_tables::Recovery as _;

/// A cluster that rejects a label after two failed attempts.
fn decoupled() -> Option<Rig> {
    let mut options = SimOptions::profile(Profile::Cloud);
    options.limits.aborts_per_label = 2;
    let rig = Rig::create_with(server::lease_of(Flavor::Mariadb1011)?, server::database(), "DO 0", options)?;
    rig.create_tables(&["a", "b"]);
    Some(rig)
}

#[test]
fn the_default_is_labels_unless_the_pipeline_has_run_without_them() {
    for (first, expected) in [("", "deduplicated by label"), ("delivery = 'exactly-once'", "with two-phase commit")] {
        let Some(mut rig) = decoupled() else { return };
        rig.expect("check", 0, "\"label\" is the default");
        (rig.upserts, rig.sink) = (false, first.to_owned());
        rig.run_well();
        rig.sink.clear();
        rig.expect("check", 0, expected);
        rig.run().expect(0, &[expected]);
    }
}

#[test]
fn a_used_up_label_is_replaced_and_each_row_arrives_once() {
    let Some(mut rig) = decoupled() else { return };
    rig.merge_shards();
    rig.create_tables(&["shard_1", "shard_2"]);
    rig.flush = "{ interval = '200ms', bytes = '64KiB', concurrency = 4 }".to_owned();
    rig.go_live();
    for (from, is_killed) in [(100, false), (200, true)] {
        let message = "[CANCELLED]failed to put object: code=503".to_owned();
        rig.launch();
        for target in ["$db.a", "$db.merged"] {
            rig.fault(target, Fault::LoadFails { message: message.clone() });
        }
        let insert = |table| format!("INSERT INTO {table} SELECT {from} + seq, 0, REPEAT('x', 9000) FROM seq_1_to_20;");
        rig.source_sql(&format!("BEGIN; {} COMMIT", ["a", "b", "shard_1", "shard_2"].map(insert).concat()));
        rig.logs("its rows are read from the source again");
        if is_killed {
            rig.kill();
        }
        rig.clear_faults();
        if is_killed {
            rig.launch();
        }
        rig.assert_exact_after_wait(&["a", "b"]);
        rig.catch_up(&[]);
    }
    assert_eq!([&rig.up, &rig.log].map(|database| rig.row_count(database, "merged")), [84; 2]);
}

#[test]
fn a_suspended_group_and_incomplete_replies_need_no_person() {
    let Some(mut rig) = decoupled() else { return };
    rig.run_well();
    for sink in ["", "compute_group = 'default_compute_group'\nredirect_policy = 'direct'"] {
        rig.sink = sink.to_owned();
        for fault in [Fault::Suspended, Fault::NoJobStatus, Fault::HalfWrittenLabel] {
            rig.sim().set(Knob::always(fault));
        }
        rig.sim().set(Knob::once(Fault::ReplyLost { op: Op::Load, state: LostAt::Visible }).table(&rig.log));
        rig.write(&["a"]);
        rig.run_well();
    }
    rig.assert_tables_exact(&["a"]);
    assert!(rig.sim().requests().iter().any(|it| it.header("redirect-policy") == Some("direct")));
}

#[test]
fn the_printed_grants_are_enough_and_follow_a_misspelled_route() {
    let Some(mut rig) = decoupled() else { return };
    rig.sim().sql(&format!("CREATE USER 'few' IDENTIFIED BY '{}'", rig.cluster.password)).unwrap();
    rig.edits.push((format!("user = \"{}\"", rig.cluster.user), "user = 'few'".to_owned()));
    (rig.upserts, rig.appends) = (false, false);
    rig.routes = "[[route]]\nmatch = '$db.*'\nto = 'order.{table}'\n".to_owned();
    let mut grants = Vec::new();
    while let Some(output) = Some(rig.run()).filter(|output| !output.exit.success()) {
        let grant = output.stderr.rsplit_once("GRANT ").and_then(|(_, rest)| rest.split_once(" TO 'few'"));
        let grant = format!("GRANT {} TO 'few'", grant.unwrap_or_else(|| panic!("{output:?}")).0);
        assert!(!grants.contains(&grant), "{output:?}");
        if grant.contains("VAULT") {
            rig.expect("check", 0, "may use no storage vault");
        }
        rig.sim().sql(&grant).unwrap();
        grants.push(grant);
    }
    millstream_tests::rig::assert_says(&grants.concat(), &["COMPUTE GROUP", "internal.`order`.*", "STORAGE VAULT"]);
    assert!(!rig.expect("check", 0, "OK").contains("may use no"));
    rig.begin_anew();
    // With sink.be, no load passes the FE, which would ask for the compute group.
    rig.sink = format!("be = ['http://{}']", rig.sim().be_addrs()[0]);
    rig.routes = rig.routes.replace("{table}", "new_{table}");
    rig.sim().sql("REVOKE USAGE_PRIV ON COMPUTE GROUP 'default_compute_group' FROM 'few'").unwrap();
    rig.expect("check", 0, "may use no compute group, so it cannot run queries");
    rig.routes = rig.routes.replace("$db.*", "typo.*");
    rig.expect("check", 2, "no captured table matches \"typo.*\". If that is a mistake");
}
