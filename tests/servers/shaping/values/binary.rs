//! Binary columns as text.

use super::{lose_and_repair, rows, verify};
use crate::schema_changes::bed::{assert_says, beds, plain};

#[test]
fn binary_columns_arrive_as_text_and_invalid_utf8_is_an_error() {
    let tables = format!(
        "CREATE TABLE t (title VARBINARY(20), stamp BINARY(6), body MEDIUMBLOB, raw VARBINARY(4), PRIMARY KEY (title, stamp));
         INSERT INTO t VALUES ('Zürich', '2024', 'a \"b\"', X'ff'); {}",
        plain(&["other"])
    );
    for mut bed in beds("val_text", &tables) {
        bed.rig.top = "[[table]]\nmatch = \"val_text.t\"\nbinary = { titel = \"text\" }".to_owned();
        assert_says(&bed.rig.run().stderr, &["has a BINARY, VARBINARY or BLOB column \"titel\""]);
        bed.rig.top = "[[table]]\nmatch = \"val_text.*\"\nbinary = \"text\"\n\
                       [[table]]\nmatch = \"val_text.t\"\nbinary = { raw = \"hex\" }"
            .to_owned();
        bed.rig.run_well();
        bed.sql("INSERT INTO t VALUES ('東京', '202401', X'780179', X'00'); ALTER TABLE t ADD tag VARBINARY(3) DEFAULT 'new'");
        bed.rig.run_well();
        let expected = ["Zürich|2024|a \"b\"|ff|new", "東京|202401|x\u{1}y|00|new"];
        assert_eq!(rows(&bed, "t"), expected);
        verify(&bed);

        lose_and_repair(&bed, "t", "stamp = '2024'");

        // The `hex` setting names only `raw`. After the rename the column is stored as text, so its old values must not
        // stay hex.
        bed.sql("UPDATE t SET raw = 'ok'; ALTER TABLE t CHANGE raw cooked VARBINARY(4)");
        bed.rig.run_well();
        let expected = ["Zürich|2024|a \"b\"|ok|new", "東京|202401|x\u{1}y|ok|new"];
        assert_eq!(rows(&bed, "t"), expected);

        bed.sql("UPDATE t SET body = X'c328'");
        assert_says(&bed.rig.run().stderr, &["quarantined", "column `body`", "not valid UTF-8"]);
        assert_eq!(rows(&bed, "t"), expected);
    }
}
