//! Decides what happens to the Doris table of a target.

use std::borrow::Cow;

use millstream_doris_sink::Mode;
use millstream_doris_sink::TargetTable;
use millstream_doris_sink::internal::{Cluster, FoundTable, Partitions, Shard, TableLayout};

use super::replacement::{Replacement, is_of_pipeline};
use super::spec::TableSpec;
use crate::checkpoint::TableNotes;
use crate::config::Config;
use crate::config::on_existing::ExistingRows;
use crate::error::RunError;
use crate::name::QualifiedName;
use crate::reason::StopReason;
use crate::schema::hidden::has_column_name;
use crate::sink::doris::checks::observed::Observed;
use crate::sink::mapping::excluded_there;
use crate::sink::mapping::partition;
use crate::sink::shards::ShardOrigin;
use crate::text::advice::with_route_hint;

/// What happens to the Doris table of a new target.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Decision {
    Create,
    /// The existing Doris table is reused. `further_keys` lists its key columns that are not in the source table's key.
    Use {
        rows: Rows,
        further_keys: Vec<String>,
    },
    /// A new table with these `columns` is filled and swapped in. `changes` describes the differences that users will
    /// see.
    Replace {
        columns: Vec<String>,
        further_keys: Vec<String>,
        changes: Vec<String>,
    },
    Reject {
        code: StopReason,
        why: String,
    },
}

/// What happens to the rows of an existing table that becomes a target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Rows {
    /// The table is empty.
    None,
    Truncate,
    Keep,
    /// A shard is read again, and the rows that this does not overwrite move to a dated table.
    Replace,
    /// A shard's history gets a truncate marker and a snapshot.
    Continue,
}

/// A target that is not a shard of a merged table.
#[derive(Clone, Copy)]
pub(crate) struct Target<'a> {
    pub(crate) config: &'a Config,
    pub(crate) spec: &'a TableSpec,
    pub(crate) notes: &'a TableNotes,
    /// The Doris table that users query, not the new table of a rebuild.
    pub(crate) sink: &'a QualifiedName,
    pub(crate) mode: Mode,
    /// See [`is_returning`](super::released::is_returning).
    pub(crate) is_returning: bool,
}

impl Target<'_> {
    /// Decides whether a new target's Doris table is created, reused, replaced or rejected. `layout` is the one that a
    /// new table would get.
    ///
    /// # Errors
    /// The settings do not fit the source table.
    pub(crate) fn decide(&self, layout: &TableLayout, observed: &Observed) -> Result<Decision, RunError> {
        let plan = self.plan()?;
        let name = format!("{}.{}", &self.sink.database, &self.sink.table);
        let Some(found) = &observed.table else {
            let why = cannot_create(observed.cluster, &plan, layout);
            return Ok(why.map_or(Decision::Create, |why| Decision::Reject { code: StopReason::DorisRefuses, why }));
        };
        if let Some(replacement) = self.replacement(observed)? {
            return Ok(replacement);
        }
        let further_keys =
            if self.mode.has_unique_key() { self.spec.further_keys(self.sink, found)? } else { Vec::new() };
        let differences =
            self.with_key(&further_keys).and_then(|spec| Target { spec: &spec, ..*self }.differences(found));
        let differences = differences.unwrap_or_else(|unfit| vec![unfit.to_string()]);
        if !differences.is_empty() {
            let why = format!(
                "the Doris table {name} exists and differs from the required schema: {}; set sink.on_existing = \
                 \"replace\", drop it, or route to another table",
                differences.join("; ")
            );
            return Ok(Decision::Reject { code: StopReason::TargetChanged, why });
        }
        let rows = if observed.has_rows { rows(self.config, self.spec) } else { Ok(Rows::None) };
        Ok(match rows {
            Ok(rows) => Decision::Use { rows, further_keys },
            Err(reason) => {
                let advice = reason.unwrap_or_else(|| {
                    "Restore the state directory, or set sink.on_existing = \"replace\" to swap in a new table and keep \
                     this one under a dated name. \"keep\" writes over its rows, and \"truncate\" destroys them"
                        .to_owned()
                });
                let why =
                    format!("the Doris table {name} already has rows, but there is no checkpoint for it. {advice}");
                Decision::Reject { code: StopReason::TargetHasRows, why }
            }
        })
    }

    /// The part of [`decide`](Self::decide) for `on_existing = "replace"`, and for a returning target. An empty table
    /// that fits is not replaced.
    pub(crate) fn replacement(&self, observed: &Observed) -> Result<Option<Decision>, RunError> {
        // Another tool's table may have taken the name of a released target.
        let may_replace = |found: &&FoundTable| {
            self.config.existing_rows() == ExistingRows::Replace || self.is_returning && is_of_pipeline(found)
        };
        let Some(found) = observed.table.as_ref().filter(may_replace) else { return Ok(None) };

        // Doris requires the partition column in the key, so keeping the partitions means keeping the extra key
        // columns.
        let is_partitioned = self.mode.has_unique_key() && found.partitions != Partitions::None;
        let further_keys = if is_partitioned { self.spec.further_keys(self.sink, found)? } else { Vec::new() };
        let (plan, further_keys) =
            match self.with_key(&further_keys).and_then(|spec| Target { spec: &spec, ..*self }.plan()) {
                Ok(plan) => (plan, further_keys),
                Err(_) => (self.plan()?, Vec::new()),
            };
        let replacement = Replacement { plan: &plan, found };
        if !observed.has_rows && replacement.plan.compare_found(found).is_empty() {
            return Ok(None);
        }
        Ok(Some(match replacement.problem() {
            Some(why) => Decision::Reject { code: StopReason::TargetChanged, why },
            None => Decision::Replace {
                columns: plan
                    .columns
                    .iter()
                    .map(|column| &column.name)
                    .chain(found.table.columns.iter().map(|column| &column.name))
                    .cloned()
                    .collect(),
                further_keys,
                changes: replacement.changes(),
            },
        }))
    }

    /// How the table differs from what the target needs.
    pub(crate) fn differences(&self, found: &FoundTable) -> Result<Vec<String>, RunError> {
        let schema = &self.spec.schema;
        let plan = self.plan()?;
        let mut differences = partition::differences(&self.spec.mapping(self.sink, self.mode)?, &plan, found);
        // Do not report an excluded column as present in Doris if the Doris column only shares its name, and was
        // retained from a column that the source dropped earlier.
        let kept = self.notes.targets.get(self.sink).kept.all();
        let is_kept = |at: &usize| schema.columns.get(*at).is_some_and(|c| has_column_name(&c.name, &kept));
        let excluded: Vec<usize> = self.spec.excluded.everywhere.iter().copied().filter(|at| !is_kept(at)).collect();
        let omitted = super::unlogged::omitted_names(schema, &self.spec.defaults);
        differences.extend(excluded_there(schema, &excluded, &omitted, &plan, found));
        Ok(differences)
    }

    /// Returns the table's spec with `further_keys` added to this target's key.
    pub(crate) fn with_key(&self, further_keys: &[String]) -> Result<Cow<'_, TableSpec>, RunError> {
        // A new spec binds the settings of all the table's targets.
        if self.notes.targets.get(self.sink).adopted_key == further_keys {
            return Ok(Cow::Borrowed(self.spec));
        }

        let mut notes = self.notes.clone();
        notes.adopt_key(self.sink, further_keys.to_vec());
        TableSpec::new(self.config, self.spec.case, self.spec.stored(), &notes).map(Cow::Owned)
    }

    fn plan(&self) -> Result<TargetTable, RunError> {
        self.spec.plan(&self.spec.mapping(self.sink, self.mode)?, self.sink, self.mode)
    }
}

/// Why Doris would reject a new table, if so.
pub(super) fn cannot_create(cluster: Cluster, plan: &TargetTable, layout: &TableLayout) -> Option<String> {
    let names = cluster.refused_names(plan).into_iter().map(|name| name.to_string());
    let settings = layout.problems(plan).into_iter().map(|why| format!("{}.{}: {why}", plan.database, plan.table));
    let problems = names.chain(settings).reduce(|all, next| format!("{all}; {next}"))?;

    Some(with_route_hint(problems))
}

/// Decides what happens to existing rows in a merged table that have a new shard's name.
///
/// # Errors
/// Why the shard is rejected.
pub(crate) fn shard_rows(
    config: &Config,
    spec: &TableSpec,
    shard: Shard<'_>,
    mode: Mode,
    origin: ShardOrigin,
) -> Result<Rows, String> {
    if origin == ShardOrigin::HandedOver && config.existing_rows() != ExistingRows::Truncate {
        // The rows of a full table scan have lower sequence numbers than a marker.
        return Ok(if mode.is_history() && !spec.needs_full_scan() { Rows::Continue } else { Rows::Replace });
    }
    if origin == ShardOrigin::Returning || config.existing_rows() == ExistingRows::Replace {
        return Ok(Rows::Replace);
    }
    rows(config, spec).map_err(|reason| {
        format!(
            "{}.{} already has rows of the shard {:?}, and this pipeline has no state for it. {}",
            shard.database,
            shard.table,
            shard.name,
            reason.as_deref().unwrap_or(
                "Set sink.on_existing = \"replace\" to read the shard again and move its other rows to a dated table, \
                 or \"keep\" to keep them. \"truncate\" destroys the rows of every new target"
            )
        )
    })
}

/// Applies `sink.on_existing` to the rows of a table that is not being replaced. The error is `None` if the setting
/// forbids existing rows, and a message if only this table cannot keep them.
fn rows(config: &Config, spec: &TableSpec) -> Result<Rows, Option<String>> {
    match config.existing_rows() {
        ExistingRows::Fail | ExistingRows::Replace => Err(None),
        ExistingRows::Truncate => Ok(Rows::Truncate),
        ExistingRows::Keep if spec.needs_full_scan() => Err(Some(format!(
            "They cannot be kept: {}.{} has no usable key, and an interrupted full table scan empties the target. Set \
             sink.on_existing = \"replace\", or route to another table",
            spec.schema.database, spec.schema.table
        ))),
        ExistingRows::Keep => Ok(Rows::Keep),
    }
}
