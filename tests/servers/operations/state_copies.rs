//! An old copy of the state directory is restored, or used concurrently with the latest one.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use millstream_tests::engine::{Engine, Home, Output};
use millstream_tests::rig::{PATIENCE, Rig};
use millstream_tests::server::{self, Server, ServerOptions};

/// A pipeline whose targets are all of one mode.
struct Pipeline {
    rig: Rig,
    server: &'static Server,
    database: &'static str,
    mode: &'static str,
}

impl Pipeline {
    fn new(database: &'static str, mode: &'static str) -> Option<Self> {
        Some(Self::on(server::lease()?, database, mode))
    }

    fn on(server: &'static Server, database: &'static str, mode: &'static str) -> Self {
        server.sql(&format!(
            "CREATE DATABASE {database}; CREATE TABLE {database}.t (id INT PRIMARY KEY, n INT); \
             INSERT INTO {database}.t VALUES (1, 1), (2, 2), (3, 3)"
        ));
        let rig = Rig::new(server, &[&format!("{database}.*")]);
        Self { rig, server, database, mode }
    }

    /// The Doris database of the target.
    fn target_database(&self) -> String {
        format!("{}_{}", if self.mode == "upsert" { "up" } else { "log" }, self.database)
    }

    fn config(&self) -> String {
        let all = self.rig.config();
        let (head, routes) = all.split_once("[[route]]").unwrap();
        let (routes, state) = routes.split_once("[state]").unwrap();
        let mode = format!("mode = \"{}\"", self.mode);
        let route = routes.split("[[route]]").find(|route| route.contains(&mode)).unwrap();
        format!("{head}[[route]]{route}[state]{state}")
    }

    fn command(&self, args: &[&str]) -> Output {
        self.rig.home.finish(Some(&self.config()), args, PATIENCE)
    }

    #[track_caller]
    fn run(&self) {
        let output = self.command(&["run", "--until", "current"]);
        assert!(output.exit.success(), "{}", output.stderr);
    }

    #[track_caller]
    fn refused(&self, code: i32, why: &str) {
        let output = self.command(&["run", "--until", "current"]);
        assert_eq!(output.exit.code, code, "{}", output.stderr);
        assert!(output.stderr.contains(why), "{}", output.stderr);
    }

    fn state(&self) -> PathBuf {
        self.rig.home.path().join("state")
    }

    fn copy(&self, name: &str) -> PathBuf {
        let to = self.rig.home.path().join(name);
        copy(&self.state(), &to);
        to
    }

    fn put_back(&self, copied: &Path) {
        std::fs::remove_dir_all(self.state()).unwrap();
        copy(copied, &self.state());
    }

    /// The differences between the target and the source.
    fn faults(&self) -> Vec<String> {
        let endpoint = self.server.endpoint();
        match self.mode {
            "upsert" => self.rig.upsert_differences(&endpoint, self.database, "t"),
            _ => self.rig.append_faults(&endpoint, self.database, "t"),
        }
    }

    #[track_caller]
    fn assert_right(&self) {
        assert_eq!(self.faults(), Vec::<String>::new());
    }

    fn sql(&self, statements: &str) {
        self.server.sql(&format!("USE {}; {statements}", self.database));
    }
}

fn copy(from: &Path, to: &Path) {
    assert!(Command::new("cp").arg("-a").args([from, to]).status().unwrap().success());
}

#[test]
fn upsert_target_converges_after_restoring_an_old_state() {
    let Some(p) = Pipeline::new("copy_up", "upsert") else { return };
    p.run();
    let old = p.copy("old");
    p.run();
    p.sql("UPDATE t SET n = 20 WHERE id = 2; DELETE FROM t WHERE id = 3; INSERT INTO t VALUES (4, 4), (5, 5)");
    p.run();
    p.assert_right();
    p.sql("DELETE FROM t WHERE id = 4");
    p.run();
    p.put_back(&old);
    p.sql("UPDATE t SET n = 30 WHERE id = 1; INSERT INTO t VALUES (3, 33)");
    p.run();
    p.assert_right();
    // Restore the same old copy a second time.
    p.put_back(&old);
    p.sql("UPDATE t SET n = 31 WHERE id = 1");
    p.run();
    p.assert_right();
}

#[test]
fn an_append_target_refuses_an_old_copy_each_time() {
    let Some(p) = Pipeline::new("copy_log", "append") else { return };
    p.run();
    let old = p.copy("old");
    p.run();
    p.sql("INSERT INTO t VALUES (4, 4)");
    p.run();
    let latest = p.copy("latest");
    p.put_back(&old);
    for _ in 0..3 {
        p.refused(2, "old copy");
    }
    p.assert_right();
    // One fix is to restore the latest state, which is still valid.
    p.put_back(&latest);
    p.sql("UPDATE t SET n = 40 WHERE id = 4");
    p.run();
    p.assert_right();
    // The other fix is a full resync.
    p.put_back(&old);
    p.refused(2, "resync -c millstream.toml --all --truncate");
    assert!(p.command(&["resync", "--all", "--truncate"]).exit.success());
    p.sql("DELETE FROM t WHERE id = 1");
    p.run();
    p.assert_right();
    p.sql("INSERT INTO t VALUES (6, 6)");
    p.run();
    p.assert_right();
    p.put_back(&latest);
    p.refused(2, "old copy");
}

#[test]
fn state_copied_during_a_run_is_detected_as_old() {
    for (database, mode) in [("copy_up_run", "upsert"), ("copy_log_run", "append")] {
        let Some(p) = Pipeline::new(database, mode) else { return };
        let mut engine = p.rig.home.spawn(Some(&p.config()), &["run"]).unwrap();
        let wait = |engine: &mut Engine| {
            let deadline = Instant::now() + PATIENCE;
            while p.rig.table(&p.target_database(), "t").is_none() || !p.faults().is_empty() {
                assert!(Instant::now() < deadline && engine.try_wait().unwrap().is_none(), "{}", engine.stderr());
                std::thread::sleep(Duration::from_millis(10));
            }
        };
        wait(&mut engine);
        engine.signal("STOP").unwrap();
        let old = p.copy("old");
        engine.signal("CONT").unwrap();
        p.sql("UPDATE t SET n = 20 WHERE id = 2; DELETE FROM t WHERE id = 3; INSERT INTO t VALUES (4, 4)");
        wait(&mut engine);
        engine.kill9().unwrap();
        p.put_back(&old);
        p.sql("UPDATE t SET n = 30 WHERE id = 2");
        if mode == "upsert" {
            p.run();
            p.assert_right();
        } else {
            p.refused(2, "old copy");
            p.refused(2, "old copy");
            assert!(p.command(&["resync", "--all", "--truncate"]).exit.success());
            p.run();
            p.assert_right();
        }
    }
}

#[test]
fn empty_state_file_is_detected_from_the_targets() {
    let Some(mut p) = Pipeline::new(server::database(), "append") else { return };
    let file = p.state().join("millstream.redb");
    std::fs::create_dir(p.state()).unwrap();
    std::fs::write(&file, b"").unwrap();
    p.run();
    p.assert_right();
    std::fs::write(&file, b"").unwrap();
    p.rig.sink = "on_existing = \"keep\"".to_owned();
    for _ in 0..2 {
        p.refused(2, "was empty, but");
    }
    p.assert_right();
    p.rig.sink = "on_existing = \"truncate\"".to_owned();
    std::fs::remove_dir_all(p.state()).unwrap();
    p.run();
    p.assert_right();
}

/// Starts engines on copies of the state while another one runs. Each time, one must stop with an error and the other
/// continue.
fn two_engines(database: &'static str, mode: &'static str, set: impl FnOnce(&mut Rig)) {
    let Some(mut p) = Pipeline::new(database, mode) else { return };
    set(&mut p.rig);
    p.run();
    let mut homes = [Home::new().unwrap(), Home::new().unwrap()];
    copy(&p.state(), &homes[0].path().join("state"));
    let mut running = homes[0].spawn(Some(&p.config()), &["run"]).unwrap();
    let deadline = Instant::now() + PATIENCE;
    let mut id = 10;
    let mut write = |p: &Pipeline| {
        id += 1;
        p.sql(&format!("INSERT INTO t VALUES ({id}, 1); UPDATE t SET n = n + 1"));
        std::thread::sleep(Duration::from_millis(20));
    };
    let mut ended = 0;
    while ended < 4 {
        std::fs::remove_dir_all(homes[1].path().join("state")).ok();
        write(&p);
        running.signal("STOP").unwrap();
        copy(&homes[0].path().join("state"), &homes[1].path().join("state"));
        running.signal("CONT").unwrap();
        let mut second = homes[1].spawn(Some(&p.config()), &["run"]).unwrap();
        while running.try_wait().unwrap().is_none() && second.try_wait().unwrap().is_none() {
            assert!(Instant::now() < deadline, "{}\n\n{}", running.stderr(), second.stderr());
            write(&p);
        }
        ended += 1;
        if running.try_wait().unwrap().is_some() {
            std::mem::swap(&mut running, &mut second);
            homes.swap(0, 1);
        }
        let log = second.stderr();
        assert!(log.contains("taken this pipeline over") || log.contains("old copy"), "{log}");
        while !running.stderr().contains("running tables=") {
            // After stopping the other engine, the successor may find that its own copy is old.
            if running.try_wait().unwrap().is_some() {
                assert!(running.stderr().contains("old copy"), "{}", running.stderr());
                running = homes[1].spawn(Some(&p.config()), &["run"]).unwrap();
                homes.swap(0, 1);
            }
            assert!(Instant::now() < deadline, "{}", running.stderr());
            std::thread::sleep(Duration::from_millis(10));
        }
    }
    running.sigterm().unwrap();
    let output = running.finish(PATIENCE);
    // The last engine that tried to take over may have stopped this one before detecting that its own copy was old.
    assert!(output.exit.success() || output.stderr.contains("taken this pipeline over"), "{}", output.stderr);
    let last = homes[0].finish(Some(&p.config()), &["run", "--until", "current"], PATIENCE);
    assert!(last.exit.success(), "{}", last.stderr);
    p.assert_right();
}

#[test]
fn one_of_two_engines_on_state_copies_continues() {
    two_engines(server::database(), "upsert", |_| {});
    two_engines(server::database(), "append", |_| {});
}

#[test]
fn one_of_two_engines_continues_with_label_delivery() {
    two_engines(server::database(), "append", |rig| rig.sink = "delivery = \"label\"".to_owned());
}

#[test]
fn one_of_two_engines_continues_with_an_atomic_database() {
    two_engines("copy_log_atom", "append", |rig| {
        rig.top = "[[database]]\nname = \"log_copy_log_atom\"\natomic = true".to_owned();
    });
}

/// An account that cannot create or alter tables cannot record its ownership in a marker table. Such pipelines must
/// keep working, and detect old copies from the rows.
#[test]
fn old_state_is_detected_from_rows_without_marks() {
    for (database, mode) in [("copy_up_poor", "upsert"), ("copy_log_poor", "append")] {
        let Some(mut p) = Pipeline::new(database, mode) else { return };
        p.run();
        let Some(sim) = p.rig.cluster.sim_or_skip("an account without rights") else { return };
        let of = p.target_database();
        let mark = sim.tables(&of).into_iter().find(|table| table.starts_with("ms_mark_")).unwrap();
        for statement in [
            format!("DROP TABLE `{of}`.`{mark}` FORCE"),
            "CREATE USER 'poor'@'%' IDENTIFIED BY 'Ms_pw1'".to_owned(),
            format!("GRANT SELECT_PRIV, LOAD_PRIV ON internal.{of}.* TO 'poor'@'%'"),
        ] {
            sim.sql(&statement).unwrap();
        }
        (p.rig.cluster.user, p.rig.cluster.password) = ("poor".to_owned(), "Ms_pw1".to_owned());
        p.sql("UPDATE t SET n = 10");
        let output = p.command(&["run", "--until", "current"]);
        assert!(output.exit.success(), "{}", output.stderr);
        assert_eq!(
            output.stderr.matches("cannot record which process runs the pipeline").count(),
            1,
            "{}",
            output.stderr
        );
        let old = p.copy("old");
        for n in 20..23 {
            p.sql(&format!("UPDATE t SET n = {n} WHERE id = 2"));
            p.run();
        }
        p.put_back(&old);
        p.sql("UPDATE t SET n = 30 WHERE id = 2");
        if mode == "upsert" {
            p.run();
            p.assert_right();
        } else {
            p.refused(2, "old copy");
            p.refused(2, "old copy");
        }
    }
}

#[test]
fn dropped_mark_is_recreated() {
    let Some(p) = Pipeline::new(server::database(), "append") else { return };
    p.run();
    let old = p.copy("old");
    let Some(sim) = p.rig.cluster.sim_or_skip("a dropped mark") else { return };
    let of = p.target_database();
    let mark = || sim.tables(&of).into_iter().find(|table| table.starts_with("ms_mark_"));
    sim.sql(&format!("DROP TABLE `{of}`.`{}` FORCE", mark().unwrap())).unwrap();
    p.sql("UPDATE t SET n = 5");
    p.run();
    assert!(mark().is_some());
    p.sql("UPDATE t SET n = 6");
    p.run();
    p.assert_right();
    p.put_back(&old);
    p.refused(2, "old copy");
}

/// Two pipelines that already shared an append table in a release without `ms_claims` may keep sharing it.
#[test]
fn rows_of_another_pipeline_are_not_mistaken_for_an_old_state() {
    let Some(mut p) = Pipeline::new("copy_one", "append") else { return };
    let Some(other) = Pipeline::new("copy_other", "append") else { return };
    let shared = |config: String| {
        let config = config.replace("log_{db}.{table}", "log_copy_one.t");
        config.replace("[sink]", "[sink]\non_existing = \"keep\"")
    };
    let home = Home::new().unwrap();
    p.rig.tables = vec!["copy_one.*".to_owned()];
    let first = shared(p.config());
    let second = first.replace("copy_one.*", "copy_other.*").replace("name = \"rig\"", "name = \"other\"");
    for n in 0..4 {
        for (home, config) in [(&p.rig.home, &first), (&home, &second), (&p.rig.home, &first)] {
            let output = home.finish(Some(config), &["run", "--until", "current"], PATIENCE);
            assert!(output.exit.success(), "{n}: {}", output.stderr);
            if n == 0 {
                p.rig.sql("DROP TABLE log_copy_one.ms_claims FORCE").unwrap();
            }
        }
        other.sql("INSERT INTO t SELECT MAX(id) + 1, 0 FROM t");
        if n % 2 == 0 {
            p.sql("INSERT INTO t SELECT MAX(id) + 1, 0 FROM t");
        }
    }
    // Three initial rows per pipeline, plus the inserts. One pipeline has not delivered its last insert yet.
    assert_eq!(p.rig.row_count("log_copy_one", "t"), 6 + 3 + 2);
}

/// When an old copy replays a partial update, the row that it needs may no longer exist.
#[test]
fn partial_row_images_converge_after_restoring_an_old_state() {
    let options = ServerOptions::new().flag("--binlog-row-image=MINIMAL");
    let Some(server) = server::or_skip(Server::start(options)) else { return };
    let server: &'static Server = Box::leak(Box::new(server));
    let p = Pipeline::on(server, server::database(), "upsert");
    p.run();
    let old = p.copy("old");
    p.sql("UPDATE t SET n = 20 WHERE id = 2");
    p.run();
    p.sql("DELETE FROM t WHERE id = 2; INSERT INTO t VALUES (4, 4)");
    p.run();
    p.put_back(&old);
    p.sql("UPDATE t SET n = 30 WHERE id = 3");
    p.run();
    p.assert_right();
    server.kill().unwrap();
}

#[test]
fn target_truncated_by_another_run_is_resynced() {
    let Some(p) = Pipeline::new(server::database(), "upsert") else { return };
    p.run();
    let old = p.copy("old");
    assert!(p.command(&["resync", "--all", "--truncate"]).exit.success());
    p.run();
    p.put_back(&old);
    // Empty the target, as if the resync had been killed after truncating it and before loading any rows.
    let statement = format!("TRUNCATE TABLE `{}`.`t`", p.target_database());
    let Some(sim) = p.rig.cluster.sim_or_skip("an emptied table") else { return };
    sim.sql(&statement).unwrap();
    p.run();
    p.assert_right();
}
