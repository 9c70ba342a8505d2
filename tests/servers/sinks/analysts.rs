//! The queries in `docs/analysts.md` return what the page says.
//!
//! The simulator cannot execute all of them, so they run on the source server, over copies of the Doris tables.

use millstream_tests::rig::Rig;
use millstream_tests::server;

const PAGE: &str = include_str!("../../../docs/analysts.md");

const TABLE: &str = "CREATE TABLE orders (id INT PRIMARY KEY, status VARCHAR(20))
    PARTITION BY RANGE (id) (PARTITION a VALUES LESS THAN (10), PARTITION b VALUES LESS THAN (20));
    INSERT INTO orders VALUES (1, 'new'), (11, 'new'), (12, 'new')";

/// The text of a section's first code block in this language.
fn block(heading: &str, language: &str) -> &'static str {
    let section = PAGE.split_once(&format!("## {heading}\n")).unwrap().1;
    section.split_once(&format!("```{language}\n")).unwrap().1.split_once("\n```").unwrap().0
}

/// Runs the page's statements over the copies.
fn run(rig: &Rig, statements: &str) -> Vec<String> {
    let statements = statements.replace("'shop.", "'up_$db.").replace("shop.", "$db_copies.");
    rig.sorted_source(&statements.replace("ods.", "$db_copies."))
}

/// Copies the `columns`, each with its type, of a Doris table to the table `name`.
fn copy(rig: &Rig, table: &str, name: &str, columns: &str) {
    let names = Vec::from_iter(columns.split(", ").map(|column| column.split_once(' ').unwrap().0)).join(", ");
    let literal = |value: Option<String>| value.map_or_else(|| "NULL".to_owned(), |text| format!("'{text}'"));
    let rows = rig.sim().sql(&rig.expand(&format!("SELECT {names} FROM {table}"))).unwrap();
    let values = Vec::from_iter(rows.into_iter().map(|row| Vec::from_iter(row.into_iter().map(literal)).join(", ")));

    rig.source_sql(&format!(
        "CREATE DATABASE IF NOT EXISTS $db_copies; USE $db_copies; DROP TABLE IF EXISTS {name};
         CREATE TABLE {name} ({columns}); INSERT INTO {name} VALUES ({})",
        values.join("), (")
    ));
}

/// The documented model as dbt renders it.
fn rendered_model(rig: &Rig, is_incremental: bool) -> String {
    let model = block("Read only the changed rows", "sql");
    let until = run(rig, model.split('"').nth(1).unwrap()).concat();

    let (head, branches) = model.split_once("{% if is_incremental() %}").unwrap();
    let (incremental, first) = branches.trim_end_matches("{% endif %}").split_once("{% else %}").unwrap();
    let query = format!("{}{}", head.rsplit_once("%}").unwrap().1, if is_incremental { incremental } else { first });
    query.replace("{{ until }}", &until).replace("{{ this }}", "shop.model")
}

fn replicate(rig: &Rig, statements: &str) {
    rig.source_sql(statements);
    rig.run_well();
    // Only a later probe can vouch for the rows that a run has loaded.
    rig.run_well();

    let columns = "id INT, status TEXT, _ms_deleted_at DATETIME(6), _ms_loaded_at DATETIME(6)";
    copy(rig, "up_$db.orders", "orders", columns);
    let columns = "target_table TEXT, complete_until DATETIME(6), loaded_until DATETIME(6)";
    copy(rig, "up_$db.ms_freshness", "ms_freshness", columns);
}

#[test]
fn the_incremental_model_follows_updates_and_deletes() {
    let Some(server) = server::lease() else { return };
    let Some(mut rig) = Rig::create(server, server::database(), TABLE) else { return };
    rig.appends = false;
    rig.sink = "freshness_database = 'up_$db'".to_owned();
    rig.run_well();

    rig.tail = block("Read only the changed rows", "toml").replace("shop.", "$db.");
    replicate(&rig, "UPDATE orders SET status = 'paid' WHERE id = 1");
    run(&rig, &format!("CREATE TABLE shop.model (PRIMARY KEY (id)) {}", rendered_model(&rig, false)));
    assert_eq!(run(&rig, "SELECT id, status FROM shop.model"), ["1 paid", "11 new", "12 new"]);

    let before = rig.server.value("SELECT UTC_TIMESTAMP(6)");
    replicate(&rig, "UPDATE orders SET status = 'sent' WHERE id = 11; DELETE FROM orders WHERE id = 12");
    let model = rendered_model(&rig, true);
    assert_eq!(run(&rig, &format!("SELECT id FROM ({model}) changed")), ["11", "12"]);

    run(&rig, &format!("REPLACE INTO shop.model {model}"));
    let current = block("Deleted and dropped rows", "sql").lines().next().unwrap();
    assert_eq!(run(&rig, current), ["1 paid", "11 sent"]);
    assert_eq!(run(&rig, &current.replace("orders", "model")), ["1 paid", "11 sent"]);

    let freshness = block("Check freshness in dbt", "yaml").split_once("loaded_at_query: ").unwrap().1;
    assert!(run(&rig, freshness).concat() > before);
}

#[test]
fn versions_end_with_the_next_change_a_dropped_partition_or_a_marker() {
    let Some(server) = server::lease() else { return };
    let Some(rig) = Rig::create(server, server::database(), TABLE) else { return };
    for statements in [
        "DO 0",
        "UPDATE orders SET status = 'paid' WHERE id = 11; DELETE FROM orders WHERE id = 12",
        "ALTER TABLE orders DROP PARTITION a",
    ] {
        rig.source_sql(statements);
        rig.run_well();
    }
    copy(&rig, "up_$db.orders_ms_dropped", "orders_ms_dropped", "id INT, status TEXT, _ms_dropped_at DATETIME(6)");
    let dropped = run(&rig, block("Deleted and dropped rows", "sql").lines().last().unwrap());
    assert!(matches!(&dropped[..], [row] if row.starts_with("1 new 20")), "{dropped:?}");

    let copy_history = || {
        copy(
            &rig,
            "log_$db.orders",
            "orders_log",
            "_ms_seq BIGINT, _ms_op TEXT, _ms_ts DATETIME(6), id INT, status TEXT",
        );
    };
    copy_history();
    run(&rig, block("See when a version was valid", "sql"));
    let versions = "SELECT id, status, valid_from < valid_to FROM shop.order_versions";
    assert_eq!(run(&rig, versions), ["1 new 1", "11 new 1", "11 paid NULL", "12 new 1"]);

    rig.source_sql("TRUNCATE orders; INSERT INTO orders VALUES (13, 'new')");
    rig.run_well();
    copy_history();
    assert_eq!(run(&rig, versions), ["1 new 1", "11 new 1", "11 paid 1", "12 new 1", "13 new NULL"]);
}
