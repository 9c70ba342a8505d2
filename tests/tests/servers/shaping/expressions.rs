//! Expressions give the same values by snapshot and by stream, and the values that MySQL gives.

use fastrand::Rng;

use millstream_tests::server;

use super::{configure, rows, run_and_verify, selected, shaped};

/// Column types, each with a value.
const TYPES: [(&str, &str); 23] = [
    ("TINYINT", "-128"),
    ("MEDIUMINT UNSIGNED", "16777215"),
    ("BIGINT UNSIGNED", "18446744073709551615"),
    ("DECIMAL(30,10)", "-12345678901234567890.05"),
    ("DECIMAL(6,2) ZEROFILL", "1.5"),
    ("FLOAT", "0.1"),
    ("DOUBLE", "1e100"),
    ("BIT(10)", "b'1000000001'"),
    ("YEAR", "2024"),
    ("DATE", "'0001-02-03'"),
    ("TIME(2)", "'-100:00:01.5'"),
    ("DATETIME(6)", "'9999-12-31 23:59:59.999999'"),
    ("TIMESTAMP(3) NULL", "'2024-02-29 01:02:03.4'"),
    ("CHAR(5)", "'é  '"),
    ("VARCHAR(9) CHARACTER SET latin1", "'café €'"),
    ("VARCHAR(9) CHARACTER SET utf16", "'汉字'"),
    ("TEXT CHARACTER SET gbk", "'汉\"字'"),
    ("BINARY(4)", "X'00ff'"),
    ("BLOB", "X'0102'"),
    ("ENUM('a', 'b')", "'b'"),
    ("SET('x', 'y', 'z')", "'x,z'"),
    ("JSON", "'{\"a\": [1.5, \"é\"], \"b\": null}'"),
    ("POINT", "POINT(1, 2)"),
];

#[test]
fn every_type_gives_the_same_value_by_snapshot_and_by_stream() {
    let columns: Vec<String> = TYPES.iter().enumerate().map(|(i, (ty, _))| format!("c{i} {ty}")).collect();
    let values = TYPES.map(|(_, value)| value).join(", ");
    let tables =
        format!("CREATE TABLE t (id INT PRIMARY KEY, {}); INSERT INTO t VALUES (1, {values})", columns.join(", "));
    let mut keys = r#"[[table]]
        match = "DB.t"
        [table.columns]
        dates = "concat(CAST(date(c12) AS STRING), CAST(c9 + INTERVAL 1 HOUR AS STRING), CAST(from_unixtime(c4) AS STRING))"
        json = "json_value(c21, '$.a[1]')"
        origin = "concat(source_db(), '.', source_table())"
        truth = "c5 < c6 AND c19 = 'b' AND c20 LIKE 'x,%'"
        "#
    .to_owned();
    for i in 0..TYPES.len() {
        keys += &format!("copy{i} = \"c{i}\"\nhash{i} = \"hash(c{i})\"\ntext{i} = \"CAST(c{i} AS STRING)\"\n");
    }
    for format in ["csv", "json"] {
        let (database, sections) =
            (format!("sh_types_{format}"), format!("format = \"{format}\"\ntime_zone = \"+08:00\"\n{keys}"));
        for bed in shaped(&database, &tables, &sections) {
            bed.rig.run_well();
            bed.sql(&format!("INSERT INTO t VALUES (2, {values}); INSERT INTO t (id) VALUES (3)"));
            run_and_verify(&bed);
            let (names, mut all) = bed.rig.table(&bed.up, "t").unwrap();
            all.sort();
            assert_eq!(all[0][1..], all[1][1..]);
            let of = |name: &str| all[0][names.iter().position(|n| n == name).unwrap()].clone().unwrap();
            for (i, (ty, _)) in TYPES.iter().enumerate() {
                assert_eq!(of(&format!("copy{i}")), of(&format!("c{i}")));
                // Doris prints floating-point numbers in its own way.
                assert!(matches!(i, 5 | 6) || of(&format!("text{i}")) == of(&format!("c{i}")), "{ty}");
            }
            assert_eq!([of("json"), of("origin"), of("truth")], ["é", &format!("{database}.t"), "1"]);
            assert_eq!(of("dates"), "2024-02-290001-02-03 01:00:001970-01-01 08:00:01.50");
        }
    }
}

#[derive(Clone, Copy)]
enum Kind {
    Truth,
    Integer,
    Decimal,
    Text,
    Moment,
}

/// A random expression that both millstream and MySQL accept. In a template, a capital letter after `#` is an operand.
fn random(kind: Kind, depth: u8, rng: &mut Rng) -> String {
    let (leaves, templates): (&[&str], &[&str]) = match kind {
        Kind::Truth => (
            &["TRUE", "(i > 0)", "(s IS NULL)"],
            &[
                "(#B AND #B OR NOT #B)",
                "(#D <= #I)",
                "(#I <=> #I)",
                "(#T < #T)",
                "(#T NOT IN (#T, #T))",
                "(#I IN (#I, NULL, 1))",
                "(#D NOT BETWEEN #I AND #D)",
                "(#T LIKE concat(#T, '%'))",
                "(#T LIKE '%_a%')",
                "(#M >= '2024-02-29')",
                "(#M <> #M)",
            ],
        ),
        Kind::Integer => (
            &["i", "j", "2", "-3", "0"],
            &[
                "(#I + #I * #I)",
                "(#I - #I MOD 5)",
                "(#D DIV #I)",
                "char_length(#T)",
                "coalesce(#I, #I)",
                "nullif(#I, #I)",
            ],
        ),
        Kind::Decimal => (&["d", "1.5", "0.25"], &["(#D * #I)", "(#D - #D)", "(#I + #D)", "(#D MOD 0.7)"]),
        Kind::Text => (
            &["s", "t", "'a'", "'a '", "''", "'€_'"],
            &[
                "concat(#T, #T)",
                "upper(#T)",
                "lower(#T)",
                "trim(#T)",
                "left(#T, #I)",
                "right(#T, #I)",
                "substring(#T, #I)",
                "substring(#T, #I, #I)",
                "replace(#T, #T, #T)",
                "if(#B, #T, #T)",
                "CASE #I WHEN #I THEN #T WHEN 2 THEN #T END",
            ],
        ),
        Kind::Moment => {
            (&["at"], &["(#M + INTERVAL #I DAY)", "(#M - INTERVAL #I HOUR)", "(date(#M) + INTERVAL 1 SECOND)"])
        }
    };
    if depth == 0 {
        return (*rng.choice(leaves).unwrap()).to_owned();
    }
    let mut parts = rng.choice(templates).unwrap().split('#');
    let first = parts.next().unwrap().to_owned();
    parts.fold(first, |text, part| {
        let (letter, rest) = part.split_at(1);
        let kind = [Kind::Truth, Kind::Integer, Kind::Decimal, Kind::Text, Kind::Moment]["BIDTM".find(letter).unwrap()];
        text + &random(kind, rng.u8(..depth), rng) + rest
    })
}

#[test]
fn random_expressions_agree_with_mysql() {
    let tables = "CREATE TABLE t (id INT PRIMARY KEY, i TINYINT, j SMALLINT, d DECIMAL(5,2), s VARCHAR(9), t CHAR(4), at DATETIME);
        INSERT INTO t VALUES (1, 1, 2, 1.25, 'Banana', 'a', '2024-02-29 00:00:00'), (2, -2, 0, -0.5, ' a€ ', '€', '1969-12-31 23:00:01'),
        (3, NULL, -1, NULL, NULL, '', NULL), (4, 3, NULL, 0, '汉a_%', NULL, '2100-02-28 23:59:59')";
    for mut bed in shaped(server::database(), tables, "").filter(|bed| !bed.server.flavor().is_mariadb()) {
        bed.sql("ALTER TABLE t CONVERT TO CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_bin");
        let seed = if crate::schema_changes::bed::is_long() { fastrand::u64(..) } else { 1 };
        let mut rng = Rng::with_seed(seed);
        let kinds = [Kind::Truth, Kind::Integer, Kind::Decimal, Kind::Text, Kind::Truth, Kind::Text, Kind::Moment];
        let all: Vec<String> = kinds.iter().cycle().take(500).map(|kind| random(*kind, 3, &mut rng)).collect();
        let keys: String = all.iter().enumerate().map(|(i, text)| format!("x{i:03} = \"{text}\"\n")).collect();
        configure(&mut bed, &format!("[[table]]\nmatch = \"DB.t\"\n[table.columns]\n{keys}"));
        bed.rig.appends = false;
        bed.rig.run_well();
        let query = format!("SET NAMES utf8mb4 COLLATE utf8mb4_0900_bin; SELECT id, {} FROM t", all.join(", "));
        let (ours, theirs) = (rows(&bed, "t"), selected(&bed, &query));
        assert_eq!(ours.len(), 4);
        for (ours, theirs) in ours.iter().zip(&theirs) {
            for ((text, ours), theirs) in all.iter().zip(ours.split('|').skip(7)).zip(theirs.split('|').skip(1)) {
                // MySQL prints some zeros with a sign or with another scale.
                let is_zero = |value: &str| value.parse() == Ok(0.0);
                assert!(
                    ours == theirs || is_zero(ours) && is_zero(theirs),
                    "seed {seed}: {text} is {ours:?}, not {theirs:?}"
                );
            }
        }
    }
}
