//! A `Cell` is one test case: a condition, an event and a kind of target, with its own tables and settings.

use std::collections::BTreeSet;
use std::fmt;

use super::condition::Condition;
use super::events::{self, Event};
use super::kind::{Feature, Kind};
use super::table::{Step, Table};

/// The database of all targets.
pub(super) const DORIS_DATABASE: &str = "ods";

/// One test case, printed as `condition/event/kind`.
#[derive(Clone, Copy)]
pub(super) struct Combination {
    pub(super) condition: Condition,
    pub(super) event: &'static Event,
    pub(super) kind: Kind,
}

impl Combination {
    /// Every combination that can occur. One that fails belongs in `known_failures.txt`, and is not omitted here.
    pub(super) fn all() -> Vec<Self> {
        let (mut all, kinds) = (Vec::new(), Kind::all());
        for condition in Condition::ALL {
            for event in events::all() {
                if !condition.allows(event) {
                    continue;
                }
                let kinds = kinds.iter().filter(|kind| condition.fits(**kind) && (event.fits)(**kind));
                all.extend(kinds.map(|&kind| Self { condition, event, kind }));
            }
        }
        all
    }
}

impl fmt::Display for Combination {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}/{}", self.condition, self.event.name, self.kind)
    }
}

/// The configuration settings for the tables of one test case.
#[derive(Clone)]
pub(super) struct Settings {
    pub(super) kind: Kind,
    pub(super) is_captured: bool,
    /// One entry per route: the suffix of that route's target names.
    pub(super) routes: Vec<&'static str>,
    /// The filter rejects the rows with this `flag`.
    pub(super) rejected_flag: u32,
    /// How many digits the mask keeps at the end.
    pub(super) mask_tail: u32,
    pub(super) shard_prefix: &'static str,
    /// The suffix of the source column names that the filter, the mask and the partitioning refer to.
    pub(super) input_suffix: &'static str,
    /// The value of `drops`, unless it is the default.
    pub(super) drops: Option<&'static str>,
    /// `exclude = ["note"]`.
    pub(super) excludes: bool,
    /// Whether a section decides about the copies of the test case's table.
    pub(super) decides_copies: bool,
    /// `columns.twice = "a * 2"`.
    pub(super) computes: bool,
    /// `rename = { a = "amount" }`.
    pub(super) renames: bool,
    /// `key = ["uid"]`.
    pub(super) is_keyed_by_uid: bool,
    /// `types` maps `BIGINT UNSIGNED`.
    pub(super) maps_types: bool,
    /// `load_time = true`.
    pub(super) has_load_time: bool,
    /// The configured number of buckets, which `resync --layout` applies.
    pub(super) buckets: Option<u32>,
}

/// Where the rows of one source table go.
pub(super) struct Target<'c> {
    pub(super) table: &'c Table,
    /// The name of the Doris table, without its database.
    pub(super) name: String,
    pub(super) shard: Option<String>,
}

impl fmt::Display for Target<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{DORIS_DATABASE}.{}", self.name)
    }
}

pub(super) struct Cell {
    pub(super) combination: Combination,
    /// The text that all table names of this test case contain, such as `c017_`.
    pub(super) prefix: String,
    /// The source tables. The condition and the event apply to the first one. A test case with a merged target has a
    /// second shard.
    pub(super) tables: Vec<Table>,
    /// Captured tables that the settings of the test case do not match. They are only searched for masked values.
    pub(super) copies: Vec<String>,
    pub(super) settings: Settings,
    /// The first check that the test case failed. A failed test case is not checked any further.
    pub(super) failure: Option<String>,
    /// Why a person had to act after the event.
    pub(super) interventions: Vec<String>,
    /// The rows that only Doris has had so far.
    pub(super) kept: BTreeSet<String>,
}

impl Cell {
    pub(super) fn new(number: usize, combination: Combination) -> Self {
        let (prefix, kind) = (format!("c{number:03}_"), combination.kind);
        let names = if kind.has(Feature::Shard) { &["t", "sibling"][..] } else { &["t"] };
        let tables = names.iter().map(|name| Table::new(format!("{prefix}{name}"), kind)).collect();
        let settings = Settings {
            kind,
            is_captured: true,
            routes: vec![""],
            rejected_flag: 0,
            mask_tail: 4,
            shard_prefix: "",
            input_suffix: "",
            drops: None,
            excludes: false,
            decides_copies: false,
            computes: false,
            renames: false,
            is_keyed_by_uid: false,
            maps_types: false,
            // About half of the test cases have it, and each one does so in every run.
            has_load_time: !kind.has(Feature::Init) && combination.to_string().len().is_multiple_of(2),
            buckets: None,
        };
        let mut cell = Self {
            combination,
            prefix,
            tables,
            copies: Vec::new(),
            settings,
            failure: None,
            interventions: Vec::new(),
            kept: BTreeSet::new(),
        };
        (combination.event.prepare)(&mut cell);
        cell
    }

    pub(super) const fn has(&self, feature: Feature) -> bool {
        self.settings.kind.has(feature)
    }

    pub(super) const fn is_append(&self) -> bool {
        self.settings.kind.is_append()
    }

    pub(super) const fn is_scanned_shard(&self) -> bool {
        self.has(Feature::Shard) && (self.has(Feature::Keyless) || self.has(Feature::MyIsam))
    }

    pub(super) fn subject(&mut self) -> &mut Table {
        &mut self.tables[0]
    }

    pub(super) fn fail(&mut self, failure: String) {
        self.failure.get_or_insert(failure);
    }

    pub(super) fn targets(&self) -> Vec<Target<'_>> {
        let mut targets = Vec::new();
        for table in self.tables.iter().filter(|_| self.settings.is_captured) {
            let shard = self.has(Feature::Shard).then(|| format!("{}{}", self.settings.shard_prefix, table.name));
            let name = if shard.is_some() { format!("{}merged", self.prefix) } else { table.name.clone() };
            let target = |route| Target { table, name: format!("{name}{route}"), shard: shard.clone() };
            targets.extend(self.settings.routes.iter().map(target));
        }
        targets
    }

    pub(super) fn write(&self, step: Step) -> String {
        // Leave the second shard idle: it must detect the loss of the merged table even without row changes.
        let has_idle_sibling = step == Step::AfterEvent && self.combination.event.is_in_doris();
        let tables = self.tables.iter().take(if has_idle_sibling { 1 } else { usize::MAX });
        tables.filter(|table| !table.is_gone).map(|table| table.write(step)).collect()
    }
}
