//! Targets on Doris 3.1 with the names and types for which later versions have other mappings.

use millstream_tests::doris::Profile;
use millstream_tests::object_store::Store;
use millstream_tests::rig::Rig;

use crate::upgrading::recipe::Recipe;

pub(super) const RECIPE: Recipe =
    Recipe { name: "b6f1e687/mappings", doris: Profile::V3_1, tables: TABLES, configure, run, repeat };

const TABLES: &str = "SET time_zone = '+00:00'; \
    CREATE TABLE shop (id INT PRIMARY KEY, price DECIMAL(65,30), hits BIGINT UNSIGNED, place POINT, paid TIMESTAMP NULL, \
        `a-b` INT, `x(1)` INT); \
    INSERT INTO shop VALUES (1, 9.5, 18446744073709551615, POINT(1, 2), '2024-06-30 22:30:00', 3, 4); \
    CREATE TABLE stamps (ts TIMESTAMP PRIMARY KEY); INSERT INTO stamps VALUES ('2024-06-30 22:30:00')";

const TARGETS: [&str; 3] = ["up_rel.shop", "log_rel.shop", "log_rel.stamps"];

fn configure(rig: &mut Rig) {
    rig.sink += "\ntime_zone = \"Europe/Berlin\"";
    rig.routes =
        "[[route]]\nmatch = \"rel.stamps\"\nto = \"log_rel.stamps\"\nmode = \"append\"\nlast = true\n".to_owned();
    rig.tail += "\n[[table]]\nmatch = \"rel.shop\"\nrename = { \"x(1)\" = \"round\" }\n";
}

fn run(rig: &mut Rig, _: Option<&Store>) {
    rig.go_live();
    repeat(rig);
    rig.catch_up(&[]);
}

/// Doris has this column at the end.
fn repeat(rig: &Rig) {
    rig.source_sql("ALTER TABLE shop ADD late INT AFTER id");
}

#[test]
fn its_targets_keep_their_names_types_and_values() {
    let Some((_server, rig)) = RECIPE.restore(None) else { return };
    let definitions = || TARGETS.map(|target| rig.query(&format!("SHOW CREATE TABLE {target}")));
    let values =
        |target, id| rig.query(&format!("SELECT price, hits, place, paid, `a-b`, round FROM {target} WHERE id = {id}"));
    let before = definitions();
    let released = values("up_rel.shop", 1);

    rig.source_sql(
        "SET time_zone = '+00:00'; INSERT INTO stamps VALUES ('2024-07-01 22:30:00'); \
         INSERT INTO shop SELECT 2, late, price, hits, place, paid, `a-b`, `x(1)` FROM shop",
    );
    rig.expect("check", 0, "3 unchanged");
    assert_eq!(rig.run_well().json()["snapshot_rows"], 0);

    assert_eq!(definitions(), before);
    assert_eq!(released.len(), 1);
    assert_eq!(values("up_rel.shop", 2), released);
    assert_eq!(values("log_rel.shop", 2), released);
    assert_eq!(rig.query("SELECT ts FROM log_rel.stamps"), ["2024-07-01 00:30:00", "2024-07-02 00:30:00"]);
}
