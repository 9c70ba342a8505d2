//! Masks, exclusions and filters still apply after renames and copies, and are cumulative.

use millstream_tests::rig::{Rig, assert_says};
use millstream_tests::server;

use super::secrets_in;

const USERS: &str = "CREATE TABLE other (n INT PRIMARY KEY);
    CREATE TABLE users (id INT PRIMARY KEY, v INT, phone VARCHAR(20), ssn VARCHAR(20), note VARCHAR(20));
    INSERT INTO users VALUES (1, 1, '1SECRET1', 'SECRET', 'a'), (2, 0, '2', '2', 'SECRET')";
const PROTECTED: &str =
    "[[table]]\nmatch = 'DB.users'\nfilter = 'v > 0'\nexclude = ['ssn']\ncolumns.phone = 'mask(phone, 1, 1)'";

fn configure(rig: &mut Rig, sections: &str) {
    rig.sink = sections.replace("DB", rig.database).replace("UP", &rig.up);
}

fn loaded(sections: &str) -> Option<Rig> {
    let mut rig = Rig::create(server::lease()?, server::database(), USERS)?;
    rig.appends = false;
    configure(&mut rig, sections);
    rig.run_well();
    Some(rig)
}

fn select(rig: &Rig, columns: &str, table: &str) -> String {
    let (_, rows) = rig.sql(&format!("SELECT {columns} FROM {}.{table}", rig.up)).unwrap();
    Vec::from_iter(rows.into_iter().flatten().flatten()).join(" ")
}

#[test]
fn settings_follow_renames_and_copies_until_explicitly_removed() {
    let Some(mut rig) = loaded(PROTECTED) else { return };
    rig.source_sql(
        "CREATE TABLE twin LIKE users; INSERT INTO twin SELECT * FROM users; RENAME TABLE users TO passing;
         ALTER TABLE passing CHANGE phone tel VARCHAR(20), RENAME COLUMN ssn TO tax, RENAME COLUMN v TO w, RENAME TO members",
    );
    rig.run_well();
    rig.source_sql("INSERT INTO twin (id, v) VALUES (3, 0); RENAME TABLE members TO people");
    rig.succeeds(&["run", "--until", "current", "--verify"]);
    assert_eq!(["twin", "people"].map(|table| select(&rig, "*", table)), ["1 1 1******1 a"; 2]);
    assert_says(&rig.command(&["status", "--json"]).stdout, &["keeps the masks, exclusions and filters of"]);

    configure(&mut rig, &format!("{PROTECTED}\n[[table]]\nmatch = 'DB.twin'\ninherit = false"));
    assert_eq!((rig.run().exit.code, secrets_in(&rig)), (1, Vec::new()));
    rig.follow_advice("twin");
    rig.run_well();
    assert_eq!(secrets_in(&rig), ["twin"]);
}

#[test]
fn a_shared_temporary_name_passes_nothing_on() {
    let Some(rig) = loaded(PROTECTED) else { return };
    rig.source_sql(
        "CREATE DATABASE aside; ALTER TABLE other ADD v INT, ADD phone TEXT; INSERT INTO other VALUES (1, 0, '555')",
    );
    rig.run_well();
    for table in ["users", "other"] {
        rig.source_sql(&format!(
            "RENAME TABLE {table} TO aside.next; RENAME TABLE aside.next TO {table};
             CREATE TABLE aside.next LIKE {table}; INSERT INTO aside.next SELECT * FROM {table};
             RENAME TABLE {table} TO aside.old, aside.next TO {table}; DROP TABLE aside.old"
        ));
    }
    rig.ends_equal(&["other"]);
    assert_eq!(select(&rig, "*", "users"), "1 1 1******1 a");
}

#[test]
fn a_swap_that_is_read_twice_moves_the_origins_once() {
    let Some(mut rig) = loaded(PROTECTED) else { return };
    rig.source_sql(
        "CREATE DATABASE aside; CREATE TABLE aside.a LIKE users; INSERT INTO aside.a SELECT * FROM users;
         CREATE TABLE aside.b LIKE other",
    );
    rig.run_well();

    // The origins are stored at once, but no checkpoint follows before the kill.
    let flush = core::mem::replace(&mut rig.flush, "{ interval = \"30m\" }".to_owned());
    rig.source_sql(
        "INSERT INTO other VALUES (1); RENAME TABLE aside.a TO aside.c, aside.b TO aside.a, aside.c TO aside.b;
         INSERT INTO other VALUES (2)",
    );
    rig.launch();
    rig.until("both inserts", || rig.table_status("other")["changes"] == 2);
    rig.kill();

    rig.flush = flush;
    rig.source_sql("RENAME TABLE aside.b TO members");
    assert_eq!(rig.run_well().json()["changes_in"], 2, "the swap was not read again");
    assert_eq!(select(&rig, "*", "members"), "1 1 1******1 a");
}

#[test]
fn a_reused_name_and_its_retired_column_are_both_protected() {
    for is_quarantined in [false, true] {
        let Some(rig) = loaded(PROTECTED) else { return };
        if is_quarantined {
            rig.source_sql("SET binlog_format = STATEMENT; UPDATE users SET v = v + 0");
        }
        rig.source_sql(
            "ALTER TABLE users RENAME COLUMN phone TO tel, RENAME COLUMN ssn TO tax, RENAME COLUMN v TO w,
                 ADD phone VARCHAR(20), ADD ssn VARCHAR(20), ADD v INT;
             INSERT INTO users (id, v, tel, phone, tax, ssn) VALUES (3, 1, '3SECRET3', '4SECRET4', 'SECRET', 'SECRET')",
        );
        if is_quarantined {
            assert_eq!(rig.run().exit.code, 1);
            rig.follow_advice("users");
        }
        rig.succeeds(&["run", "--until", "current", "--verify"]);
        assert_eq!(
            (select(&rig, "id, tel, phone", "users"), secrets_in(&rig)),
            ("3 3******3 4******4".to_owned(), Vec::new())
        );
    }
}

#[test]
fn a_possibly_protected_column_is_withheld_after_a_binlog_gap() {
    for how in ["--rebuild", "--truncate"] {
        let Some(mut rig) = loaded(PROTECTED) else { return };
        rig.source_sql(
            "CREATE TABLE members LIKE users; INSERT INTO members SELECT * FROM users;
             ALTER TABLE members RENAME COLUMN phone TO tel;
             ALTER TABLE users RENAME COLUMN phone TO tel, ADD phone VARCHAR(20), RENAME COLUMN ssn TO tax, ADD ssn INT",
        );
        rig.purge_binlogs();
        rig.succeeds(&["resync", "--all", how]);
        assert_eq!(rig.run().exit.code, 1);
        assert_says(&rig.table_status("members").to_string(), &["may be a copy of"]);

        configure(&mut rig, &format!("{PROTECTED}\n[[table]]\nmatch = 'DB.members'\nfilter = 'v > 0'"));
        rig.run_well();
        assert_eq!((select(&rig, "id, note", "members"), secrets_in(&rig)), ("1 a".to_owned(), Vec::new()), "{how}");
        assert_says(&rig.command(&["status", "--json"]).stdout, &["withheld in its place: tax, tel"]);
    }
}

#[test]
fn only_a_resync_confirms_that_a_mask_was_removed() {
    let Some(mut rig) = loaded(PROTECTED) else { return };
    configure(&mut rig, "");
    rig.source_sql("CREATE TABLE b LIKE users; INSERT INTO b SELECT * FROM users; RENAME TABLE users TO a, b TO users");
    assert_eq!((rig.run().exit.code, secrets_in(&rig)), (1, Vec::new()));
    rig.succeeds(&["resync", &format!("{}.*", rig.database)]);
    rig.run_well();
    assert_eq!(secrets_in(&rig), ["a", "users"]);
}

#[test]
fn status_reports_earlier_clear_text_until_its_advice_is_followed() {
    const MERGED: &str = "[[route]]\nmatch = 'DB.t_*'\nto = 'UP.merged'\nshard = '{table}'\nlast = true";
    let Some(mut rig) = loaded(MERGED) else { return };
    rig.source_sql(
        "CREATE TABLE t_0 LIKE users; CREATE TABLE t_1 LIKE users; INSERT INTO t_0 SELECT * FROM users LIMIT 1",
    );
    rig.run_well();
    rig.source_sql("DELETE FROM users WHERE id = 2; DROP TABLE t_0; ALTER TABLE users DROP ssn");
    rig.run_well();
    configure(&mut rig, &format!("{MERGED}\n{}", PROTECTED.replace("users'\nfilter = 'v > 0'", "*'")));
    let problems = || {
        rig.run_well();
        let status: serde_json::Value = serde_json::from_str(&rig.command(&["status", "--json"]).stdout).unwrap();
        status["clear_text"].as_array().cloned().unwrap_or_default()
    };
    let found = problems();
    assert_eq!(secrets_in(&rig).len(), 2);
    for problem in found {
        rig.sql(problem["way_out"].as_str().unwrap().split_once("in Doris: ").unwrap().1).unwrap();
    }
    assert_eq!((problems(), secrets_in(&rig)), (Vec::new(), Vec::new()));
}

#[test]
fn route_settings_add_to_table_settings_and_include_omits_new_columns() {
    let route = "[[route]]\nmatch = 'DB.users'\nto = 'UP.users'\nlast = true\nfilter = 'id < 4'\n\
                 columns.phone = 'left(phone, 3)'\ninclude = ['id', 'phone']";
    let Some(rig) = loaded(&format!("{PROTECTED}\n[[table]]\nmatch = 'DB.u*'\nfilter = 'v = 9'\n{route}")) else {
        return;
    };
    rig.source_sql(
        "ALTER TABLE users ADD card VARCHAR(9) DEFAULT 'SECRET'; INSERT INTO users (id, v) VALUES (3, 1), (4, 1)",
    );
    assert_says(&rig.run_well().stderr, &["table[1].filter never takes effect"]);
    assert_eq!(select(&rig, "*", "users ORDER BY id"), "1 1** 3");
}

#[test]
fn rows_are_not_decoded_with_a_later_definition_from_the_catalog() {
    let Some(rig) = loaded(&format!("{PROTECTED}\n[[route]]\nmatch = 'DB.users'\nto = 'UP.log'\nmode = 'append'"))
    else {
        return;
    };
    rig.source_sql(
        "ALTER TABLE users ADD e ENUM('a', '中') CHARSET latin1; INSERT INTO users (id, v, phone) VALUES (7, 1, '7SECRET7');
         ALTER TABLE users MODIFY note VARCHAR(20) AFTER v",
    );
    assert_eq!((rig.run().exit.code, secrets_in(&rig)), (1, Vec::new()));
    assert_eq!(select(&rig, "phone", "users WHERE id = 7"), "7******7");
}
