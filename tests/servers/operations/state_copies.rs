//! An old copy of the state directory is restored, or used concurrently with the latest one.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use millstream_tests::engine::{Engine, Home};
use millstream_tests::rig::{PATIENCE, Rig};
use millstream_tests::server::{self, Server, ServerOptions};

/// A pipeline whose only target has this mode.
fn one_target(database: &str, mode: &str) -> Option<Rig> {
    Some(one_target_on(server::lease()?, database, mode))
}

fn one_target_on(server: &Server, database: &str, mode: &str) -> Rig {
    server.sql(&format!(
        "CREATE DATABASE {database}; CREATE TABLE {database}.t (id INT PRIMARY KEY, n INT); \
         INSERT INTO {database}.t VALUES (1, 1), (2, 2), (3, 3)"
    ));
    Rig { upserts: mode == "upsert", appends: mode == "append", ..Rig::new(server, &[&format!("{database}.*")]) }
}

/// The Doris database of the target.
fn target_database(rig: &Rig) -> String {
    if rig.upserts { rig.up.clone() } else { rig.log.clone() }
}

#[track_caller]
fn catch_up(rig: &Rig) {
    rig.succeeds(&["run", "--until", "current"]);
}

#[track_caller]
fn refused(rig: &Rig, code: i32, why: &str) {
    let output = rig.command(&["run", "--until", "current"]);
    assert_eq!(output.exit.code, code, "{}", output.stderr);
    assert!(output.stderr.contains(why), "{}", output.stderr);
}

fn state_dir(rig: &Rig) -> PathBuf {
    rig.home.path().join("state")
}

fn copy_state(rig: &Rig, name: &str) -> PathBuf {
    let to = rig.home.path().join(name);
    copy(&state_dir(rig), &to);
    to
}

fn put_back(rig: &Rig, copied: &Path) {
    std::fs::remove_dir_all(state_dir(rig)).unwrap();
    copy(copied, &state_dir(rig));
}

/// The differences between the target and the source.
fn faults(rig: &Rig) -> Vec<String> {
    let endpoint = rig.server.endpoint();
    if rig.upserts {
        rig.upsert_differences(&endpoint, rig.database, "t")
    } else {
        rig.append_faults(&endpoint, rig.database, "t")
    }
}

#[track_caller]
fn assert_right(rig: &Rig) {
    assert_eq!(faults(rig), Vec::<String>::new());
}

fn copy(from: &Path, to: &Path) {
    assert!(Command::new("cp").arg("-a").args([from, to]).status().unwrap().success());
}

#[test]
fn upsert_target_converges_after_restoring_an_old_state() {
    let Some(rig) = one_target("copy_up", "upsert") else { return };
    catch_up(&rig);
    let old = copy_state(&rig, "old");
    catch_up(&rig);
    rig.source_sql("UPDATE t SET n = 20 WHERE id = 2; DELETE FROM t WHERE id = 3; INSERT INTO t VALUES (4, 4), (5, 5)");
    catch_up(&rig);
    assert_right(&rig);
    rig.source_sql("DELETE FROM t WHERE id = 4");
    catch_up(&rig);
    put_back(&rig, &old);
    rig.source_sql("UPDATE t SET n = 30 WHERE id = 1; INSERT INTO t VALUES (3, 33)");
    catch_up(&rig);
    assert_right(&rig);
    // Restore the same old copy a second time.
    put_back(&rig, &old);
    rig.source_sql("UPDATE t SET n = 31 WHERE id = 1");
    catch_up(&rig);
    assert_right(&rig);
}

#[test(quick)]
fn an_append_target_refuses_an_old_copy_each_time() {
    let Some(rig) = one_target("copy_log", "append") else { return };
    catch_up(&rig);
    let old = copy_state(&rig, "old");
    catch_up(&rig);
    rig.source_sql("INSERT INTO t VALUES (4, 4)");
    catch_up(&rig);
    let latest = copy_state(&rig, "latest");
    put_back(&rig, &old);
    for _ in 0..3 {
        refused(&rig, 2, "old copy");
    }
    assert_right(&rig);
    // One fix is to restore the latest state, which is still valid.
    put_back(&rig, &latest);
    rig.source_sql("UPDATE t SET n = 40 WHERE id = 4");
    catch_up(&rig);
    assert_right(&rig);
    // The other fix is a full resync.
    put_back(&rig, &old);
    refused(&rig, 2, "resync -c millstream.toml --all --truncate");
    assert!(rig.command(&["resync", "--all", "--truncate"]).exit.success());
    rig.source_sql("DELETE FROM t WHERE id = 1");
    catch_up(&rig);
    assert_right(&rig);
    rig.source_sql("INSERT INTO t VALUES (6, 6)");
    catch_up(&rig);
    assert_right(&rig);
    put_back(&rig, &latest);
    refused(&rig, 2, "old copy");
}

#[test]
fn state_copied_during_a_run_is_detected_as_old() {
    for (database, mode) in [("copy_up_run", "upsert"), ("copy_log_run", "append")] {
        let Some(rig) = one_target(database, mode) else { return };
        let mut engine = rig.spawn();
        let wait = |engine: &mut Engine| {
            let deadline = Instant::now() + PATIENCE;
            while rig.table(&target_database(&rig), "t").is_none() || !faults(&rig).is_empty() {
                assert!(Instant::now() < deadline && engine.try_wait().unwrap().is_none(), "{}", engine.stderr());
                std::thread::sleep(Duration::from_millis(10));
            }
        };
        wait(&mut engine);
        engine.signal("STOP").unwrap();
        let old = copy_state(&rig, "old");
        engine.signal("CONT").unwrap();
        rig.source_sql("UPDATE t SET n = 20 WHERE id = 2; DELETE FROM t WHERE id = 3; INSERT INTO t VALUES (4, 4)");
        wait(&mut engine);
        engine.kill9().unwrap();
        put_back(&rig, &old);
        rig.source_sql("UPDATE t SET n = 30 WHERE id = 2");
        if mode == "upsert" {
            catch_up(&rig);
            assert_right(&rig);
        } else {
            refused(&rig, 2, "old copy");
            refused(&rig, 2, "old copy");
            assert!(rig.command(&["resync", "--all", "--truncate"]).exit.success());
            catch_up(&rig);
            assert_right(&rig);
        }
    }
}

#[test]
fn empty_state_file_is_detected_from_the_targets() {
    let Some(mut rig) = one_target(server::database(), "append") else { return };
    let file = state_dir(&rig).join("millstream.redb");
    std::fs::create_dir(state_dir(&rig)).unwrap();
    std::fs::write(&file, b"").unwrap();
    catch_up(&rig);
    assert_right(&rig);
    std::fs::write(&file, b"").unwrap();
    rig.sink = "on_existing = \"keep\"".to_owned();
    for _ in 0..2 {
        refused(&rig, 2, "was empty, but");
    }
    assert_right(&rig);
    rig.sink = "on_existing = \"truncate\"".to_owned();
    std::fs::remove_dir_all(state_dir(&rig)).unwrap();
    catch_up(&rig);
    assert_right(&rig);
}

/// Another engine may have taken over just before it found that its own copy was old. This one then exits at its next load.
fn signal_unless_taken_over(engine: &mut Engine, signal: &str) {
    if let Err(error) = engine.signal(signal) {
        let (exit, log) = (engine.wait(PATIENCE).unwrap(), engine.stderr());
        assert!(exit.is_some() && log.contains("taken this pipeline over"), "{error}: {log}");
    }
}

/// Starts engines on copies of the state while another one runs. Each time, one must stop with an error and the other
/// continue.
fn two_engines(database: &'static str, mode: &'static str, set: impl FnOnce(&mut Rig)) {
    let Some(mut rig) = one_target(database, mode) else { return };
    set(&mut rig);
    catch_up(&rig);
    let mut homes = [Home::new().unwrap(), Home::new().unwrap()];
    copy(&state_dir(&rig), &homes[0].path().join("state"));
    let mut running = homes[0].spawn(Some(&rig.config()), &["run"]).unwrap();
    let deadline = Instant::now() + PATIENCE;
    let mut id = 10;
    let mut write = |rig: &Rig| {
        id += 1;
        rig.source_sql(&format!("INSERT INTO t VALUES ({id}, 1); UPDATE t SET n = n + 1"));
        std::thread::sleep(Duration::from_millis(20));
    };
    let mut ended = 0;
    while ended < 4 {
        std::fs::remove_dir_all(homes[1].path().join("state")).ok();
        write(&rig);
        signal_unless_taken_over(&mut running, "STOP");
        copy(&homes[0].path().join("state"), &homes[1].path().join("state"));
        signal_unless_taken_over(&mut running, "CONT");
        let mut second = homes[1].spawn(Some(&rig.config()), &["run"]).unwrap();
        while running.try_wait().unwrap().is_none() && second.try_wait().unwrap().is_none() {
            assert!(Instant::now() < deadline, "{}\n\n{}", running.stderr(), second.stderr());
            write(&rig);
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
                running = homes[1].spawn(Some(&rig.config()), &["run"]).unwrap();
                homes.swap(0, 1);
            }
            assert!(Instant::now() < deadline, "{}", running.stderr());
            std::thread::sleep(Duration::from_millis(10));
        }
    }
    signal_unless_taken_over(&mut running, "TERM");
    let output = running.finish(PATIENCE);

    assert!(output.exit.success() || output.stderr.contains("taken this pipeline over"), "{}", output.stderr);
    let last = homes[0].finish(Some(&rig.config()), &["run", "--until", "current"], PATIENCE);
    assert!(last.exit.success(), "{}", last.stderr);
    assert_right(&rig);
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
        let Some(mut rig) = one_target(database, mode) else { return };
        catch_up(&rig);
        let Some(sim) = rig.cluster.sim_or_skip("an account without rights") else { return };
        let of = target_database(&rig);
        let mark = sim.tables(&of).into_iter().find(|table| table.starts_with("ms_mark_")).unwrap();
        for statement in [
            format!("DROP TABLE `{of}`.`{mark}` FORCE"),
            "CREATE USER 'poor'@'%' IDENTIFIED BY 'Ms_pw1'".to_owned(),
            format!("GRANT SELECT_PRIV, LOAD_PRIV ON internal.{of}.* TO 'poor'@'%'"),
        ] {
            sim.sql(&statement).unwrap();
        }
        (rig.cluster.user, rig.cluster.password) = ("poor".to_owned(), "Ms_pw1".to_owned());
        rig.source_sql("UPDATE t SET n = 10");
        let output = rig.succeeds(&["run", "--until", "current"]);
        assert_eq!(
            output.stderr.matches("cannot record which process runs the pipeline").count(),
            1,
            "{}",
            output.stderr
        );
        let old = copy_state(&rig, "old");
        for n in 20..23 {
            rig.source_sql(&format!("UPDATE t SET n = {n} WHERE id = 2"));
            catch_up(&rig);
        }
        put_back(&rig, &old);
        rig.source_sql("UPDATE t SET n = 30 WHERE id = 2");
        if mode == "upsert" {
            catch_up(&rig);
            assert_right(&rig);
        } else {
            refused(&rig, 2, "old copy");
            refused(&rig, 2, "old copy");
        }
    }
}

#[test]
fn dropped_mark_is_recreated() {
    let Some(rig) = one_target(server::database(), "append") else { return };
    catch_up(&rig);
    let old = copy_state(&rig, "old");
    let Some(sim) = rig.cluster.sim_or_skip("a dropped mark") else { return };
    let of = target_database(&rig);
    let mark = || sim.tables(&of).into_iter().find(|table| table.starts_with("ms_mark_"));
    sim.sql(&format!("DROP TABLE `{of}`.`{}` FORCE", mark().unwrap())).unwrap();
    rig.source_sql("UPDATE t SET n = 5");
    catch_up(&rig);
    assert!(mark().is_some());
    rig.source_sql("UPDATE t SET n = 6");
    catch_up(&rig);
    assert_right(&rig);
    put_back(&rig, &old);
    refused(&rig, 2, "old copy");
}

/// Two pipelines that already shared an append table in a release without `ms_claims` may keep sharing it.
#[test]
fn rows_of_another_pipeline_are_not_mistaken_for_an_old_state() {
    let Some(mut rig) = one_target("copy_one", "append") else { return };
    let Some(other) = one_target("copy_other", "append") else { return };
    let shared = |config: String| {
        let config = config.replace("log_{db}.{table}", "log_copy_one.t");
        config.replace("[sink]", "[sink]\non_existing = \"keep\"")
    };
    let home = Home::new().unwrap();
    rig.tables = vec!["copy_one.*".to_owned()];
    let first = shared(rig.config());
    let second = first.replace("copy_one.*", "copy_other.*").replace("name = \"rig\"", "name = \"other\"");
    for n in 0..4 {
        for (home, config) in [(&rig.home, &first), (&home, &second), (&rig.home, &first)] {
            let output = home.finish(Some(config), &["run", "--until", "current"], PATIENCE);
            assert!(output.exit.success(), "{n}: {}", output.stderr);
            if n == 0 {
                rig.sql("DROP TABLE log_copy_one.ms_claims FORCE").unwrap();
            }
        }
        other.source_sql("INSERT INTO t SELECT MAX(id) + 1, 0 FROM t");
        if n % 2 == 0 {
            rig.source_sql("INSERT INTO t SELECT MAX(id) + 1, 0 FROM t");
        }
    }
    // Three initial rows per pipeline, plus the inserts. One pipeline has not delivered its last insert yet.
    assert_eq!(rig.row_count("log_copy_one", "t"), 6 + 3 + 2);
}

/// When an old copy replays a partial update, the row that it needs may no longer exist.
#[test]
fn partial_row_images_converge_after_restoring_an_old_state() {
    let options = ServerOptions::new().flag("--binlog-row-image=MINIMAL");
    let Some(server) = server::lease_with(options) else { return };
    let rig = one_target_on(server, server::database(), "upsert");
    catch_up(&rig);
    let old = copy_state(&rig, "old");
    rig.source_sql("UPDATE t SET n = 20 WHERE id = 2");
    catch_up(&rig);
    rig.source_sql("DELETE FROM t WHERE id = 2; INSERT INTO t VALUES (4, 4)");
    catch_up(&rig);
    put_back(&rig, &old);
    rig.source_sql("UPDATE t SET n = 30 WHERE id = 3");
    catch_up(&rig);
    assert_right(&rig);
}

#[test]
fn target_truncated_by_another_run_is_resynced() {
    let Some(rig) = one_target(server::database(), "upsert") else { return };
    catch_up(&rig);
    let old = copy_state(&rig, "old");
    assert!(rig.command(&["resync", "--all", "--truncate"]).exit.success());
    catch_up(&rig);
    put_back(&rig, &old);
    // Empty the target, as if the resync had been killed after truncating it and before loading any rows.
    let statement = format!("TRUNCATE TABLE `{}`.`t`", target_database(&rig));
    let Some(sim) = rig.cluster.sim_or_skip("an emptied table") else { return };
    sim.sql(&statement).unwrap();
    catch_up(&rig);
    assert_right(&rig);
}
