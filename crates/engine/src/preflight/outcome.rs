//! The result of the checks: a report, or the problems that prevent a run.

use core::fmt;
use std::collections::BTreeMap;

use crate::checkpoint::Defaults;
use crate::planner::prediction::Predictions;
use crate::status::Side;
use crate::text::{lines, one_line};

/// Up to this many problems with the same cause are each logged.
const FEW_PROBLEMS: usize = 3;

/// The result of a successful check. Its `Display` output describes what a run will do.
#[derive(Clone, Debug)]
pub struct Checked {
    pub(super) lines: Vec<String>,
    pub(super) warnings: Vec<String>,
    /// The statements that create the targets.
    pub(crate) ddl: Vec<String>,
    /// Whether the pipeline is currently running.
    pub(crate) is_running: bool,
    /// What the next run will do with each target at startup.
    pub(crate) predictions: Predictions,
    /// The defaults of the next run. They have no naming if none is stored, and it would replace no name.
    pub(crate) defaults: Defaults,
    /// See [`MetadataKey::Leaks`](crate::checkpoint::MetadataKey::Leaks).
    pub(crate) leaks: Vec<(String, String)>,
}

impl Checked {
    /// Adds lines about the next start. They begin the report.
    pub(crate) fn prepend(&mut self, lines: Vec<String>) {
        self.lines.splice(..0, lines);
    }

    /// Adds the predictions to the report.
    pub(crate) fn describe_targets(&mut self) {
        let mut lines = self.predictions.lines();
        lines.extend(self.predictions.column_lines());
        lines.extend(self.predictions.summary());
        self.prepend(lines);
    }

    /// The warnings. They do not prevent a run.
    #[must_use]
    pub fn warnings(&self) -> &[String] {
        &self.warnings
    }
}

impl fmt::Display for Checked {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for line in &self.lines {
            writeln!(f, "{}", one_line(line))?;
        }
        for warning in &self.warnings {
            writeln!(f, "warning: {}", one_line(warning))?;
        }
        Ok(())
    }
}

/// The result of a failed check: every problem that prevents a run, each with its fix.
#[derive(Debug)]
pub struct Refused {
    pub(super) problems: Vec<String>,
    pub(super) outages: Vec<(Side, String)>,
    pub(super) of_servers: Vec<(Side, String)>,
    /// The statements that create the targets, if the check got that far.
    pub(crate) ddl: Vec<String>,
    /// Whether the server that the pipeline has read last runs without a binlog.
    pub(crate) lacks_binlog: bool,
}

impl Refused {
    pub(crate) fn by(problem: String) -> Self {
        Self {
            problems: vec![problem],
            outages: Vec::new(),
            of_servers: Vec::new(),
            ddl: Vec::new(),
            lacks_binlog: false,
        }
    }

    pub(crate) fn by_outage(side: Side, problem: String) -> Self {
        Self { outages: vec![(side, problem.clone())], ..Self::by(problem) }
    }

    /// Like [`Self::outages`], but includes the problems that are fixed on a server rather than in the configuration.
    pub(crate) fn of_servers(&self) -> Option<&[(Side, String)]> {
        let is_of_server = |problem: &String| self.of_servers.iter().any(|(_, known)| problem == known);
        self.problems.iter().all(is_of_server).then_some(&self.of_servers)
    }

    /// The unreachable servers with their errors, if there are no other problems. A retry may then succeed.
    pub(crate) fn outages(&self) -> Option<&[(Side, String)]> {
        self.problems
            .iter()
            .all(|problem| self.outages.iter().any(|(_, outage)| outage == problem))
            .then_some(&self.outages)
    }

    /// One line for each cause. Many problems that differ only in their names and numbers have the same one.
    pub(crate) fn causes(&self) -> Vec<String> {
        let is_name = |word: &&str| {
            word.trim_end_matches(['.', ':']).contains(|c: char| c.is_ascii_digit() || "._\"`".contains(c))
        };
        let cause = |problem: &str| String::from_iter(problem.split(' ').filter(|word| !is_name(word)));
        let mut counts = BTreeMap::<_, usize>::new();
        for problem in &self.problems {
            counts.entry(cause(problem)).and_modify(|it| *it = it.saturating_add(1)).or_insert(1);
        }

        let line = |problem: &String| match *counts.get(&cause(problem))? {
            ..=FEW_PROBLEMS => Some(problem.clone()),
            count => {
                counts.remove(&cause(problem));
                Some(format!(
                    "{problem} (and {} more like this; `millstream check -c FILE` lists them)",
                    count.saturating_sub(1)
                ))
            }
        };
        self.problems.iter().filter_map(line).collect()
    }

    /// The problems, one message each.
    #[must_use]
    pub fn problems(&self) -> &[String] {
        &self.problems
    }
}

impl fmt::Display for Refused {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&lines(&self.problems))
    }
}

impl core::error::Error for Refused {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_problems_with_one_cause_are_one_line() {
        let owned = (0..60).map(|n| format!("t_{n}.orders belongs to pipeline \"prod\""));
        let problems = owned.chain(["shop.a has no key", "shop.b has no key"].map(str::to_owned)).collect();
        let causes = Refused { problems, ..Refused::by(String::new()) }.causes();

        assert!(causes[0].starts_with("t_0.orders belongs to pipeline \"prod\" (and 59 more like this"), "{causes:?}");
        assert_eq!(causes[1..], ["shop.a has no key", "shop.b has no key"]);
    }
}
