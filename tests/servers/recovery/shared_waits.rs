//! Waits for things that several tables share: the source's catalog, `ms_claims` and the marker tables.

use super::two_tables::{Recovery as _, on_mariadb};

#[test]
fn a_locked_definition_neither_hangs_check_nor_hides_its_table() {
    let Some(rig) = on_mariadb() else { return };
    let (mut reader, mut renamer) = (rig.server.session().unwrap(), rig.server.session().unwrap());
    reader.sql(&rig.expand("BEGIN; SELECT * FROM $db.b")).unwrap();
    // This locks `a` exclusively, and waits for `b`.
    let rename = rig.expand("USE $db; RENAME TABLE a TO x, b TO y, x TO a, y TO b");
    let renaming = std::thread::spawn(move || renamer.sql(&rename).map(drop).unwrap());
    let waiting = "SELECT COUNT(*) FROM information_schema.processlist WHERE state LIKE '%metadata lock'";
    millstream_tests::wait::until("the lock", millstream_tests::rig::PATIENCE, || rig.server.value(waiting) == "1");
    rig.adopt(rig.spawn());
    rig.expect("check", 2, "holds a metadata lock");
    rig.until("the reason", || rig.status_text().contains("holds a metadata lock"));
    reader.sql("COMMIT").unwrap();
    renaming.join().unwrap();
    rig.assert_exact_after_wait(&["a", "b"]);
}
