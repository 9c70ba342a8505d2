//! Tables that are created and altered while millstream is stopped, so that their first definition is predicted. Each one
//! has a twin whose definition comes from the catalog.

use millstream_test_runner::is_long;
use millstream_tests::rig::{Rig, report};
use millstream_tests::server::{self, Flavor};

use super::source::Source;
use super::{difference, setting};

/// Keys, constraints and options, in the spellings of people, frameworks and dumps.
const DEFINITIONS: &[&str] = &[
    "(id SERIAL, v TEXT)",
    "(id INT KEY, b BOOL, n NUMERIC, r REAL, c NATIONAL CHAR(3), l LONG VARCHAR)",
    "(a INT, b CHAR(2), v INT, PRIMARY KEY USING BTREE (B, a DESC))",
    "(a INT NOT NULL, b INT NOT NULL, UNIQUE z (a), UNIQUE y (b))",
    "(a INT, b INT NOT NULL, UNIQUE (a), CONSTRAINT named UNIQUE KEY (b))",
    "(a INT UNIQUE, v VARCHAR(9))",
    "(v VARCHAR(40) NOT NULL, PRIMARY KEY (v(8)))",
    "(id INT PRIMARY KEY, v VARCHAR(9), FULLTEXT (v), KEY (v), CHECK (id > 0)) COMMENT 'a, (b'",
    "(id INT PRIMARY KEY, v VARCHAR(9), w VARCHAR(9) BINARY, t TINYTEXT) DEFAULT CHARSET=latin1 COLLATE=latin1_german2_ci",
    "(id INT PRIMARY KEY, v VARCHAR(9), t TEXT(70000), e ENUM('a ', 'b''c')) CHARACTER SET = utf8mb4, ROW_FORMAT=COMPACT",
    "(id INT PRIMARY KEY, v VARCHAR(9)) CHARSET binary",
    "(id INT PRIMARY KEY, a TIMESTAMP, b TIMESTAMP NULL, c DATETIME(3) DEFAULT CURRENT_TIMESTAMP(3))",
    "(id INT PRIMARY KEY, z INT(5) ZEROFILL, f FLOAT(30), d DOUBLE(8, 2) UNSIGNED, y YEAR, b BIT)",
    "(`id` bigint(20) unsigned NOT NULL AUTO_INCREMENT, `a b` int DEFAULT '0', PRIMARY KEY (`id`)) AUTO_INCREMENT=7",
    "(id INT PRIMARY KEY, p INT, CONSTRAINT FOREIGN KEY (p) REFERENCES first (id))",
    "(id INT PRIMARY KEY) /*!50100 PARTITION BY RANGE (id) (PARTITION p VALUES LESS THAN MAXVALUE) */",
];

fn definition(rig: &Rig, table: &str) -> Result<Vec<Vec<Option<String>>>, String> {
    rig.sim().sql(&format!("DESC {}.{table}", rig.up))
}

fn compare(flavor: Flavor) {
    let Some(server) = server::lease_of(flavor) else { return };
    let Some(mut rig) = Rig::create(server, "predicted", "CREATE TABLE first (id INT PRIMARY KEY)") else { return };
    rig.appends = false;
    rig.run_well();

    let mut source = Source::open(server, rig.database, setting("SEED").unwrap_or(1) * 1000 + flavor as u64);
    let random = Vec::from_iter((0..if is_long() { 100 } else { 10 }).map(|n| source.create(format!("r{n}"))));
    let mut names = Vec::from_iter(random.iter().map(|table| table.name.clone()));
    for (n, definition) in DEFINITIONS.iter().enumerate() {
        // A TRUNCATE counts as a change, like a row.
        rig.source_sql(&format!("CREATE TABLE d{n} {definition}; TRUNCATE d{n}"));
        names.push(format!("d{n}"));
    }
    for name in &names {
        rig.source_sql(&format!(
            "SET sql_mode = ''; ALTER TABLE {name} ADD last INT; CREATE TABLE twin_{name} LIKE {name}"
        ));
    }

    let output = rig.run();
    let mut faults = Vec::new();
    for name in &names {
        let [predicted, read] = [name.clone(), format!("twin_{name}")].map(|table| definition(&rig, &table).ok());
        if predicted != read {
            faults.push(format!("{name} is {predicted:?}\nthe catalog gives {read:?}"));
        }
    }
    for table in random.iter().filter(|table| definition(&rig, &format!("twin_{}", table.name)).is_ok()) {
        let fault = difference(&rig, table, &source.read(table, "TRUE"));
        faults.extend(fault.map(|fault| format!("{}: {fault}\n{}", table.name, table.trace[0])));
    }

    let unknown = output.stderr.matches("this new table cannot be read from the binlog").count();
    println!(
        "{flavor}: {} definitions, {unknown} not predicted, {} rows read",
        names.len(),
        report(&output)["snapshot_rows"]
    );
    assert!(faults.is_empty(), "{}\n{}", faults.join("\n"), output.stderr);
    assert!(unknown < names.len() / 4, "{}", output.stderr);
}

#[test]
fn predicted_definitions_equal_those_of_the_catalog() {
    Flavor::selected().for_each(compare);
}
