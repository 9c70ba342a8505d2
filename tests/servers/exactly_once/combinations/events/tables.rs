//! Statements that remove rows without row events, or give a name to another table.

use super::super::cell::Cell;
use super::super::condition::Condition;
use super::super::config::COPY;
use super::super::kind::Feature::{BadValue, Cascade, Mask, Minimal, MyIsam, Shard};
use super::super::kind::Kind;
use super::super::table::Step::BeforeEvent;
use super::super::table::{ASIDE, DATABASE, Table};
use super::{Event, follow_drops, keep_drops, source};

pub(super) const EVENTS: &[Event] = &[
    source("truncate", |cell| format!("TRUNCATE {};\n", cell.subject())),
    source("drop_partition", drop_partition).only(can_have_partitions).after(partition),
    source("drop_partition_follow", drop_partition).only(can_have_partitions).after(|cell| {
        partition(cell);
        follow_drops(cell);
    }),
    source("drop_partition_keep", drop_partition).only(can_have_partitions).after(|cell| {
        partition(cell);
        keep_drops(cell);
    }),
    // Doris cannot select the rows of these partitions.
    source("drop_partition_unselected", drop_partition).only(can_have_partitions).after(|cell| {
        cell.subject().options = "PARTITION BY RANGE (ABS(id)) (PARTITION low VALUES LESS THAN (100000), \
                                  PARTITION high VALUES LESS THAN (200000), PARTITION rest VALUES LESS THAN MAXVALUE)";
    }),
    source("drop_partition_and_rebuild", |cell| {
        // Outside strict mode, the table is read again instead of copied.
        let alter = "SET STATEMENT sql_mode = '' FOR ALTER TABLE";
        format!("{}{alter} {} MODIFY id BIGINT UNSIGNED NOT NULL;\n", drop_partition(cell), cell.subject())
    })
    .only(|kind| can_have_partitions(kind) && !kind.is_append())
    .after(partition),
    source("drop", drop_table),
    source("drop_follow", drop_table).after(follow_drops),
    source("drop_keep", drop_table).after(keep_drops),
    source("drop_create", drop_and_create),
    source("drop_create_follow", drop_and_create).after(follow_drops),
    source("rename", rename),
    source("swap", swap),
    // Online schema change tools do not support foreign keys.
    source("migration", migration).only(|kind| !kind.has(Cascade)),
    source("copy", copy).only(can_be_copied).corrected_by(|cell| cell.settings.decides_copies = true),
];

/// The copies get a plain route, which needs a key, InnoDB, whole rows and valid dates.
fn can_be_copied(kind: Kind) -> bool {
    kind.has(Mask) && !kind.lacks_key() && [Cascade, MyIsam, Minimal, BadValue].iter().all(|it| !kind.has(*it))
}

/// Copies the masked column in every way that the binlog shows.
fn copy(cell: &mut Cell) -> String {
    let ways = ["like", "select", "dump", "moved", "exchanged", "generated"];
    let names = ways.map(|way| format!("{DATABASE}.{COPY}{}{way}", cell.prefix));
    cell.copies = names.to_vec();

    let [like, select, dump, moved, exchanged, generated] = names;
    let id = if cell.combination.condition == Condition::Widened { "INT UNSIGNED" } else { "INT" };
    let table = cell.subject();
    let aside = format!("{ASIDE}.{}_copy", table.name);
    let fill = |name: &str| format!("INSERT INTO {name} SELECT * FROM {table};");
    [
        format!("CREATE TABLE {like} LIKE {table}; {}", fill(&like)),
        format!("CREATE TABLE {select} (PRIMARY KEY (id)) SELECT id, phone FROM {table};"),
        format!("{} {}", table.create(&dump), fill(&dump)),
        format!("CREATE TABLE {aside} (PRIMARY KEY (id)) SELECT * FROM {table};"),
        format!("ALTER TABLE {aside} RENAME COLUMN phone TO tel; RENAME TABLE {aside} TO {moved};"),
        format!("CREATE TABLE {aside} LIKE {table}; {} {}", fill(&aside), table.create(&exchanged)),
        format!("ALTER TABLE {exchanged} MODIFY id {id} NOT NULL PARTITION BY HASH (id) PARTITIONS 1;"),
        format!("ALTER TABLE {exchanged} EXCHANGE PARTITION p0 WITH TABLE {aside};"),
        format!("CREATE TABLE {generated} LIKE {table}; {}", fill(&generated)),
        format!("ALTER TABLE {generated} ADD digits TEXT AS (UPPER(phone)) STORED;\n"),
    ]
    .join("\n")
}

fn can_have_partitions(kind: Kind) -> bool {
    !kind.has(Cascade) && !kind.has(MyIsam)
}

fn partition(cell: &mut Cell) {
    cell.subject().options = "PARTITION BY RANGE (id) (PARTITION low VALUES LESS THAN (100000), \
                              PARTITION high VALUES LESS THAN (200000), PARTITION rest VALUES LESS THAN MAXVALUE)";
}

fn drop_partition(cell: &mut Cell) -> String {
    format!("ALTER TABLE {} DROP PARTITION high;\n", cell.subject())
}

fn drop_table(cell: &mut Cell) -> String {
    // A target of its own waits a day for a successor.
    let awaits_successor = !cell.has(Shard) && cell.settings.drops != Some("follow");
    if cell.is_append() || awaits_successor {
        cell.subject().leeway.may_keep(BeforeEvent);
    }
    cell.subject().is_gone = true;
    format!("DROP TABLE {};\n", cell.subject())
}

fn drop_and_create(cell: &mut Cell) -> String {
    let table = cell.subject();
    format!("DROP TABLE {table};\n{}", table.create(&table.to_string()))
}

fn swap(cell: &mut Cell) -> String {
    let table = cell.subject();
    let [new, old] = ["new", "old"].map(|suffix| format!("{ASIDE}.{}_{suffix}", table.name));
    let (create, insert) = (table.create(&new), table.insert(&new, BeforeEvent, 900));
    format!("{create}{insert}RENAME TABLE {table} TO {old}, {new} TO {table};\n")
}

fn rename(cell: &mut Cell) -> String {
    let mut old = Table::clone(cell.subject());
    old.is_gone = true;
    if cell.is_append() || !cell.has(Shard) {
        old.leeway.may_keep(BeforeEvent);
    }
    cell.subject().name += "2";

    let statement = format!("RENAME TABLE {old} TO {};\n", cell.subject());
    cell.tables.push(old);
    statement
}

/// What gh-ost does to add a column.
fn migration(cell: &mut Cell) -> String {
    let table = cell.subject();
    table.add_column("added", "added");
    let [copy, old] = ["gho", "del"].map(|suffix| format!("{DATABASE}._{}_{suffix}", table.name));
    format!(
        "CREATE TABLE {copy} LIKE {table}; ALTER TABLE {copy} ADD added INT DEFAULT 7;\n\
         INSERT INTO {copy} SELECT *, 7 FROM {table};\n\
         RENAME TABLE {table} TO {old}, {copy} TO {table}; DROP TABLE {old};\n"
    )
}
