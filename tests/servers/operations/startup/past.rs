//! A new pipeline that starts in the past is rejected if it cannot decode the rows logged since then.

use super::fixture;
use crate::schema_changes::bed::assert_says;

#[test]
fn start_in_the_past_is_validated_for_every_kind_of_position() {
    let Some(mut bed) = fixture(&["t"]) else { return };
    "mode = 'never'".clone_into(&mut bed.rig.snapshot);
    let file = bed.sql("SHOW BINARY LOGS").pop().unwrap();
    let gtids = bed.sql("SELECT @@gtid_executed").concat().concat();
    bed.sql("UPDATE t SET v = 1; ALTER TABLE t MODIFY w INT AFTER id");
    for start in [format!("{}:{}", file[0], file[1]), gtids, "earliest".to_owned()] {
        bed.rig.source = format!("start = '{start}'");
        let output = bed.rig.run();
        assert_eq!(output.exit.code, 2, "{output:?}");
        assert_says(&output.stderr, &["source.start", ".t was altered"]);
    }
}
