//! Formats the status of a pipeline as plain text.

use crate::status::link::{Link, LinkState};
use crate::status::overview::{Overview, Phase, Table};
use crate::status::time::Time;
use crate::text::{bytes, one_line, plural, span};

fn ago(time: Time, now: Time) -> String {
    format!("{time} ({} ago)", span(now.since(time)))
}

impl Overview {
    /// What the engine does, in a few words.
    pub(crate) fn headline(&self) -> String {
        let away = self.away();
        match (self.state, &self.doing) {
            (Phase::Stopped, _) if self.ownership.owner.is_some() => {
                "not running on this host; showing the stored state".to_owned()
            }
            (Phase::Stopped, _) => "not running; showing the stored state".to_owned(),
            (Phase::Waiting, _) if !away.is_empty() => format!("waiting for {}", away.join(" and ")),
            (Phase::Paused, _) => "paused; run `millstream resume` to continue".to_owned(),
            (Phase::Running, _) if self.paused.snapshots => {
                "running; snapshots are paused until `millstream resume`".to_owned()
            }
            (state, Some(doing)) => format!("{}: {doing}", state.name()),
            (state, None) => state.name().to_owned(),
        }
    }

    pub(crate) fn lag(&self) -> String {
        self.lag_seconds.map_or_else(|| "not known yet".to_owned(), span)
    }

    /// What `millstream status` prints.
    pub(crate) fn text(&self, now: Time) -> String {
        let detail = &self.detail;
        let mut lines = vec![format!("pipeline {}: {}", self.pipeline, self.headline())];
        if let Some(stop) = &self.stop {
            let (at, code) = (stop.at.map(|at| ago(at, now)), stop.code.as_ref().map(|code| format!(" ({code})")));
            lines.push(format!("stopped  {}: {}{}", at.unwrap_or_default(), stop.reason, code.unwrap_or_default()));
            lines.push(format!("fix      {}", stop.way_out));
        }
        lines.extend(self.ownership.lines());
        if self.started.is_some() {
            lines.push(format!("source   {}", link(&self.source, now)));
            lines.extend(self.doris.as_ref().map(|doris| format!("Doris    {}", link(doris, now))));
            lines.extend(self.store.as_ref().map(|store| format!("store    {}", link(store, now))));
        }
        if self.started.is_some() && self.state != Phase::Standby {
            let backlog = self.backlog_bytes.map(|backlog| format!(", backlog {}", bytes(backlog)));
            lines.push(format!("lag      {}{}", self.lag(), backlog.unwrap_or_default()));
            let commit = self.last_commit.map_or_else(|| "none since the start".to_owned(), |at| ago(at, now));
            lines.push(format!("commit   {commit}"));
        }
        lines.extend(self.snapshot.as_ref().map(|progress| format!("snapshot {progress}")));
        lines.extend(detail.position.as_ref().map(|position| format!("position {position}")));
        lines.push(format!("applied  {}", if detail.durable.is_empty() { "nothing yet" } else { &detail.durable }));
        if let (Some(workers), Some(rows)) = (detail.workers, detail.rows_per_second) {
            let rows = if rows == 0 { "no limit".to_owned() } else { rows.to_string() };
            lines.push(format!("readers  {workers}, rows per second: {rows}"));
        }
        lines.extend(detail.left_out.iter().map(|target| format!("quarantined {target}")));
        lines.extend(detail.undecided.iter().map(|xid| format!("prepared XA transaction {xid}")));
        let width = detail.tables.iter().map(|t| one_line(&t.table).chars().count()).max().unwrap_or(0);
        lines.extend(detail.tables.iter().map(|of| table(of, width, now)));
        lines.iter().flat_map(|line| [one_line(line), "\n".into()]).collect()
    }
}

fn link(link: &Link, now: Time) -> String {
    match (link.state, link.since, &link.reason) {
        (LinkState::Away, Some(since), Some(reason)) => format!("unavailable since {}: {reason}", ago(since, now)),
        (LinkState::Connected, ..) => "connected".to_owned(),
        _ => "not checked yet".to_owned(),
    }
}

fn table(table: &Table, width: usize, now: Time) -> String {
    let targets = if table.targets.is_empty() { String::new() } else { format!(" -> {}", table.targets.join(", ")) };
    let [done, reading, unread] = table.ranges;
    let parts = [
        Some(format!("{:width$}  {:9}{targets}", one_line(&table.table), table.state)),
        table.snapshot_percent.map(|percent| format!("{percent} %")),
        (reading > 0 || unread > 0).then(|| format!("ranges: {done} done, {reading} being read, {unread} to read")),
        table.snapshot_rows.filter(|n| *n > 0).map(|n| format!("{} read", plural(n, "row"))),
        table
            .changes
            .zip(table.last_change)
            .map(|(n, last)| format!("{}, last change {} ago", plural(n, "change"), span(now.since(last)))),
        table.lag_seconds.map(|lag| format!("{} behind", span(lag))),
        table.verified.and_then(|verified| match verified.differing {
            0 => verified.proved_since.map(|since| format!("verified {} ago", span(now.since(since)))),
            keys => Some(format!("differs in {}; run `millstream verify` for details", plural(keys, "key"))),
        }),
        table.reason.clone(),
        table.quarantine.first().map(|why| format!("{}: {}", why.code.as_deref().unwrap_or("fix"), why.way_out)),
    ];
    parts.into_iter().flatten().collect::<Vec<_>>().join("; ")
}
