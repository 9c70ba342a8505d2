//! Adapts steps and rebuilds to the actual Doris table, which may have wider types than its source, columns that were
//! kept, or columns that a user added. Does no I/O.

use millstream_doris_sink::Mode;
use millstream_doris_sink::TargetTable;
use millstream_doris_sink::internal::{
    DorisType, ExistingColumn, ExistingTable, LOADED_AT, ROW_ID, Source, TargetColumn, quote_name,
};

use crate::checkpoint::{Computation, Converted, NewType, Step, TableNotes};
use crate::config::naming::column_substitute;
use crate::name::QualifiedName;
use crate::schema::hidden::has_column_name;
use crate::schema::shape::{DELETED_AT, FOLD};
use crate::sink::evolve::casts::{MAX_DIGITS, cast_type};
use crate::sink::evolve::columns::{SWAPPED, is_same_kind};

fn find<'c>(columns: &'c mut [ExistingColumn], name: &str) -> Option<&'c mut ExistingColumn> {
    columns.iter_mut().find(|column| column.name.to_lowercase() == name.to_lowercase())
}

/// Adapts `steps` to a table with these columns. An existing column whose name is needed is renamed to `NAME_until_N` and added to `kept`.
pub(crate) fn fitted(steps: &[Step], mut columns: Vec<ExistingColumn>, kept: &mut Vec<String>) -> Vec<Step> {
    let mut fitted = Vec::new();
    for step in steps {
        if let Step::Add { name, .. } | Step::Rename { to: name, .. } = step {
            fitted.extend(set_aside(&mut columns, name, kept));
        }

        match step {
            Step::Describe => continue,
            Step::Drop { name } => columns.retain(|column| column.name.to_lowercase() != name.to_lowercase()),
            Step::Rename { name, to } => {
                if let Some(column) = find(&mut columns, name) {
                    column.name.clone_from(to);
                }
            }
            Step::Modify { name, ty, nullable } => {
                let has_room =
                    |c: &&mut ExistingColumn| DorisType::parse(ty).is_some_and(|ty| ty.fits_described(&c.type_text));
                if let Some(there) = find(&mut columns, name).filter(has_room) {
                    if *nullable && !there.nullable {
                        fitted.push(Step::Modify { name: name.clone(), ty: there.type_text.clone(), nullable: true });
                    }
                    continue;
                }
            }
            _ => {}
        }

        fitted.push(step.clone());
    }
    fitted
}

/// A free name for the earlier values of the column `name`.
pub(crate) fn name_aside(columns: &[ExistingColumn], name: &str) -> Option<String> {
    let is_free = |to: &String| columns.iter().all(|column| column.name.to_lowercase() != to.to_lowercase());
    (1..u32::MAX).map(|n| format!("{name}_until_{n}")).find(is_free)
}

/// Renames a column so that its name can be reused.
fn set_aside(columns: &mut [ExistingColumn], name: &str, kept: &mut Vec<String>) -> Option<Step> {
    let to = name_aside(columns, name)?;
    let name = core::mem::replace(&mut find(columns, name)?.name, to.clone());
    kept.retain(|kept| kept.to_lowercase() != name.to_lowercase() && *kept != to);
    kept.push(to.clone());
    Some(Step::Rename { name, to })
}

/// The steps that let an append target with these columns accept the rows of a new source table that has replaced the
/// old one.
pub(crate) fn for_another_table(
    plan: &TargetTable,
    mut columns: Vec<ExistingColumn>,
    kept: &mut Vec<String>,
) -> Vec<Step> {
    let mut adds = Vec::new();
    for column in &plan.columns {
        // A DATE would fit in a DATETIME column, but would be read back in a different form.
        let reads_alike =
            |there: DorisType| is_same_kind(column.doris_type, there) && !matches!(there, DorisType::DateTime { .. });
        let takes = |text: &str| {
            column.doris_type.matches_described(text)
                || column.doris_type.fits_described(text) && DorisType::parse(text).is_some_and(reads_alike)
        };
        if !find(&mut columns, &column.name).is_some_and(|there| takes(&there.type_text)) {
            adds.push(Step::Add { name: column.name.clone(), ty: column.doris_type.to_string(), default: None });
        }
    }
    fitted(&adds, columns, kept)
}

/// Returns SQL conditions that match the rows of `old` whose values do not fit the rebuilt table `new`. Returns `None`
/// if no row can safely be copied with the same key and values.
pub(crate) fn unfit_rows(old: &ExistingTable, new: &ExistingTable, notes: &TableNotes) -> Option<Vec<String>> {
    let mut unfit = Vec::new();
    for was in &old.columns {
        let now = new.columns.iter().find(|now| now.name == was.name)?;
        let name = quote_name(&was.name);
        if was.nullable && !now.nullable {
            unfit.push(format!("{name} IS NULL"));
        }
        if was.type_text == now.type_text {
            continue;
        }

        let from = DorisType::parse(&was.type_text)?;
        let to = DorisType::parse(&now.type_text);
        let is_text = matches!(from, DorisType::Char(_) | DorisType::VarChar(_) | DorisType::String);
        match to {
            // A wider text key may format the same value differently, as after a change from TIME to TIME(3).
            _ if was.key && is_text => return None,
            _ if from.fits_described(&now.type_text) => {}
            Some(DorisType::VarChar(bytes)) if is_text => unfit.push(format!("length({name}) > {bytes}")),
            _ => return None,
        }
    }

    let names = Vec::from_iter(old.columns.iter().map(|column| column.name.clone()));
    let fits = old.keys == new.keys
        && new.columns.iter().all(|now| now.nullable || has_column_name(&now.name, &names))
        // The old name of a renamed column may belong to another column now.
        && !notes.renames.iter().any(|(from, _)| has_column_name(from, &names));
    fits.then_some(unfit)
}

/// Returns a type that holds the values of both types. Two decimals may need more than the maximum precision, so the
/// copied values must be checked.
fn common_type(a: DorisType, b: DorisType) -> Option<DorisType> {
    let scale = |ty: DorisType| match ty {
        DorisType::Decimal { scale, .. } => Some(scale),
        _ => ty.fits_described("largeint").then_some(0),
    };
    let holds_both = |ty: &DorisType| [a, b].iter().all(|one| one.fits_described(&ty.to_string()));
    let decimal = || Some(DorisType::Decimal { precision: MAX_DIGITS, scale: scale(a)?.max(scale(b)?) });
    [a, b].into_iter().find(holds_both).or_else(decimal)
}

/// The type that a column of type `present` has after a cast. `None` if no cast is exact.
fn type_after_cast(present: DorisType, wanted: &NewType) -> Option<DorisType> {
    let wanted = DorisType::parse(&wanted.ty)?;
    if wanted.fits_described(&present.to_string()) { Some(present) } else { cast_type(present, wanted) }
}

/// The first of the `wanted` types to which a table with these `columns` cannot be cast. A user may have chosen other types.
pub(crate) fn inexact_cast<'w>(columns: &[ExistingColumn], wanted: &'w [NewType]) -> Option<&'w NewType> {
    wanted.iter().find(|wanted| {
        let column = columns.iter().find(|column| column.name.to_lowercase() == wanted.name.to_lowercase());
        let present = column.and_then(|column| DorisType::parse(&column.type_text));
        present.and_then(|present| type_after_cast(present, wanted)).is_none()
    })
}

/// Gives the `converted` columns their planned types, and adds the new ones.
fn convert_columns(columns: &mut Vec<TargetColumn>, converted: &[Converted], plan: &TargetTable) {
    for Converted { name, by } in converted {
        let Some(planned) = plan.columns.iter().find(|planned| planned.name == *name) else { continue };
        match (by, columns.iter_mut().find(|column| column.name.eq_ignore_ascii_case(name))) {
            (Computation::Cast { .. }, Some(column)) => column.doris_type = planned.doris_type,
            (Computation::Fold { .. }, None) => columns.push(planned.clone()),
            _ => {}
        }
    }
}

/// Returns the definition of a table with these `columns` after `change`, or `None` if it stays the same.
///
/// Without a `change`, widens the columns to hold the values of `plan`. Columns of unknown types are omitted.
pub(crate) fn definition_after(
    columns: &[ExistingColumn],
    plan: &TargetTable,
    change: Option<&Step>,
) -> Option<TargetTable> {
    let column = |old: &ExistingColumn| {
        let is_boolean = DorisType::Boolean.matches_described(&old.type_text);
        let doris_type = if is_boolean { DorisType::Boolean } else { DorisType::parse(&old.type_text)? };
        Some(TargetColumn {
            name: old.name.clone(),
            doris_type,
            nullable: old.nullable,
            source: Source::Column(usize::MAX),
        })
    };

    let changed = |old: &TargetColumn| {
        let mut new = old.clone();
        let is_it = |name: &str| name.eq_ignore_ascii_case(&old.name);
        match change {
            Some(Step::Drop { name }) if is_it(name) => return None,
            Some(Step::Rename { name, to }) if is_it(name) => new.name.clone_from(to),
            Some(Step::Modify { name, ty, nullable }) if is_it(name) => {
                new.doris_type = DorisType::parse(ty).unwrap_or(old.doris_type);
                new.nullable = old.nullable || *nullable;
            }
            Some(Step::Cast(all)) => {
                let wanted = all.iter().find(|it| it.name.to_lowercase() == old.name.to_lowercase());
                new.doris_type = wanted.and_then(|it| type_after_cast(old.doris_type, it)).unwrap_or(old.doris_type);
            }
            Some(_) => {}
            None => {
                let planned = plan.columns.iter().find(|planned| is_it(&planned.name));
                new.doris_type =
                    planned.and_then(|it| common_type(old.doris_type, it.doris_type)).unwrap_or(old.doris_type);
            }
        }
        Some(new)
    };

    let old = Vec::from_iter(columns.iter().filter_map(column));
    let key_columns = columns.iter().filter(|c| c.key).count();

    if let Some(Step::Layout | Step::Convert(_)) = change {
        let mut columns = old;
        if let Some(Step::Convert(all)) = change {
            convert_columns(&mut columns, all, plan);
        }

        // The partition column of an upsert table is part of its key, and so is a fold.
        let place = |name: &str| plan.keys().position(|key| key.name.eq_ignore_ascii_case(name));
        columns.sort_by_key(|column| place(&column.name).unwrap_or(usize::MAX));
        return Some(TargetTable { columns, staged: false, ..plan.clone() });
    }

    let columns = Vec::from_iter(old.iter().filter_map(changed));
    (columns != old).then(|| TargetTable { columns, key_columns, staged: false, ..plan.clone() })
}

/// The columns of a table that do not get their values from the source.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct ExtraColumns {
    /// Columns that the source has dropped and the target keeps. The source may reuse their names.
    pub(crate) kept: Vec<String>,
    /// Columns left over from an earlier schema of the source, which a rebuild may discard.
    pub(crate) superseded: Vec<String>,
    /// Columns that a user has added.
    pub(crate) own: Vec<String>,
}

impl ExtraColumns {
    /// Classifies the `columns` of the target `sink` that `plan` does not have.
    pub(crate) fn of(columns: &[ExistingColumn], plan: &TargetTable, notes: &TableNotes, sink: &QualifiedName) -> Self {
        let planned: Vec<String> = plan.columns.iter().map(|column| column.name.clone()).collect();
        let kept = &notes.target(sink).kept;
        let kept = if plan.mode.holds_current_rows() { kept.of(Mode::Upsert).clone() } else { kept.all() };
        // Some of these are the source's names.
        let substitutes = Vec::from_iter(notes.superseded.iter().map(|name| column_substitute(name)));
        let mut extra = Self::default();

        for name in columns.iter().map(|column| column.name.clone()) {
            if has_column_name(&name, &kept) || name == DELETED_AT && !has_column_name(&name, &planned) {
                extra.kept.push(name);
            } else if has_column_name(&name, &planned) {
            } else if name.starts_with(SWAPPED)
                || name.starts_with(FOLD)
                || name == ROW_ID
                || name == LOADED_AT
                || has_column_name(&name, &notes.superseded)
                || has_column_name(&name, &substitutes)
            {
                extra.superseded.push(name);
            } else {
                extra.own.push(name);
            }
        }
        extra
    }

    /// Returns the extra columns that are also created in a rebuilt table, without their values.
    pub(crate) fn carried(&self) -> Vec<String> {
        [&self.kept[..], &self.own].concat()
    }
}
