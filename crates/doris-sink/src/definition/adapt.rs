//! Derives the definition of the table that replaces an existing one. Everything that still fits the new columns is
//! kept, and each part that does not is reported.

use super::{Clause, Column, DefaultValue, Definition, Index, Partitioning, same_name};
use crate::cluster::Cluster;
use crate::layout::{Period, partition_clause};
use crate::table::TargetTable;
use crate::types::DorisType;

/// What a rebuild knows about the old table's columns.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Carried {
    /// Columns that the source does not have. They are copied with their definitions.
    pub own: Vec<String>,
    /// Columns that were dropped in the source but are kept in Doris. They are created without a default, which could
    /// be mistaken for their old values.
    pub kept: Vec<String>,
    /// The source's column renames as (old, new), oldest first. The old table may already have any of them.
    pub renames: Vec<(String, String)>,
    /// Those of them that it is known to lack, in an order in which no name is used twice at a time.
    pub missed_renames: Vec<(String, String)>,
    /// The automatic partitioning that the new table needs, whatever the old one has.
    pub partition: Option<(String, Period)>,
    /// The configured layout, which overrides that of the old table.
    pub layout: Option<crate::layout::TableLayout>,
}

/// How much of the old table's definition to keep where Doris versions differ or the definition is ambiguous.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Caution {
    /// Everything that Doris is not known to reject.
    Usual,
    /// The fallback if Doris rejects `Usual`. It omits automatic partitions and anything that depends on a retyped
    /// column.
    High,
}

const BLOOM_FILTER: &str = "bloom_filter_columns";
const ROW_STORE: &str = "row_store_columns";

const fn is_text(ty: DorisType) -> bool {
    matches!(ty, DorisType::Char(_) | DorisType::VarChar(_) | DorisType::String)
}

const fn is_integer(ty: DorisType) -> bool {
    use DorisType as D;
    matches!(ty, D::TinyInt | D::SmallInt | D::Int | D::BigInt | D::LargeInt)
}

const fn is_temporal(ty: DorisType) -> bool {
    matches!(ty, DorisType::Date | DorisType::DateTime { .. })
}

/// Whether Doris can sort and distribute rows by this type.
const fn is_orderable(ty: DorisType) -> bool {
    !matches!(ty, DorisType::Float | DorisType::Double | DorisType::String)
}

/// Whether a column's default is still valid in Doris after its type changes from `was` to `now`.
fn default_fits(default: &DefaultValue, was: Option<DorisType>, now: DorisType) -> bool {
    use DorisType as D;
    let text = match (default, was, now) {
        (DefaultValue::Text(text), ..) => text,
        (DefaultValue::Expression(_), Some(D::DateTime { fsp }), D::DateTime { fsp: more }) if fsp <= more => {
            return true;
        }
        (DefaultValue::Expression(sql), _, D::DateTime { .. }) => return sql == "CURRENT_TIMESTAMP",
        (DefaultValue::Expression(_), ..) => return false,
    };
    match now {
        D::Boolean => ["0", "1", "true", "false"].contains(&text.as_str()),
        D::TinyInt => text.parse::<i8>().is_ok(),
        D::SmallInt => text.parse::<i16>().is_ok(),
        D::Int => text.parse::<i32>().is_ok(),
        D::BigInt => text.parse::<i64>().is_ok(),
        D::LargeInt => text.parse::<i128>().is_ok(),
        D::Float | D::Double => text.parse::<f64>().is_ok() && now.takes_default(text),
        D::Decimal { precision, scale } => {
            let digits = text.trim_start_matches('-');
            let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
            !digits.is_empty()
                && whole.chars().chain(fraction.chars()).all(|c| c.is_ascii_digit())
                && whole.trim_start_matches('0').len() <= usize::from(precision.saturating_sub(scale))
                && fraction.len() <= usize::from(scale)
        }
        D::Date | D::DateTime { .. } => was.is_some_and(is_temporal),
        D::Json | D::Variant => false,
        D::Char(bytes) | D::VarChar(bytes) => u32::try_from(text.len()).is_ok_and(|length| length <= bytes),
        D::String => true,
    }
}

impl Index {
    fn needs_text(&self) -> bool {
        let tokenizes =
            |(key, value): &(String, String)| (key == "parser" || key.ends_with("analyzer")) && value != "none";
        self.kind == "NGRAM_BF" || self.properties.iter().any(tokenizes)
    }
}

/// A definition that is being adapted.
struct Draft {
    table: Definition,
    caution: Caution,
    /// Columns with a new type: the name, the old type if it is a known one, and the new type.
    retyped: Vec<(String, Option<DorisType>, DorisType)>,
    lost: Vec<String>,
}

impl Draft {
    fn property(&mut self, key: &str) -> Option<&mut String> {
        self.table.properties.iter_mut().find(|(name, _)| name == key).map(|(_, value)| value)
    }

    fn remove_properties(&mut self, is: impl Fn(&str) -> bool) {
        self.table.properties.retain(|(key, _)| !is(key));
    }

    /// Whether all `columns` still exist, and `suits` accepts the old and new type of each one whose type has changed.
    fn allows(&self, columns: &[String], suits: impl Fn(Option<DorisType>, DorisType) -> bool) -> bool {
        columns.iter().all(|name| {
            let retyped = self.retyped.iter().find(|(other, ..)| same_name(name, other));
            self.table.column(name).is_some() && retyped.is_none_or(|(_, was, now)| suits(*was, *now))
        })
    }

    fn rename(&mut self, from: &str, to: &str) {
        let Definition { columns, indexes, key, cluster, partitioning, distribution, properties, .. } = &mut self.table;
        let clauses = key.iter_mut().chain(cluster).chain(partitioning.iter_mut().map(|p| &mut p.by));
        let lists =
            clauses.chain([distribution]).map(|c| &mut c.columns).chain(indexes.iter_mut().map(|i| &mut i.columns));
        for name in lists.flatten().chain(columns.iter_mut().map(|c| &mut c.name)).filter(|name| same_name(name, from))
        {
            to.clone_into(name);
        }
        for (_, list) in properties.iter_mut().filter(|(key, _)| key == BLOOM_FILTER || key == ROW_STORE) {
            let names = list.split(',').map(str::trim).map(|name| if same_name(name, from) { to } else { name });
            *list = names.collect::<Vec<_>>().join(",");
        }
    }

    /// Applies the source's column renames that were never applied to the old Doris table.
    fn catch_up(&mut self, target: &TargetTable, carried: &Carried) {
        // The target's key was planned with the name that the settings give the partition column.
        let partitioned = Vec::from_iter(self.table.partitioning.iter().flat_map(|it| it.by.columns.clone()));
        let is_partitioned = |name: &String| partitioned.iter().any(|column| same_name(column, name));
        if !carried.missed_renames.iter().any(|(from, _)| is_partitioned(from)) {
            for (from, to) in &carried.missed_renames {
                if self.table.column(to).is_none() {
                    self.rename(from, to);
                }
            }
        }

        for (from, to) in &carried.renames {
            let mut stays = target.columns.iter().map(|column| &column.name).chain(&carried.own);
            let is_key = self.keys().iter().any(|key| same_name(key, from));
            // The source may have reused the name `from` for another column. A missed rename is then detectable only if
            // `from` is in the old key but not in the new one.
            let has_moved = is_key && !target.keys().any(|key| same_name(&key.name, from));
            let is_missed = has_moved || !stays.any(|name| same_name(name, from));
            // Doris does not update `row_store_columns` on a rename, so that property may still list `from` after the
            // column itself was renamed.
            if is_missed && (self.table.column(to).is_none() || self.table.column(from).is_none()) {
                self.rename(from, to);
            }
        }
    }

    fn keys(&self) -> Vec<String> {
        self.table.key.iter().flat_map(|key| key.columns.clone()).collect()
    }

    fn replace_columns(&mut self, target: &TargetTable, carried: &Carried) {
        let old_keys = self.keys();
        let mut columns = Vec::new();
        for (i, planned) in target.columns.iter().enumerate() {
            let name = planned.name.clone();
            let now = planned.doris_type;
            let old = self.table.column(&name).cloned();
            let mut column = old.clone().unwrap_or_else(|| Column { nullable: true, ..Column::default() });
            if carried.kept.iter().any(|kept| same_name(kept, &name)) {
                column.default = None;
            }
            if old.is_some() && !now.matches_described(&column.ty) {
                let was = DorisType::parse(&column.ty);
                let is_unfit =
                    |default: &mut DefaultValue| self.caution == Caution::High || !default_fits(default, was, now);
                if column.default.take_if(is_unfit).is_some() {
                    self.lost.push(format!("the default of column `{name}`"));
                }
                self.retyped.push((name.clone(), was, now));
            }
            // A former key column becomes nullable: its NOT NULL came from being in the key, not from the user's
            // choice.
            let was_key = old_keys.iter().any(|key| same_name(key, &name));
            column.nullable = i >= target.key_columns && (planned.nullable || column.nullable || was_key);
            if (column.nullable || now != DorisType::BigInt) && !core::mem::take(&mut column.auto_increment).is_empty()
            {
                self.lost.push(format!("AUTO_INCREMENT of column `{name}`"));
            }
            // The user may have given a VARIANT typed paths or properties.
            let is_typed = now == DorisType::Variant && now.matches_described(&column.ty) && column.ty.contains('<');
            let keeps_type = is_typed && self.caution != Caution::High;
            self.lost.extend((is_typed && !keeps_type).then(|| format!("the type {} of column `{name}`", column.ty)));
            let ty = if keeps_type { column.ty.clone() } else { now.to_string() };
            columns.push(Column { name, ty, ..column });
        }
        let is_planned = |name: &&String| target.columns.iter().any(|column| same_name(&column.name, name));
        for own in carried.own.iter().filter(|name| !is_planned(name)).filter_map(|name| self.table.column(name)) {
            // Loads do not write this Doris-only column, so it must be nullable unless Doris fills it in. It may have
            // been NOT NULL as part of the old key.
            let is_filled = own.default.is_some() || !own.auto_increment.is_empty();
            columns.push(Column { nullable: own.nullable || !is_filled, ..own.clone() });
        }

        // Readers of `SELECT *` depend on the order. Doris needs the key first, and new columns come last.
        let old_position =
            |column: &Column| self.table.columns.iter().position(|old| same_name(&old.name, &column.name));
        if let Some(values) = columns.get_mut(target.key_columns..) {
            values.sort_by_cached_key(|column| old_position(column).unwrap_or(usize::MAX));
        }
        self.table.columns = columns;
    }

    /// Sets the key, and changes the distribution if it followed the old key or is no longer valid.
    fn replace_key(&mut self, target: &TargetTable) {
        let keys: Vec<String> = target.keys().map(|column| column.name.clone()).collect();
        let is_upsert = target.mode.has_unique_key();
        let is_key = |name: &String| !is_upsert || keys.iter().any(|key| same_name(key, name));
        let old = self.table.distribution.columns.clone();
        let is_valid = old.iter().all(is_key) && self.allows(&old, |_, now| is_orderable(now));
        let followed_key = old == self.keys();
        if !is_valid || followed_key && self.property("colocate_with").is_none() {
            self.lost.extend((!followed_key).then(|| format!("the distribution by ({})", old.join(", "))));
            self.table.distribution.columns.clone_from(&keys);
        }
        let hashes_alike = |was, now| matches!((was, now), (Some(DorisType::VarChar(_)), DorisType::VarChar(_)));
        if let (false, Some(group)) =
            (is_valid && self.allows(&old, hashes_alike), self.property("colocate_with").cloned())
        {
            self.lost.push(format!("the colocation group {group}"));
            self.remove_properties(|key| key == "colocate_with");
        }
        // The partitions' bounds must be values of the new type.
        let keeps_bounds = |was: Option<DorisType>, now: DorisType| {
            let kinds = [is_text as fn(DorisType) -> bool, is_integer, is_temporal];
            is_orderable(now) && was.is_some_and(|was| kinds.iter().any(|is| is(was) && is(now)))
        };
        // Automatic range partitioning needs a NOT NULL partition column.
        let is_optional = |by: &[String]| {
            self.table.partitioning.as_ref().is_some_and(|p| p.by.before.starts_with("AUTO PARTITION BY RANGE"))
                && !is_upsert
                && by.iter().filter_map(|name| self.table.column(name)).any(|column| column.nullable)
        };
        if let Some(by) = self.table.partitioning.as_ref().map(|partitioning| &partitioning.by.columns)
            && !(by.iter().all(is_key) && self.allows(by, keeps_bounds) && !is_optional(by))
        {
            self.lost.push(format!("the partitioning by ({})", by.join(", ")));
            self.table.partitioning = None;
            self.remove_properties(|key| key.starts_with("dynamic_partition.") || key.starts_with("partition."));
        }
        if let Some(by) = self.table.cluster.as_ref().map(|cluster| &cluster.columns)
            && (by.iter().zip(&keys).all(|(a, b)| same_name(a, b)) || !self.allows(by, |_, now| is_orderable(now)))
        {
            self.lost.push(format!("CLUSTER BY ({})", by.join(", ")));
            self.table.cluster = None;
        }
        let model = if is_upsert { "UNIQUE KEY(" } else { "DUPLICATE KEY(" };
        self.table.key = Some(Clause { before: model.to_owned(), columns: keys, after: ")".to_owned() });
        self.remove_properties(|key| key == "enable_duplicate_without_keys_by_default");
    }

    /// Sets the properties without which an upsert target cannot be loaded.
    fn require_upsert_properties(&mut self) {
        if let Some(column) = self.property("function_column.sequence_col").cloned() {
            self.lost.push(format!("the sequence column `{column}`"));
            self.remove_properties(|key| key == "function_column.sequence_col");
        }
        for (key, value) in [("enable_unique_key_merge_on_write", "true"), ("function_column.sequence_type", "bigint")]
        {
            match self.property(key) {
                Some(old) => value.clone_into(old),
                None => self.table.properties.push((key.to_owned(), value.to_owned())),
            }
        }
    }

    /// Removes indexes, bloom filters and row store entries whose columns are gone or have an unsuitable type.
    fn prune_indexes(&mut self) {
        let is_usual = self.caution == Caution::Usual;
        for index in core::mem::take(&mut self.table.indexes) {
            if self.allows(&index.columns, |_, now| is_usual && (is_text(now) || !index.needs_text())) {
                self.table.indexes.push(index);
            } else {
                self.lost.push(format!("the index `{}`", index.name));
            }
        }
        for (key, what) in [(BLOOM_FILTER, "the bloom filter on"), (ROW_STORE, "the row store of")] {
            use DorisType as D;
            let Some(list) = self.property(key).cloned() else { continue };
            let suits = |_, now| key == ROW_STORE || !matches!(now, D::Boolean | D::TinyInt | D::Float | D::Double);
            let names = list.split(',').map(|name| name.trim().to_owned());
            let (kept, lost): (Vec<_>, Vec<_>) =
                names.partition(|name| self.allows(core::slice::from_ref(name), suits));
            self.lost.extend(lost.iter().map(|name| format!("{what} column `{name}`")));
            match self.property(key) {
                Some(list) if !kept.is_empty() => *list = kept.join(","),
                _ => self.remove_properties(|other| other == key || key == BLOOM_FILTER && other == "bloom_filter_fpp"),
            }
        }
    }
}

impl Definition {
    /// Replaces another partitioning with the automatic one by this column and period.
    pub(crate) fn partition_by(&mut self, (column, period): &(String, Period), cluster: Cluster) {
        if self.partitioning.as_ref().is_some_and(|partitioning| partitioning.is_by(column, *period)) {
            return;
        }
        let [before, after] = partition_clause(*period, cluster);
        self.partitioning =
            Some(Partitioning { by: Clause { before, columns: vec![column.clone()], after }, partitions: Vec::new() });
        self.properties.retain(|(key, _)| !key.starts_with("dynamic_partition."));
        if self.distribution.columns.len() > 1 && self.properties.iter().all(|(key, _)| key != "colocate_with") {
            self.distribution.columns.retain(|name| !same_name(name, column));
        }
    }

    /// Derives the definition of an empty copy of this table, or of its replacement for a `rebuilt` target. Also
    /// returns the parts that could not be kept, for logging.
    pub(crate) fn adapted(&self, rebuilt: Option<(&TargetTable, &Carried)>, caution: Caution) -> (Self, Vec<String>) {
        let mut draft = Draft { table: self.clone(), caution, retyped: Vec::new(), lost: Vec::new() };
        if let Some((target, carried)) = rebuilt {
            draft.catch_up(target, carried);
            draft.replace_columns(target, carried);
            draft.replace_key(target);
            if target.mode.holds_current_rows() {
                draft.require_upsert_properties();
            }
        }
        draft.prune_indexes();
        let Draft { mut table, mut lost, .. } = draft;
        // Omit generated partitions, which Doris recreates as rows arrive. Empty ones would count towards its partition
        // limit, and take long to create.
        if let Some(partitioning) = table.partitioning.as_mut().filter(|p| p.is_automatic()) {
            partitioning.partitions.retain(|partition| !partition.is_generated());
        }
        if let Some(partitioning) = table.partitioning.as_mut().filter(|p| caution == Caution::High && p.is_automatic())
            && !core::mem::take(&mut partitioning.partitions).is_empty()
        {
            lost.push("its present partitions (Doris creates new ones as rows arrive)".to_owned());
        }
        (table, lost)
    }
}
