//! Jobs that reload their tables every night, with the file of `init`.

use millstream_test_runner::is_long;
use millstream_tests::rig::{PATIENCE, Rig};
use millstream_tests::server::{self, Flavor};

use super::init::{PASSWORD, home, init};

const JOBS: [&str; 6] = ["recreated", "selected", "truncated", "swapped", "dumped", "extended"];

/// One night of a job for the table `t`. Its rows differ every night, and have duplicates unless there is a `key`.
fn statements(job: &str, t: &str, key: &str, night: u32) -> String {
    let copies = if key.is_empty() { 2 } else { 1 };
    let rows = format!("SELECT {night} * 3 + seq DIV {copies} AS id, {night} AS night FROM seq_1_to_10");
    let columns = format!("(id INT NOT NULL, night INT{})", if key.is_empty() { "" } else { ", PRIMARY KEY (id)" });
    let add_key = if key.is_empty() { String::new() } else { format!("ALTER TABLE {t} ADD PRIMARY KEY (id);") };

    let load = match job {
        "recreated" => format!("DROP TABLE IF EXISTS {t}; CREATE TABLE {t} {columns}; INSERT INTO {t} {rows};"),
        "selected" => format!("DROP TABLE IF EXISTS {t}; CREATE TABLE {t} AS {rows}; {add_key}"),
        "truncated" => format!("CREATE TABLE IF NOT EXISTS {t} {columns}; TRUNCATE {t}; INSERT INTO {t} {rows};"),
        "swapped" => format!(
            "CREATE TABLE IF NOT EXISTS {t} {columns}; CREATE TABLE {t}_new LIKE {t}; INSERT INTO {t}_new {rows};
             RENAME TABLE {t} TO {t}_old, {t}_new TO {t}; DROP TABLE {t}_old;"
        ),
        "dumped" => format!(
            "DROP TABLE IF EXISTS {t}; CREATE TABLE {t} {columns}; ALTER TABLE {t} DISABLE KEYS; INSERT INTO {t} {rows};
             ALTER TABLE {t} ENABLE KEYS;"
        ),
        _ => format!(
            "DROP TABLE IF EXISTS {t}; CREATE TABLE {t} {columns} {rows}; ALTER TABLE {t} ADD state INT DEFAULT 1;"
        ),
    };
    format!("{load} DELETE FROM {t} LIMIT 1; UPDATE {t} SET night = 0 LIMIT 1;")
}

#[test]
fn nightly_jobs_need_no_command_and_leave_no_more_tables() {
    let Some(server) = server::lease_of(Flavor::Mariadb1011) else { return };
    let tables =
        Vec::from_iter(JOBS.iter().flat_map(|job| ["", "_keyed"].map(|key| (*job, format!("{job}{key}"), key))));
    let run_jobs = |night| {
        let all = String::from_iter(tables.iter().map(|(job, table, key)| statements(job, table, key, night)));
        server.sql(&format!("USE nightly; {all}"));
    };
    server.sql(&format!(
        "CREATE DATABASE nightly; CREATE USER nightly IDENTIFIED BY '{PASSWORD}';
         GRANT REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO nightly; GRANT SELECT, LOCK TABLES ON nightly.* TO nightly"
    ));
    run_jobs(0);

    let Some(rig) = Rig::simulated(server, &["nightly.*"]) else { return };
    let home = home(&rig, PASSWORD);
    init(&home, &rig, server, "nightly").expect(0, &[]);
    let mut engine = home.spawn(None, &["run"]).unwrap();
    engine.logs("every table is live");

    let mut after_second_night = usize::MAX;
    for night in 1..=if is_long() { 10 } else { 3 } {
        run_jobs(night);
        home.finish(None, &["wait", "--timeout", "100s"], PATIENCE).expect(0, &["Complete"]);
        for (_, table, _) in &tables {
            let differences = rig.mirror_differences(&server.endpoint(), "nightly", table);
            assert_eq!(differences, Vec::<String>::new(), "{table} in night {night}\n{}", engine.stderr());
        }

        // Whether a table that exists for a moment gets a target is a matter of timing.
        let lasting = || {
            Vec::from_iter(
                rig.sim().tables(&rig.up).into_iter().filter(|it| !it.ends_with("_new") && !it.ends_with("_old")),
            )
        };
        if night == 2 {
            after_second_night = lasting().len();
        }
        engine.wait_until("no more tables than after the second night", || lasting().len() <= after_second_night);
    }
    home.finish(None, &["status", "--exit-code"], PATIENCE).expect(0, &[]);
}
