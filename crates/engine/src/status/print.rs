//! Formats the status of a pipeline as plain text: a summary, the problems, details, a line for each table, and the
//! recent events.

use crate::config::NameCase;
use crate::config::selection::{Selected, select};
use crate::status::events::Event;
use crate::status::health::Finding;
use crate::status::link::{Link, LinkState};
use crate::status::overview::{Overview, Phase, Table, TableState, TargetOwners};
use crate::status::time::Time;
use crate::text::advice::with_file;
use crate::text::{bytes, count, one_line, plural, some_of, span, width};

/// The width of the label that starts a line, including the space after it.
const LABEL: usize = 9;
/// The lines that the description of one problem may take on a screen.
const REASON_LINES: usize = 3;

/// The maximum number of non-live shards that are listed individually.
const BUSY_SHARDS: usize = 20;

/// With more tables than the first number, only the second are listed, so that the problems stay in view.
const MANY_TABLES: (usize, usize) = (40, 10);

/// The number of events that are listed unless tables are named.
const LATEST_EVENTS: usize = 5;

/// The terminal size for `status --watch`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Screen {
    pub(crate) columns: usize,
    pub(crate) rows: usize,
}

/// How a status is printed.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct View<'v> {
    /// The shell-quoted path of the configuration file, for suggested commands.
    pub(crate) file: Option<&'v str>,
    /// Names and patterns of the tables to list. If empty, all are listed.
    pub(crate) tables: &'v [String],
    /// If set, the text is shortened to fit.
    pub(crate) screen: Option<Screen>,
}

impl Overview {
    /// A short description of what the process is doing.
    pub(crate) fn headline(&self) -> String {
        let outages = self.outages();
        match (self.state, &self.doing) {
            (Phase::Stopped, _) if self.ownership.owner.is_some() => {
                "not running on this host; showing the stored state".to_owned()
            }
            (Phase::Stopped, _) => "not running; showing the stored state".to_owned(),
            (Phase::Waiting, _) if !outages.is_empty() => format!("waiting for {}", outages.join(" and ")),
            (Phase::Paused, _) => "paused; run `millstream resume` to continue".to_owned(),
            (Phase::Running, _) if self.paused.snapshots => {
                format!("running; snapshots are paused until {}", self.paused.end())
            }
            (state, Some(doing)) => format!("{}: {doing}", state.name()),
            (state, None) => state.name().to_owned(),
        }
    }

    pub(crate) fn lag(&self) -> String {
        self.lag_seconds.map_or_else(|| "not known yet".to_owned(), span)
    }

    /// What `millstream status` prints.
    pub(crate) fn text(&self, now: Time, view: View<'_>) -> String {
        let Screen { columns, rows } = view.screen.unwrap_or(Screen { columns: usize::MAX, rows: usize::MAX });
        let findings = self.findings(now);
        let mut lines =
            self.summary(now, findings.iter().filter(|found| found.kind.is_problem()).map(|found| found.count).sum());
        let left = |lines: &[String]| rows.saturating_sub(lines.len());
        lines.extend(problems(&findings, view, left(&lines)));
        // On a small screen, the tables matter more than the details.
        let merged = self.detail.merged();
        let details = self.details(now);
        let tables = self.listed(view.tables, &merged);
        if left(&lines) >= details.len().saturating_add(tables.len().min(8)).saturating_add(2) {
            lines.extend(details);
        }
        lines.extend(table_list(&tables, now, view, left(&lines)));
        lines.extend(event_list(&self.events, view, left(&lines)));
        lines.iter().take(rows).map(|line| width::cut(&one_line(line), columns) + "\n").collect()
    }

    fn summary(&self, now: Time, problems: usize) -> Vec<String> {
        let problems = if problems == 0 { String::new() } else { format!("; {}", plural(problems as u64, "problem")) };
        let mut lines = vec![format!("pipeline {}: {}{problems}", self.pipeline, self.headline())];
        lines.extend(self.clean_stop.map(|at| format!("last run stopped cleanly at {}", at.ago(now))));
        let counts = self.table_counts();
        lines.extend((!counts.is_empty()).then(|| format!("tables   {}", counts.join(", "))));
        lines.extend(self.started.map(|_| format!("source   {}", link(&self.source, now))));
        let host = self.source_host.as_ref().filter(|host| host.is_notable());
        lines.extend(host.map(|host| format!("host     {}", host.text(now))));
        if self.started.is_some() {
            lines.extend(self.doris.as_ref().map(|doris| format!("Doris    {}", link(doris, now))));
            lines.extend(self.store.as_ref().map(|store| format!("store    {}", link(store, now))));
        }
        if self.is_working() {
            let backlog = self.backlog_bytes.map(|backlog| format!(", backlog {}", bytes(backlog)));
            lines.push(format!("lag      {}{}", self.lag(), backlog.unwrap_or_default()));
        }
        lines.extend(self.backlog.map(|backlog| format!("backlog  {backlog}")));
        lines.extend(self.snapshot.as_ref().map(|progress| format!("snapshot {progress}")));
        lines.extend(self.detail.bottleneck.as_ref().map(|bottleneck| format!("speed    {bottleneck}")));
        lines.extend(self.detail.cascades.map(|cascades| {
            let state =
                cascades.pending_seconds.map_or_else(|| "up to date".to_owned(), |age| format!("{} behind", span(age)));
            format!("cascades {state}; {} repaired", plural(cascades.repaired_rows, "row"))
        }));
        lines.extend(self.detail.verification.as_ref().map(|it| format!("verified {}", it.text())));
        lines.extend(self.ownership.lines());
        lines
    }

    fn table_counts(&self) -> Vec<String> {
        let tables = &self.detail.tables;
        let in_state = |state| (tables.iter().filter(|table| table.shown_state() == state).count(), state);
        let differing = (tables.iter().filter(|table| table.differing() > 0).count(), "with differences");
        let counts = Table::SHOWN_STATES.into_iter().map(in_state).chain([differing]).filter(|(n, _)| *n > 0);
        counts.map(|(n, what)| format!("{} {what}", count(n as u64))).collect()
    }

    /// The line that `run` keeps up to date on a terminal.
    pub(crate) fn progress_line(&self, now: Time) -> String {
        let problems = Vec::from_iter(self.findings(now).into_iter().filter(|found| found.kind.is_problem()));
        let state = match &self.snapshot {
            _ if self.state != Phase::Running || self.paused.is_any() => return self.headline(),
            Some(progress) => format!("snapshot {progress}"),
            None if let Some(backlog) = self.backlog => format!("catching up, lag {}: {backlog}", self.lag()),
            None if self.unproven => format!("catching up, lag {}", self.lag()),
            None => format!(
                "{}, {}, lag {}",
                self.table_counts().join(", "),
                plural(self.counters.changes, "change"),
                self.lag()
            ),
        };
        let Some(first) = problems.first() else { return state };
        let total = problems.iter().map(|found| found.count as u64).sum();
        format!("{}; {state}; {}", plural(total, "problem"), first.text)
    }

    fn is_working(&self) -> bool {
        self.started.is_some() && self.state != Phase::Standby
    }

    fn details(&self, now: Time) -> Vec<String> {
        let detail = &self.detail;
        let mut lines = vec![String::new()];
        if self.is_working() {
            let commit = self.last_commit.map_or_else(|| "none since the start".to_owned(), |at| at.ago(now));
            lines.push(format!("commit   {commit}"));
        }
        lines.extend(
            detail.position.as_ref().map(|position| format!("position {}", crate::text::short_position(position))),
        );
        lines.push(format!("applied  {}", if detail.durable.is_empty() { "nothing yet" } else { &detail.durable }));
        if let (Some(workers), Some(rows)) = (detail.workers, detail.rows_per_second) {
            let rows = if rows == 0 { "no limit".to_owned() } else { rows.to_string() };
            lines.push(format!("readers  {workers}, rows per second: {rows}"));
        }
        let shared = detail.target_owners.iter().filter(|owners| owners.pipelines.len() > 1);
        lines.extend(shared.map(|TargetOwners { target, pipelines, .. }| {
            format!("shared   {target}: {} ({})", plural(pipelines.len() as u64, "owner"), some_of(pipelines))
        }));
        lines.extend(detail.undecided.iter().map(|xid| format!("prepared XA transaction {xid}")));
        lines
    }

    /// The tables to list: first those that need action, then those that are busy or behind. A healthy shard appears
    /// only in the line of its `merged` table, unless it is in `wanted`.
    fn listed<'t>(&'t self, wanted: &[String], merged: &'t [Table]) -> Vec<&'t Table> {
        let mut busy_shards = 0..BUSY_SHARDS;
        let is_listed = |t: &&Table| {
            !t.is_only_shard()
                || !wanted.is_empty()
                || (t.shown_state() != "live" || t.needs_action() || t.delayed.is_some())
                    && busy_shards.next().is_some()
        };
        let mut all: Vec<&Table> = self.detail.tables.iter().collect();
        all.sort_by_key(|t| !t.needs_action());
        let all: Vec<&Table> = merged.iter().chain(all.into_iter().filter(is_listed)).collect();
        let names: Vec<[&str; 1]> = all.iter().map(|table| [table.table.as_str()]).collect();
        let (selected, _) = select(wanted, &names, NameCase::Insensitive);
        let selected = all.iter().zip(selected).filter(|(_, how)| wanted.is_empty() || *how != Selected::No);
        let mut tables: Vec<&Table> = selected.map(|(table, _)| *table).collect();
        tables.sort_by_key(|t| {
            (
                t.state != TableState::Merged,
                !t.needs_action(),
                t.shown_state() == "live" && t.lag_seconds.is_none(),
                t.reason.is_none(),
            )
        });
        tables
    }
}

fn link(link: &Link, now: Time) -> String {
    match (link.state, link.since) {
        (LinkState::Away, Some(since)) => format!("unavailable since {}", since.ago(now)),
        (LinkState::Connected, _) => "connected".to_owned(),
        _ => "not checked yet".to_owned(),
    }
}

/// As many problems as fit into `rows` lines. The first is always included.
fn problems(findings: &[Finding], view: View<'_>, rows: usize) -> Vec<String> {
    let mut lines = Vec::from_iter((!findings.is_empty()).then(String::new));
    for (i, Finding { kind, text, fix, .. }) in findings.iter().enumerate() {
        let mut own = paragraph(kind.label, text, view, REASON_LINES);
        own.extend(fix.iter().flat_map(|fix| paragraph("fix", fix, view, usize::MAX)));
        if i > 0 && lines.len().saturating_add(own.len()) >= rows {
            let more = findings.len().saturating_sub(i) as u64;
            lines.push(format!("... and {} more; run without --watch to see all", count(more)));
            break;
        }
        lines.extend(own);
    }
    lines
}

/// A labelled text. On a screen, it is wrapped into at most `most` lines.
fn paragraph(label: &str, text: &str, view: View<'_>, most: usize) -> Vec<String> {
    let text = with_file(&one_line(text), view.file).into_owned();
    let columns = view.screen.map_or(usize::MAX, |screen| screen.columns.saturating_sub(LABEL));
    let mut lines: Vec<String> = width::wrapped(&text, columns).into_iter().map(str::to_owned).collect();
    if lines.len() > most {
        let rest = lines.split_off(most.saturating_sub(1)).join(" ");
        lines.push(width::cut(&rest, columns));
    }
    let labels = core::iter::once(label).chain(core::iter::repeat(""));
    labels.zip(lines).map(|(label, line)| format!("{label:LABEL$}{line}")).collect()
}

/// A header and as many tables as fit into `rows` lines.
fn table_list(tables: &[&Table], now: Time, view: View<'_>, rows: usize) -> Vec<String> {
    if tables.is_empty() && !view.tables.is_empty() {
        return vec![String::new(), format!("no table matches {}", view.tables.join(" "))];
    }
    let fits = if tables.len().saturating_add(2) <= rows { tables.len() } else { rows.saturating_sub(3) };
    let is_shortened = view.screen.is_none() && view.tables.is_empty() && tables.len() > MANY_TABLES.0;
    let fits = if is_shortened { MANY_TABLES.1 } else { fits };
    let shown = || tables.iter().take(fits);
    let Some(names) = shown().map(|table| width::of(&one_line(&table.table))).max() else { return Vec::new() };
    // A long name must not push the state off the screen.
    let names = names.min(view.screen.map_or(usize::MAX, |screen| screen.columns / 2)).max("TABLE".len());
    let states = shown().map(|table| table.shown_state().len()).fold("requested".len(), usize::max);
    let row = |name: &str, state: &str, details: &str| {
        let name = width::padded(&width::cut(&one_line(name), names), names);
        format!("{name}  {state:states$} {}", with_file(details, view.file)).trim_end().to_owned()
    };
    let mut lines = vec![String::new(), row("TABLE", "STATE", "DETAILS")];
    lines.extend(shown().map(|table| row(&table.table, table.shown_state(), &table_details(table, now))));
    let more = tables.len().saturating_sub(fits) as u64;
    let rest = with_file(if is_shortened { "; `millstream status -c FILE '*.*'` lists all" } else { "" }, view.file);
    lines.extend((more > 0).then(|| format!("... and {}{rest}", plural(more, "more table"))));
    lines
}

/// A header and as many of the newest events as fit into `rows` lines. Those of the whole pipeline concern every table.
fn event_list(events: &[Event], view: View<'_>, rows: usize) -> Vec<String> {
    let is_named = |event: &Event| {
        let names = Vec::from_iter(event.tables().map(|table| [table.as_str()]));
        select(view.tables, &names, NameCase::Insensitive).0.iter().any(|how| *how != Selected::No)
    };
    let wanted =
        Vec::from_iter(events.iter().filter(|it| view.tables.is_empty() || it.table.is_none() || is_named(it)));

    let most = if view.tables.is_empty() { LATEST_EVENTS } else { usize::MAX };
    let fits = wanted.len().min(most).min(rows.saturating_sub(3));
    if fits == 0 {
        return Vec::new();
    }

    let row =
        |time: &str, kind: &str, details: &str| format!("{time:20}  {kind:13}  {}", with_file(details, view.file));
    let earlier = wanted.len().saturating_sub(fits);
    let mut lines = vec![String::new(), row("TIME", "EVENT", "DETAILS")];
    if earlier > 0 {
        let all = with_file("`millstream status -c FILE '*.*'` lists all", view.file);
        lines.push(format!("... {}; {all}", plural(earlier as u64, "earlier event")));
    }

    for Event { at, kind, table, text, other_tables } in wanted.into_iter().skip(earlier) {
        let details = match (table, other_tables.len()) {
            (None, _) => text.clone(),
            (Some(table), 0) => format!("{table}: {text}"),
            (Some(table), others) => format!("{table} and {others} more: {text}"),
        };
        lines.push(row(&at.to_string(), kind.label(), &details));
    }
    lines
}

fn table_details(table: &Table, now: Time) -> String {
    let [done, reading, unread] = table.ranges;
    let parts = [
        (!table.targets.is_empty()).then(|| format!("-> {}", table.shown_targets())),
        table.snapshot_percent.map(|percent| format!("{percent} %")),
        (reading > 0 || unread > 0).then(|| format!("ranges: {done} done, {reading} being read, {unread} to read")),
        table.snapshot_rows.filter(|n| *n > 0).map(|n| format!("{} read", plural(n, "row"))),
        table
            .changes
            .zip(table.last_change)
            .map(|(n, last)| format!("{}, last change {} ago", plural(n, "change"), span(now.since(last)))),
        table.bad_values.map(|n| format!("{} written as NULL", plural(n, "bad value"))),
        table.zero_dates.map(|n| format!("{} written as NULL", plural(n, "zero date"))),
        table.lag_seconds.map(|lag| format!("{} behind", span(lag))),
        table.verified.and_then(|verified| match verified.differing {
            0 => verified.proved_since.map(|since| format!("verified {} ago", span(now.since(since)))),
            keys => Some(format!("differs in {}", plural(keys, "key"))),
        }),
        table.waiting_for.as_ref().map(|wait| format!("waiting {} for {}", span(wait.seconds as f64), wait.reason)),
        // The reason for a refusal is listed with the problems.
        table.reason.clone().filter(|_| table.state != TableState::Refused),
    ];
    parts.into_iter().flatten().collect::<Vec<_>>().join("; ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::status::{Problem, Verified};

    const NOW: Time = Time(0.0);

    fn table(name: &str, state: TableState) -> Table {
        Table { table: name.to_owned(), state, targets: vec!["ods.t".to_owned()], ..Table::default() }
    }

    fn quarantined(name: &str, reason: &str) -> Table {
        let way_out = format!("Fix the row. Then run `millstream resync -c FILE {name}`.");
        let why =
            Problem { code: None, reason: reason.to_owned(), way_out, target: Some("ods.t".to_owned()), at: None };
        Table { quarantine: vec![why], ..table(name, TableState::Quarantined) }
    }

    fn running(tables: Vec<Table>) -> Overview {
        let mut overview =
            Overview { pipeline: "shop".to_owned(), state: Phase::Running, started: Some(NOW), ..Overview::default() };
        overview.source.state = LinkState::Connected;
        overview.lag_seconds = Some(0.0);
        overview.detail.tables = tables;
        overview
    }

    #[test]
    fn summary_and_problems_come_first_and_columns_are_aligned() {
        let verified = Some(Verified { proved_since: None, rows: 9, differing: 2, repairs: 0 });
        let overview = running(vec![
            table("d.a", TableState::Live),
            table("d.b", TableState::Snapshot),
            Table { verified, ..table("d.订单表", TableState::Live) },
            quarantined("d.주문", "bad date"),
        ]);
        assert_eq!(
            overview.text(NOW, View { file: Some("a.toml"), ..View::default() }),
            "pipeline shop: running; 1 problem
tables   2 live, 1 snapshot, 1 quarantined, 1 with differences
source   connected
lag      0 s

problem  quarantined ods.t (from d.주문): bad date
fix      Fix the row. Then run `millstream resync -c a.toml d.주문`.

commit   none since the start
applied  nothing yet

TABLE     STATE       DETAILS
d.주문    quarantined -> ods.t
d.订单表  live        -> ods.t; differs in 2 keys
d.b       snapshot    -> ods.t
d.a       live        -> ods.t
"
        );
        assert_eq!(
            overview.progress_line(NOW),
            "1 problem; 2 live, 1 snapshot, 1 quarantined, 1 with differences, 0 changes, lag 0 s; quarantined ods.t (from d.주문): bad date"
        );
        let only = overview.text(NOW, View { tables: &["d.?".to_owned(), "!d.b".to_owned()], ..View::default() });
        assert!(only.contains("1 problem") && only.ends_with("DETAILS\nd.a    live      -> ods.t\n"), "{only}");
    }

    #[test]
    fn the_details_have_the_readers_the_prepared_transactions_and_the_ranges() {
        let read = |name, state| Table { snapshot_rows: Some(7), ..table(name, state) };
        let mut overview = running(vec![
            Table { ranges: [1, 2, 3], ..read("shop.orders", TableState::Resync) },
            Table { reason: Some("it has no key".to_owned()), ..read("shop.t", TableState::Refused) },
        ]);
        overview.detail.workers = Some(4);
        overview.detail.rows_per_second = Some(0);
        overview.detail.undecided = vec!["1:a:".to_owned()];

        let text = overview.text(NOW, View::default());
        for want in [
            "pipeline shop: running",
            "readers  4, rows per second: no limit",
            "prepared XA transaction 1:a:",
            "shop.orders  resync      -> ods.t; ranges: 1 done, 2 being read, 3 to read; 7 rows read",
            "shop.t       quarantined -> ods.t; 7 rows read",
            "problem  quarantined shop.t: it has no key",
        ] {
            assert!(text.contains(want), "{want}\n{text}");
        }
    }

    #[test]
    fn the_text_has_fewer_terms_than_the_json() {
        let targets = |modes: &[&str]| Vec::from_iter(modes.iter().map(|mode| format!("o.t ({mode})")));
        let delayed = Some(crate::status::delay::Delay { seconds: 30, reason: "slow".to_owned() });
        let overview = running(vec![
            Table { parked: true, targets: targets(&["upsert", "append"]), ..table("d.a", TableState::Live) },
            Table { mirrored: true, targets: targets(&["upsert"]), ..table("d.b", TableState::Live) },
            Table {
                targets: Vec::new(),
                reason: Some("d.c has no key".to_owned()),
                ..table("d.c", TableState::Refused)
            },
            Table { delayed, ..table("d.d", TableState::Snapshot) },
        ]);

        let text = overview.text(NOW, View::default());
        for want in [
            "tables   1 live, 2 delayed, 1 quarantined\n",
            "problem  quarantined d.c: it has no key\n",
            "d.a    delayed     -> o.t (upsert), o.t (history)\n",
            "d.b    live        -> o.t (mirror)\n",
            "d.c    quarantined\n",
        ] {
            assert!(text.contains(want), "{want}\n{text}");
        }

        let json = overview.json().unwrap();
        for want in [r#""state":"refused""#, r#""kind":"refused""#, r#""parked":true"#, "o.t (append)"] {
            assert!(json.contains(want), "{want}\n{json}");
        }
    }

    #[test]
    fn the_latest_events_come_last_and_a_table_has_all_of_its_own() {
        let event = |n: u32, table: Option<&str>| Event {
            at: Time(n.into()),
            kind: crate::notice::NoticeKind::SchemaChange,
            other_tables: Vec::new(),
            table: table.map(str::to_owned),
            text: format!("number {n}"),
        };
        let mut overview = running(vec![table("d.a", TableState::Live), table("d.b", TableState::Live)]);
        overview.events = vec![event(0, None), event(1, Some("d.a"))];
        overview.events.extend((2..7).map(|n| event(n, Some("d.b"))));

        let text = overview.text(NOW, View { file: Some("a.toml"), ..View::default() });
        let start = "\n\nTIME                  EVENT          DETAILS
... 2 earlier events; `millstream status -c a.toml '*.*'` lists all
1970-01-01T00:00:02Z  schema change  d.b: number 2\n";
        assert!(text.contains(start) && text.ends_with("d.b: number 6\n"), "{text}");

        let text = overview.text(NOW, View { tables: &["d.a".to_owned()], ..View::default() });
        let end = "DETAILS
1970-01-01T00:00:00Z  schema change  number 0
1970-01-01T00:00:01Z  schema change  d.a: number 1\n";
        assert!(text.ends_with(end), "{text}");
    }

    #[test]
    fn every_screen_shows_the_summary_and_the_first_fix() {
        for broken in [1, 30] {
            let mut tables: Vec<Table> =
                (0..500).map(|n| table(&format!("d.{}{n}", "表".repeat(n % 50)), TableState::Live)).collect();
            tables.extend((0..broken).map(|n| quarantined(&format!("d.z{n}"), &"a long reason ".repeat(40))));
            let overview = running(tables);
            let lines = |tables| overview.text(NOW, View { tables, ..View::default() }).lines().count();
            assert_eq!(lines(&[]), 21 + 2 * broken);
            assert!(overview.text(NOW, View { tables: &["*.*".to_owned()], ..View::default() }).lines().count() > 500);
            for (columns, rows) in [(120, 34), (100, 23), (80, 23), (50, 12), (9, 5), (1, 1), (0, 0)] {
                let screen = Some(Screen { columns, rows });
                let text = overview.text(NOW, View { file: Some("a.toml"), screen, ..View::default() });
                assert!(text.lines().count() <= rows && text.lines().all(|line| width::of(line) <= columns), "{text}");
                if columns >= 50 {
                    for want in ["500 live", "source   connected", "`millstream resync -c a.toml d.z0`"] {
                        assert!(text.contains(want), "{want}\n{text}");
                    }
                }
                if columns >= 80 {
                    assert!(text.contains(if broken == 1 { " more tables\n" } else { " more; run without" }), "{text}");
                }
            }
        }
    }
}
