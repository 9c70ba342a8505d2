//! Names cannot inject lines into the output, and messages omit row values.

use millstream_tests::doris::{Fault, Knob};
use millstream_tests::server;

use super::{assert_ended, behind_proxies};

#[test]
fn a_name_with_a_line_break_and_escape_codes_stays_on_its_line() {
    let Some(rig) = behind_proxies(server::database()) else { return };
    let name = "`x\nFORGED \x1b[31m\u{202e}`";
    rig.source_sql(&format!("CREATE TABLE {name} (v INT)"));
    let mut outputs = vec![rig.command(&["check"]), rig.run()];
    rig.source_sql(&format!("DROP TABLE {name}"));
    rig.run_well();
    rig.create_for_snapshot(name, &format!("CREATE TABLE {name} (v INT)"));
    let resync = ["resync", name.trim_matches('`')];
    outputs
        .extend([&["run", "--until", "current"][..], &["check"], &["status"], &resync].map(|args| rig.command(args)));
    for output in outputs {
        let text = output.stdout + &output.stderr;
        assert!(text.contains("x\\nFORGED") && !text.contains(['\x1b', '\u{202e}']), "{text}");
        // The name of its target has `_` for the line break.
        let harmless = text.matches("\\nFORGED").count() + text.matches("x_FORGED").count();
        assert_eq!(text.matches("FORGED").count(), harmless, "{text}");
    }
}

#[test]
fn rows_and_keys_are_quoted_only_where_log_values_says_so() {
    for (database, allowed) in [("ops_private", false), ("ops_public", true)] {
        let Some(mut rig) = behind_proxies(database) else { return };
        rig.fails_on_bad_values = true;
        rig.top = format!("log_values = {allowed}");
        rig.source_sql("CREATE TABLE d (k VARCHAR(20) PRIMARY KEY, born DATE); CREATE TABLE s LIKE a");
        rig.run_well();
        rig.sim().set(Knob::always(Fault::FilterRows { rows: 1 }).table(&format!("{database}.b")));
        rig.source_sql(
            "SET sql_mode = ''; INSERT INTO d VALUES ('private-key', '2024-00-00'); INSERT INTO b VALUES (2, 'private-row'); \
             SET binlog_format = STATEMENT; INSERT INTO s VALUES (1, 'private-literal')",
        );
        let output = rig.run();
        assert_ended(&output, 1, "column `born`");
        let text = output.stdout + &output.stderr + &rig.status().to_string();
        for value in ["private-key", "private-row", "private-literal"] {
            assert_eq!(text.contains(value), allowed, "{value}\n{text}");
        }
    }
}

#[test]
fn a_second_target_database_is_no_warning() {
    let Some(rig) = behind_proxies(server::database()) else { return };
    let report = rig.expect("check", 0, "commits  each of the 2 Doris databases commits separately");
    assert!(!report.lines().any(|line| line.starts_with("warning") && line.contains("separately")), "{report}");
}
