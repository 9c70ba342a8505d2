use millstream_doris_sink::InvalidDate;

use super::fuzz::{self, compile, evaluate};
use super::{Fault, calendar, parse};

#[test]
fn values() {
    for (text, expected) in [
        ("1 + 2 * 3 - -i", "0"),
        ("n * 0.01", "0.1250"),
        ("u + 1", "18446744073709551616"),
        ("i DIV 2", "-3"),
        ("i MOD 2.5", "-2.0"),
        ("i DIV 0", "NULL"),
        ("nothing = 1 OR TRUE", "1"),
        ("nothing = 1 AND TRUE", "NULL"),
        ("NOT nothing <=> NULL", "0"),
        ("i NOT IN (1, NULL)", "NULL"),
        ("i NOT BETWEEN -7 AND 0", "0"),
        ("f = 0.1 AND f < 1", "1"),
        ("e = 'y' AND e <> 'Y' AND 'a' < 'a '", "1"),
        ("s LIKE 'A_b%_' AND 'a%' LIKE 'a\\%' AND 'ab' NOT LIKE 'a\\%' AND '' NOT LIKE '_'", "1"),
        ("CASE i WHEN 1 THEN 1 WHEN -7 THEN 2 ELSE 0.5 END", "2.0"),
        ("coalesce(nullif(i, -7), nothing, 3)", "3"),
        ("concat(upper(s), trim('  x '), left(s, 2), right(s, 1), substring(s, -3, 2))", "AñB C€xAñ€ c"),
        ("replace(s, 'ñ', \"''\")", "A''b c€"),
        ("char_length(s)", "6"),
        ("mask(s, 2, 1)", "Añ***€"),
        ("mask(s, 3, 3)", "******"),
        ("md5('abc')", "900150983cd24fb0d6963f7d28e17f72"),
        // A widely published HMAC-SHA-256 example.
        (
            "hash('The quick brown fox jumps over the lazy dog')",
            "f7bc83f430538424b13298e6aa6fb143ef4d59a14946175997479dbc2d1a3cd8",
        ),
        ("hash(i) = hash('-7') AND hash(b) = hash('616200') AND hash(d) = hash('2024-02-29 23:30:05.120')", "1"),
        ("hash(nothing)", "NULL"),
        ("date(d + INTERVAL 30 MINUTE)", "2024-03-01"),
        ("d > '2024-02-29' AND d < change_time() + INTERVAL 108 DAY", "1"),
        ("from_unixtime(0)", "1970-01-01 00:00:00"),
        ("coalesce(zero, '1969-12-31')", "1969-12-31"),
        ("CAST(json_value(j, '$.a[0]') AS DECIMAL(3,1))", "1.5"),
        ("json_value(j, '$.a[1].\"b\"')", "x\"y"),
        ("coalesce(json_value(j, '$.n'), json_value(j, '$.a[2]'), json_value(j, '$.z'), json_value(j, '$.t'))", "true"),
        ("concat(source_db(), '.', source_table(), CAST(n AS STRING))", "shop.t12.50"),
    ] {
        let program = compile(text).unwrap_or_else(|e| panic!("{text}: {e:?}"));
        assert_eq!(evaluate(&program, InvalidDate::Null).as_deref(), Ok(expected), "{text}");
        fuzz::expression(text.as_bytes());
    }
}

#[test]
fn a_value_that_cannot_be_exact_is_an_error_and_never_null() {
    for (text, fault) in [
        ("u * u * u", Fault::Overflow),
        ("u * u", Fault::Overflow),
        ("CAST(u AS BIGINT)", Fault::Lossy),
        ("CAST(n AS INT)", Fault::Lossy),
        ("CAST(s AS INT)", Fault::Lossy),
        ("CAST(s AS VARCHAR(8))", Fault::Lossy),
        ("CAST(d AS DATE)", Fault::Lossy),
        ("d + INTERVAL u DAY", Fault::DateRange),
        ("zero IS NULL", Fault::InvalidDate),
        ("json_value(s, '$')", Fault::NotJson),
    ] {
        assert_eq!(evaluate(&compile(text).unwrap(), InvalidDate::Fail), Err(fault), "{text}");
    }
}

#[test]
fn mistakes_name_their_place() {
    for (text, expected) in [
        ("i = 'x'", "at character 5, near \"'x'\": this is text, but the other value is a whole number"),
        ("s = 'é' AND", "at the end: expected a value"),
        ("i / 2", "at character 3, near \"/ 2\": '/' is not supported: a division is not exact"),
        ("d > '2023-02-29'", "at character 5, near \"'2023-02-29'\": not a valid date"),
        ("f + 1", "floating-point numbers can only be compared"),
        ("mask(s, 1)", "mask() takes 3 arguments, not 2"),
        ("now()", "use change_time()"),
        ("concat(s, i)", "at character 11, near \"i)\": this is a whole number, but \"concat\" needs text"),
        ("CAST(i AS SIGNED)", "expected a Doris type"),
        ("json_value(j, '$.*')", "the path must be"),
        ("'abc", "the closing ' is missing"),
    ] {
        let message = compile(text).unwrap_err().explain(text);
        assert!(message.contains(expected), "{text}: {message}");
    }
}

#[test]
fn size_and_depth_are_limited() {
    let doubling = (0..25).fold("i".to_owned(), |inner, _| format!("nullif({inner}, 1)"));
    for text in ["(".repeat(100_000), "NOT ".repeat(100_000), "-".repeat(100_000), "1 + ".repeat(100_000), doubling] {
        assert!(parse(&text).unwrap_err().message.contains("too large or nested too deeply"));
    }
    assert!(compile(&format!("{}FALSE", "i = 1 OR ".repeat(2_000))).is_ok());
}

/// The state stores this text.
#[test]
fn the_canonical_text_does_not_depend_on_the_spelling() {
    let canonical = |text| parse(text).unwrap().canonical(&str::to_lowercase);
    let expected = "(((`a` MOD 2) <> 1) AND (NOT (`b` IN ('x', 'it''s'))) AND CASE WHEN `c` THEN 1.0 ELSE NULL END)";
    assert_eq!(canonical("A % 2 != 1 and `b` not in (\"x\", 'it\\'s') AND IF(c, 1.0, null)"), expected);
}

#[test]
fn dates_survive_the_round_trip() {
    for day in (-719_528..2_932_897).step_by(97).chain([-1, 0, 1, 2_932_896]).filter(|day| *day != -719_469) {
        let moment = day * calendar::DAY;
        assert_eq!(calendar::moment(calendar::civil(moment).unwrap()), Some(moment), "{day}");
    }
    assert_eq!(calendar::civil(2_932_897 * calendar::DAY), None);
}

#[test]
fn mutations_of_the_fuzz_seeds_are_handled() {
    let dir = concat!(env!("CARGO_MANIFEST_DIR"), "/../../fuzz/corpus/expression");
    let seeds: Vec<_> =
        std::fs::read_dir(dir).unwrap().map(|file| std::fs::read(file.unwrap().path()).unwrap()).collect();
    let mut rng = fastrand::Rng::with_seed(1);
    for _ in 0..20_000 {
        let (mut text, other) = (rng.choice(&seeds).unwrap().clone(), rng.choice(&seeds).unwrap());
        let (at, from) = (rng.usize(..text.len()), rng.usize(..other.len()));
        let piece = other.iter().skip(from).take(rng.usize(..12)).copied();
        text.splice(at..text.len().min(at + rng.usize(..8)), piece);
        fuzz::expression(&text);
    }
}
