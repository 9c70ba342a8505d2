//! Waits for things that several tables share: the source's catalog, `ms_claims` and the marker tables.

use millstream_tests::rig::Rig;

use super::statement_proxy::StatementProxy;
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
    millstream_tests::wait::until("the lock", || rig.server.value(waiting) == "1");
    rig.adopt(rig.spawn());
    rig.expect("check", 2, "holds a metadata lock");
    rig.until("the reason", || rig.status_text().contains("holds a metadata lock"));
    reader.sql("COMMIT").unwrap();
    renaming.join().unwrap();
    rig.assert_exact_after_wait(&["a", "b"]);
}

fn doris_proxy(rig: &mut Rig) -> StatementProxy {
    let (proxy, port) = (StatementProxy::default(), rig.cluster.sql_addr.rsplit(':').next().unwrap().parse().unwrap());
    rig.edits.push((rig.cluster.sql_addr.clone(), format!("127.0.0.1:{}", proxy.listen(port))));
    proxy
}

/// Runs `first`, and returns the kind of a statement on `table` that it causes and that contains `word`.
fn kind_of(rig: &Rig, proxy: &StatementProxy, (table, word): (&str, &str), first: impl FnOnce()) -> String {
    proxy.watch(table, None);
    first();
    rig.catch_up(&[]);
    let kinds = proxy.watch("", None);
    kinds.iter().find(|kind| kind.contains(word)).unwrap_or_else(|| panic!("{kinds:?}")).clone()
}

#[test]
fn a_key_rename_waits_for_the_claims_while_all_tables_continue() {
    let Some(mut rig) = on_mariadb() else { return };
    let proxy = doris_proxy(&mut rig);
    (rig.appends, rig.shard) = (false, "{table}".to_owned());
    rig.create_tables(&["t_1", "t_2"]);
    rig.go_live();
    let rename =
        |names| rig.source_sql(&format!("ALTER TABLE t_1 CHANGE {names} INT; ALTER TABLE t_2 CHANGE {names} INT"));
    let kind = kind_of(&rig, &proxy, ("ms_claims", "where"), || {
        rename("id second");
        rig.until("the first rename", || rig.columns("t").contains("second"));
    });
    let era = rig.status()["era"].clone();
    proxy.watch("ms_claims", Some((kind, true)));
    rename("second third");
    rig.source_sql("INSERT INTO t_1 VALUES (3, 0, 'x')");
    rig.until("the statement and the row", || proxy.was_hit() && rig.row_count(&rig.up, "t") == 5);
    assert!(rig.columns("t").contains("second"));
    rig.assert_blocked("up_$db.t", "being changed");
    proxy.watch("", None);
    rig.until("the second rename", || rig.columns("t").contains("third"));
    assert_eq!(rig.status()["era"], era);
}

#[test]
fn only_the_target_that_is_emptied_waits_for_the_marker_tables() {
    let Some(mut rig) = on_mariadb() else { return };
    let proxy = doris_proxy(&mut rig);
    rig.go_live();
    let truncate = || drop(rig.expect("resync --truncate $db.a", 0, ""));
    // The marker table of the other database is renewed first, so commits meet the old and the new mark.
    let marker = rig.expand("up_$db`.`ms_mark_");
    let (kind, era) = (kind_of(&rig, &proxy, (&marker, "alter"), truncate), rig.status()["era"].clone());
    let numbers = || rig.query("SELECT _ms_seq FROM log_$db.a");
    let before = numbers();
    proxy.watch(&marker, Some((kind, true)));
    truncate();
    rig.until("the statement", || proxy.was_hit());
    rig.write(&["b"]);
    rig.assert_exact_after_wait(&["b"]);
    assert_eq!(numbers(), before);
    proxy.watch("", None);
    rig.assert_exact_after_wait(&["a", "b"]);
    assert_ne!(numbers(), before);
    assert_eq!(rig.status()["era"], era);
}
