//! Setup steps that the recordings omit.

const UPSERT: &str = "UNIQUE KEY(`id`) DISTRIBUTED BY HASH(`id`) BUCKETS 1 PROPERTIES (\"replication_num\"=\"1\",\
                      \"light_schema_change\"=\"true\",\"enable_unique_key_merge_on_write\"=\"true\",\
                      \"function_column.sequence_type\"=\"bigint\")";

/// Statements that recreate a table with two columns plus `more`.
fn made(table: &str, more: &str) -> [String; 2] {
    [
        format!("DROP TABLE IF EXISTS `ods`.`{table}` FORCE"),
        format!("CREATE TABLE `ods`.`{table}` (`id` BIGINT NOT NULL, `v` INT NULL{more}) {UPSERT}"),
    ]
}

fn account(name: &str) -> [String; 2] {
    [format!("DROP USER IF EXISTS '{name}'@'%'"), format!("CREATE USER '{name}'@'%' IDENTIFIED BY 'Ms_pw1'")]
}

/// Statements that create the recorded client's database and accounts.
pub(crate) fn accounts() -> Vec<String> {
    let mut all = vec!["CREATE DATABASE `ods`".to_owned()];
    for name in ["ms", "ms2"] {
        all.extend(account(name));
        all.push(format!(
            "GRANT SELECT_PRIV, LOAD_PRIV, ALTER_PRIV, CREATE_PRIV, DROP_PRIV ON internal.*.* TO '{name}'@'%'"
        ));
    }
    all
}

/// The setup statements to run before the first recorded request of a test case.
pub(crate) fn before(file: &str, case: &str) -> Vec<String> {
    match file {
        "alters" if case != "CANCEL ALTER TABLE COLUMN" => {
            let columns = "`id` BIGINT NOT NULL, `k2` VARCHAR(20) NOT NULL, `i` INT NULL, `n` INT NOT NULL, `d` DECIMAL(10,2) NULL, \
                           `c` VARCHAR(20) NULL, `ch` CHAR(5) NULL, `dt` DATETIME NULL, `f` FLOAT NULL, `s` STRING NULL";
            let rest = UPSERT.replacen("(`id`)", "(`id`, `k2`)", 1);
            vec![
                "DROP TABLE IF EXISTS `ods`.`al` FORCE".to_owned(),
                format!("CREATE TABLE `ods`.`al` ({columns}) {rest}"),
            ]
        }
        "table_changes" => {
            let mut all = ["tc", "td", "tc2"].map(|table| made(table, "")).concat();
            if case.contains("RENAME TABLE") {
                all.push("DROP TABLE `ods`.`tc2` FORCE".to_owned());
            }
            all
        }
        "replace_table" if case == "rights" => ["ra", "rb", "rc"].map(|table| made(table, "")).concat(),
        "replace_table" if case.starts_with("rights: ") => [made("rc", ""), account("rep")].concat(),
        "replace_table" if case.starts_with("views") => {
            [made("ra", ""), made("rb", ", `extra` INT NULL"), account("tabsel")].concat()
        }
        "replace_table" => [made("ra", ""), made("rb", "")].concat(),
        _ => Vec::new(),
    }
}

/// Whether committed loads became visible when this test case was recorded.
pub(crate) fn publishes(case: &str) -> bool {
    case != "committed, not yet visible"
}

/// If a recorded DESC failed with "Unknown table", returns a statement that drops the table in the simulator too.
pub(crate) fn absent(statement: &str, answer: &str) -> Option<String> {
    let table = statement.strip_prefix("DESC ").filter(|_| answer.contains("Unknown table"))?;
    Some(format!("DROP TABLE IF EXISTS {table} FORCE"))
}

/// The unrecorded DROP that preceded a CREATE TABLE.
pub(crate) fn dropped(statement: &str) -> Option<String> {
    let name = statement.strip_prefix("CREATE TABLE `")?;
    let (name, _) = name.split_once("` (")?;
    Some(format!("DROP TABLE IF EXISTS `{name}` FORCE"))
}
