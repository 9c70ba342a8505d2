//! Commands do what they say, and their advice is complete.

use millstream_tests::doris::SimOptions;
use millstream_tests::rig::{Rig, plain};
use millstream_tests::server::{self, Flavor};

fn fixture(tables: &[&str]) -> Option<Rig> {
    Rig::create_with(server::lease_of(Flavor::Mariadb1011)?, server::database(), &plain(tables), SimOptions::default())
}

#[test]
fn the_grants_that_check_advises_suffice_for_a_table_that_is_created_later() {
    let Some(mut rig) = fixture(&["t"]) else { return };
    rig.source_sql("CREATE USER $db IDENTIFIED BY 'pw'; GRANT REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO $db");
    rig.source_url = format!("mysql://$db:pw@127.0.0.1:{}", rig.server.port());
    let doris = |rig: &Rig, sql: &str| drop(rig.sim().sql(&rig.expand(sql)).unwrap());
    doris(&rig, &format!("CREATE USER 'few' IDENTIFIED BY '{}'", rig.cluster.password));
    doris(&rig, "GRANT SELECT_PRIV, LOAD_PRIV, CREATE_PRIV, ALTER_PRIV ON internal.up_$db.* TO 'few'");
    rig.edits.push((format!("user = \"{}\"", rig.cluster.user), "user = 'few'".to_owned()));
    (rig.appends, rig.sink) = (false, "keyless = 'append'".to_owned());
    rig.routes = "[[route]]\nmatch = '*.later'\nto = 'other.later'\nlast = true\n".to_owned();
    rig.command(&["check"]).expect(2, &[&rig.expand("GRANT SELECT ON `$db`.* TO '$db'@'%'")]);
    rig.source_sql("GRANT SELECT ON t TO $db");
    for (_, grant) in rig.succeeds(&["check"]).stdout.lines().filter_map(|line| line.split_once("Run: ")) {
        if grant.contains("_PRIV") {
            doris(&rig, grant)
        } else if grant.starts_with("GRANT") {
            drop(rig.source_sql(grant))
        }
    }
    assert!(!rig.succeeds(&["check"]).stdout.contains("a new table"));
    rig.run_well();
    rig.source_sql("CREATE TABLE later AS SELECT * FROM t");
    rig.run_well();
    assert_eq!(rig.row_count("other", "later"), 2);
}
