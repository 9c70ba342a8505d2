//! Names cannot inject lines into the output, and messages omit row values.

use millstream_tests::doris::{Fault, Knob};
use millstream_tests::server;

use crate::operations::{Shop, assert_ended};

#[test]
fn a_name_with_a_line_break_and_escape_codes_stays_on_its_line() {
    let Some(shop) = Shop::open(server::database()) else { return };
    let name = "`x\nFORGED \x1b[31m\u{202e}`";
    shop.sql(&format!("CREATE TABLE {name} (v INT)"));
    let mut outputs = vec![shop.command(&["check"]), shop.rig.run()];
    shop.sql(&format!("DROP TABLE {name}"));
    shop.rig.run_well();
    shop.sql(&format!("CREATE TABLE {name} (v INT)"));
    let resync = ["resync", name.trim_matches('`')];
    outputs
        .extend([&["run", "--until", "current"][..], &["check"], &["status"], &resync].map(|args| shop.command(args)));
    for output in outputs {
        let text = output.stdout + &output.stderr;
        assert!(text.contains("x\\nFORGED") && !text.contains(['\x1b', '\u{202e}']), "{text}");
        assert_eq!(text.matches("FORGED").count(), text.matches("\\nFORGED").count(), "{text}");
    }
}

#[test]
fn rows_and_keys_are_quoted_only_where_log_values_says_so() {
    for (database, allowed) in [("ops_private", false), ("ops_public", true)] {
        let Some(mut shop) = Shop::open(database) else { return };
        shop.rig.top = format!("log_values = {allowed}");
        shop.sql("CREATE TABLE d (k VARCHAR(20) PRIMARY KEY, born DATE); CREATE TABLE s LIKE a");
        shop.rig.run_well();
        shop.rig.sim().set(Knob::always(Fault::FilterRows { rows: 1 }).table(&format!("{database}.b")));
        shop.sql(
            "SET sql_mode = ''; INSERT INTO d VALUES ('private-key', '2024-00-00'); INSERT INTO b VALUES (2, 'private-row'); \
             SET binlog_format = STATEMENT; INSERT INTO s VALUES (1, 'private-literal')",
        );
        let output = shop.rig.run();
        assert_ended(&output, 1, "column `born`");
        let text = output.stdout + &output.stderr + &shop.status().to_string();
        for value in ["private-key", "private-row", "private-literal"] {
            assert_eq!(text.contains(value), allowed, "{value}\n{text}");
        }
    }
}
