//! Colocation groups: all tables of a group are distributed alike.

use super::check::Rules;
use crate::sql::Fail;
use crate::table::{Column, Schema};
use crate::types::ColType;

fn distribution(schema: &Schema) -> Vec<&Column> {
    schema.distribution.iter().filter_map(|name| schema.column(name)).map(|i| &schema.columns[i]).collect()
}

/// Checks a new table against the `others` of its database.
pub(super) fn check<'s>(rules: Rules, new: &Schema, mut others: impl Iterator<Item = &'s Schema>) -> Result<(), Fail> {
    let Some(group) = new.property("colocate_with") else { return Ok(()) };
    if new.distribution.is_empty() {
        return Err(rules.refused("Random distribution for colocate table is unsupported"));
    }
    if new.buckets.is_none() {
        return Err(rules.refused("Auto buckets for colocate table is unsupported"));
    }
    let Some(member) = others.find(|other| other.property("colocate_with") == Some(group)) else { return Ok(()) };
    let (ours, theirs) = (distribution(new), distribution(member));
    let is_text = |c: &Column| matches!(c.ty, ColType::Varchar(_) | ColType::String);
    let differs = ours.iter().zip(&theirs).find(|(a, b)| a.ty != b.ty && !(is_text(a) && is_text(b)));
    let text = if ours.len() != theirs.len() {
        format!("size must be same: {} should be {}", ours.len(), theirs.len())
    } else if let Some((a, b)) = differs {
        format!("must have the same data type: {}({}) should be {}", a.name, a.ty.name(), b.ty.name())
    } else {
        return Ok(());
    };
    Err(rules.coded(5063, format!("Colocate tables distribution columns {text}")))
}
