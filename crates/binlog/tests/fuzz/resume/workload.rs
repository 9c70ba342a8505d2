//! Generates what happens on a server, and writes its binlog.

use std::collections::BTreeMap;

use super::binlog::{Binlog, File, Group, Server, TABLES};
use super::events::{Event, Kind, RowsFormat, Xid};
use super::gtid::{Gtid, SERVER_IDS, SOURCES, Source};
use crate::fuzz::choices::Choices;

/// The reader restarts after each step, so the cost is quadratic.
const MAX_STEPS: usize = 16;

/// They differ from the first in one part each, or have the maximum size.
const XIDS: [Xid; 5] = [
    Xid { format: 1, gtrid: b"a", bqual: b"" },
    Xid { format: 1, gtrid: b"\xfe", bqual: b"" },
    Xid { format: 1, gtrid: b"a", bqual: b"b" },
    Xid { format: 7, gtrid: b"a", bqual: b"" },
    Xid { format: i32::MAX as u32, gtrid: &[b'g'; 64], bqual: &[b'b'; 64] },
];

/// Statements that leave the columns of the table `#` as they are.
const HARMLESS: [&str; 10] = [
    "CREATE TABLE other LIKE #",
    "ANALYZE TABLE #",
    "ALTER TABLE e.# DROP c0",
    "CREATE OR REPLACE VIEW v AS SELECT * FROM #",
    "ALTER TABLE other ADD # INT, ADD FOREIGN KEY (a) REFERENCES # (c0)",
    "ALTER TABLE # ADD INDEX (c0), COMMENT 'DROP c0'",
    "CREATE INDEX k ON # (c0)",
    "CREATE TABLE IF NOT EXISTS # (other INT)",
    "GRANT ALTER ON d.# TO u",
    "TRUNCATE #",
];

/// Statements after which the column of the table `#` has another name.
const RENAMING: [&str; 7] = [
    "ALTER TABLE # CHANGE old new INT NOT NULL",
    "/*!50100 alter table */ `D`.`#` add key (old), rename column old to new",
    "RENAME TABLE # TO old, other TO #",
    "ALTER TABLE e.other RENAME d.#",
    "CREATE OR REPLACE TABLE # (new INT NOT NULL)",
    "DROP TABLE other, #",
    "FUTURE STATEMENT ON #",
];

pub(super) fn generate(c: &mut Choices<'_>) -> Binlog {
    let server =
        c.pick(&[Server::MySql, Server::MariaDb, Server::MariaDb114, Server::MySqlWithoutGtids, Server::MySql56]);
    let files = vec![File::new(server, 0, true, c.flag())];
    let log = Binlog {
        files,
        groups: Vec::new(),
        committed: Vec::new(),
        has_exact_positions: true,
        is_strict: !c.once_in(8),
        alters: [0; TABLES],
    };
    let first_number = c.pick(&[0, 0, 61, u64::from(u32::MAX) - 2, i64::MAX as u64 - 99]);
    let mut workload = Workload {
        c,
        log,
        server,
        prepared: Vec::new(),
        origin: (SOURCES[0], 1),
        first_number,
        numbers: BTreeMap::new(),
        detail: None,
        unused_gtid: None,
        table_ids: [1, 2],
        last_value: 0,
    };

    for _ in 0..MAX_STEPS {
        if workload.c.is_empty() {
            break;
        }
        workload.step();
    }
    workload.file().append_heartbeat();
    workload.log
}

struct Prepared {
    xid: Xid,
    group: usize,
    changes: Vec<String>,
    /// Whether it has row events, even if they were rolled back to a savepoint.
    has_rows: bool,
}

/// The statements of a transaction.
#[derive(Default)]
struct Work {
    events: Vec<Event>,
    changes: Vec<String>,
}

struct Workload<'c, 'a> {
    c: &'c mut Choices<'a>,
    log: Binlog,
    server: Server,
    prepared: Vec<Prepared>,
    /// The source and the server id of the last transaction.
    origin: (Source, u32),
    first_number: u64,
    /// The last number of each GTID source. Without strict mode, MariaDB's servers count separately.
    numbers: BTreeMap<(Source, Option<u32>), u64>,
    /// The `detail` of the group that is being generated.
    detail: Option<u64>,
    /// The GTID of a transaction that a crash has interrupted.
    unused_gtid: Option<Gtid>,
    table_ids: [u64; TABLES],
    /// Every image has another value.
    last_value: u32,
}

impl Workload<'_, '_> {
    fn step(&mut self) {
        let has_xa = self.server != Server::MySql56;
        match self.c.below(16) {
            1..=4 if has_xa => self.xa_step(),
            5 => self.alter(),
            6 => _ = self.ddl(&HARMLESS),
            7 => self.reopen_table(),
            8 => self.rotate(),
            9 => {
                self.file().append(&Event::stop(), None, true);
                self.restart();
            }
            10 => self.crash(),
            _ => self.transaction(),
        }

        // A transaction can exceed the size of a file, but the next file follows at once.
        if self.file().end > u32::MAX.into() {
            self.log.has_exact_positions = false;
            self.rotate();
        }
    }

    fn transaction(&mut self) {
        let mut work = self.statements(1);
        let (end, outcome) = match self.c.below(4) {
            0 | 1 => (Event::commit(), "COMMIT"),
            2 => (Event::query("COMMIT"), "COMMIT"),
            _ => (Event::query("ROLLBACK"), "ROLLBACK"),
        };
        work.events.push(end);
        if outcome == "COMMIT" {
            self.log.committed.extend(work.changes);
        }

        let gtid = self.next_gtid();
        let events = self.with_begin(gtid, None, work.events);
        self.write_group(gtid, &events, outcome);
    }

    /// Decides an XA transaction if it is prepared, and otherwise runs it.
    fn xa_step(&mut self) {
        let xid = self.c.pick(&XIDS);
        let Some(at) = self.prepared.iter().position(|prepared| prepared.xid == xid) else {
            return self.xa_transaction(xid);
        };

        let prepared = self.prepared.remove(at);
        let verb = self.c.pick(&["COMMIT", "COMMIT", "ROLLBACK"]);
        if verb == "COMMIT" {
            self.log.committed.extend(prepared.changes);
        }
        let sql = format!("XA {verb} {}", xid.text());
        self.standalone(&sql, Some(xid), &sql);
    }

    fn xa_transaction(&mut self, xid: Xid) {
        // MariaDB logs a one-phase commit as an ordinary transaction.
        let is_one_phase = !self.server.is_mariadb() && self.c.below(4) == 3;
        let at_least = usize::from(self.c.below(4) < 3);
        let Work { mut events, changes } = self.statements(at_least);
        let has_rows = !events.is_empty();
        events.push(Event::query(&format!("XA END {}", xid.text())));
        events.push(Event::xa_prepare(xid, is_one_phase));

        let outcome = if is_one_phase {
            self.log.committed.extend(changes);
            "COMMIT".to_owned()
        } else {
            self.prepared.push(Prepared { xid, group: self.log.groups.len(), changes, has_rows });
            format!("XA PREPARE {}", xid.text())
        };
        let gtid = self.next_gtid();
        let events = self.with_begin(gtid, Some(xid), events);
        self.write_group(gtid, &events, &outcome);
    }

    /// Renames a column. The table map does not show that.
    fn alter(&mut self) {
        let table = self.ddl(&RENAMING);
        self.log.alters[table] += 1;
    }

    /// Runs one of the statements on one of the tables, which the server then opens again. Returns that table.
    fn ddl(&mut self, statements: &[&str]) -> usize {
        let table = self.c.below(TABLES);
        let sql = self.c.pick(statements).replace('#', &format!("t{table}"));
        self.standalone(&sql, None, "COMMIT");
        self.renumber(table);
        table
    }

    fn standalone(&mut self, sql: &str, xid: Option<Xid>, outcome: &str) {
        let gtid = self.next_gtid();
        let mut events = Vec::from_iter(self.gtid_event(gtid, true, xid));
        let is_compressed = self.server.is_mariadb() && self.c.once_in(4);
        events.push(if is_compressed { Event::compressed_query(sql) } else { Event::query(sql) });
        self.write_group(gtid, &events, outcome);
    }

    fn reopen_table(&mut self) {
        let table = self.c.below(TABLES);
        self.renumber(table);
    }

    fn renumber(&mut self, table: usize) {
        self.table_ids[table] = self.table_ids.iter().max().unwrap() + 1;
    }

    fn rotate(&mut self) {
        let next = File::name(self.log.files.len());
        self.file().append(&Event::rotate(&next, 4), None, true);
        self.log.files.push(File::new(self.server, self.log.files.len(), false, self.c.flag()));
    }

    /// Begins a file without a rotation. The table ids start again, in any order. The server may be upgraded.
    fn restart(&mut self) {
        self.server = self.c.pick(self.server.successors());
        self.table_ids = self.c.pick(&[[1, 2], [2, 1]]);
        self.log.files.push(File::new(self.server, self.log.files.len(), true, self.c.flag()));
    }

    /// The file may end inside a transaction, whose GTID the server then assigns again.
    fn crash(&mut self) {
        let gtid = self.next_gtid();
        self.unused_gtid = gtid;

        let mut work = self.statements(1);
        work.events.push(Event::commit());
        let events = self.with_begin(gtid, None, work.events);
        let written = self.c.below(events.len());
        if written > 0 {
            self.write_group(gtid, &events[..written], "INTERRUPTED");
        }
        self.restart();
    }

    fn statements(&mut self, at_least: usize) -> Work {
        let mut work = Work::default();
        let mut savepoint = None;
        for _ in 0..at_least * (1 + self.c.below(3)) {
            self.statement(&mut work);
            match (self.c.below(4), savepoint) {
                (2, _) => {
                    work.events.push(Event::query("SAVEPOINT `s`"));
                    savepoint = Some(work.changes.len());
                }
                (3, Some(length)) => {
                    work.events.push(Event::query("ROLLBACK TO `s`"));
                    work.changes.truncate(length);
                }
                _ => {}
            }
        }
        work
    }

    /// Its table maps precede all of its row events.
    fn statement(&mut self, work: &mut Work) {
        let tables: &[usize] = self.c.pick(&[&[0][..], &[1], &[0, 1], &[1, 0, 1]]);
        for table in (0..TABLES).filter(|table| tables.contains(table)) {
            work.events.push(Event::table_map(self.table_ids[table], table));
        }

        for (index, &table) in tables.iter().enumerate() {
            let kind = self.c.pick(&[Kind::Insert, Kind::Update, Kind::Delete]);
            let first_value = self.last_value + 1;
            for _ in 0..=self.c.below(2) {
                work.changes.push(self.change(table, kind));
            }
            let values = Vec::from_iter(first_value..=self.last_value);
            let format = self.rows_format(kind);
            work.events.push(Event::rows(self.table_ids[table], kind, &values, index + 1 == tables.len(), &format));
        }
    }

    fn change(&mut self, table: usize, kind: Kind) -> String {
        let mut image = || {
            self.last_value += 1;
            format!("c{}={}", self.log.alters[table], self.last_value)
        };
        match kind {
            Kind::Insert => format!("insert d.t{table}: {}", image()),
            Kind::Update => format!("update d.t{table}: {} -> {}", image(), image()),
            Kind::Delete => format!("delete d.t{table}: {}", image()),
        }
    }

    fn rows_format(&mut self, kind: Kind) -> RowsFormat {
        let partition = if kind == Kind::Update { vec![1, 3, 0, 2, 0] } else { vec![1, 3, 0] };
        let ndb = [vec![0, 255, 0], vec![7; 253]].concat();
        match (self.server.is_mariadb(), self.c.below(4)) {
            (true, 3) => RowsFormat::MariaDbCompressed,
            (true, _) | (false, 1) => RowsFormat::V1,
            (false, 2) => RowsFormat::MySql { extra: partition },
            (false, 3) => RowsFormat::MySql { extra: [ndb, partition].concat() },
            (false, _) => RowsFormat::MySql { extra: Vec::new() },
        }
    }

    /// The numbers can have gaps. The origin changes as it does after a failover, or on a replica of several servers.
    fn next_gtid(&mut self) -> Option<Gtid> {
        self.detail =
            (self.server != Server::MySql56 && self.c.flag()).then(|| self.c.up_to(1 << 54) >> self.c.below(54));
        if let Some(gtid) = self.unused_gtid.take() {
            return Some(gtid);
        }
        match self.c.below(5) {
            2 | 4 => self.origin.0 = self.c.pick(&SOURCES),
            3 => self.origin.1 = self.c.pick(&SERVER_IDS),
            _ => {}
        }

        let (source, server_id) = self.origin;
        let counter = (self.server.is_mariadb() && !self.log.is_strict).then_some(server_id);
        let number = self.numbers.entry((source, counter)).or_insert(self.first_number);
        *number += self.c.pick(&[1, 1, 1, 2]);
        self.server.has_gtids().then_some(Gtid { source, server_id, number: *number })
    }

    fn gtid_event(&self, gtid: Option<Gtid>, is_standalone: bool, xid: Option<Xid>) -> Option<Event> {
        match self.server {
            Server::MySql56 => None,
            Server::MySql | Server::MySqlWithoutGtids => Some(Event::mysql_gtid(gtid, self.detail)),
            Server::MariaDb | Server::MariaDb114 => {
                Some(Event::mariadb_gtid(gtid.unwrap(), is_standalone, xid, self.detail))
            }
        }
    }

    /// Adds the events that begin a transaction, and may compress it.
    fn with_begin(&mut self, gtid: Option<Gtid>, xid: Option<Xid>, mut events: Vec<Event>) -> Vec<Event> {
        if !self.server.is_mariadb() {
            let begin = xid.map_or_else(|| "BEGIN".to_owned(), |xid| format!("XA START {}", xid.text()));
            events.insert(0, Event::query(&begin));
        }
        if matches!(self.server, Server::MySql | Server::MySqlWithoutGtids) && self.c.below(4) == 3 {
            events = vec![Event::payload(&events)];
        }
        self.gtid_event(gtid, false, xid).into_iter().chain(events).collect()
    }

    fn write_group(&mut self, gtid: Option<Gtid>, events: &[Event], outcome: &str) {
        let server = self.server;
        let group = self.log.groups.len();
        let oldest_undecided = self.prepared.iter().find(|prepared| prepared.has_rows);
        let resume_at = oldest_undecided.map_or(group + 1, |prepared| prepared.group);
        let gtid = gtid.map(|gtid| (gtid, gtid.text(server.is_mariadb())));
        self.log.groups.push(Group {
            gtid,
            detail: self.detail,
            outcome: outcome.to_owned(),
            alters: self.log.alters,
            resume_at,
        });

        // The positions skip the events that a dump omits, such as annotations. They can be huge.
        let omitted = match self.c.below(16) {
            15 if server != Server::MariaDb114 => 1 << 30,
            8.. => 50,
            _ => 0,
        };
        let heartbeats = self.c.byte();
        for (index, event) in events.iter().enumerate() {
            let has_position = server != Server::MariaDb114 || index == 0 || event.is_xid();
            if index + 1 == events.len() && !has_position {
                self.log.has_exact_positions = false;
            }

            let file = self.file();
            if index > 0 {
                file.end += omitted;
            }
            file.append(event, Some(group), has_position);
            if heartbeats >> (index % 8) & 1 == 1 {
                file.append_heartbeat();
            }
        }
    }

    fn file(&mut self) -> &mut File {
        self.log.files.last_mut().unwrap()
    }
}
