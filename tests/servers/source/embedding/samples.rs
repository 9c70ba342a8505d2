//! The column types of each server, with the extremes that it can store.

use millstream_tests::server::Flavor;

/// A column type, and SQL expressions for its values.
pub(crate) type Sample = (String, Vec<String>);

/// The row from which the JSON values are computed.
pub(crate) const OPERANDS: &str = "CREATE TABLE operands (p DECIMAL(36,18), c DECIMAL(10,2), x DECIMAL(65,30), \
    w DECIMAL(65,0), b BIT(9), y YEAR, e ENUM('a'), f FLOAT, t TIMESTAMP(3) NULL, d DATE, v VARBINARY(9), l BLOB); \
    INSERT INTO operands VALUES (1.5, 7.25, -1e70, 1e70, 257, 2155, 'a', 0.1, '2038-01-19 03:14:07.999', 0, x'00ff', \
    REPEAT('x', 114))";

const JSON: &str = "p * p|p * p * p|(c / c) * (c / c)|x / 3|x * p|x / p / p|w / 7|w + w|1 / w|-1 / w|\
    (SELECT AVG(x) FROM operands)|(SELECT SUM(w) FROM operands)|-c * 0|c - c|\
    c % 1|ROUND(-0.001, 1)|TRUNCATE(c, -5)|b|y|e|f|t|d|v|l|CONCAT(v)|x'cafe'|b'101'|CAST('a' AS BINARY)|UNHEX('61')|POINT(1, 2)|\
    -32768|32768|-2147483649|~0|1.7976931348623157e308|5e-324|TRUE|NULL|TIME'-838:59:59'|TIME'-00:00:00.000001'|\
    TIMEDIFF(t, TIMESTAMP'1000-01-01 00:00:00')|TIMESTAMP'9999-12-31 23:59:59.999999'|CHAR(0, 31, 34, 92, 127 USING ascii)|\
    _latin1 x'80'|JSON_OBJECT('', '🎈', REPEAT('k', 65535), -70000)|CAST(CONCAT(REPEAT('[', 98), REPEAT(']', 98)) AS JSON)";

/// Without strict mode, the server clips a value that is too large to the limit of its column.
pub(crate) fn of(flavor: Flavor) -> Vec<Sample> {
    let mut all = Vec::new();
    let mut add = |types: &str, values: &str| {
        all.extend(types.split('|').map(|ty| (ty.to_owned(), values.split('|').map(String::from).collect())));
    };
    for ty in ["TINYINT", "SMALLINT", "MEDIUMINT", "INT", "BIGINT"] {
        add(&format!("{ty}|{ty} UNSIGNED"), "-1e30|1e30|-1|0");
    }
    let scale = if flavor.is_mariadb() { 38 } else { 30 };
    for (p, s) in [(1, 0), (1, 1), (18, 9), (65, 0), (65, scale), (scale, scale), (38, scale - 6)] {
        add(&format!("DECIMAL({p},{s})"), &format!("-1e70|1e70|0|-1e-{s}|1000000001.000000001"));
    }
    add("FLOAT|DOUBLE|DOUBLE UNSIGNED", "-1.7976931348623157e308|5e-324|1e-45|0.1|1e15|123456789012345678");
    add("BIT(1)|BIT(8)|BIT(9)|BIT(64)", "0|1|~0");
    add("YEAR|YEAR|YEAR|YEAR", "0|1901|2155");
    add("DATE", "'0000-00-00'|'2024-00-31'|'2023-02-31'|'9999-12-31'");
    for fsp in 0..=6 {
        let nines = "9".repeat(fsp);
        add(&format!("TIME({fsp})"), &format!("'-999:00:00'|'999:00:00'|'-00:00:00.{nines}'|'-01:02:03.010203'|0"));
        add(&format!("DATETIME({fsp})"), &format!("0|'9999-12-31 23:59:59.{nines}'|'0001-02-31 01:02:03.010203'"));
        add(
            &format!("TIMESTAMP({fsp}) NULL"),
            &format!(
                "0|'1970-01-01 00:00:01'|'1970-01-01 00:00:00.4'|'2038-01-19 03:14:07.{nines}'|'2106-02-07 06:28:15'"
            ),
        );
    }
    let texts = "''|'Zoë 中 '|REPEAT('🎈', 300)";
    for charset in ["utf8mb4", "latin1", "gbk", "utf16", "utf32"] {
        for ty in ["CHAR(255)", "VARCHAR(64)", "TINYTEXT"] {
            add(&format!("{ty} CHARSET {charset}"), texts);
        }
    }
    add("CHAR(0)|CHAR(63)|CHAR(64)|VARCHAR(0)|TEXT|MEDIUMTEXT|LONGTEXT", texts);
    add(
        "BINARY(0)|BINARY(4)|BINARY(16)|BINARY(255)|VARBINARY(255)|VARBINARY(256)|TINYBLOB|BLOB|MEDIUMBLOB|LONGBLOB",
        "''|x'01020000'|x'00202020'|REPEAT(x'ff', 65536)",
    );
    let labels = |count| Vec::from_iter((0..count).map(|n| format!("'é{n}'"))).join(",");
    for count in [255, 256] {
        add(&format!("ENUM({})", labels(count)), &format!("0|1|{count}"));
    }
    for count in [8, 9, 32, 33, 64] {
        add(&format!("SET({})", labels(count)), "0|5|~0");
    }
    add(
        r"ENUM('it''s','a,\\b','ü?') CHARSET latin1|ENUM('','a','b') CHARSET binary|SET('a','ü') CHARSET utf16|SET('','a')|SET('a','')",
        "1|2|3",
    );
    add("GEOMETRY", "POINT(1, -2)|ST_GeomFromText('LINESTRING(0 0, 1 1)')");
    if flavor.has_json_type() {
        for expression in JSON.split('|') {
            add("JSON", &format!("JSON_ARRAY({expression})"));
        }
    }
    if flavor.is_mariadb() {
        add(
            "TEXT COMPRESSED|VARCHAR(254) COMPRESSED CHARSET latin1|VARCHAR(255) COMPRESSED CHARSET latin1|VARCHAR(64) COMPRESSED|BLOB COMPRESSED",
            texts,
        );
        add("JSON", "JSON_OBJECT('a', 1 / 3)");
        add("INET6", "'::'|'::ffff:1.2.3.0'|'2001:db8::'");
    }
    if flavor.version() >= (10, 11) {
        add("UUID", "'123e4567-e89b-12d3-a456-426655440000'|'ffffffff-ffff-4fff-bfff-ffffffffff00'");
        add("INET4", "'0.0.0.0'|'255.1.0.0'");
    }
    if matches!(flavor, Flavor::Mysql9 | Flavor::Mariadb118) {
        add("VECTOR(2)", "x'0000803f00000000'");
    }
    all
}
