use std::path::{Path, PathBuf};

use crate::cli::binlog::*;

fn fixture(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../binlog/tests/fixtures").join(name)
}

fn options(file: PathBuf, format: Format) -> Options {
    Options { inputs: vec![Input::File(file)], format, stats: false, ..Options::default() }
}

fn printed(name: &str, format: Format) -> (Summary, String) {
    let mut out = Vec::new();
    let (summary, result) = run(&options(fixture(name), format), &mut out);
    result.unwrap();
    (summary, String::from_utf8(out).unwrap())
}

#[test]
fn every_event_has_one_line_of_text_and_every_row_another() {
    let (summary, text) = printed("xa.bin", Format::Text);
    let lines: Vec<&str> = text.lines().collect();
    assert_eq!(lines.len() as u64, summary.shown.events + summary.rows + 1);
    assert!(lines[0].starts_with("# ") && lines[0].ends_with("xa.bin"));
    assert!(lines[1].contains("FORMAT_DESCRIPTION") && lines[1].contains("9.7.4"), "{}", lines[1]);
    assert!(text.contains("XA_PREPARE"));
    assert!(text.lines().any(|l| l.contains("WRITE_ROWS") && l.contains("1 row")));
}

#[test]
fn every_line_of_json_is_an_object_and_rows_have_values() {
    for entry in std::fs::read_dir(fixture("")).unwrap() {
        let name = entry.unwrap().file_name().into_string().unwrap();
        if !name.ends_with(".bin") {
            continue;
        }
        let (summary, text) = printed(&name, Format::Json);
        let lines: Vec<serde_json::Value> =
            text.lines().map(|l| serde_json::from_str(l).unwrap_or_else(|e| panic!("{name}: {e}: {l}"))).collect();
        let rows = lines.iter().filter(|l| l.get("op").is_some()).count() as u64;
        assert_eq!(rows, summary.rows, "{name}");
    }
    let (_, text) = printed("metadata-full.bin", Format::Json);
    let line = text.lines().find(|l| l.contains("WRITE_ROWS")).unwrap();
    let line: serde_json::Value = serde_json::from_str(line).unwrap();
    assert_eq!((line["db"].as_str(), line["table"].as_str()), (Some("m"), Some("every_type")));
    assert_eq!((line["op"].as_str(), line["row"].as_u64()), (Some("insert"), Some(0)));
    for (column, value) in [
        ("id", r#""18446744073709551615""#),
        ("t", "-128"),
        ("f", "1.1"),
        ("de", r#""-12345678901234.567890""#),
        ("ti", r#""-838:59:59.000""#),
        ("ts", r#""2038-01-19 03:14:07.9""#),
        ("cl", r#""é""#),
        ("vg", r#""中文""#),
        ("bn", r#""00112233445566778899aabbccdd0000""#),
        ("e", r#""ü""#),
        ("st", r#""p,é""#),
        ("j", r#""{\"a\": [1, 2.0, \"x\"]}""#),
        ("bi", r#""257""#),
    ] {
        assert_eq!(line["after"][column].to_string(), value, "{column}");
    }
    let (_, text) = printed("metadata-full.bin", Format::Text);
    let row = text.lines().find(|l| l.starts_with("\t+ id=18446744073709551615")).unwrap();
    for part in ["t=-128", "de=-12345678901234.567890", "cl='é'", "bn=0x00112233445566778899aabbccdd0000", "bi=257"] {
        assert!(row.contains(part), "{part}: {row}");
    }
}

#[test]
fn all_formats_count_the_same() {
    for name in ["compression-zstd.bin", "types-minimal-image.bin", "partial-json-fullimage.bin", "statement.bin"] {
        let counts = |format| {
            let (s, _) = printed(name, format);
            (s.shown, s.rows, s.values, s.read, s.types, s.skipped, s.tables)
        };
        let text = counts(Format::Text);
        assert_eq!(text, counts(Format::None), "{name}");
        assert_eq!(text, counts(Format::Json), "{name}");
        assert_eq!(text.3.bytes, std::fs::metadata(fixture(name)).unwrap().len());
        assert_eq!(text.0.events, text.3.events, "{name}: without a filter everything is shown");
    }
}

#[test]
fn an_index_stands_for_its_files_and_the_files_of_one_log_are_ordered_by_number() {
    let dir = tempfile::tempdir().unwrap();
    let index = dir.path().join("b.index");
    std::fs::write(&index, "./b.999999\n./b.1000000\n/gone/b.000001\n").unwrap();
    let file = |name: &str| Input::File(dir.path().join(name));
    let typed = [dir.path().join("b.1000000"), index];
    let inputs = Input::expand(&typed).unwrap();
    assert_eq!(inputs, [file("b.000001"), file("b.999999"), file("b.1000000")]);
    let others = ["x", "b.2", "a.1"].map(PathBuf::from);
    let inputs = Input::expand(&others).unwrap();
    assert_eq!(inputs, others.map(Input::File), "files of several logs stay as they were given");
    assert!(Input::expand(&["-".into(), "-".into()]).unwrap_err().is_usage());
}

/// A binlog of MariaDB without checksums and metadata, from the types and bodies of its events.
fn output_for(events: &[(u8, Vec<u8>)], filter: Filter, format: Format) -> String {
    let description = (15, format!("\x04\0{:\0<54}\x13\0\0\0\0\0", "10.11.6-MariaDB").into_bytes());
    let mut log = b"\xfebin".to_vec();
    for (ty, body) in [&description].into_iter().chain(events) {
        let length = u32::try_from(body.len().saturating_add(19)).unwrap().to_le_bytes();
        log.extend([&[0, 0, 0, 0, *ty, 0, 0, 0, 0][..], &length, &[0; 6], body].concat());
    }
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, log).unwrap();

    let mut out = Vec::new();
    run(&Options { filter, ..options(file.path().into(), format) }, &mut out).1.unwrap();
    String::from_utf8(out).unwrap()
}

/// A statement of thread 77 in the database `s`.
fn query(sql: &str) -> (u8, Vec<u8>) {
    (2, [b"\x4d\0\0\0\0\0\0\0\x01\0\0\0\0s\0", sql.as_bytes()].concat())
}

#[test]
fn values_without_metadata_show_both_readings() {
    // TINYINT, MEDIUMINT, BIGINT, INT, CHAR(9), and three times VARCHAR(20).
    let map = b"\x01\0\0\0\0\0\0\0\x01s\0\x01t\0\x08\x01\x09\x08\x03\xfe\x0f\x0f\x0f\x08\xfe\x09\x14\0\x14\0\x14\0\0";
    let numbers = [&[0xfe][..], &[0xff; 3], &[0xff; 8], &[5, 0, 0, 0]].concat();
    let strings = b"\x04it's\x04K\xf6ln\x03\0\xffa\0";
    let row = [&b"\x01\0\0\0\0\0\x01\0\x08\xff\0"[..], &numbers, strings].concat();
    let shown =
        |format| output_for(&[query("BEGIN"), (19, map.to_vec()), (23, row.clone())], Filter::default(), format);

    let text = shown(Format::Text);
    let expected = "\t+ @1=-2 (254), @2=-1 (16777215), @3=-1 (18446744073709551615), @4=5, @5='it''s', @6=0x4bf66c6e \
        /* K\u{fffd}ln */, @7=0x00ff61, @8=''\n";
    assert!(text.ends_with(expected) && text.contains("\tthread 77, 0 s, [s] BEGIN\n"), "{text}");

    let json = shown(Format::Json);
    let line: serde_json::Value = serde_json::from_str(json.lines().last().unwrap()).unwrap();
    let others = serde_json::json!({
        "@1": 254, "@2": 16_777_215, "@3": "18446744073709551615", "@5": "it's", "@6": "K\u{fffd}ln", "@8": "",
    });
    assert_eq!(line["after_alt"], others);
    assert_eq!((&line["after"]["@1"], &line["after"]["@6"]), (&(-2).into(), &"4bf66c6e".into()));
    assert!(json.contains("\"thread_id\":77,"), "{json}");
}

#[test]
fn a_table_filter_keeps_the_statements_that_name_its_tables() {
    for (patterns, sql, is_shown) in [
        ("s.t", "ALTER TABLE t DROP INDEX k", true),
        ("s.t", "DROP INDEX k ON `S`.`T`", true),
        ("s.t", "OPTIMIZE TABLE u, t", true),
        ("s.t", "GRANT SELECT ON s.t TO u", true),
        ("s.t", "CREATE VIEW v AS SELECT s.t.a FROM u", true),
        ("s.t", "CREATE TEMPORARY TABLE t (a INT)", true),
        ("s.t", "DROP DATABASE s", true),
        ("s.t", "XA COMMIT X'61',X'',1", true),
        ("s.t", "XA ROLLBACK X'61',X'',1", true),
        ("e.t", "CREATE TABLE e.child (a INT REFERENCES t (a))", true),
        ("e.*", "CREATE TABLE copy LIKE e.t", true),
        ("s.*,!s.tmp", "CREATE TABLE tmp SELECT * FROM t", true),
        ("s.t", "ALTER TABLE e.t DROP INDEX k", false),
        ("s.t", "ALTER TABLE tt COMMENT 't' /* t */", false),
        ("e.t", "OPTIMIZE TABLE t", false),
        ("s.*", "CREATE TABLE e.t (a INT)", false),
        ("s.*,!s.tmp", "ALTER TABLE tmp ADD a INT", false),
        ("!s.tmp", "DROP TABLE tmp", false),
    ] {
        let tables = TableFilter::parse(&Vec::from_iter(patterns.split(','))).unwrap();
        let text = output_for(&[query(sql)], Filter { tables: Some(tables), ..Filter::default() }, Format::Text);
        assert_eq!(text.contains(sql), is_shown, "{patterns}: {sql}");
    }
}

#[test]
fn a_file_without_a_format_description_is_refused() {
    let mut log = std::fs::read(fixture("xa.bin")).unwrap();
    let end = millstream_binlog::EventHeader::of(&log[4..]).unwrap().log_pos;
    log.drain(4..usize::try_from(end).unwrap());
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, log).unwrap();
    let (summary, result) = run(&options(file.path().into(), Format::Text), &mut Vec::new());
    let Err(Error::Event { offset: 4, source, .. }) = result else { panic!("{result:?}") };
    assert!(source.to_string().contains("FORMAT_DESCRIPTION") && summary.shown.events == 0, "{source}");
}
