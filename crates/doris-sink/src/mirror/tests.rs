use bytes::Bytes;

use super::compared::{digest, hash_of_row};
use super::*;
use crate::types::DorisType;

const HEADER: &str = "`__DORIS_DELETE_SIGN__`,`n`,`note`,`_ms_id`,`_ms_seq`";

fn columns() -> Vec<ComparedColumn> {
    vec![
        ComparedColumn::new("n".to_owned(), DorisType::Decimal { precision: 9, scale: 2 }, false),
        ComparedColumn::new("note".to_owned(), DorisType::String, false),
    ]
}

fn stored(n: &str, note: Option<&str>) -> u128 {
    let note = note.map(|note| digest(note.as_bytes()));
    hash_of_row(&columns(), &[Some(n.as_bytes()), note.as_ref().map(String::as_bytes)])
}

fn chooser(body: &str) -> Chooser {
    // The parts of a body end anywhere.
    let parts = Vec::from_iter(body.as_bytes().chunks(7).map(Bytes::copy_from_slice));
    Chooser::of_load(HEADER, parts.into(), columns()).unwrap()
}

fn written(chooser: Chooser) -> String {
    let mut out = Vec::new();
    chooser.write(&mut out).unwrap();
    String::from_utf8(out).unwrap()
}

fn csv(lines: &str) -> String {
    lines.replace(',', "\x01").replace(';', "\x02")
}

#[test]
fn deletes_get_own_inserts_and_then_the_oldest_equal_rows() {
    let mut chooser = chooser(&csv(
        "1,1.5,it's,100,100;0,1.5,it's,101,101;1,1.5,it's,102,102;1,1.5,it's,103,103;1,2,\\N,104,104;1,0,x,3,105;",
    ));
    let lookup = chooser.next_lookup().unwrap().unwrap();
    assert_eq!(
        lookup.sql("t", 0, 10),
        "SELECT `_ms_id`, CAST(`n` AS STRING), MD5(`note`) FROM t WHERE `_ms_id` > 0 AND (`n` IN (1.5,2)) AND \
         (`note` IN ('it\\'s') OR `note` IS NULL) ORDER BY `_ms_id` LIMIT 10"
    );
    assert_eq!(chooser.missing(&lookup), 3);

    let equal = stored("1.500", Some("it's"));
    chooser.offer(&[(1, stored("1.5", Some("IT'S"))), (2, stored("1.5", Some("it's "))), (3, equal), (4, equal)]);
    chooser.offer(&[(4, equal), (5, stored("2.00", Some(""))), (6, stored("2.00", None)), (7, equal), (8, equal)]);
    assert_eq!(chooser.missing(&lookup), 0);
    assert!(chooser.next_lookup().unwrap().is_none());
    assert_eq!(
        written(chooser),
        csv("1,1.5,it's,4,100;0,1.5,it's,101,101;1,1.5,it's,101,102;1,1.5,it's,7,103;1,2,\\N,6,104;1,0,x,3,105;")
    );
}

#[test]
fn json_lines_are_read_with_numbers_or_strings() {
    let body = |ids: [i64; 2]| {
        format!(
            "{{\"n\":1.5,\"note\":\"\\\"_ms_id\\\":9\\n\",\"_ms_id\":{},\"__DORIS_DELETE_SIGN__\":1,\"_ms_seq\":100}}\n\
             {{\"__DORIS_DELETE_SIGN__\":\"1\",\"n\":\"2\",\"note\":null,\"_ms_id\":\"{}\",\"_ms_seq\":\"101\"}}\n",
            ids[0], ids[1]
        )
    };
    let mut chooser = chooser(&body([100, 101]));
    chooser.offer(&[(1, stored("2", None)), (2, stored("1.50", Some("\"_ms_id\":9\n")))]);
    assert_eq!(written(chooser), body([2, 1]));
}

#[test]
fn a_delete_takes_no_newer_row() {
    let mut chooser = chooser(&csv("1,1,a,100,100;"));
    chooser.offer(&[(101, stored("1", Some("a")))]);
    assert!(chooser.write(&mut Vec::new()).is_err());
}

#[test]
fn a_lookup_covers_a_limited_number_of_different_rows() {
    let lines: String = (1..=2500).map(|n| csv(&format!("1,{},a,{n},{n};", n % 1200))).collect();
    let mut chooser = chooser(&lines);
    assert_eq!(chooser.next_lookup().unwrap().unwrap().rows().len(), 1000);
}

#[test]
fn a_damaged_load_is_an_error() {
    let whole = csv("1,1,a,100,100;");
    assert!(has_deletes(HEADER, &Bytes::from(whole.clone()).into()).unwrap());
    assert!(!has_deletes(HEADER, &Bytes::from(csv("0,1,a,100,100;")).into()).unwrap());

    for length in 1..whole.len() {
        let body = Bytes::copy_from_slice(&whole.as_bytes()[..length]).into();
        assert!(Chooser::of_load(HEADER, body, columns()).is_err(), "{length}");
    }
}

/// Whether a delete of the value `loaded` finds a row that Doris prints as `printed`.
fn finds(doris_type: DorisType, loaded: &str, printed: &str) -> bool {
    let columns = vec![ComparedColumn::new("n".to_owned(), doris_type, false)];
    let row = hash_of_row(&columns, &[Some(printed.as_bytes())]);
    let body = Bytes::from(csv(&format!("1,{loaded},a,100,100;")));

    let mut chooser = Chooser::of_load(HEADER, body.into(), columns).unwrap();
    chooser.offer(&[(1, row)]);
    chooser.write(&mut Vec::new()).is_ok()
}

#[test]
fn a_number_is_found_in_the_format_of_any_version_and_its_neighbor_is_not() {
    let formats: [fn(f64) -> String; 2] = [|n| format!("{n:e}"), |n| format!("{n:.15e}")];
    let prices = (1..2000).map(|cents| f64::from(cents) * 1.37);
    let doubles = Vec::from_iter(prices.chain([0.0, -0.0, 0.1 + 0.2, 5e-324, f64::MIN_POSITIVE, -1.2e300]));

    for print in formats {
        let with_error = |n: f64| format!("{}~{}", print(n), print(n - print(n).parse::<f64>().unwrap()));
        for double in &doubles {
            let loaded = format!("{double:e}");
            assert!(finds(DorisType::Double, &loaded, &with_error(*double)), "{loaded}");
            assert!(!finds(DorisType::Double, &loaded, &with_error(double.next_up())), "{loaded}");

            let float = loaded.parse::<f32>().unwrap().max(f32::MIN);
            let loaded = format!("{float:e}");
            assert!(finds(DorisType::Float, &loaded, &print(float.into())), "{loaded}");
            assert!(!finds(DorisType::Float, &loaded, &print(float.next_up().into())), "{loaded}");
        }
    }

    for printed in ["1.7976931348623157e+308~0", "1.797693134862316e+308~0", "1.797693134862316e+308~-Infinity"] {
        assert!(finds(DorisType::Double, "1.7976931348623157e308", printed), "{printed}");
    }
}

/// The WHERE clause of the first lookup for deletes of these rows. The columns are named `c0`, `c1` and so on.
fn condition_for(types: &[DorisType], rows: impl IntoIterator<Item = Vec<String>>) -> String {
    let names = Vec::from_iter((0..types.len()).map(|at| format!("c{at}")));
    let header = format!("`__DORIS_DELETE_SIGN__`,`{}`,`_ms_id`,`_ms_seq`", names.join("`,`"));
    let columns = names.into_iter().zip(types).map(|(name, ty)| ComparedColumn::new(name, *ty, false)).collect();
    let body = String::from_iter((1..).zip(rows).map(|(n, row)| csv(&format!("1,{},{n},{n};", row.join(",")))));

    let mut chooser = Chooser::of_load(&header, Bytes::from(body).into(), columns).unwrap();
    let sql = chooser.next_lookup().unwrap().unwrap().sql("t", 0, 10);
    sql.split_once(" WHERE ").unwrap().1.split_once(" ORDER BY ").unwrap().0.to_owned()
}

fn columns_in(condition: &str) -> Vec<&str> {
    let mut names = Vec::from_iter(condition.split('`').skip(3).step_by(2));
    names.dedup();
    names
}

#[test]
fn a_lookup_has_three_full_lists_and_prefers_dates_and_ascending_numbers() {
    let mut types = vec![DorisType::String, DorisType::VarChar(40)];
    types.extend([DorisType::Int; 996]);
    types.extend([DorisType::BigInt, DorisType::DateTime { fsp: 0 }]);

    let row = |n: usize| {
        let mut row = vec![format!("é{n}"), format!("request {n}")];
        row.extend((0..996).map(|_| (n * 7919 % 1009 + 10_000).to_string()));
        row.extend([n.to_string(), format!("2026-01-01 00:00:{:02}", n / 20)]);
        row
    };
    let condition = condition_for(&types, (0..1000).map(row));
    assert_eq!(columns_in(&condition), ["c999", "c998", "c2", "c3"]);
}

#[test]
fn the_numbers_of_a_wide_row_leave_room_for_its_text() {
    let mut types = vec![DorisType::Int; 999];
    types.push(DorisType::String);
    let mut row = vec!["0".to_owned(); 998];
    row.extend(["123456".to_owned(), "request".to_owned()]);

    let condition = condition_for(&types, [row]);
    let columns = columns_in(&condition);
    assert_eq!((columns.len(), columns[0], columns[16]), (17, "c998", "c999"));
}

#[test]
fn floats_get_a_few_ranges_that_include_them() {
    let of = |ty, values: &[&str]| condition_for(&[ty], values.iter().map(|value| vec![(*value).to_owned()]));
    assert_eq!(
        of(DorisType::Double, &["1.7976931348623157e308", "-0", "\\N", "0", "-1.7976931348623157e308"]),
        "`_ms_id` > 0 AND (`c0` <= '-1e308' OR `c0` >= '-1e-30' AND `c0` <= '1e-30' OR `c0` >= '1e308' OR `c0` IS NULL)"
    );
    assert_eq!(of(DorisType::Float, &["1e6"]), "`_ms_id` > 0 AND (`c0` >= '9.99999e5' AND `c0` <= '1.000001e6')");
    assert_eq!(of(DorisType::Double, &["1", "NaN"]), "`_ms_id` > 0");

    let squares = Vec::from_iter((1..=1000).map(|n| f64::from(n * n)));
    let condition = condition_for(&[DorisType::Double], squares.iter().map(|n| vec![n.to_string()]));
    let bounds = Vec::from_iter(condition.split('\'').skip(1).step_by(2).map(|bound| bound.parse::<f64>().unwrap()));
    assert_eq!(bounds.len(), 16);
    assert!(squares.iter().all(|n| bounds.chunks(2).any(|range| range[0] < *n && *n < range[1])));
}

#[test]
fn a_narrowed_lookup_asks_only_for_the_missing_rows() {
    let mut chooser = chooser(&csv("1,1,home,100,100;1,2,cart,101,101;1,2,cart,102,102;"));
    let lookup = chooser.next_lookup().unwrap().unwrap();
    chooser.offer(&[(1, stored("1", Some("home"))), (2, stored("2", Some("cart")))]);

    let narrowed = chooser.narrowed(&lookup).unwrap();
    assert!(narrowed.sql("t", 2, 10).contains("WHERE `_ms_id` > 2 AND (`n` IN (2)) AND (`note` IN ('cart')) ORDER"));
    assert_eq!(chooser.missing(&narrowed), 1);
}

#[test]
fn other_columns_choose_only_for_unmatched_deletes_and_use_no_row_twice() {
    let lines = |ids: [i64; 4]| {
        let [a, b, c, d] = ids;
        csv(&format!("0,1,own,100,100;1,1,own,{a},101;1,1,old,{b},102;1,1,x,{c},103;1,1,y,{d},104;"))
    };
    let mut chooser = chooser(&lines([101, 102, 103, 104]));
    chooser.offer(&[(1, stored("1", Some("old")))]);

    let by_number = columns()[..1].to_vec();
    let row = hash_of_row(&by_number, &[Some(b"1")]);
    let mut chooser = chooser.by_other_columns(by_number).unwrap();
    chooser.offer(&[(1, row), (2, row)]);
    assert_eq!(chooser.unmatched(), 1);

    let mut out = Vec::new();
    chooser.write_with_unmatched(&mut out).unwrap();
    assert_eq!(String::from_utf8(out).unwrap(), lines([100, 1, 2, 104]));
}
