//! Compares the targets with the source. It reads the source through the `mysql` program, and Doris from inside the simulator.
//!
//! An upsert target is compared value by value. A history is replayed: no change may be missing or repeated, each must follow the
//! previous one of its row, each surviving row needs a snapshot row or an insert, and the result must be the source.
//!
//! A correction, which has no GTID, must fit the row's presence, but cannot stand in for a change. The oracle does not see a
//! lost snapshot row of an earlier generation or of a row that was deleted after a resync.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};

use millstream_tests::doris::DorisSim;
use millstream_tests::server::Server;

use super::table::{Change, Column, Table, Target};

/// Normalized values by column name.
type Row = BTreeMap<String, String>;

fn number(row: &Row, column: &str) -> u64 {
    // A damaged value becomes `u64::MAX`, which matches no source row.
    row[column].parse().unwrap_or(u64::MAX)
}

/// Normalizes a value that the source and Doris may print differently.
fn normalize(ty: &str, text: String) -> String {
    match ty {
        "LONGTEXT" if text.len() > 40 => {
            format!("{} bytes, hash {:x}", text.len(), BuildHasherDefault::<DefaultHasher>::new().hash_one(&text))
        }
        "DOUBLE" => text.parse::<f64>().map_or(text, |value| (value + 0.0).to_string()),
        _ if (ty.starts_with("DECIMAL") || ty.starts_with("DATETIME")) && text.contains('.') => {
            text.trim_end_matches('0').trim_end_matches('.').to_owned()
        }
        _ => text,
    }
}

fn named(columns: &[Column], values: impl Iterator<Item = String>) -> Row {
    columns.iter().zip(values).map(|(column, text)| (column.name.clone(), normalize(column.ty, text))).collect()
}

/// The columns of a target.
fn columns_of(table: &Table, target: &Target) -> Vec<Column> {
    let mut columns = table.all_columns();
    if target.is_shaped {
        columns.iter_mut().filter(|column| column.name == "big1").for_each(|column| column.name = "second".to_owned());
        columns.push(Column { name: "tag".to_owned(), ty: "", since: 0 });
    }
    columns
}

/// What a target must hold.
fn read_source(server: &Server, table: &Table, target: &Target) -> Vec<Row> {
    let columns = columns_of(table, target);
    let expression = |c: &Column| match c.name.as_str() {
        "big0" if target.is_shaped => "LEFT(big0, 20)".to_owned(),
        "day" => "IF(MONTH(day) = 0, NULL, day)".to_owned(),
        "second" => "big1".to_owned(),
        "tag" => "CONCAT('u', uid + ver)".to_owned(),
        name if c.ty.starts_with("VARBINARY") => format!("LOWER(HEX({name}))"),
        name if c.ty == "DECIMAL(65,30)" => format!("ROUND({name}, 20)"),
        name => name.to_owned(),
    };
    let list: Vec<String> = columns.iter().map(expression).collect();
    let rows = server.sql(&format!("SELECT {} FROM {table}", list.join(", ")));
    let rows = rows.into_iter().map(|values| named(&columns, values.into_iter()));
    rows.filter(|row| target.has(number(row, "ver"))).collect()
}

fn read_target(doris: &DorisSim, table: &Table, target: &Target) -> Result<Vec<Row>, String> {
    let mut columns = columns_of(table, target);
    if target.is_history {
        columns.extend(["_ms_seq", "_ms_op", "_ms_gtid"].map(|name| Column {
            name: name.to_owned(),
            ty: "",
            since: 0,
        }));
    }
    let list: Vec<String> = columns.iter().map(|column| format!("`{}`", column.name)).collect();

    // `drops = "keep"` marks the rows of a dropped shard.
    let has_marks = || doris.sql(&format!("SELECT _ms_deleted_at FROM {} LIMIT 1", target.name)).is_ok();
    let keeps_rows = target.keeps_deleted || target.shard.is_some() && has_marks();
    let live = target.rows_where(if keeps_rows {
        "_ms_deleted_at IS NULL"
    } else if target.is_history {
        "_ms_op IS NOT NULL"
    } else {
        "uid IS NOT NULL"
    });
    let rows = doris.sql(&format!("SELECT {} FROM {} WHERE {live}", list.join(", "), target.name))?;
    // Represent NULL as the `mysql` program prints it. No generated value is this text.
    let text = |value: Option<String>| value.unwrap_or_else(|| "NULL".to_owned());
    Ok(rows.into_iter().map(|values| named(&columns, values.into_iter().map(text))).collect())
}

/// One line for each target of the table that is wrong.
pub(super) fn differences(server: &Server, doris: &DorisSim, table: &Table) -> Vec<String> {
    let of_target = |target: &Target| {
        let source = read_source(server, table, target);
        let wrong = match read_target(doris, table, target) {
            Ok(rows) if target.is_history => {
                [unrecorded(doris, table, target, &rows), lost(doris, table, target), replay(table, &source, rows)]
                    .concat()
            }
            Ok(rows) => {
                [unrecorded(doris, table, target, &rows), compare(&source, rows), marks(doris, table, target)].concat()
            }
            Err(error) => vec![error],
        };
        let wrong = [wrong, untimed(doris, target)].concat();
        let first = wrong.iter().take(4).cloned().collect::<Vec<_>>().join("; ");
        (!wrong.is_empty()).then(|| format!("{} has {} difference(s): {first}", target.name, wrong.len()))
    };
    table.targets.iter().filter_map(of_target).collect()
}

fn untimed(doris: &DorisSim, target: &Target) -> Vec<String> {
    if !target.has_load_time() {
        return Vec::new();
    }
    match doris.sql(&format!("SELECT uid FROM {} WHERE {}", target.name, target.rows_where("_ms_loaded_at IS NULL"))) {
        Ok(rows) => rows.iter().map(|row| format!("uid {row:?} has no load time")).collect(),
        Err(error) => vec![error],
    }
}

/// A row's integer key. A history keeps it in another column once a table with a wider key has replaced its source.
fn id_of(doris: &DorisSim, target: &Target, row: &Row) -> Option<String> {
    let id = row.get("id")?;
    let earlier = || {
        let this_row = target.rows_where(&format!("_ms_seq = {}", row.get("_ms_seq").filter(|_| id == "NULL")?));
        doris.sql(&format!("SELECT id_until_1 FROM {} WHERE {this_row}", target.name)).ok()?.pop()?.pop()?
    };
    Some(earlier().unwrap_or_else(|| id.clone()))
}

/// Each row whose date was replaced with NULL must have a record in `ms_errors`. Only integer keys are compared.
fn unrecorded(doris: &DorisSim, table: &Table, target: &Target, rows: &[Row]) -> Vec<String> {
    let (database, name) = target.name.split_once('.').unwrap();
    let query = format!(
        "SELECT row_key FROM {database}.ms_errors \
         WHERE target_table = '{name}' AND source_table = '{table}' AND column_name = 'day' AND reason = 'invalid_date'"
    );
    let keys = Vec::from_iter(doris.sql(&query).into_iter().flatten().flatten().map(Option::unwrap_or_default));
    let has = |key: &str, id: &str| key.split(|c: char| !c.is_ascii_digit() && c != '-').any(|part| part == id);
    let bad = rows.iter().filter(|row| table.bad_dates.contains(&(number(row, "uid"), number(row, "ver"))));
    bad.filter(|row| !keys.iter().any(|key| id_of(doris, target, row).is_none_or(|id| has(key, &id))))
        .map(|row| format!("the bad date of uid {} is not among the records {keys:?}", row["uid"]))
        .collect()
}

/// Returns whether an automatic rebuild has moved rows marked as deleted to a table with a dated name, or has marked
/// rows whose deletes it could not decode.
pub(super) fn note_rebuilds(doris: &DorisSim, table: &mut Table) -> bool {
    let names =
        table.targets.iter().filter(|target| target.keeps_deleted).filter_map(|target| target.name.split_once('.'));
    let dated =
        |(database, name)| doris.tables(database).iter().filter(|it| it.starts_with(&format!("{name}_until_"))).count();
    let Some(count) = names.map(dated).reduce(|a, b| a + b) else { return false };
    std::mem::replace(&mut table.dated_tables, count) != count || table.round.had_unlogged_change
}

/// With `keep_deleted`, a delete must have left a row marked as deleted if and only if the setting's condition holds,
/// unless the key was used again.
fn marks(doris: &DorisSim, table: &Table, target: &Target) -> Vec<String> {
    if !target.keeps_deleted {
        return Vec::new();
    }
    let marked = match doris.sql(&format!("SELECT uid, ver FROM {} WHERE _ms_deleted_at IS NOT NULL", target.name)) {
        Ok(rows) => rows,
        Err(error) => return vec![error],
    };
    let is_last =
        |change: &&Change| change.is_delete && table.vacated.values().any(|row| *row == (change.uid, table.generation));
    let wrong = |Change { uid, ver, .. }: &Change| {
        let is_marked = marked.contains(&[uid, ver].map(|number| Some(number.to_string())).to_vec());
        (is_marked != (*ver != 1)).then(|| format!("deleted uid {uid} of version {ver} is marked: {is_marked}"))
    };
    table.expected.iter().filter(is_last).filter_map(wrong).collect()
}

/// Lists the differences between source and target rows.
fn compare(source: &[Row], target: Vec<Row>) -> Vec<String> {
    let mut by_uid: BTreeMap<u64, Vec<Row>> = BTreeMap::new();
    for row in target {
        by_uid.entry(number(&row, "uid")).or_default().push(row);
    }
    let mut wrong = Vec::new();
    for row in source {
        let uid = number(row, "uid");
        match by_uid.remove(&uid).unwrap_or_default().as_slice() {
            [found] => {
                let unequal = row.iter().filter(|(column, value)| found[*column] != **value);
                wrong.extend(
                    unequal.map(|(column, value)| format!("uid {uid}: {column} is {:?}, not {value:?}", found[column])),
                );
            }
            found => wrong.push(format!("uid {uid} is there {} times", found.len())),
        }
    }
    wrong.extend(by_uid.keys().map(|uid| format!("uid {uid} is only in the target")));
    wrong
}

/// The changes that a history lacks. A stand-in may have moved them to a dated table.
fn lost(doris: &DorisSim, table: &Table, target: &Target) -> Vec<String> {
    let (database, name) = target.name.split_once('.').unwrap();
    let mut tables = doris.tables(database);
    tables.retain(|it| it == name || target.is_stand_in && it.starts_with(&format!("{name}_until_")));

    let mut seen = BTreeSet::new();
    for name in tables {
        let is_change = target.rows_where("_ms_gtid IS NOT NULL");
        let query = format!("SELECT uid, ver, _ms_op FROM {database}.{name} WHERE {is_change}");
        for row in doris.sql(&query).unwrap_or_default() {
            if let [Some(uid), Some(ver), Some(op)] = &row[..]
                && let (Ok(uid), Ok(ver)) = (uid.parse(), ver.parse())
                && op != "r"
            {
                seen.insert(Change { uid, ver, is_delete: op == "d" });
            }
        }
    }

    let expected = table.expected.iter().skip(if target.is_stand_in { table.reloaded_changes } else { 0 });
    let missing = expected.filter(|change| target.has(change.ver) && !seen.contains(change));
    missing.map(|change| format!("{change:?} is lost")).collect()
}

fn is_correction(row: &Row) -> bool {
    row["_ms_op"] != "r" && row.get("_ms_gtid").is_some_and(|gtid| gtid == "NULL")
}

fn replay(table: &Table, source: &[Row], mut history: Vec<Row>) -> Vec<String> {
    history.sort_by_key(|row| row["_ms_seq"].parse::<i64>().unwrap());
    let (mut wrong, mut seen) = (Vec::new(), BTreeSet::new());
    for row in history.iter().filter(|row| !matches!(&*row["_ms_op"], "r" | "t") && !is_correction(row)) {
        let change = Change { uid: number(row, "uid"), ver: number(row, "ver"), is_delete: row["_ms_op"] == "d" };
        if !seen.insert(change) {
            wrong.push(format!("{change:?} is repeated"));
        }
    }

    let mut state: BTreeMap<u64, Row> = BTreeMap::new();
    let (mut met, mut read, mut introduced) = (BTreeSet::new(), BTreeSet::new(), BTreeSet::new());
    let mut is_read_again = table.was_read_again;
    for row in history.into_iter().filter(|row| row["_ms_op"] == "t" || number(row, "gen") == table.generation) {
        if row["_ms_op"] == "t" {
            (state, met, read, introduced) = Default::default();
            is_read_again = true;
            continue;
        }

        let (uid, ver, op) = (number(&row, "uid"), number(&row, "ver"), row["_ms_op"].as_str());
        let before = state.remove(&uid).map(|before| number(&before, "ver"));
        // A snapshot reads each key once. It meets a row again if the row has moved to a key that is not read yet.
        let key = Vec::from_iter(table.key_columns.iter().map(|column| row.get(&column.name).cloned()));
        let (is_first, is_first_read) = (met.insert(uid), op == "r" && read.insert((uid, key)));
        let follows = match op {
            // A history that is read again can have changes of a row before its snapshot row.
            _ if is_read_again && (is_first || is_first_read && before == Some(ver)) => true,
            "r" | "c" => before.is_none(),
            _ if is_correction(&row) => before.is_some(),
            "u" => before.is_some_and(|before| before + 1 == ver),
            _ => before == Some(ver),
        };
        if !follows {
            wrong
                .push(format!("{op:?} of uid {uid} has version {ver} after {before:?}, at _ms_seq {}", row["_ms_seq"]));
        }
        if matches!(op, "r" | "c") {
            introduced.insert(uid);
        }
        if op != "d" {
            state.insert(uid, row);
        }
    }
    let unintroduced = state.keys().filter(|uid| !introduced.contains(uid));
    wrong.extend(unintroduced.map(|uid| format!("uid {uid} has neither a snapshot row nor an insert")));
    wrong.extend(compare(source, state.into_values().collect()));
    wrong
}

#[test(quick)]
fn a_history_that_was_read_again_may_differ_only_in_its_order() {
    let mut rng = fastrand::Rng::with_seed(1);
    let mut table = super::table::tables(&super::settings::Settings::choose(&mut rng, ""), &mut rng).remove(0);
    table.generation = 1;
    let row = |pairs: &[(&str, &str)]| {
        let all = pairs.iter().chain(&[("uid", "7"), ("gen", "1"), ("wid", "1")]);
        Row::from_iter(all.map(|(name, value)| ((*name).to_owned(), (*value).to_owned())))
    };
    // Each entry is an operation and a version. The results are those without and with a second read.
    for (entries, expected) in [
        ("r0 u1 u2", [true, true]),
        ("u1 r1 u2", [false, true]),
        ("c0 u1 r1 u2", [false, true]),
        ("u1 u2", [false, false]),
        ("r1 r1 u2", [false, false]),
        ("u1 r2", [false, false]),
    ] {
        let entry = |(seq, (op, ver)): (usize, (&str, &str))| {
            row(&[("_ms_seq", &seq.to_string()), ("_ms_op", op), ("ver", ver)])
        };
        let history = Vec::from_iter(entries.split(' ').map(|text| text.split_at(1)).enumerate().map(entry));
        let accepted = [false, true].map(|was_read_again| {
            table.was_read_again = was_read_again;
            replay(&table, &[row(&[("ver", "2")])], history.clone()).is_empty()
        });
        assert_eq!(accepted, expected, "{entries}");
    }
}
