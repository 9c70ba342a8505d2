//! Takes one pipeline with many test cases through their condition and their events.

use std::collections::BTreeSet;
use std::time::Duration;

use millstream_tests::doris::Damage;
use millstream_tests::proxy::Proxy;
use millstream_tests::rig::Rig;
use millstream_tests::server::{Server, Session};
use millstream_tests::wait;
use serde_json::Value;

use super::Stop;
use super::cell::{Cell, Combination, DORIS_DATABASE};
use super::condition::{self, Condition};
use super::config::{self, BYSTANDER, LOOKALIKE, Shared};
use super::events::{Action, Restart};
use super::kept;
use super::kind::{Feature, Kind};
use super::settle::Goal;
use super::supervisor::{Supervisor, error_in};
use super::table::{ASIDE, DATABASE, QUIET_ROW, Step, Table};
use crate::exactly_once::chaos::advice::{alarms_in, resyncs_in};
use crate::exactly_once::chaos::passwords::Passwords;
use crate::support::replication::{rejoin, switch_over};

/// The tables of another tool are replaced only at the first start.
const FIRST_START: &str = "--on-existing replace";

pub(super) struct Run<'s> {
    pub(super) pipeline: Supervisor,
    pub(super) cells: Vec<Cell>,
    /// The primary.
    pub(super) server: &'s Server,
    /// Its replica, until a switchover.
    replica: Option<&'s Server>,
    pub(super) source: Session,
    pub(super) rig: Rig,
    pub(super) shared: Shared,
    /// How long to wait without progress before a check fails.
    pub(super) patience: Duration,
    /// The value that was last written to the bystander, the table that belongs to no test case.
    pub(super) tick: u32,
    /// The output of `check --json` before the last startup. `None` if later events have invalidated its prediction.
    pub(super) prediction: Option<Value>,
    /// The status of the tables in a process that has started after that `check`, and was restarted since.
    pub(super) earlier_tables: Vec<Value>,
    /// A proxy between the pipeline and the source, if the test had to delay a start.
    proxy: Option<Proxy>,
    /// Whether the next startup is allowed to fail and advise `resync --all`.
    has_lost_binlog: bool,
    /// Whether the next startup is allowed to fail and advise a resync of single tables.
    has_new_settings: bool,
    /// Whether the next startup follows a lost state whose loads are still withheld.
    has_lost_loads: bool,
}

impl<'s> Run<'s> {
    /// The combinations must have the same condition, group of events and pipeline features. `None`: the test is skipped.
    pub(super) fn new(
        server: &'s Server,
        replica: Option<&'s Server>,
        combinations: &[Combination],
        patience: Duration,
    ) -> Option<Self> {
        if let Some(replica) = replica {
            replica.sql("SET GLOBAL read_only = ON");
            rejoin(replica, server);
        }

        let rig = Rig::simulated(server, &["*.*"])?;
        let Combination { condition, event, kind } = combinations[0];
        let shared = Shared {
            source_port: server.port(),
            other_port: replica.map(Server::port),
            passwords: Passwords::new(server, &rig),
            takes_snapshots: !kind.has(Feature::Never),
            time_zone: config::SOURCE_ZONE,
            has_bulk_loads: kind.has(Feature::Bulk),
            nulls_bad_values: kind.has(Feature::BadValue) || kind.has(Feature::Init),
            is_from_init: kind.has(Feature::Init),
            rebuilds_if_purged: condition == Condition::AutoRebuild,
            uses_labels: condition == Condition::Unanswered,
            has_throttle: false,
            has_late_tables: false,
            has_freshness: matches!(event.action, Action::Wait),
            // Otherwise, the result of these cells would depend on which others share their pipeline.
            has_lookalike: condition.is_purged() && combinations.iter().any(|it| it.event.name == "undo_remove_table"),
        };
        let mut run = Self {
            pipeline: Supervisor::new(),
            cells: combinations.iter().enumerate().map(|(number, it)| Cell::new(number, *it)).collect(),
            server,
            replica,
            source: server.session().unwrap(),
            shared,
            rig,
            // With the settings of `init`, an automatic rebuild starts only after a minute.
            patience: patience + Duration::from_secs(if kind.has(Feature::Init) { 60 } else { 0 }),
            tick: 0,
            prediction: None,
            earlier_tables: Vec::new(),
            proxy: None,
            has_lost_binlog: false,
            has_new_settings: false,
            has_lost_loads: false,
        };
        run.set_row_image();
        run.create_tables();
        Some(run)
    }

    fn set_row_image(&mut self) {
        let image = if self.cells[0].combination.kind.has(Feature::Minimal) { "MINIMAL" } else { "FULL" };
        self.sql(&format!("SET GLOBAL binlog_row_image = {image}; SET binlog_row_image = FULL"));
    }

    fn create_tables(&mut self) {
        self.sql(&format!(
            "SET foreign_key_checks = 0; DROP DATABASE IF EXISTS {DATABASE}; DROP DATABASE IF EXISTS {ASIDE};
             SET foreign_key_checks = 1; CREATE DATABASE {DATABASE}; CREATE DATABASE {ASIDE};
             GRANT LOCK TABLES ON {DATABASE}.* TO repl@'%';
             CREATE TABLE {DATABASE}.{BYSTANDER} (id INT PRIMARY KEY, tick INT); INSERT INTO {DATABASE}.{BYSTANDER} VALUES (1, 0)"
        ));
        let tables = self.cells.iter().flat_map(|cell| &cell.tables);
        self.sql(&tables.map(|table| table.create_with_parent()).collect::<String>());
        if self.shared.has_lookalike {
            self.sql(&Table::new(LOOKALIKE.to_owned(), Kind::PLAIN).create_with_parent());
        }
        self.write(Step::BeforeStart);

        let doris = self.rig.sim();
        doris.create_database(DORIS_DATABASE);
        for cell in self.cells.iter().filter(|cell| cell.has(Feature::TakenOver)) {
            let (target, model) =
                (&cell.targets()[0], if cell.settings.kind.lacks_key() { "DUPLICATE" } else { "UNIQUE" });
            let layout =
                format!("{model} KEY(id) DISTRIBUTED BY HASH(id) BUCKETS 1 PROPERTIES ('replication_num' = '1')");
            doris.sql(&format!("CREATE TABLE {target} (id INT NOT NULL, uid INT, step INT, a INT) {layout}")).unwrap();
            doris.sql(&format!("INSERT INTO {target} (id, uid, step, a) VALUES (8888, 8888, 0, 0)")).unwrap();
        }
    }

    pub(super) fn sql(&mut self, statements: &str) {
        self.source.sql(statements).unwrap_or_else(|error| panic!("{error}\nin: {statements:.2000}"));
    }

    pub(super) fn write(&mut self, step: Step) {
        self.pipeline.note(format!("writes {step:?}"));
        self.sql(&self.cells.iter().map(|cell| cell.write(step)).collect::<String>());
    }

    /// Runs the scenario. Each test case records its own failure; an error means that the whole pipeline failed.
    pub(super) fn play(&mut self) -> Result<(), Stop> {
        let condition = self.cells[0].combination.condition;
        condition.enter(self)?;
        self.cells.iter_mut().for_each(|cell| cell.interventions.clear());
        self.write(Step::BeforeEvent);
        if self.pipeline.is_running() {
            self.settle(Goal::CaughtUp)?;
        }
        self.note_kept_rows();
        if condition == Condition::Resynced {
            self.settle(Goal::Current)?;
        }
        self.prediction = None;
        self.events()?;
        self.write(Step::AfterEvent);
        self.apply_layouts()?;
        self.check_completeness(false)?;
        condition.leave(self)?;
        self.settle(Goal::EqualOrNamed)?;
        self.search_secrets()?;
        // Compare only the events that `check` can predict: it does not read the binlog, and does not guess renames.
        self.compare_prediction(|event| {
            // A restored target is named for its gap, but is not stopped.
            !matches!(event.action, Action::Restore | Action::ReplaceColumn)
                && (condition.is_purged() && event.name != "rename_inputs"
                    || !matches!(event.action, Action::Source(_)))
        })?;
        self.correct_settings()?;
        self.settle(Goal::Recovered)?;
        self.check_recovery();
        self.finish_layouts()?;
        self.check_missing_values()?;
        self.write(Step::AfterRecovery);
        self.check_completeness(true)?;
        self.settle(Goal::Equal)?;
        self.request_rows()?;

        self.start()?;
        self.write(Step::AfterRestart);
        self.settle(Goal::Equal)?;
        self.compare_prediction(|_| true)?;
        for cell in &mut self.cells {
            if let Some(loss) =
                kept::loss(self.rig.sim(), cell, &cell.kept).or_else(|| kept::miscounted(self.rig.sim(), cell))
            {
                cell.fail(loss);
            }
        }
        self.pipeline.stop()?;
        self.check_load_kinds()?;
        self.check_alarms();
        self.search_secrets()
    }

    /// Background verification may report only a table that the test has damaged, or that is documented to differ.
    fn check_alarms(&mut self) {
        let alarms = alarms_in(self.pipeline.outputs().1);
        for cell in &mut self.cells {
            let event = cell.combination.event;
            let is_damaged = event.is_in_doris()
                || matches!(event.action, Action::Resync(_) | Action::RepairRange)
                || event.name.contains("unlogged");
            if is_damaged || cell.tables.iter().any(|table| table.leeway.allows_any()) {
                continue;
            }

            let source = format!(" source={DATABASE}.{}", cell.prefix);
            if let Some(alarm) = alarms.iter().find(|line| line.contains(&source)) {
                cell.fail(format!("a false alarm: {alarm}"));
            }
        }
    }

    pub(super) fn note_kept_rows(&mut self) {
        for cell in &mut self.cells {
            cell.kept.extend(kept::rows(self.rig.sim(), cell));
        }
    }

    fn events(&mut self) -> Result<(), Stop> {
        self.edit_and_undo()?;

        let (mut statements, mut restart) = (String::new(), None);
        for number in 0..self.cells.len() {
            let cell = &mut self.cells[number];
            match cell.combination.event.action {
                Action::Source(happen) => statements += &happen(cell),
                Action::Doris(statement) => {
                    // A table that is being taken over or rebuilt may lack the column.
                    let result = self.rig.sim().sql(&statement(&cell.targets()[0].to_string()));
                    self.pipeline.note(format!("{} in Doris: {result:?}", cell.prefix));
                }
                Action::Resync(options) => self.damage_and_resync(number, options)?,
                Action::Settings(edit) => {
                    edit(cell);
                    self.has_new_settings = true;
                }
                Action::Restart(how) => restart = Some(how),
                Action::RotatePasswords if number == 0 => {
                    assert!(self.shared.passwords.rotate(self.server, &self.rig), "the passwords cannot be set");
                    self.server.end_dumps();
                    self.shared.passwords.write_files();
                }
                Action::SwitchOver => self.switch_over(),
                Action::Restore if number == 0 => self.restore_targets()?,
                Action::ReplaceColumn if number == 0 => self.replace_columns()?,
                Action::Erase => statements += &super::requests::delete_quiet_row(cell),
                Action::Restore
                | Action::ReplaceColumn
                | Action::RotatePasswords
                | Action::Wait
                | Action::EditAndUndo(_)
                | Action::RepairRange => {}
            }
        }
        self.pipeline.note(format!("events\n{statements}"));
        self.sql(&statements);

        let was_running = self.pipeline.is_running();
        match restart {
            Some(Restart::Killed) => self.pipeline.kill(),
            Some(Restart::TimeZone(zone)) => (self.shared.time_zone, self.has_new_settings) = (zone, true),
            Some(Restart::Resync(command)) => {
                // A pause survives the restart, and the emptied bystander needs its snapshot.
                if was_running && command.contains("--truncate") {
                    self.pipeline.command("resume")?;
                }
                self.pipeline.stop()?;
                self.pipeline.command(command)?;
                self.end_throttle();
                if command.contains("--truncate") {
                    self.skip_changes();
                }
            }
            Some(Restart::StateLost) => {
                self.pipeline.stop()?;
                self.server.end_dumps();
                std::fs::remove_dir_all(self.pipeline.outputs().0.join("state")).unwrap();
                self.has_lost_loads = self.shared.uses_labels;
                self.end_throttle();
            }
            None => {}
        }
        if was_running && (restart.is_some() || self.has_new_settings) { self.start() } else { Ok(()) }
    }

    /// Makes the replica the primary, unless that has happened already.
    fn switch_over(&mut self) {
        let Some(replica) = self.replica.take() else { return };
        self.pipeline.note("switchover");
        switch_over(self.server, replica);
        self.server = replica;
        self.source = replica.session().unwrap();
        self.set_row_image();

        // If the new primary purges unread changes, the advice is to remove the old one from `source.url`.
        if self.cells[0].combination.condition.is_purged() {
            self.shared.source_port = replica.port();
            self.shared.other_port = None;
        }
    }

    /// Runs with the edits that are to be undone, and leaves the earlier settings for the next start.
    fn edit_and_undo(&mut self) -> Result<(), Stop> {
        let mut earlier = Vec::new();
        let mut updates = String::new();
        for (number, cell) in self.cells.iter_mut().enumerate() {
            if let Action::EditAndUndo(edit) = cell.combination.event.action {
                earlier.push((number, cell.settings.clone()));
                edit(cell);
                updates += &format!("UPDATE {} SET a = a + 1 WHERE uid = {QUIET_ROW};", cell.tables[0]);
            }
        }
        if earlier.is_empty() {
            return Ok(());
        }

        let was_running = self.pipeline.is_running();
        self.start()?;
        self.sql(&updates);
        self.settle(Goal::CaughtUp)?;
        if !was_running {
            self.pipeline.stop()?;
        }

        for (number, settings) in earlier {
            self.cells[number].settings = settings;
        }
        self.has_new_settings = true;
        Ok(())
    }

    fn restore_targets(&mut self) -> Result<(), Stop> {
        let catch_up = if self.pipeline.is_running() { "wait" } else { "run --until current" };
        self.pipeline.command(catch_up)?;
        let names = Vec::from_iter(self.cells.iter().map(|cell| cell.targets()[0].name.clone()));
        let backups = Vec::from_iter(names.iter().map(|name| self.rig.sim().back_up(DORIS_DATABASE, name)));
        let update = |cell: &Cell| format!("UPDATE {} SET a = a + 1 WHERE uid = {QUIET_ROW};", cell.tables[0]);
        self.source.sql(&String::from_iter(self.cells.iter().map(update))).unwrap();
        self.pipeline.command(catch_up)?;
        backups.into_iter().for_each(|restore| restore());
        // This backup is only one load old, so the check must precede the next load.
        let is_reported = !self.pipeline.is_running()
            || wait::within(wait::TIMEOUT, || {
                let gaps = self.pipeline.attempt("wait --timeout 1s").and_then(|_| self.pipeline.status());
                gaps.is_ok_and(|status| names.iter().all(|name| status["gaps"].to_string().contains(name)))
            });
        if is_reported { Ok(()) } else { Err("a restored target has no gap".to_owned()) }
    }

    fn replace_columns(&mut self) -> Result<(), Stop> {
        self.pipeline.command(if self.pipeline.is_running() { "wait" } else { "run --until current" })?;
        for target in self.cells.iter().map(|cell| cell.targets()[0].to_string()) {
            let columns = self.rig.sim().sql(&format!("DESC {target}")).unwrap();
            let column = columns.iter().find(|column| column[0].as_deref() == Some("a")).unwrap();
            let doris_type = column[1].as_deref().unwrap();
            for change in ["DROP COLUMN a".to_owned(), format!("ADD COLUMN a {doris_type}")] {
                self.rig.sim().sql(&format!("ALTER TABLE {target} {change}")).unwrap();
            }
        }

        // Otherwise, each table has its turn within five minutes.
        if self.pipeline.is_running() {
            self.pipeline.attempt("wait --timeout 5s")?;
        }
        Ok(())
    }

    /// If `resync` rejects the options for this kind of target, it must advise `--rebuild`.
    fn damage_and_resync(&mut self, number: usize, options: &str) -> Result<(), Stop> {
        let cell = &mut self.cells[number];
        let (table, target) = (cell.tables[0].to_string(), cell.targets()[0].name.clone());
        // During the first snapshot, the row is not there yet.
        self.rig.sim().damage(DORIS_DATABASE, &target, &quiet_row(cell), &Damage::alter("a", "-1")).ok();
        if cell.has(Feature::Never) && options == "--truncate" {
            cell.subject().leeway.may_lack(Step::AfterEvent);
        }
        let mut output = self.pipeline.attempt(&format!("resync {options} {table}"))?;
        if !output.exit.success() {
            output = self.pipeline.attempt(&format!("resync --rebuild {table}"))?;
        }
        if !output.exit.success() {
            cell.fail(format!("`resync --rebuild` is rejected: {}", error_in(&output.stderr)));
        }
        Ok(())
    }

    /// Records that the binlog around the event is never read. Without snapshots, targets then lack those changes.
    pub(super) fn skip_changes(&mut self) {
        self.has_lost_binlog = !self.shared.rebuilds_if_purged;
        for cell in self.cells.iter_mut().filter(|cell| cell.has(Feature::Never)) {
            cell.tables.iter_mut().for_each(|table| table.leeway.may_lack(Step::AfterEvent));
        }
    }

    fn correct_settings(&mut self) -> Result<(), Stop> {
        for cell in &mut self.cells {
            if let Some(correct) = cell.combination.event.correction {
                correct(cell);
                self.has_new_settings = true;
            }
        }
        if self.cells[0].combination.condition == Condition::Corrected {
            (self.shared.nulls_bad_values, self.has_new_settings) = (true, true);
        }

        // The withheld load of a dropped table fails without a trace, so a rebuild can wait ten minutes for it. Here, that
        // depends on timing. `recovery::unanswered` causes it on purpose, and reports it as a known failure.
        let has_lost_load = self.cells[0].combination.condition == Condition::Unanswered
            && self.cells.iter().any(|cell| cell.combination.event.name == "doris_drop_table");
        if has_lost_load {
            self.pipeline.expire_requests();
        }
        if self.has_new_settings || has_lost_load { self.start() } else { Ok(()) }
    }

    fn configure(&mut self) {
        self.pipeline.configure(&config::file(&self.shared, &self.rig.cluster, &self.cells));
    }

    pub(super) fn start_first(&mut self) -> Result<(), Stop> {
        self.start_with(if self.shared.takes_snapshots { FIRST_START } else { "" })
    }

    /// Runs `check`, even if a process is running, and then starts or restarts the pipeline.
    pub(super) fn start(&mut self) -> Result<(), Stop> {
        self.start_with(if self.pipeline.outputs().0.join("state").exists() { "" } else { FIRST_START })
    }

    fn start_with(&mut self, options: &str) -> Result<(), Stop> {
        self.configure();
        let mut followed = BTreeSet::new();
        loop {
            let command = format!("check --json {options}");
            let mut check = self.pipeline.attempt(&command)?;
            let rejection = (!check.exit.success()).then(|| error_in(&check.stderr) + &check.stdout);
            self.pipeline.stop()?;
            // A running rebuild can complete a step after `check` has read the state, and so outdate the prediction.
            if matches!(
                self.cells[0].combination.condition,
                Condition::Rebuilding | Condition::Resynced | Condition::Widened
            ) {
                check = self.pipeline.attempt(&command)?;
            }
            self.prediction = serde_json::from_str(&check.stdout).ok();
            self.earlier_tables.clear();
            self.pipeline.launch(options);
            let error = match (self.wait_for_start(), rejection) {
                (Ok(()), None) => {
                    (self.has_lost_binlog, self.has_new_settings) = (false, false);
                    return Ok(());
                }
                (Ok(()), Some(why)) => return Err(format!("`check` rejects a start that succeeds: {why}")),
                (Err(error), None) => return Err(format!("`check` accepts a start that fails: {error}")),
                (Err(error), Some(_)) => error,
            };
            let is_fair =
                |command: &String| if command.contains("--all") { self.has_lost_binlog } else { self.has_new_settings };
            let advised = Vec::from_iter(resyncs_in(&error.replace("-c millstream.toml", "-c FILE")).filter(is_fair));
            let commands = Vec::from_iter(advised.into_iter().filter(|command| followed.insert(command.clone())));
            if commands.is_empty() {
                return Err(error);
            }
            for command in commands {
                self.pipeline.command(&command)?;
                for cell in self.cells.iter_mut().filter(|cell| command.contains(&cell.prefix)) {
                    cell.interventions.push("the start is rejected until a resync".to_owned());
                }
            }
        }
    }

    /// Waits until a new change of the bystander table has reached Doris, which shows that the start has succeeded.
    fn wait_for_start(&mut self) -> Result<(), Stop> {
        let mut result = Ok(false);
        let is_in_time = wait::within(wait::TIMEOUT, || {
            result = self.pipeline.supervise().and_then(|()| self.pipeline.status()).map(|status| {
                matches!(status["state"].as_str(), Some("running" | "paused")) && status["position"].is_string()
            });
            result != Ok(false)
        });
        if !is_in_time {
            return Err("the start does not end".to_owned());
        }
        result?;
        if std::mem::take(&mut self.has_lost_loads) { self.deliver_lost_loads() } else { self.settle(Goal::Started) }
    }

    /// Every table, also the bystander, must wait for the loads of the lost state. Lets them arrive, and ends the wait.
    fn deliver_lost_loads(&mut self) -> Result<(), Stop> {
        let waits = |table: &Value| table["reason"].to_string().contains("loads of the previous pipeline");
        // If the old pipeline has sent no load to a table, one of the new pipeline is withheld instead.
        let is_held = |table: &Value| waits(table) || table["delayed"].is_object() || table["state"] == "quarantined";
        let mut tables = Vec::new();
        let all_wait = wait::within(wait::TIMEOUT, || {
            tables = self.pipeline.status().unwrap_or_default()["tables"].as_array().cloned().unwrap_or_default();
            tables.iter().any(waits) && tables.iter().all(is_held)
        });
        if !all_wait {
            self.pipeline.note(Value::from(tables));
            return Err("a table does not wait for the loads of the lost state".to_owned());
        }

        self.earlier_tables = tables;
        condition::deliver_loads(self);
        self.pipeline.stop()?;
        self.pipeline.expire_requests();
        self.pipeline.launch("");
        self.wait_for_start()
    }

    fn copy_bystander(&mut self) -> Result<(), Stop> {
        self.shared.has_late_tables = true;
        self.pipeline.configure(&config::file(&self.shared, &self.rig.cluster, &[]));
        self.pipeline.command("run --until current").map(drop)
    }

    /// Starts the pipeline so that the bystander table is live and further snapshots are throttled.
    pub(super) fn start_throttled(&mut self) -> Result<(), Stop> {
        self.copy_bystander()?;
        self.sql(&format!("CREATE TABLE {ASIDE}.throttle (n INT); INSERT INTO {ASIDE}.throttle VALUES (1)"));
        self.shared.has_throttle = true;
        self.start_first()
    }

    /// Lets snapshots run. A start that reads the bystander table again needs this to count as successful.
    pub(super) fn end_throttle(&mut self) {
        if self.shared.has_throttle {
            self.sql(&format!("DELETE FROM {ASIDE}.throttle"));
        }
    }

    /// Starts the pipeline so that the bystander table is live and no row of a test case has been read.
    pub(super) fn start_with_paused_snapshots(&mut self) -> Result<(), Stop> {
        self.copy_bystander()?;

        // Startup blocks on the connection to the source, and meanwhile accepts the command that pauses snapshots.
        let proxy = Proxy::to_port(self.server.port()).unwrap();
        self.shared.source_port = proxy.port();
        self.configure();
        proxy.freeze();
        self.pipeline.launch(FIRST_START);
        wait::until("`pause` during the start", || self.pipeline.command("pause snapshots").is_ok());
        proxy.thaw();
        self.proxy = Some(proxy);
        self.wait_for_start()
    }
}

/// Selects a row of the test case's first table that no step changes.
pub(super) fn quiet_row(cell: &Cell) -> String {
    let shard = cell.targets()[0].shard.as_ref().map(|shard| format!(" AND _ms_shard = '{shard}'"));
    format!("uid = {QUIET_ROW}{}", shard.unwrap_or_default())
}
