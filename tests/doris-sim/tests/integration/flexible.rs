//! Which releases support flexible partial updates. `three_bes` compares their semantics with a real cluster.

use crate::client::{assert_contains, create, load, rows, sql, start_with};
use millstream_doris_sim::{Fault, Knob, Profile, SimOptions};

const PLAIN: &str = "'replication_num' = '1'";
const WITH_BITMAP: &str = "'replication_num' = '1', 'enable_unique_key_skip_bitmap_column' = 'true'";
const ENABLE: &str = "ALTER TABLE d.altered ENABLE FEATURE \"UPDATE_FLEXIBLE_COLUMNS\"";
const MODE: [(&str, &str); 1] = [("unique_key_update_mode", "UPDATE_FLEXIBLE_COLUMNS")];

#[test]
async fn releases_before_3_1_reject_the_property_and_the_feature() {
    for profile in [Profile::V2_1, Profile::V3_0] {
        let sim = start_with(SimOptions::profile(profile)).await;
        let error = create(&sim, "created", "INT", WITH_BITMAP).unwrap_err();
        assert_contains(&error, "Unknown properties: {enable_unique_key_skip_bitmap_column=true}");
        create(&sim, "altered", "INT", PLAIN).unwrap();
        assert_contains(&sim.sql(ENABLE).unwrap_err(), "unknown feature name: UPDATE_FLEXIBLE_COLUMNS");
    }
}

#[test]
async fn absent_columns_keep_their_values_unless_the_fault_is_set() {
    for profile in [Profile::V3_1, Profile::V4_0, Profile::Cloud] {
        let sim = start_with(SimOptions::profile(profile)).await;
        create(&sim, "created", "INT", WITH_BITMAP).unwrap();
        create(&sim, "altered", "INT", PLAIN).unwrap();
        sim.sql(ENABLE).unwrap();
        let mut connection = sql(&sim).await;
        rows(&mut connection, "SET show_hidden_columns = true").await;
        for name in ["created", "altered"] {
            let table = format!("d.{name}");
            let definition = sim.sql(&format!("SHOW CREATE TABLE {table}")).unwrap();
            assert_contains(definition[0][1].as_ref().unwrap(), "\"enable_unique_key_skip_bitmap_column\" = \"true\"");
            let columns = rows(&mut connection, &format!("DESC {table}")).await;
            assert_contains(&format!("{columns:?}"), "__DORIS_SKIP_BITMAP_COL__");

            load(&sim, &table, &[], r#"{"k":1,"v":2}"#).await;
            assert_eq!(load(&sim, &table, &MODE, r#"{"k":1}"#).await.field("Message"), "OK");
            assert_eq!(sim.rows("d", name)[0][1].as_deref(), Some("2"));
            sim.set(Knob::once(Fault::FlexibleResetsColumns));
            assert_eq!(load(&sim, &table, &MODE, r#"{"k":1}"#).await.field("Message"), "OK");
            assert_eq!(sim.rows("d", name)[0][1], None);
        }
    }
}
