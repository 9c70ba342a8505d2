//! Foreign keys that are created, changed and dropped while the pipeline exists.

use millstream_tests::server;

use super::{THREE_LEVELS, ends_verified, rigs};
use millstream_tests::rig::plain;

const CHILD: &str =
    "CREATE TABLE late (id INT PRIMARY KEY, p INT, FOREIGN KEY (p) REFERENCES p (id) ON DELETE CASCADE);
                     INSERT INTO late VALUES (1, 1), (2, 2)";

#[test(quick)]
fn new_foreign_keys_are_followed() {
    for rig in rigs(server::database(), &plain(&["p", "c"])) {
        rig.run_well();
        let mut engine = rig.start();
        rig.source_sql(CHILD);
        engine.wait_until("the new table", || rig.differences("late").is_empty());
        rig.source_sql(
            "ALTER TABLE c ADD FOREIGN KEY (id) REFERENCES p (id) ON DELETE CASCADE; DELETE FROM p WHERE id = 1",
        );
        let output = ends_verified(&rig, engine, &["p", "c", "late"]);
        assert!(!output.stderr.contains("foreign key"), "{}", output.stderr);
    }
}

#[test]
fn new_append_targets_share_one_warning() {
    for mut rig in rigs("fk_warned", &plain(&["p"])) {
        rig.appends = true;
        rig.upserts = false;
        rig.run_well();
        let mut engine = rig.start();
        rig.succeeds(&["pause"]);
        rig.source_sql(&format!("{CHILD}; {}", CHILD.replace("late", "later")));
        rig.succeeds(&["resume"]);
        for table in ["late", "later"] {
            rig.wait_for_rows(&mut engine, &rig.log, table, 2);
        }
        let log = engine.stop().stderr;
        let warnings: Vec<&str> =
            log.lines().filter(|line| line.contains("WARN") && line.contains("foreign key")).collect();
        assert!(
            matches!(warnings[..], [one] if one.contains("fk_warned.late, fk_warned.later (a history needs")),
            "{log}"
        );
    }
}

/// By the time the stream reads the cascading DELETE, later DDL has already changed the definitions in the catalog.
#[test]
fn cascades_arrive_when_foreign_keys_changed_while_stopped() {
    let cases = [
        ("fk_dropped", "DELETE FROM p WHERE id = 1; ALTER TABLE c DROP FOREIGN KEY c_ibfk_1"),
        ("fk_renamed", "DELETE FROM p WHERE id = 1; RENAME TABLE p TO q; DELETE FROM q WHERE id = 2"),
        (
            "fk_swapped",
            "UPDATE p SET v = 9; DELETE FROM p WHERE id = 1; ALTER TABLE p MODIFY v INT FIRST; DELETE FROM p WHERE id = 2",
        ),
        ("fk_column", "DELETE FROM p WHERE id = 1; ALTER TABLE c CHANGE p parent INT; DELETE FROM p WHERE id = 2"),
    ];
    for (database, statements) in cases {
        for mut rig in rigs(database, THREE_LEVELS) {
            rig.tables = vec![format!("{database}.c"), format!("{database}.g")];
            rig.run_well();
            rig.source_sql(statements);
            rig.ends_equal(&["c", "g"]);
        }
    }
}
