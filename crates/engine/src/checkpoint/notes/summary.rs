//! Describes a table's notes for `status`.

use std::collections::BTreeSet;

use super::TableNotes;
use crate::config::helper_names::belongs_to;
use crate::name::QualifiedName;
use crate::schema::migration::Migrations;
use crate::schema::shape::DELETED_AT;
use crate::schema::withheld::generated;
use crate::text::advice::argument;

impl TableNotes {
    /// Describes how the targets differ from the source, for `status`. It is not shown during a rebuild.
    /// `targets` are the table's present targets.
    pub(crate) fn summary(
        &self,
        name: &QualifiedName,
        targets: &[&QualifiedName],
        migrations: &Migrations,
    ) -> Option<String> {
        let belongs = |other: &&QualifiedName| {
            other.database == name.database && belongs_to(&other.table).is_some_and(|(of, _)| *of == *name.table)
        };
        let of_tools: Vec<String> = migrations.left_out.iter().filter(belongs).map(ToString::to_string).collect();
        let old: Vec<String> =
            self.old_tables.iter().map(|QualifiedName { database, table }| format!("{database}.{table}")).collect();
        let mut kept = BTreeSet::from_iter(targets.iter().flat_map(|sink| self.target(sink).kept.all()));
        let has_marks = kept.remove(DELETED_AT);

        let parts = [
            listed("its targets keep columns that were dropped in the source or replaced", &Vec::from_iter(kept)),
            has_marks.then(|| format!("its targets may keep rows that are marked in {DELETED_AT}")),
            listed("dated tables, which you can drop unless you need what only they have", &old),
            self.keeps_rows.then(|| {
                "its targets keep rows that are not in the source (dropped partitions, sink.on_existing)".to_owned()
            }),
            self.has_late_key.then(|| format!("it has a key now, but its target stays a history: `millstream resync -c FILE --rebuild {}` makes it an \
                     upsert target, and keeps the history as a separate table", argument(name))),
            self.could_be_mirror.then(|| {
                format!(
                    "its target stays a history: `millstream resync -c FILE --rebuild {}` makes it a mirror, and keeps the \
                     history under a dated name",
                    argument(name)
                )
            }),
            listed("its histories lack the changes of binlog gaps, which ended at", &self.gaps),
            listed(
                "its merged table keeps the earlier name of",
                &Vec::from_iter(self.aliases().map(|(_, alias)| alias.name.clone())),
            ),
            listed(
                "unless it has inherit = false, it keeps the masks, exclusions and filters of",
                &Vec::from_iter(self.shaped.origins.iter().map(|QualifiedName { database, table }| format!("{database}.{table}"))),
            ),
            listed("columns omitted because they are generated from hidden ones", &Vec::from_iter(generated(&self.withheld.columns))),
            listed("columns excluded under their old and new names", &self.excluded),
            listed("the configuration has outdated column names", &self.shaped.stale_names()),
            self.shaped
                .stale_names()
                .iter()
                .any(|name| name.contains("withheld"))
                .then(|| "correct the name, or give a withheld column its own entry in \"columns\"".to_owned()),
            listed("skipped helper tables of its online schema migration", &of_tools),
        ];
        parts.into_iter().flatten().reduce(|all, part| format!("{all}; {part}"))
    }
}

fn listed(what: &str, names: &[String]) -> Option<String> {
    (!names.is_empty()).then(|| format!("{what}: {}", names.join(", ")))
}
