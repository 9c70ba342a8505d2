//! Predicts what the next run will do with a target's Doris table. Merged tables are checked separately.

use millstream_doris_sink::internal::{FoundTable, Partitions, Right, Source, flexible};
use millstream_doris_sink::{DorisClient, SinkError};

use super::planned::Planned;
use super::{Findings, Stored, partitions};
use crate::config::Config;
use crate::error::RunError;
use crate::name::QualifiedName;
use crate::planner::prediction::Action;
use crate::planner::{Decision, Rows, Target};
use crate::sink::doris::checks::observed::Observed;
use crate::sink::doris::checks::tablets;
use crate::text::advice::argument;

pub(super) const RESUMED: &str = "will be resumed";
pub(super) const REPLACED: &str = "will be replaced";

/// What Doris has answered about a target.
pub(super) struct Inspection {
    outlook: Outlook,
    remarks: Remarks,
}

enum Outlook {
    /// The predicted action for a target that needs no decision.
    Known(&'static str),
    /// A new target is rejected for this reason, because its table has rows or other columns.
    Occupied(String),
    New {
        decision: Result<Decision, RunError>,
        /// The GRANT statement that a replacement still needs.
        missing_grant: Option<String>,
    },
}

/// What is wrong with the definition of an existing table.
#[derive(Default)]
struct Remarks {
    warnings: Vec<String>,
    problem: Option<String>,
}

/// Sends the statements about one target. [`fate`] reports the result.
pub(super) async fn inspect(
    config: &Config,
    client: &DorisClient,
    planned: &Planned<'_>,
    found: &Findings,
) -> Result<Inspection, SinkError> {
    let Planned { schema, spec, notes, mode, layout, is_returning, .. } = planned;
    let sink @ QualifiedName { database, .. } = &planned.sink();
    if let Some(stored) = found.stored(schema, sink) {
        return inspect_stored(config, client, planned, stored, found).await;
    }
    if config.existing_rows() == crate::config::on_existing::ExistingRows::Fail && found.removals.contains(sink) {
        let outlook = Outlook::Known("the rows of a dropped table will be removed");
        return Ok(Inspection { outlook, remarks: Remarks::default() });
    }

    let target = Target { config, spec, notes, sink, mode: *mode, is_returning: *is_returning };
    let observed = Observed::read(client, sink).await?;
    let decision = target.decide(layout, &observed);

    let mut remarks = Remarks::default();
    let mut missing_grant = None;
    if matches!(decision, Ok(Decision::Replace { .. })) {
        missing_grant = client.checks().missing_grant(database, &[Right::Create, Right::Alter]).await?;
    } else if let Some(there) = &observed.table {
        remarks = review_definition(config, client, planned, there, found).await?;
    }

    let outlook = match decision {
        Ok(Decision::Reject { why, .. }) if observed.is_occupied(&planned.target) => Outlook::Occupied(why),
        decision => Outlook::New { decision, missing_grant },
    };
    Ok(Inspection { outlook, remarks })
}

/// Returns the predicted action for the report, such as "will be created". Adds problems and warnings to `found`.
pub(super) fn fate(
    config: &Config,
    planned: &Planned<'_>,
    Inspection { outlook, remarks }: Inspection,
    found: &mut Findings,
) -> &'static str {
    found.warnings.extend(remarks.warnings);
    if let Some(problem) = remarks.problem {
        found.partial_problem(problem);
    }
    let (decision, missing_grant) = match outlook {
        Outlook::Known(fate) => return fate,
        Outlook::Occupied(why) => {
            found.target_is_occupied(config, planned.schema, &planned.sink(), why);
            return "rejected";
        }
        Outlook::New { decision, missing_grant } => (decision, missing_grant),
    };

    let Planned { schema, spec, notes, mode, is_returning, .. } = planned;
    let sink @ QualifiedName { database, table } = &planned.sink();
    let target = Target { config, spec, notes, sink, mode: *mode, is_returning: *is_returning };
    let existing = match &decision {
        Ok(Decision::Replace { .. }) => Some("is read into a new table, which replaces the existing one"),
        Ok(Decision::Use { rows: Rows::Truncate, .. }) => Some("is emptied, and then read"),
        Ok(Decision::Use { rows: Rows::Keep, .. }) => Some("is read over its existing rows"),
        _ => None,
    };
    if let Some(phrase) = existing {
        let names = (QualifiedName::of(schema), sink.clone());
        found.predictions.set(names, Action::ReadAgain, Some(phrase.to_owned()));
    }
    if let Ok(Decision::Use { further_keys, .. } | Decision::Replace { further_keys, .. }) = &decision {
        let adopted = target.with_key(further_keys).and_then(|spec| spec.mapping(sink, target.mode));
        adopted.iter().filter(|_| !further_keys.is_empty()).for_each(|mapping| partitions::images(mapping, found));
    }
    let mut reject = |why: String| {
        found.target_problem(&schema.database, &schema.table, why);
        "rejected"
    };
    match decision {
        Err(e) => reject(e.to_string()),
        Ok(Decision::Reject { why, .. }) => reject(why),
        Ok(Decision::Create) => "will be created",
        Ok(Decision::Replace { changes, .. }) => {
            if let Some(grant) = missing_grant {
                reject(format!(
                    "the Doris user (sink.user) may not replace tables in database {database}. Run: {grant}"
                ));
            }
            if !changes.is_empty() && found.is_check {
                found.warnings.push(format!("when {database}.{table} is replaced, {}", changes.join("; ")));
            }
            match is_returning.then(|| planned.predict_return(config, found)) {
                Some(true) => "will be rebuilt",
                Some(false) => "needs a resync",
                None => REPLACED,
            }
        }
        Ok(Decision::Use { rows, .. }) => match rows {
            Rows::None | Rows::Replace | Rows::Continue => "exists and is empty",
            Rows::Truncate => "its rows will be removed",
            Rows::Keep => {
                found.warnings.push(format!(
                    "{database}.{table} keeps its rows: those that no longer exist in the source stay in Doris"
                ));
                "keeps its rows"
            }
        },
    }
}

/// Predicts the action for a target that is in the state. Its columns are not checked here: a run compares them with
/// the stored schema, which may be older than the source's current one.
async fn inspect_stored(
    config: &Config,
    client: &DorisClient,
    planned: &Planned<'_>,
    stored: Stored,
    found: &Findings,
) -> Result<Inspection, SinkError> {
    let QualifiedName { database, table } = &planned.sink();
    let there = client.catalog().find_table(database, table).await?;
    let remarks = match &there {
        Some(there) => review_definition(config, client, planned, there, found).await?,
        None => Remarks::default(),
    };

    let fate = match (stored, there) {
        (Stored::Quarantined, _) => "quarantined",
        (Stored::Loading, None) => "missing",
        (_, None) => "will be created",
        (_, Some(_)) => RESUMED,
    };
    Ok(Inspection { outlook: Outlook::Known(fate), remarks })
}

async fn review_definition(
    config: &Config,
    client: &DorisClient,
    planned @ Planned { target, layout, .. }: &Planned<'_>,
    there: &FoundTable,
    found: &Findings,
) -> Result<Remarks, SinkError> {
    let sink @ QualifiedName { database, table } = &planned.sink();
    let mut remarks = Remarks::default();
    let required = target
        .columns
        .iter()
        .filter(|planned| {
            matches!(planned.source, Source::Column(_))
                && layout.partition.as_ref().is_none_or(|(column, _)| *column != planned.name)
        })
        .filter(|planned| !there.table.keys.contains(&planned.name));
    let required = required.filter(|planned| {
        there.table.columns.iter().any(|it| !it.nullable && it.name.eq_ignore_ascii_case(&planned.name))
    });
    let required = Vec::from_iter(required.map(|column| &*column.name)).join(", ");
    if config.sink.nulls_bad_values() && !required.is_empty() {
        remarks.warnings.push(format!(
            "{database}.{table} has NOT NULL columns in Doris ({required}), where sink.on_bad_value = \"null\" cannot \
             apply. A bad value there quarantines the target. Make them nullable"
        ));
    }
    if there.clustered
        && target.mode.has_unique_key()
        && found.row_image.as_deref().is_some_and(|i| !matches!(i, "" | "FULL"))
    {
        remarks.problem = Some(format!(
            "the Doris table {database}.{table} uses CLUSTER BY or ORDER BY and does not accept partial updates, but the source \
             does not log full row images. Recreate the table without that clause, or change the source: {}",
            found.full_images
        ));
    }
    if found.is_check
        && found.row_image.as_deref().is_some_and(|image| !matches!(image, "" | "FULL" | "FULL_NODUP"))
        && flexible::is_supported(target, client.catalog().cluster().await?)
        && !client.accepts_flexible_updates(database, table)
    {
        remarks.warnings.push(format!(
   "{database}.{table} needs one load for each set of updated columns, so it is loaded less often. Run this in Doris, \
             and restart: {}", flexible::enable_sql(target)));
    }
    let is_configured = layout.partition.is_some()
        || layout.buckets.is_some()
        || !(layout.distribute.is_empty() && layout.indexes.is_empty() && layout.properties.is_empty());
    // Until a renamed column has its new name in Doris, the layout only seems to differ.
    let mut columns = layout.partition.iter().map(|(column, _)| column).chain(&layout.distribute);
    let has_columns = columns.all(|name| there.table.columns.iter().any(|it| it.name.eq_ignore_ascii_case(name)));
    let differences = if is_configured && has_columns && found.is_check {
        client.catalog().layout_differences(target, layout).await?
    } else {
        Vec::new()
    };
    if !differences.is_empty() {
        remarks.warnings.push(format!(
            "{database}.{table} exists and differs from these settings: {}. To apply them, start or restart \
             the pipeline and run `millstream resync -c FILE --layout {}`",
            differences.join("; "),
            argument(QualifiedName::of(planned.schema))
        ));
    }
    if found.is_check {
        let source = QualifiedName::of(planned.schema).to_string();
        remarks
            .warnings
            .extend(tablets::warning(client, &source, sink, there.partitions == Partitions::Automatic).await);
    }
    if there.partitions == Partitions::Fixed {
        remarks.warnings.push(format!(
            "{database}.{table} has partitions that are not created automatically: a load fails if one of its rows \
             matches no partition"
        ));
    }
    Ok(remarks)
}
