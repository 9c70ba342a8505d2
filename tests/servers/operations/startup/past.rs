//! A new pipeline that starts in the past is rejected if it cannot decode the rows logged since then.

use super::fixture;
use millstream_tests::rig::assert_says;

#[test]
fn start_in_the_past_is_validated_for_every_kind_of_position() {
    let Some(mut rig) = fixture(&["t"]) else { return };
    "mode = 'never'".clone_into(&mut rig.snapshot);
    let file = rig.source_sql("SHOW BINARY LOGS").pop().unwrap();
    let gtids = rig.source_sql("SELECT @@gtid_executed").concat().concat();
    rig.source_sql("UPDATE t SET v = 1; ALTER TABLE t MODIFY w INT AFTER id");
    for start in [format!("{}:{}", file[0], file[1]), gtids, "earliest".to_owned()] {
        rig.source = format!("start = '{start}'");
        let output = rig.run();
        assert_eq!(output.exit.code, 2, "{output:?}");
        assert_says(&output.stderr, &["source.start", ".t was altered"]);
    }
}
