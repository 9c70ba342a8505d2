//! What an existing table's definition means for loads.

use super::Definition;
use crate::table::{ExistingColumn, ExistingTable, FoundTable, Model, Partitions};

impl Definition {
    fn value_of(&self, property: &str) -> Option<&str> {
        self.properties.iter().find(|(key, _)| key == property).map(|(_, value)| value.as_str())
    }

    pub(crate) fn is_enabled(&self, property: &str) -> bool {
        self.value_of(property).is_some_and(|value| value.eq_ignore_ascii_case("true"))
    }

    /// `described` has the columns from DESC, which lists the key first and in its order. Each comes with whether a load
    /// can omit it.
    pub(crate) fn found(&self, described: Vec<(ExistingColumn, bool)>) -> FoundTable {
        let model = match self.key.as_ref().and_then(|key| key.before.split(' ').next()) {
            Some("UNIQUE") => Model::Unique,
            Some("DUPLICATE") => Model::Duplicate,
            Some("AGGREGATE") => Model::Aggregate,
            _ => Model::Other,
        };
        let partitions = match &self.partitioning {
            _ if self.is_enabled("dynamic_partition.enable") => Partitions::Fixed,
            Some(partitioning) if partitioning.is_automatic() => Partitions::Automatic,
            Some(_) => Partitions::Fixed,
            None => Partitions::None,
        };

        let filled = described.iter().filter(|(_, filled)| *filled).map(|(column, _)| column.name.clone()).collect();
        let columns = Vec::from_iter(described.into_iter().map(|(column, _)| column));
        let table = ExistingTable {
            model,
            keys: columns.iter().filter(|column| column.key).map(|column| column.name.clone()).collect(),
            columns,
            sequence_type: self.value_of("function_column.sequence_type").map(str::to_ascii_lowercase),
            sequence_col: self.value_of("function_column.sequence_col").map(str::to_owned),
            merge_on_write: self.is_enabled("enable_unique_key_merge_on_write"),
        };
        FoundTable { filled, clustered: self.cluster.is_some(), partitions, table }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn column(name: &str, key: bool) -> (ExistingColumn, bool) {
        (ExistingColumn { name: name.into(), type_text: "int".into(), nullable: false, key }, name == "filled")
    }

    fn read_create_table(sql: &str, described: Vec<(ExistingColumn, bool)>) -> FoundTable {
        Definition::parse_known_clauses(sql).found(described)
    }

    /// Uses statements in the FE's format, with unusual names and comments.
    #[test]
    fn create_table_unusual_names_is_parsed() {
        let sql = |options: &str, more: &str| {
            format!(
                "CREATE TABLE `t` (\n  `i\"d` bigint NOT NULL COMMENT \"DUPLICATE KEY(`x`)\",\n  `b)'` int NULL COMMENT 'it''s \\' \"'\n\
                 ) ENGINE=OLAP\n{options}\nCOMMENT 'OLAP'\nDISTRIBUTED BY HASH(`i\"d`) BUCKETS AUTO\nPROPERTIES (\n\
                 \"replication_allocation\" = \"tag.location.default: 1\",\n\"enable_unique_key_merge_on_write\" = \"true\",\n{more}\
                 \"light_schema_change\" = \"true\"\n);"
            )
        };
        let columns = || vec![column("i\"d", true), column("b)'", true), column("filled", false), column("`", false)];
        let unique = "UNIQUE KEY(`i\"d`, `b)'`)";
        let found = read_create_table(&sql(unique, "\"function_column.sequence_type\" = \"BIGINT\",\n"), columns());
        assert_eq!((found.table.model, found.table.keys.join("+").as_str()), (Model::Unique, "i\"d+b)'"));
        assert_eq!((found.table.sequence_type.as_deref(), found.table.sequence_col), (Some("bigint"), None));
        assert!(found.table.merge_on_write && !found.clustered && found.partitions == Partitions::None);
        assert_eq!(found.filled, ["filled"]);

        let shaped = format!("{unique}\nCLUSTER BY (`b)'`)\nAUTO PARTITION BY RANGE (date_trunc(`d`, 'day'))\n()");
        let found = read_create_table(&sql(&shaped, "\"function_column.sequence_col\" = \"V\",\n"), columns());
        assert!(found.clustered && found.partitions == Partitions::Automatic);
        assert_eq!(found.table.sequence_col.as_deref(), Some("V"));
        assert!(read_create_table(&sql(&shaped.replace("CLUSTER BY", "ORDER BY"), ""), columns()).clustered);
        let log = "DUPLICATE KEY(`i\"d`)\nPARTITION BY RANGE(`d`)\n(PARTITION p1 VALUES [('1'), ('2')))";
        let found = read_create_table(&sql(log, ""), columns());
        assert_eq!((found.table.model, found.partitions), (Model::Duplicate, Partitions::Fixed));
        assert_eq!(read_create_table("", Vec::new()).table.model, Model::Other);
    }
}
