//! Follows a table's partitions through the stream, to tell exactly which rows a statement removes.
//!
//! | Rule | Without it |
//! |---|---|
//! | The partitions are stored with the position at which they hold | a restart applies a statement twice |
//! | A statement before that position removes unknown rows | the bounds of a later partition with its name are used |
//! | Whatever is not certain is unknown | rows leave that the source still has |

pub(crate) mod catalog;
pub(crate) mod condition;
mod formula;

use serde::{Deserialize, Serialize};

use self::formula::Formula;
use crate::delivery::{SourceOffset, TxnId};
use crate::schema::ddl::partitions::{Partition, PartitionChange, Value};

/// What the state has for a partitioned table.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Partitions {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) scheme: Option<Scheme>,
    /// The scheme includes the statements up to here. `None` if the stream has passed them all.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) at: Option<SourceOffset>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Scheme {
    method: Method,
    /// `None` if the partitioning expression has another form.
    term: Option<Term>,
    partitions: Vec<Partition>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Method {
    Range,
    List,
    Hash,
    /// MariaDB keeps the earlier versions of rows in partitions of their own.
    SystemTime,
    Other,
}

/// A column, a function of one, or a formula with one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Term {
    pub(crate) column: String,
    /// In lower case.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    function: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    formula: Option<Formula>,
}

/// A statement about a table's partitions, with its place in the binlog.
#[derive(Clone, Debug)]
pub(crate) struct PartitionStatement {
    pub(crate) change: PartitionChange,
    pub(crate) txn: TxnId,
    pub(crate) after: SourceOffset,
}

/// The rows that a statement removes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Removed {
    Nothing,
    All,
    /// The rows for which the term is in any of these sets.
    Matching(Term, Vec<Values>),
    Unknown,
}

/// The values of the partitioning expression in one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Values {
    /// The first range has no lower bound, and includes NULL.
    Range {
        from: Option<Value>,
        below: Value,
    },
    /// `listed` has the values of all partitions.
    List {
        own: Vec<Value>,
        listed: Vec<Value>,
    },
    Remainder {
        of: usize,
        is: usize,
    },
}

impl Partitions {
    /// Whether the catalog can add something.
    pub(crate) fn is_incomplete(&self) -> bool {
        let is_unknown = |partition: &Partition| partition.values.contains(&Value::Unknown);
        self.scheme.as_ref().is_none_or(|scheme| scheme.partitions.iter().any(is_unknown))
    }

    pub(crate) fn apply(&mut self, PartitionStatement { change, txn, after }: &PartitionStatement) -> Removed {
        let is_included = self.at.as_ref().is_some_and(|at| at.contains(txn));
        let scheme = if is_included { None } else { self.scheme.as_ref() };
        let removed = match (change, scheme) {
            (PartitionChange::EmptiesAll, _) => Removed::All,
            (PartitionChange::Redefines { old, .. }, _) if old.is_empty() => Removed::Nothing,
            (_, Some(scheme)) => scheme.removed_by(change).unwrap_or(Removed::Unknown),
            (_, None) => Removed::Unknown,
        };

        if !is_included {
            self.scheme = Scheme::defined_by(change).or_else(|| self.scheme.take()?.after(change));
            self.at.get_or_insert_with(|| after.clone()).union(after);
        }
        removed
    }

    /// The scheme at a position that the table has reached, unless it includes later statements.
    pub(crate) fn scheme_at(&self, position: &SourceOffset) -> Option<&Scheme> {
        self.scheme.as_ref().filter(|_| self.at.as_ref().is_none_or(|at| position.is_superset(at)))
    }

    /// Forgets the scheme, which may have changed unseen.
    pub(crate) fn lose_track(&mut self) {
        *self = Self::default();
    }

    /// Follows the renames of one statement.
    pub(crate) fn rename(&mut self, renames: &[(String, String)]) {
        let Some(Term { column, .. }) = self.scheme.as_mut().and_then(|scheme| scheme.term.as_mut()) else { return };
        if let Some((_, to)) = renames.iter().find(|(from, _)| from.to_lowercase() == column.to_lowercase()) {
            column.clone_from(to);
        }
    }
}

impl Scheme {
    pub(crate) fn defined_by(change: &PartitionChange) -> Option<Self> {
        let PartitionChange::Defines { method, expression, new } = change else { return None };
        Some(Self::new(method, expression, new.clone()))
    }

    fn position(&self, name: &str) -> Option<usize> {
        self.partitions.iter().position(|partition| partition.name == name)
    }

    fn removed_by(&self, change: &PartitionChange) -> Option<Removed> {
        let mut places = Vec::new();
        match change {
            PartitionChange::Drops { .. } if self.method == Method::SystemTime => {}
            PartitionChange::Drops { names, if_exists: true } => {
                places.extend(names.iter().filter_map(|name| self.position(name)));
            }
            PartitionChange::Drops { names, .. } | PartitionChange::Empties(names) => {
                places = names.iter().map(|name| self.position(name)).collect::<Option<_>>()?;
            }
            _ => return None,
        }

        if places.is_empty() {
            return Some(Removed::Nothing);
        }
        let sets = places.into_iter().map(|at| self.values_at(at)).collect::<Option<_>>()?;
        Some(Removed::Matching(self.term.clone()?, sets))
    }

    fn values_at(&self, at: usize) -> Option<Values> {
        let bound = |at: usize| match self.partitions.get(at)?.values.as_slice() {
            [bound] => Some(bound.clone()),
            _ => None,
        };

        Some(match self.method {
            Method::Range => {
                let from = if let Some(before) = at.checked_sub(1) { Some(bound(before)?) } else { None };
                Values::Range { from, below: bound(at)? }
            }
            Method::List => {
                let listed = self.partitions.iter().flat_map(|partition| &partition.values).cloned().collect();
                Values::List { own: self.partitions.get(at)?.values.clone(), listed }
            }
            Method::Hash => Values::Remainder { of: self.partitions.len(), is: at },
            Method::SystemTime | Method::Other => return None,
        })
    }

    /// `None` if the statement does not fit the scheme.
    fn after(mut self, change: &PartitionChange) -> Option<Self> {
        match change {
            PartitionChange::Unknown | PartitionChange::Defines { .. } => return None,
            PartitionChange::Empties(_) | PartitionChange::EmptiesAll => {}
            // The server adds these partitions without a statement.
            _ if self.method == Method::SystemTime => {}
            PartitionChange::Drops { names, if_exists } => {
                if !if_exists && names.iter().any(|name| self.position(name).is_none()) {
                    return None;
                }
                self.partitions.retain(|partition| !names.contains(&partition.name));
            }
            PartitionChange::Redefines { old, new } => {
                let places = old.iter().map(|name| self.position(name)).collect::<Option<Vec<_>>>()?;
                let at = places.into_iter().min().unwrap_or(self.partitions.len());
                self.partitions.retain(|partition| !old.contains(&partition.name));

                // `ADD PARTITION IF NOT EXISTS` adds nothing if one of its names exists.
                if new.iter().any(|partition| self.position(&partition.name).is_some()) {
                    return old.is_empty().then_some(self);
                }
                self.partitions.splice(at..at, new.iter().cloned());
            }
        }
        Some(self)
    }
}

#[cfg(test)]
mod tests {
    use millstream_binlog::Position;

    use super::*;

    fn read_at(offset: u64) -> Partitions {
        let scheme = Scheme::of_catalog("RANGE", "`id`", &[("a", "10"), ("B", "20"), ("c", "30"), ("z", "MAXVALUE")]);
        Partitions { scheme: Some(scheme), at: Some(Position::new("f.1", offset).into()) }
    }

    fn apply(partitions: &mut Partitions, offset: u64, change: &PartitionChange) -> Removed {
        let txn = TxnId::At(Position::new("f.1", offset));
        let after = Position::new("f.1", offset.saturating_add(1)).into();
        partitions.apply(&PartitionStatement { change: change.clone(), txn, after })
    }

    fn drops(name: &str) -> PartitionChange {
        PartitionChange::Drops { names: vec![name.to_owned()], if_exists: false }
    }

    fn range(from: Option<i64>, below: Value) -> Removed {
        let term = Term { column: "id".to_owned(), function: None, formula: None };
        Removed::Matching(term, vec![Values::Range { from: from.map(Value::Number), below }])
    }

    #[test]
    fn a_partition_takes_over_the_range_of_a_dropped_one() {
        let mut partitions = read_at(100);
        assert_eq!(apply(&mut partitions, 100, &drops("b")), range(Some(10), Value::Number(20)));
        assert_eq!(apply(&mut partitions, 101, &drops("c")), range(Some(10), Value::Number(30)));
        assert_eq!(apply(&mut partitions, 102, &drops("a")), range(None, Value::Number(10)));
    }

    #[test]
    fn a_statement_that_is_read_again_changes_nothing() {
        let part = |name: &str, value| Partition { name: name.to_owned(), values: vec![value] };
        let new = vec![part("d", Value::Number(40)), part("z", Value::Rest)];
        let split = PartitionChange::Redefines { old: vec!["z".to_owned()], new };

        let mut partitions = read_at(100);
        apply(&mut partitions, 100, &split);
        apply(&mut partitions, 100, &split);
        assert_eq!(apply(&mut partitions, 101, &drops("z")), range(Some(40), Value::Rest));
    }

    #[test]
    fn a_catalog_that_is_ahead_tells_nothing_about_a_statement() {
        let mut partitions = read_at(100);
        assert_eq!(apply(&mut partitions, 99, &drops("a")), Removed::Unknown);
        assert_eq!(partitions, read_at(100));

        assert_eq!(apply(&mut partitions, 100, &drops("other")), Removed::Unknown);
        assert!(partitions.is_incomplete());
    }
}
