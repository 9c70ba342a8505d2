//! `source.start` as a time.

use millstream_tests::wait;

use super::*;

#[test]
fn a_pipeline_starts_at_the_first_transaction_after_a_time() {
    for flavor in flavors(Flavor::Mariadb1011, &[Flavor::Mysql56, Flavor::Mysql57, Flavor::Mysql9]) {
        let Some(server) = server::lease_of(flavor) else { continue };
        let next_second = || {
            let now = || server.value("SELECT DATE_FORMAT(UTC_TIMESTAMP() + INTERVAL 8 HOUR, '%Y-%m-%dT%T+08:00')");
            let before = now();
            wait::until("next second", || now() != before);
            now()
        };
        if flavor.is_mariadb() {
            server.sql("SET GLOBAL log_bin_compress = ON, GLOBAL log_bin_compress_min_len = 10");
        }
        server.sql(TABLE);
        let before_alter = next_second();
        server.sql("ALTER TABLE d.t MODIFY v BIGINT; FLUSH LOGS; INSERT INTO d.t VALUES (2, 2)");
        let time = next_second();
        server.sql("INSERT INTO d.t VALUES (3, 3); FLUSH LOGS; INSERT INTO d.t VALUES (4, 4)");
        let Some(mut rig) = Rig::simulated(server, &["d.*"]) else { return };
        rig.snapshot = "mode = \"never\"".to_owned();
        let run = |start: &str, args: &[&str]| {
            let config = rig.config().replace("[snapshot]", &format!("start = \"{start}\"\n[snapshot]"));
            rig.command_with(&config, args)
        };
        for (start, why) in [
            ("2026-01-01T00:00:00", "needs its UTC offset"),
            ("2001-01-01T00:00:00Z", "before the source's oldest binlog"),
            ("2999-01-01T00:00:00-05:00", "in the future"),
            (&before_alter, "d.t was altered"),
        ] {
            stops_with(&run(start, &["check"]), 2, &["source.start", why]);
        }
        stops_with(&run(&time, &["run", "--until", "current"]), 0, &[]);
        let mut ids: Vec<_> = rig.rows("up_d", "t").into_iter().map(|row| row[0].clone().unwrap()).collect();
        ids.sort();
        // Without commit timestamps, the earlier INSERT is included, because it may have committed after the start
        // time.
        assert_eq!(ids.join(" "), if flavor == Flavor::Mysql9 { "3 4" } else { "2 3 4" }, "{flavor}");
    }
}
