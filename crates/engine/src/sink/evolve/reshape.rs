//! Decides what a target needs when its shape settings have changed between two runs. Does no I/O.
//!
//! | What changed | Upsert target | History |
//! |---|---|---|
//! | a column is added, removed or renamed | the same in Doris; a new column is refilled | the same in Doris |
//! | a column is excluded | it is dropped | waits for a resync |
//! | an expression | refill | a truncate marker and a snapshot |
//! | only the time zone, from a fixed offset, or the form of numbers | a copy inside Doris | the same |
//! | the time zone or the hash key | refill | waits for a resync |
//! | a column's type or conversion | rebuild | the old column is renamed and kept |
//! | the filter | refill and sweep | a truncate marker and a snapshot |
//! | the key | rebuild | nothing |
//! | only the partitions | a copy inside Doris | nothing |
//! | a column becomes masked | rebuild | waits for a resync |
//! | a column is no longer masked or excluded | waits for a resync | waits for a resync |

use millstream_doris_sink::Mode;

use super::columns::{is_same_kind, order_renames};
use super::convert;
use super::definition::{ColumnDefinition, TargetDefinition};
use super::plan::Read;
use crate::checkpoint::Step;
use crate::config::{Drops, Reread, SchemaPolicy};
use crate::text::some_of;
use crate::topology::MUST_ASK;

/// The facts about a target, other than its settings, that affect the plan.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TargetFacts<'s> {
    pub(crate) mode: Mode,
    pub(crate) policy: SchemaPolicy,
    /// Whether the target is a Doris table rather than JSON Lines output.
    pub(crate) is_table: bool,
    /// Whether the target is a shard of a merged table, which never loses a column.
    pub(crate) is_shard: bool,
    /// Whether the target keeps rows that the source no longer has.
    pub(crate) keeps_rows: bool,
    /// The columns that remain in the target but no longer receive values.
    pub(crate) kept: &'s [String],
    /// The source columns that were withheld from the target until the configuration decides about them.
    pub(crate) withheld: &'s [String],
    /// Whether a refill would overwrite every existing row of the target.
    pub(crate) can_refill: bool,
    /// Whether an earlier schema change is still being applied to the target.
    pub(crate) is_altering: bool,
    pub(crate) is_rebuilding: bool,
}

impl TargetFacts<'_> {
    fn may_restate(&self) -> bool {
        self.can_refill && !self.is_altering && self.policy.marks_truncates && self.policy.reread != Reread::Ask
    }
}

/// The plan for changing a target to its new shape.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Reshape {
    pub(crate) steps: Vec<Step>,
    pub(crate) read: Read,
    /// Whether rows that the refill does not overwrite are removed afterwards.
    pub(crate) sweep: bool,
    /// Whether the new settings would have produced other rows or values than the target has.
    pub(crate) changes_rows: bool,
    /// The columns that remain in the target after the change but receive no values.
    pub(crate) kept: Vec<String>,
    /// For `check` and the log: what happens, shown after the target's name, and which settings differ.
    pub(crate) action: String,
    pub(crate) changed: String,
}

/// Describes a change from `old` to `new` that is impossible for a merged table, which is never rebuilt.
pub(crate) fn unfit_for_shards([old, new]: [&TargetDefinition; 2], mode: Mode) -> Option<String> {
    let keys = |form: &TargetDefinition| -> Vec<_> {
        form.columns.iter().filter(|c| c.is_key).map(|c| c.name.to_lowercase()).collect()
    };
    if mode.holds_current_rows() && old.partitions() != new.partitions() {
        return Some("get other partitions".to_owned());
    }
    if mode.has_unique_key() && keys(old) != keys(new) {
        return Some("get another key".to_owned());
    }

    // Until the sweep after its refill, a shard would have each row under both keys.
    let key_pairs = old.columns.iter().filter(|c| c.is_key).zip(new.columns.iter().filter(|c| c.is_key));
    for (before, now) in key_pairs {
        if mode.has_unique_key() && before.recipe.hash_key != now.recipe.hash_key {
            return Some(format!("change whether its key column `{}` is hashed, or with which key", now.name));
        }
    }

    for now in &new.columns {
        let before = old.columns.iter().find(|before| before.name.to_lowercase() == now.name.to_lowercase());
        if let Some(before) = before
            && before.ty != now.ty
            && !is_same_kind(before.ty, now.ty)
        {
            return Some(format!("change column `{}` from {} to {}", now.name, before.ty, now.ty));
        }
    }
    None
}

impl Reshape {
    /// Adapts the plan to a merged table, whose columns are never renamed or dropped.
    pub(crate) fn for_shard(self, target: &TargetFacts<'_>) -> Result<Self, String> {
        if self.steps.is_empty() || target.mode.is_history() && self.read == Read::Rebuild {
            return Ok(self);
        }

        if target.mode.is_history() {
            let drops = self.steps.iter().any(|step| matches!(step, Step::Drop { .. }));
            let old =
                if drops { ". Earlier rows keep their values, because a merged history loses no column" } else { "" };
            return Ok(Self { steps: vec![Step::Adopt], action: format!("{}{old}", self.action), ..self });
        }

        if target.policy.reread == Reread::Ask {
            return Err(MUST_ASK.to_owned());
        }

        let action = "gets the rows of this shard again".to_owned();
        Ok(Self { steps: vec![Step::Create], read: Read::Rebuild, sweep: false, action, ..self })
    }
}

/// The differences between a target's old and new definition.
#[derive(Default)]
struct Differences {
    /// A description of each difference.
    what: Vec<String>,
    steps: Vec<Step>,
    renames: Vec<(String, String)>,
    kept: Vec<String>,
    excluded: Vec<String>,
    masked: Vec<String>,
    unmasked: Vec<String>,
    /// Whether the new settings would produce different values for existing rows.
    values: bool,
    /// Whether the time zone or the hash key changed. A stored row does not show which setting it was written with.
    settings: bool,
    filter: bool,
    needs_rebuild: bool,
}

impl Differences {
    fn between([old, new]: [&TargetDefinition; 2], target: &TargetFacts<'_>) -> Self {
        let upsert = target.mode.holds_current_rows();
        let mut all = Self { kept: target.kept.to_vec(), ..Self::default() };

        for gone in old.columns.iter().filter(|before| !new.columns.iter().any(|now| now.is(before))) {
            if gone.source.as_ref().is_some_and(|source| new.excluded.contains(source)) {
                all.excluded(gone);
            } else {
                all.removed(gone, upsert && target.policy.drops == Drops::Follow);
            }
        }

        let drops = core::mem::take(&mut all.steps);
        for now in &new.columns {
            match old.columns.iter().find(|before| before.is(now)) {
                Some(before) => all.carried(before, now, upsert),
                None => all.added(now, target.withheld),
            }
        }
        all.steps = [drops, order_renames(all.renames.clone()), all.steps].concat();

        if old.filter != new.filter {
            all.filter = true;
            all.what.push("the filter".to_owned());
        }
        if old.commit_zone != new.commit_zone {
            all.settings = true;
            all.what.push("the time zone of _ms_ts".to_owned());
        }
        if upsert && old.partitions() != new.partitions() {
            all.needs_rebuild = true;
            all.what.push(PARTITIONS.to_owned());
        }
        all
    }

    fn excluded(&mut self, column: &ColumnDefinition) {
        self.what.push(format!("column `{}` excluded", column.name));
        self.needs_rebuild |= column.is_key;
        self.excluded.push(column.name.clone());
        self.steps.push(Step::Drop { name: column.name.clone() });
    }

    fn removed(&mut self, column: &ColumnDefinition, drop: bool) {
        let name = column.name.clone();
        self.what.push(format!("column `{name}` removed"));
        self.needs_rebuild |= column.is_key;

        if column.is_clear() {
            self.masked.push(name);
        } else if column.is_key && column.fold_of.is_some() {
            // The rebuilt table has no use for it.
        } else if drop && !column.is_mark() || column.is_load_time() {
            self.steps.push(Step::Drop { name });
        } else {
            self.kept.push(name);
        }
    }

    fn added(&mut self, column: &ColumnDefinition, withheld: &[String]) {
        let name = column.name.clone();
        self.what.push(format!("column `{name}` added"));
        self.needs_rebuild |= column.is_key;
        if column.fold_of.is_some() {
            // The earlier rows of a history count as the first pass.
            return self.steps.push(Step::Add { name, ty: column.ty.to_string(), default: Some("0".to_owned()) });
        }
        self.values |= !column.is_mark() && !column.is_load_time();

        if column.is_clear() && !column.is_one_of(withheld) {
            self.unmasked.push(name.clone());
        }
        // If `keep_deleted` is enabled again, reuse its old column, so that rows stay marked as deleted.
        if !column.is_mark() || self.kept.extract_if(.., |kept| *kept == name).count() == 0 {
            self.steps.push(Step::Add { name, ty: column.ty.to_string(), default: None });
        }
    }

    fn carried(&mut self, before: &ColumnDefinition, now: &ColumnDefinition, upsert: bool) {
        let name = now.name.clone();
        let ty = now.ty.to_string();
        let converts = before.conversion != now.conversion || before.ty != now.ty && !is_same_kind(before.ty, now.ty);

        if before.name.to_lowercase() != name.to_lowercase() {
            self.what.push(format!("column `{}` renamed to `{name}`", before.name));
            if upsert || !converts {
                self.renames.push((before.name.clone(), name.clone()));
            } else {
                self.kept.push(before.name.clone());
            }
        }

        self.needs_rebuild |= before.is_key != now.is_key;
        if before.recipe == now.recipe && !converts && before.ty == now.ty {
            return;
        }

        self.what.push(format!("the values of `{name}`"));
        match (before.is_clear(), now.is_clear()) {
            (true, false) => self.masked.push(name.clone()),
            (false, true) => self.unmasked.push(name.clone()),
            _ => {}
        }
        self.values = true;
        self.settings |= before.recipe != now.recipe && before.recipe.expression == now.recipe.expression;
        self.needs_rebuild |= converts || now.is_key;

        if converts {
            // `fit::fitted` later renames the old column to free its name.
            self.steps.push(Step::Add { name, ty, default: None });
        } else if !now.ty.fits_described(&before.ty.to_string()) {
            self.steps.push(Step::Modify { name, ty, nullable: true });
        }
    }

    fn read_of_upsert(&self, target: &TargetFacts<'_>, keeps_rows: bool) -> Read {
        let refill = self.values || self.filter;
        // A refill cannot update rows that exist only in Doris.
        let misses_rows =
            refill && !target.can_refill || target.keeps_rows && self.filter || keeps_rows && self.settings;
        if self.needs_rebuild || !self.masked.is_empty() || misses_rows || target.is_altering || target.is_rebuilding {
            Read::Rebuild
        } else if refill {
            Read::Refill
        } else {
            Read::No
        }
    }

    fn read_of_append(&self, target: &TargetFacts<'_>) -> Result<Read, String> {
        match self.masked.as_slice() {
            _ if !target.is_table => Ok(Read::No),
            // The table that is being rebuilt has no readers yet, so the rebuild can simply restart.
            _ if target.is_rebuilding => Ok(Read::Rebuild),
            [name] => Err(format!("its history has column `{name}` in clear text")),
            [] if !self.excluded.is_empty() && !target.is_shard => Err(format!(
                "its history has earlier values of {}, which the source cannot supply again. A resync starts a new \
                 history, and keeps this one as a dated table",
                quoted(&self.excluded)
            )),
            [] if self.settings => Err("its history has values of another time zone or hash key".to_owned()),
            [] if target.is_altering && !self.steps.is_empty() => {
                Err("its columns must change, and an earlier schema change is unfinished".to_owned())
            }
            [] if (self.values || self.filter) && target.may_restate() => Ok(Read::Refill),
            [] => Ok(Read::No),
            names => Err(format!("its history has columns {} in clear text", quoted(names))),
        }
    }
}

/// Omits no column, since the user decides from this list whether to expose them.
fn quoted(columns: &[String]) -> String {
    Vec::from_iter(columns.iter().map(|name| format!("`{name}`"))).join(", ")
}

/// Whether rows written under `old` must not be mixed with rows written under `new`: a column's values changed, a
/// column is now masked or excluded, or (with `filter_counts`) the filter changed.
pub(crate) fn outdates([old, new]: [&TargetDefinition; 2], filter_counts: bool) -> bool {
    let is_outdated = |before: &ColumnDefinition| match new.columns.iter().find(|now| now.is(before)) {
        Some(now) => (&before.recipe, before.conversion) != (&now.recipe, now.conversion),
        None => before.source.is_some(),
    };
    filter_counts && old.filter != new.filter || old.columns.iter().any(is_outdated)
}

/// Returns the columns that `old` has in clear text and `new` masks or excludes.
pub(crate) fn newly_hidden([old, new]: [&TargetDefinition; 2]) -> Vec<String> {
    let is_hidden = |before: &&ColumnDefinition| {
        before.is_clear() && !new.columns.iter().any(|now| now.is(before) && now.is_clear())
    };
    old.columns.iter().filter(is_hidden).map(|column| column.name.clone()).collect()
}

/// Returns the columns that `old` masks or excludes and `new` has in clear text, other than those that were `withheld`.
pub(crate) fn unmasked([old, new]: [&TargetDefinition; 2], withheld: &[String]) -> Vec<String> {
    let mut names = newly_hidden([new, old]);
    names.retain(|name| !new.columns.iter().any(|column| column.name == *name && column.is_one_of(withheld)));
    names
}

/// Returns the columns of the first definition that the second lacks.
pub(crate) fn removed([old, new]: [&TargetDefinition; 2]) -> Vec<ColumnDefinition> {
    old.columns.iter().filter(|before| !new.columns.iter().any(|now| now.is(before))).cloned().collect()
}

/// Returns the columns that are renamed between two definitions, as (old name, new name).
pub(crate) fn renames([old, new]: [&TargetDefinition; 2]) -> impl Iterator<Item = (String, String)> {
    let pairs = old.columns.iter().filter_map(|before| Some((before, new.columns.iter().find(|now| now.is(before))?)));
    pairs.filter(|(a, b)| a.name.to_lowercase() != b.name.to_lowercase()).map(|(a, b)| (a.name.clone(), b.name.clone()))
}

const PARTITIONS: &str = "the partitions";

/// Whether the keys differ only in partition columns.
fn has_same_identity([old, new]: [&TargetDefinition; 2]) -> bool {
    let is_partition =
        |at: usize| [old, new].iter().any(|form| form.partition.as_ref().is_some_and(|(column, _)| *column == at));
    old.source_key == new.source_key
        && old.columns.iter().zip(&new.columns).enumerate().all(|(at, (a, b))| a.is_key == b.is_key || is_partition(at))
}

/// Plans a target's change from its old to its new definition. Returns `None` if nothing changes. An error explains why
/// the user must request a resync.
pub(crate) fn plan(forms: [&TargetDefinition; 2], target: &TargetFacts<'_>) -> Result<Option<Reshape>, String> {
    let mut found = Differences::between(forms, target);
    if found.what.is_empty() && !found.needs_rebuild {
        return Ok(None);
    }

    // Never unmask a column automatically: the configuration file may be an outdated copy.
    if !found.unmasked.is_empty() {
        let subject = match found.unmasked.as_slice() {
            [name] => format!("column `{name}` is no longer replaced or excluded, so it"),
            names => format!("columns {} are no longer replaced or excluded, so they", quoted(names)),
        };
        return Err(format!(
            "{subject} would be loaded in clear text. If that is a mistake, restore the setting and restart first"
        ));
    }

    let upsert = target.mode.holds_current_rows();
    let only_partitions_differ = upsert && found.what == [PARTITIONS] && has_same_identity(forms);
    if only_partitions_differ && !target.is_altering && !target.is_rebuilding {
        let action = "keeps its rows, which are copied inside Doris".to_owned();
        let changed = PARTITIONS.to_owned();
        return Ok(Some(Reshape {
            steps: vec![Step::Layout],
            read: Read::No,
            sweep: false,
            changes_rows: false,
            kept: found.kept,
            action,
            changed,
        }));
    }

    let can_be_copied = target.is_table && !target.is_shard && !target.is_altering && !target.is_rebuilding;
    if can_be_copied && let Some(columns) = convert::columns(forms) {
        let reshape = Reshape {
            action: "keeps its rows, which are converted inside Doris".to_owned(),
            changed: format!(
                "the values of {}",
                some_of(&Vec::from_iter(columns.iter().map(|it| format!("`{}`", it.name))))
            ),
            steps: vec![Step::Convert(columns.clone())],
            read: Read::No,
            sweep: false,
            changes_rows: false,
            kept: found.kept,
        };
        return Ok((!columns.is_empty()).then_some(reshape));
    }

    let keeps_rows = upsert && (target.keeps_rows || forms[0].has_marks());
    let read = if upsert { found.read_of_upsert(target, keeps_rows) } else { found.read_of_append(target)? };
    if read != Read::No && target.policy.reread == Reread::Ask && !target.is_rebuilding {
        return Err(MUST_ASK.to_owned());
    }

    let steps = match read {
        Read::Rebuild if upsert && target.is_table && !target.is_shard => {
            [Step::Create].into_iter().chain(found.steps.iter().filter_map(Step::rename_in_rebuild)).collect()
        }
        Read::Rebuild => vec![Step::Create],
        _ if found.steps.is_empty() || !target.is_table => Vec::new(),
        _ => [vec![Step::Describe], found.steps].concat(),
    };

    let filter_counts = true;
    let action = match read {
        Read::Rebuild if !found.masked.is_empty() => {
            let names = quoted(&found.masked);
            format!("is read again into a new table, and readers see {names} in clear text until that ends")
        }
        Read::Rebuild if keeps_rows && outdates(forms, filter_counts) => {
            "is read again into a new table, and the rows that only Doris has stay in a dated table".to_owned()
        }
        Read::Rebuild => "is read again into a new table".to_owned(),
        Read::Refill if !upsert => "keeps its history, which gets a truncate marker and a snapshot".to_owned(),
        Read::Refill if found.filter => "is read again, and rows outside the filter are removed".to_owned(),
        Read::Refill => "is read again".to_owned(),
        Read::No if upsert => "keeps its rows".to_owned(),
        Read::No => "keeps its history, and later rows have the new shape".to_owned(),
    };

    if found.what.len() > 5 {
        found.what.splice(4.., ["more".to_owned()]);
    }
    Ok(Some(Reshape {
        steps,
        read,
        sweep: upsert && read == Read::Refill && found.filter,
        changes_rows: target.is_table && read != Read::Refill && (found.values || found.filter),
        kept: if target.is_table { found.kept } else { Vec::new() },
        action,
        changed: if found.what.is_empty() { "the key".to_owned() } else { found.what.join(", ") },
    }))
}
