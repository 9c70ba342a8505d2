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
