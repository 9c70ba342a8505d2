//! Statements that the server accepts, and whose binlog differs from what the catalog suggests.

use millstream_tests::rig::Rig;
use millstream_tests::server::{self, Flavor, ServerOptions};

/// A pipeline on a MariaDB whose binlog has no column names, as by default.
fn on_mariadb(tables: &str) -> Option<Rig> {
    let server = server::lease_with(ServerOptions::new().flavor(Flavor::Mariadb1011).full_row_metadata(false))?;
    Rig::create(server, server::database(), tables)
}

/// Runs `statements`, and fails unless both targets of each table get their changes without a snapshot.
#[track_caller]
fn assert_flows(rig: &Rig, statements: &str, tables: &[&str]) {
    rig.source_sql(statements);
    let output = rig.run_well();
    assert_eq!(output.json()["snapshot_rows"], 0, "{statements}: {}", output.stderr);
    rig.assert_tables_exact(tables);
}

#[test]
fn outer_joins_in_deletes_and_updates_are_ordinary_changes() {
    let tables = "CREATE TABLE post (id INT PRIMARY KEY, v INT NOT NULL);
        CREATE TABLE note (id INT PRIMARY KEY, post INT NOT NULL, body VARCHAR(9) NOT NULL);
        INSERT INTO post VALUES (1, 0), (2, 0), (3, 0), (4, 0);
        INSERT INTO note VALUES (1, 1, 'a'), (2, 2, 'b'), (3, 3, 'c')";
    let Some(rig) = on_mariadb(tables) else { return };
    rig.run_well();

    for statement in [
        "DELETE post, note FROM post LEFT JOIN note ON note.post = post.id WHERE post.id = 1",
        "DELETE post, note FROM note RIGHT JOIN post ON note.post = post.id WHERE post.id = 4",
        "UPDATE post LEFT JOIN note ON note.post = post.id SET v = 1, body = 'x', note.id = note.id + 10",
    ] {
        assert_flows(&rig, statement, &["post", "note"]);
    }
    assert_eq!(rig.query("SELECT id, body FROM up_$db.note"), ["12 x", "13 x"]);
}
