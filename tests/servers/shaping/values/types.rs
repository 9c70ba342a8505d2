//! Tests of the `types` setting.

use millstream_tests::rig::{Rig, assert_says, plain, report, rigs};
use millstream_tests::server;

use super::{lose_and_repair, rows, verify};

#[test]
fn mapped_types_handle_their_boundary_values() {
    let Some(server) = server::lease() else { return };
    let row = |id: &str| format!("(X'{id}', 9223372036854775807, JSON_OBJECT(REPEAT('n', 255), 1))");
    let tables = format!(
        "CREATE TABLE t (id BINARY(16) PRIMARY KEY, n BIGINT UNSIGNED, doc JSON); INSERT INTO t VALUES {};
         CREATE TABLE wide (n BIGINT UNSIGNED PRIMARY KEY, doc JSON); INSERT INTO wide VALUES (18446744073709551615, '[1]'); {}",
        row("00112233445566778899aabbccdd0000"),
        plain(&["other"])
    );
    let Some(mut rig) = Rig::create(server, "val_types", &tables) else { return };
    rig.fails_on_bad_values = true;
    rig.sink = r#"types = { json = "json", "bigint unsigned" = "bigint", "binary(16)" = "uuid" }"#.to_owned();
    rig.top = "[[table]]\nmatch = \"val_types.wide\"\n".to_owned()
        + r#"types = { json = "variant", "bigint unsigned" = "decimal(20,0)" }"#;
    let created = ["`id` VARCHAR(36)", "`n` BIGINT", "`doc` JSON", "`n` DECIMAL(20,0)", "`doc` VARIANT"];
    assert_says(&rig.succeeds(&["check", "--ddl"]).stdout, &created);
    rig.run_well();
    rig.source_sql(&format!(
        "INSERT INTO t VALUES {}; ALTER TABLE wide ADD more JSON",
        row("ff000000000000000000000000000000")
    ));
    rig.run_well();
    let rest = format!("9223372036854775807|{{\"{}\": 1}}", "n".repeat(255));
    let ids = ["00112233-4455-6677-8899-aabbccdd0000", "ff000000-0000-0000-0000-000000000000"];
    assert_eq!(rows(&rig, "t"), ids.map(|id| format!("{id}|{rest}")));
    assert_eq!(rows(&rig, "wide"), ["18446744073709551615|[1]|NULL"]);
    assert_says(&verify(&rig), &["doc"]);
    lose_and_repair(&rig, "t", "n > 0");

    rig.source_sql("UPDATE t SET n = n + 1; UPDATE wide SET doc = JSON_OBJECT(REPEAT('n', 256), 1)");
    let output = rig.run();
    assert_says(&output.stderr, &["column `n`: the value is outside 0 to 9223372036854775807", "more than 255 bytes"]);
    assert_eq!(report(&output)["quarantined"].as_array().unwrap().len(), 4);
}

#[test]
fn a_route_maps_tinyint_1_to_boolean_and_a_2_is_refused() {
    let tables = "CREATE TABLE t (id INT PRIMARY KEY, n TINYINT, a TINYINT(1), u TINYINT(1) UNSIGNED, b BOOL NOT NULL);
        INSERT INTO t VALUES (1, 7, 1, 200, 0); CREATE TABLE other (id INT PRIMARY KEY)";
    for mut rig in rigs("val_bool", tables) {
        rig.fails_on_bad_values = true;
        rig.appends = false;
        rig.top = "[[route]]\nmatch = \"val_bool.t\"\nto = \"up_val_bool.flags\"\ntypes.\"tinyint(1)\" = \"boolean\""
            .to_owned();
        let booleans = |table| {
            let schema = rig.sim().schema(&rig.up, table).unwrap();
            let all = schema.visible().filter(|column| format!("{:?}", column.ty) == "Boolean");
            all.map(|column| column.name.clone()).collect::<Vec<_>>().join(" ")
        };
        assert_says(&rig.succeeds(&["check"]).stdout, &["a BOOLEAN: copy of a"]);
        rig.run_well();
        assert_eq!([booleans("flags"), booleans("t")], ["a b", ""]);
        rig.source_sql(
            "ALTER TABLE t DROP n, CHANGE a active TINYINT(1), ADD c BOOLEAN DEFAULT TRUE, ADD d TINYINT(2);
             INSERT INTO t VALUES (2, NULL, 3, 1, 0, 9)",
        );
        verify(&rig);
        assert_eq!(booleans("flags"), "active b c");
        assert_eq!(rows(&rig, "flags"), ["1|1|200|0|1|NULL", "2|NULL|3|1|0|9"]);

        // Only the display width changes.
        rig.source_sql("ALTER TABLE t MODIFY b TINYINT NOT NULL; UPDATE t SET b = 5");
        verify(&rig);
        assert_eq!(booleans("flags"), "active c");
        lose_and_repair(&rig, "flags", "id = 1");

        rig.source_sql("UPDATE t SET c = 2 WHERE id = 2");
        let output = rig.run();
        assert_says(&output.stderr, &["column `c`: the value is outside 0 to 1"]);
        assert_eq!(report(&output)["quarantined"].as_array().unwrap().len(), 1);
        assert_eq!(rig.differences("t"), [""; 0]);
    }
}

#[test]
fn a_wide_decimal_is_a_rounded_number_or_a_bad_value() {
    let tables = "CREATE TABLE t (id INT PRIMARY KEY, price DECIMAL(65,30));
        INSERT INTO t VALUES (1, 9.5), (2, 1000000000000000000);
        CREATE TABLE bag (price DECIMAL(65,30)); INSERT INTO bag VALUES (2.5), (0.000000000000000000001), (7)";
    for rig in rigs(server::database(), tables) {
        rig.source_sql("GRANT LOCK TABLES ON $db.* TO repl");
        assert_says(&rig.expect("check --ddl", 0, "values   rounded to 20 decimals"), &["`price` DECIMAL(38,20)"]);
        rig.run().expect(1, &["has NULL in column price"]);
        rig.expect("accept $db.t.price", 0, "");
        assert_says(&rig.query("SHOW CREATE TABLE up_$db.t").concat(), &["rounded to 20 decimals"]);

        rig.source_sql(
            "INSERT INTO t VALUES (3, 100), (4, -999999999999999999.99999999999999999999), (5, 0.000000000000000000005);
             ALTER TABLE t ADD tax DECIMAL(65,30) NOT NULL DEFAULT 0.25; DELETE FROM bag WHERE price < 3",
        );
        verify(&rig);
        let tax = "0.25000000000000000000";
        let prices = [
            "1|9.50000000000000000000",
            "2|NULL",
            "3|100.00000000000000000000",
            "4|-999999999999999999.99999999999999999999",
            "5|0.00000000000000000001",
        ];
        assert_eq!(rows(&rig, "t"), prices.map(|price| format!("{price}|{tax}")));
        assert_eq!(rig.query("SELECT MAX(price) FROM up_$db.t"), ["100.00000000000000000000"]);
        assert_eq!(rig.query("SELECT price FROM up_$db.bag"), ["7.00000000000000000000"]);

        let recorded = rig.query("SELECT row_key, reason FROM up_$db.ms_errors WHERE target_table = 't'");
        assert_eq!(recorded, ["id=2 out_of_range"]);
        lose_and_repair(&rig, "t", "id > 1");
    }
}

#[test]
fn a_numeric_cast_is_no_mask() {
    let tables = "CREATE TABLE t (id INT PRIMARY KEY, price DECIMAL(65,30)); INSERT INTO t VALUES (1, 9.5)";
    let setting = |expression| format!("[[table]]\nmatch = \"$db.t\"\ncolumns.price = \"{expression}\"");
    for mut rig in rigs(server::database(), tables) {
        rig.run_well();
        rig.tail = setting("cast(price as decimal(38,2))");
        assert!(!rig.succeeds(&["check"]).stdout.contains("clear text"));
        rig.source_sql("INSERT INTO t VALUES (2, 0.125)");
        verify(&rig);
        assert_eq!(rows(&rig, "t"), ["1|9.50", "2|0.13"]);
        assert_eq!(rig.history("t"), "r1 t c2 r1 r2");
        assert!(!rig.status_text().contains("clear text"));

        // A mask that replaces the cast hides values that the history has.
        rig.tail = setting("cast(price * 0 as decimal(38,2))");
        assert_says(&rig.run().stderr, &["its history has column `price` in clear text"]);
    }
}

#[test]
fn spatial_values_are_well_known_text() {
    let shapes = [
        "POINT(116.397128 -39.9)",
        "LINESTRING(0 0,1 1.5)",
        "POLYGON((0 0,9 0,9 9,0 0),(5 1,6 1,6 2,5 1))",
        "MULTIPOINT((1 2),(3 4))",
        "MULTILINESTRING((0 0,1 1),(2 2,3 3))",
        "MULTIPOLYGON(((0 0,1 0,1 1,0 0)))",
        "GEOMETRYCOLLECTION(POINT(1 2),LINESTRING(0 0,1 1))",
    ];
    let insert = |first: usize| {
        let row = |(id, shape): (usize, &str)| {
            format!("({id}, ST_GeomFromText('{}'))", shape.replace("((1 2),(3 4))", "(1 2,3 4)"))
        };
        format!("INSERT INTO t VALUES {}", Vec::from_iter((first..).zip(shapes).map(row)).join(", "))
    };
    let tables = format!("CREATE TABLE t (id INT PRIMARY KEY, g GEOMETRY); {}", insert(10));
    for mut rig in rigs(server::database(), &tables) {
        rig.sink = "types.geometry = \"wkt\"".to_owned();
        rig.run_well();
        rig.source_sql(&insert(17));
        verify(&rig);
        let expected = Vec::from_iter((10..24).zip(shapes.iter().cycle()).map(|(id, shape)| format!("{id}|{shape}")));
        assert_eq!(rows(&rig, "t"), expected);
        lose_and_repair(&rig, "t", "id > 15");

        // MySQL's text has the latitude first, and Doris expects the longitude first.
        if !rig.server.flavor().is_mariadb() {
            rig.source_sql("INSERT INTO t VALUES (99, ST_GeomFromText('POINT(39.9 116.4)', 4326))");
            rig.run_well();
            assert_eq!(rig.query("SELECT g FROM up_$db.t WHERE id = 99"), ["POINT(116.4 39.9)"]);
        }
    }
}
