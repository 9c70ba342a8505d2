//! Changing `mode`, `key`, `exclude` or a mask leaves unaffected targets alone.

use super::{command, fixture, predicted};
use millstream_tests::rig::{assert_says, report};

#[test]
fn a_new_exclude_drops_the_column_and_reads_nothing() {
    let Some(mut bed) = fixture(&["t", "u"]) else { return };
    bed.rig.run_well();
    assert_eq!(predicted(&bed, &bed.rig.config()), [""; 0]);
    bed.sql("UPDATE t SET v = 0 WHERE id = 1");
    bed.rig.sink = "[[table]]\nmatch = '*.t'\nexclude = ['w']".to_owned();
    assert_eq!(predicted(&bed, &bed.rig.config()), ["log.t altered", "up.t altered"]);
    assert_eq!(report(&bed.rig.run_well())["snapshot_rows"], 0);
    assert_eq!([bed.columns("t"), bed.columns("u"), bed.history("t")], ["id v", "id v w", "r1 r2 u1"]);
    assert_eq!(predicted(&bed, &bed.rig.config()), [""; 0]);

    // Removing the exclusion is rejected, because the configuration file may be an old copy.
    bed.rig.sink.clear();
    assert_eq!(predicted(&bed, &bed.rig.config()), ["log.t rejected", "up.t rejected"]);
    bed.rig.run();
    assert_eq!(bed.columns("t"), "id v");
    bed.follow_advice("t");
    bed.ends_equal(&["t", "u"]);
}

#[test]
fn another_mode_rebuilds_that_target_and_keeps_the_old_table() {
    let Some(bed) = fixture(&["t"]) else { return };
    bed.rig.run_well();
    bed.sql("UPDATE t SET v = 0 WHERE id = 1");
    let appends = bed.rig.config();
    let upserts = appends.replace("mode = \"append\"", "mode = \"upsert\"");
    for (kept, config) in [(1, &upserts), (2, &appends)] {
        assert_eq!(predicted(&bed, config), ["log.t read_again"]);
        let output = command(&bed, config, &["run", "--until", "current", "--verify", "--json"]);
        assert!(output.exit.success(), "{output:?}");
        assert_eq!(bed.old_tables(&bed.log, "t").len(), kept);
    }
    assert_eq!(bed.history("t"), "r1 r2");
    assert_eq!(report(&bed.ends_equal(&["t"]))["snapshot_rows"], 0);
}

#[test]
fn another_key_rebuilds_the_upsert_target_and_continues_the_history() {
    let Some(mut bed) = fixture(&["t", "u"]) else { return };
    bed.sql("ALTER TABLE t MODIFY w INT NOT NULL, ADD UNIQUE KEY by_w (w)");
    bed.rig.run_well();
    bed.sql("UPDATE t SET v = 0 WHERE id = 1");
    bed.rig.sink = "[[table]]\nmatch = '*.t'\nkey = ['w']".to_owned();
    assert_eq!(predicted(&bed, &bed.rig.config()), ["up.t read_again"]);
    assert_eq!(report(&bed.rig.run_well())["snapshot_rows"], 2);
    assert_eq!([bed.columns("t"), bed.history("t")], ["w id v", "r1 r2 u1"]);
    bed.sql("UPDATE t SET id = 3 WHERE id = 2");
    assert_eq!(predicted(&bed, &bed.rig.config()), [""; 0]);
    bed.command(&["run", "--until", "current", "--verify"]);
}

#[test]
fn settings_may_name_a_column_whose_alter_is_not_processed_yet() {
    let Some(mut bed) = fixture(&["t", "u"]) else { return };
    let settings = |masked: &str, excluded: &str| {
        format!(
            "[[table]]\nmatch = '{0}.t'\ncolumns.{masked} = 'mask({masked}, 1, 1)'\n\
             [[table]]\nmatch = '{0}.u'\nexclude = ['{excluded}']",
            bed.database
        )
    };
    let [added, renamed] = [settings("tel", "card"), settings("phone", "pan")];
    bed.rig.run_well();
    bed.sql(
        "UPDATE t SET v = 1; ALTER TABLE t ADD tel VARCHAR(9); ALTER TABLE u ADD card INT; UPDATE t SET tel = '1234'",
    );
    bed.rig.sink = added;
    bed.rig.run_well();
    bed.sql("UPDATE t SET tel = '5678'; UPDATE u SET card = 1; ALTER TABLE t CHANGE tel phone VARCHAR(9)");
    bed.sql("ALTER TABLE u CHANGE card pan INT; UPDATE u SET pan = 2; UPDATE t SET phone = '9012' WHERE id = 1");
    bed.rig.sink = renamed;
    assert_eq!(report(&bed.rig.run_well())["snapshot_rows"], 0);
    let phones: Vec<String> = bed.history_of("t", &["phone"]).into_iter().flatten().flatten().collect();
    assert_eq!(phones, ["1**4", "1**4", "5**8", "5**8", "9**2"]);
    assert_eq!(bed.columns("u"), "id v w");

    // Unlike a mask, a filter cannot name a column whose ADD COLUMN the stream has not read yet.
    bed.sql("ALTER TABLE t ADD region INT");
    let config = bed.rig.config().replace("columns.phone", "filter = 'region = 1'\ncolumns.phone");
    assert_says(&command(&bed, &config, &["check"]).stderr, &["with the earlier settings"]);
}

#[test]
fn check_predicts_resyncs_and_tables_that_were_changed_in_doris() {
    let Some(bed) = fixture(&["t", "u", "x"]) else { return };
    bed.rig.run_well();
    bed.command(&["resync", "--truncate", &format!("{}.t", bed.database)]);
    bed.rig.sql(&format!("ALTER TABLE {}.u DROP COLUMN w", bed.up)).unwrap();
    bed.sql("ALTER TABLE x ADD y INT; CREATE TABLE z (id INT PRIMARY KEY)");
    assert_eq!(
        predicted(&bed, &bed.rig.config()),
        [
            "log.t read_again",
            "log.x altered",
            "log.z created",
            "up.t read_again",
            "up.u rejected",
            "up.x altered",
            "up.z created"
        ]
    );
    assert_says(&bed.command(&["check"]), &["has asked; about ", "targets  1 unchanged, 2 created"]);
}
