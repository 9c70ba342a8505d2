//! The results of a self-test, as text and as JSON.

use core::fmt;
use std::time::Duration;

use serde::Serialize;

use super::check::Description;
use super::verdict::{Problem, Verdict};
use crate::error::chain;
use crate::text::{one_line, plural};

/// The size limit for a failure's details. Doris errors quote rejected rows, and some test rows are very long.
const DETAIL_BYTES: usize = 1000;

/// Describes the cluster, and the database and table prefix that the self-test uses.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Overview {
    /// The version of millstream.
    pub millstream: &'static str,
    /// The version that Doris reports.
    pub doris: Option<String>,
    /// The number of live BEs.
    pub live_backends: usize,
    /// The database of the scratch tables.
    pub database: String,
    /// The prefix of this run's tables.
    pub table_prefix: String,
    /// Whether the user has `DROP_PRIV`. Without it, one empty table remains.
    pub can_drop_tables: bool,
    /// Problems that do not prevent the self-test, one sentence each.
    pub warnings: Vec<String>,
}

/// How a check ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum Status {
    /// Doris behaves as millstream expects.
    Passed,
    /// This Doris version lacks the feature, and the configured pipeline can do without it.
    Unsupported,
    /// Doris behaves differently, or a request failed.
    Failed,
}

/// The result of one check.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Outcome {
    /// The check's name, such as `upsert.delete`.
    pub name: &'static str,
    /// The address that was tested, for a check that runs once for each FE.
    pub server: Option<String>,
    /// How it ended.
    pub status: Status,
    /// What is true if the check passes.
    pub expects: &'static str,
    /// What happened instead.
    pub detail: Option<String>,
    /// What happens to a pipeline if the check does not pass.
    pub consequence: &'static str,
    /// The check's duration.
    pub milliseconds: u64,
}

/// The result of a self-test.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Report {
    /// Whether all checks ran and none failed.
    pub ok: bool,
    /// Whether the run was stopped before all checks had run.
    pub interrupted: bool,
    /// The cluster.
    #[serde(flatten)]
    pub overview: Overview,
    /// The checks in order. The last one is the cleanup.
    pub checks: Vec<Outcome>,
}

impl Outcome {
    pub(super) fn of(about: &Description, server: Option<String>, verdict: Verdict, time: Duration) -> Self {
        let Description { name, expects, mut consequence } = *about;
        let (status, detail) = match verdict {
            Ok(()) => (Status::Passed, None),
            Err(Problem::Unsupported(text)) => (Status::Unsupported, Some(text)),
            Err(Problem::Fallback { reason, consequence: instead }) => {
                consequence = instead;
                (Status::Unsupported, Some(reason.to_owned()))
            }
            Err(Problem::Wrong(text)) => (Status::Failed, Some(text)),
            Err(Problem::Error(error)) => (Status::Failed, Some(chain(&error))),
        };
        let detail = detail.map(|text| match text.get(..text.floor_char_boundary(DETAIL_BYTES)) {
            Some(head) if head.len() < text.len() => format!("{head}…"),
            _ => text,
        });
        let milliseconds = u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        Self { name, server, status, expects, detail, consequence, milliseconds }
    }
}

impl Report {
    pub(super) fn new(overview: Overview, checks: Vec<Outcome>, complete: bool) -> Self {
        let ok = complete && checks.iter().all(|check| check.status != Status::Failed);
        Self { ok, interrupted: !complete, overview, checks }
    }

    /// The last line of the text output.
    #[must_use]
    pub fn summary(&self) -> String {
        let [passed, unsupported, failed] = [Status::Passed, Status::Unsupported, Status::Failed]
            .map(|status| self.checks.iter().filter(|check| check.status == status).count());
        format!("{passed} passed, {unsupported} not supported, {failed} failed")
    }
}

impl fmt::Display for Overview {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for warning in &self.warnings {
            writeln!(f, "warning: {}", one_line(warning))?;
        }
        let doris = one_line(self.doris.as_deref().unwrap_or("Doris (unknown version)"));
        let backends = plural(u64::try_from(self.live_backends).unwrap_or(u64::MAX), "live BE");
        writeln!(f, "millstream {} against {doris}, {backends}", self.millstream)?;
        write!(f, "scratch tables: {}.{}*", one_line(&self.database), self.table_prefix)
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { name, expects, consequence, .. } = self;
        let server = self.server.as_ref().map(|server| format!("{server}: ")).unwrap_or_default();
        let detail = one_line(self.detail.as_deref().unwrap_or_default());
        match self.status {
            Status::Passed => write!(f, "ok      {name:<27} {server}{expects}"),
            Status::Unsupported => write!(
                f,
                "n/a     {name:<27} {server}not supported by this version: {detail}. Consequence: {consequence}"
            ),
            Status::Failed => write!(f, "FAILED  {name:<27} {server}{detail}. Consequence: {consequence}"),
        }
    }
}
