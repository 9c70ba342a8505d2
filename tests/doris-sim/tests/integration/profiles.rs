//! Differences between releases.

use crate::client::*;
use crate::faults::{ROW, redirect};
use millstream_doris_sim::{Profile, SimOptions};
use std::time::Duration;

/// Summarizes the client-visible behaviour of each Doris release in one line, and checks these lines.
#[test]
async fn visible_behaviour_differs_by_release() {
    let mut seen = Vec::new();
    for profile in Profile::ALL {
        let sim = start_with(SimOptions { password: "p".into(), ..SimOptions::profile(profile) }).await;
        tables(&sim);
        let be = sim.be_addrs()[0].to_string();
        let to = redirect(&sim).await.header("location").replace(&be, "BE");
        let two = [("label", "L"), ("two_phase_commit", "true")];
        let r = load(&sim, "d.a", &two, ROW).await;
        let fields = [("ReceiveDataTimeMs", "receive"), ("FirstErrorMsg", "first")];
        let bad = load(&sim, "d.a", &[("label", "bad")], "{\"k\":null}\n").await;
        let more: Vec<&str> = fields.iter().filter(|(n, _)| bad.json().get(n).is_some()).map(|(_, s)| *s).collect();
        let again = load(&sim, "d.a", &two, ROW)
            .await
            .field("Message")
            .replace(&format!("txn [{}]", r.field("TxnId")), "txn [N]");
        let missing = finish(&sim, "d", "7", "commit").await.1;
        let by_label = [("label", "L"), ("txn_operation", "abort")];
        let by_label = second_phase(&sim, "d", &by_label).await.unwrap().field("status");
        let upsert = load(&sim, "d.u", &[("label", "u"), ("columns", U), two[1]], &line(1, "a", 1, false)).await;
        let lines = [("read_json_by_line", ""), ("strip_outer_array", "")];
        let by_line = load(&sim, "d.a", &lines, &ROW.repeat(2)).await.field("NumberTotalRows");
        let config = sim.sql("ADMIN SHOW FRONTEND CONFIG LIKE 'max_running_txn_num_per_db'").unwrap();
        let running = config[0][1].clone().unwrap();
        seen.push(format!(
            "{profile:?}: {to} | {} | {again} | {missing} | abort by label {by_label} | two phases on merge-on-write {} | \
             rows without a JSON header {by_line} | running {running}",
            more.join(" "),
            upsert.field("Status"),
        ));
    }
    let used = "Label [L] has already been used, relate to txn [N]";
    let err = "TStatus: errCode = 2, detailMessage =";
    let open = ", status [PRECOMMITTED].";
    let want = [
        format!(
            "V2_1: http://root:p@BE/api/d/a/_stream_load? |  | [LABEL_ALREADY_EXISTS]{err} {used} | \
             {err} transaction [7] not found | abort by label Success | two phases on merge-on-write Success | \
             rows without a JSON header 2 | running 1000"
        ),
        format!(
            "V3_0: http://root:p@BE/api/d/a/_stream_load? | receive | [LABEL_ALREADY_EXISTS]{err} {used}{open} | \
             {err} transaction [7] not found | abort by label Success | two phases on merge-on-write Success | \
             rows without a JSON header 2 | running 1000"
        ),
        format!(
            "V3_1: http://root:p@BE/api/d/a/_stream_load? | receive | [LABEL_ALREADY_EXISTS]{err} {used}{open} | \
             {err} transaction [7] not found | abort by label Success | two phases on merge-on-write Success | \
             rows without a JSON header 2 | running 1000"
        ),
        format!(
            "V4_0: http://root:p@BE/api/d/a/_stream_load? | receive first | [LABEL_ALREADY_EXISTS]{err} {used}{open} | \
             {err} transaction [7] not found | abort by label Success | \
             two phases on merge-on-write Success | rows without a JSON header 2 | running 10000"
        ),
        format!(
            "V4_1: http://root:p@BE/api/d/a/_stream_load? | receive first | [LABEL_ALREADY_EXISTS]{err} {used}{open} | \
             {err} transaction [7] not found | abort by label Success | \
             two phases on merge-on-write Success | rows without a JSON header 2 | running 10000"
        ),
        format!(
            "Cloud: http://root:p@BE/api/d/a/_stream_load? | receive first | [LABEL_ALREADY_EXISTS]{err} {used}, status=[TXN_STATUS_PRECOMMITTED] | \
             {err} transaction [7] not found | abort by label Success | \
             two phases on merge-on-write Fail | rows without a JSON header 2 | running 10000"
        ),
    ];
    assert_eq!(seen.join("\n"), want.join("\n"));
    assert_eq!(seen.len(), want.len());
}

#[test]
async fn show_tables_reads_escapes_by_release() {
    for (profile, matches) in [(Profile::V3_0, 1), (Profile::V4_0, 0)] {
        let sim = start_with(SimOptions::profile(profile)).await;
        tables(&sim);
        sim.sql("ALTER TABLE d.a RENAME a_b").unwrap();
        assert_eq!(sim.sql(r"SHOW TABLES FROM d LIKE 'a\\_%'").unwrap().len(), matches);
        assert_eq!(sim.sql("SHOW TABLES FROM d LIKE 'a_%'").unwrap().len(), 1);
        assert!(sim.sql("SHOW TABLES FROM d LIKE 'a$%'").is_err());
    }
}

#[test]
async fn the_cloud_keeps_labels_by_time_alone_and_counts_aborts() {
    let mut options = SimOptions::profile(Profile::Cloud);
    options.limits.aborts_per_label = 3;
    let sim = start_with(options).await;
    tables(&sim);
    load(&sim, "d.a", &[("label", "old")], ROW).await;
    for round in 0..3 {
        let r = load(&sim, "d.a", &[("label", "worn")], "{\"k\":null}\n").await;
        assert!(r.field("Message").contains("too many filtered rows"), "{round}: {}", r.body);
    }
    let r = load(&sim, "d.a", &[("label", "worn")], ROW).await;
    assert!(r.field("Message").contains("too many aborted txn for label=worn"), "{}", r.body);
    sim.advance(Duration::from_secs(2 * 86_400));
    assert_eq!(label_state(&sim, "d", "old").await, "VISIBLE");
    sim.advance(Duration::from_secs(86_400));
    assert!(label_state(&sim, "d", "old").await.ends_with("Label [old] has not found"));
}

#[test]
async fn versions_differ_in_a_modify_without_a_change_and_in_qualified_names() {
    for (profile, refused, table) in [
        (Profile::V2_1, false, "'d.u'"),
        (Profile::V3_0, true, "'internal.d.u'"),
        (Profile::V4_0, false, "'internal.d.u'"),
    ] {
        let sim = start_with(SimOptions::profile(profile)).await;
        tables(&sim);
        let answer = sim.sql("ALTER TABLE d.u MODIFY COLUMN v VARCHAR(8) NULL");
        assert_eq!(
            answer.err().map(|text| text.contains("Nothing is changed")),
            refused.then_some(true),
            "{profile:?}"
        );
        let unknown = sim.sql("SELECT `internal`.d.u.gone FROM d.u").unwrap_err();
        assert!(unknown.contains(table), "{unknown}");
    }
}

#[test]
async fn table_with_dollar_in_its_name_rejects_loads() {
    let sim = start().await;
    sim.sql("CREATE TABLE d.`x$y` (k INT) DUPLICATE KEY(k) DISTRIBUTED BY HASH(k) BUCKETS 1 PROPERTIES('replication_num'='1')").unwrap();
    let message = load(&sim, "d.x%24y", &[], "{\"k\":1}").await.field("Message");
    assert!(message.contains("Table [x$y] does not exist"), "{message}");
}
