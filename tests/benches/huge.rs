//! Measures the memory cost of one huge row on each code path: `cargo bench -p millstream-tests --bench huge`.
//!
//! The result is the growth of the engine's peak memory, as a multiple of the size of the row images. For a compressed
//! transaction, the decompressed size is used.

use millstream_tests::doris::SimOptions;
use millstream_tests::engine::Home;
use millstream_tests::rig::{PATIENCE, Rig};
use millstream_tests::server::{Server, ServerOptions};

const BYTES: u64 = 60 << 20;
const RANDOM: &str = "(SELECT v FROM seed.t)";

#[derive(Clone, Copy, PartialEq, Eq)]
enum Way {
    /// Streams the change into both an upsert and an append target.
    Both,
    /// Like `Both`, but with `format = "json"`.
    Json,
    Upsert,
    Lines,
    Snapshot,
    /// Writes the change to the JSON lines sink, after deferring it until a full table scan is complete.
    Waiting,
}

struct Case {
    name: &'static str,
    way: Way,
    column: &'static str,
    value: &'static str,
    /// Statements with `{}` for the value.
    change: &'static str,
    images: u64,
}

const INSERT: Case = Case {
    name: "",
    way: Way::Both,
    column: "LONGBLOB",
    value: RANDOM,
    change: "INSERT INTO t VALUES (2, 0, {})",
    images: 1,
};
const UPDATE: Case = Case { change: "UPDATE t SET v = REVERSE({})", images: 2, ..INSERT };
const DOCUMENT: Case = Case { column: "JSON", value: "JSON_ARRAY(1, REPEAT('\"x', 30 << 20))", ..INSERT };
const MINIMAL: Case =
    Case { way: Way::Upsert, change: "SET binlog_row_image = MINIMAL; UPDATE t SET v = REVERSE({})", ..INSERT };

const CASES: &[Case] = &[
    Case { name: "a blob", ..INSERT },
    Case { name: "a blob, updated", ..UPDATE },
    Case { name: "a text", column: "LONGTEXT", value: "REPEAT('a€', 15 << 20)", ..INSERT },
    Case { name: "a text that CSV cannot carry", column: "LONGTEXT", value: "REPEAT('abc\u{1}', 15 << 20)", ..INSERT },
    Case {
        name: "a text in UTF-16",
        column: "LONGTEXT CHARSET utf16",
        value: "REPEAT(CONVERT('中' USING utf16), 30 << 20)",
        ..INSERT
    },
    Case { name: "a JSON document", ..DOCUMENT },
    Case { name: "a JSON document, format json", way: Way::Json, ..DOCUMENT },
    Case {
        name: "a difference of a JSON document",
        change: "SET binlog_row_value_options = PARTIAL_JSON; UPDATE t SET v = JSON_SET(v, '$[0]', 2)",
        ..DOCUMENT
    },
    Case {
        name: "the same, of twelve million numbers",
        value: "CONCAT('[', REPEAT('1,', 12 << 20), '1]')",
        change: "SET binlog_row_value_options = PARTIAL_JSON; UPDATE t SET v = JSON_SET(v, '$[7]', 2)",
        ..DOCUMENT
    },
    Case {
        name: "a blob behind a row of 20 KB",
        change: "BEGIN; INSERT INTO t VALUES (3, 0, REPEAT('x', 20000)); INSERT INTO t VALUES (2, 0, {}); COMMIT",
        ..INSERT
    },
    Case {
        name: "random bytes in a compressed transaction",
        change: "SET binlog_transaction_compression = ON; INSERT INTO t VALUES (2, 0, {})",
        ..INSERT
    },
    Case { name: "a blob in a partial image", ..MINIMAL },
    Case {
        name: "the same behind a change of its key",
        change: "SET binlog_row_image = MINIMAL; BEGIN; UPDATE t SET n = 1; UPDATE t SET v = REVERSE({}); COMMIT",
        ..MINIMAL
    },
    Case { name: "a blob that waits for a read in one piece", way: Way::Waiting, ..INSERT },
    Case { name: "a blob as a change event of JSON", way: Way::Lines, ..UPDATE },
    Case { name: "a blob in a snapshot", way: Way::Snapshot, ..INSERT },
];

fn config(rig: &Rig, way: Way, database: &str) -> String {
    match way {
        Way::Upsert => {
            rig.config().replace("[[route]]\nmatch = \"*.*\"\nto = \"log_{db}.{table}\"\nmode = \"append\"\n", "")
        }
        Way::Lines | Way::Waiting => format!(
            "name = \"lines\"\n[source]\nurl = \"{}\"\ntables = [\"{database}.*\"]\n[sink]\ntype = \"jsonl\"\npath = \"lines\"\n\
             [state]\ndir = \"state\"\n",
            rig.source_url
        ),
        _ => rig.config(),
    }
}

fn measure(server: &Server, database: &str, case: &Case) -> f64 {
    let sql = |statements: &str| {
        server.sql(&format!("SET NAMES utf8mb4; USE {database}; {}", statements.replace("{}", case.value)))
    };
    server.sql(&format!("CREATE DATABASE {database}"));
    sql(&format!("CREATE TABLE t (id INT PRIMARY KEY, n INT, v {}); INSERT INTO t VALUES (1, 0, NULL)", case.column));
    let options = SimOptions { counting: true, ..SimOptions::default() };
    let mut rig = Rig::with(server, &[&format!("{database}.*")], options);
    let format = if case.way == Way::Json { "json" } else { "auto" };
    rig.sink = format!("string_limit = \"512MiB\"\nformat = \"{format}\"");
    let run = |rig: &Rig| {
        let output = rig.home.finish(Some(&config(rig, case.way, database)), &["run", "--until", "current"], PATIENCE);
        assert!(output.exit.success(), "{}: {}", case.name, output.stderr);
        output.peak_rss
    };
    let idle = run(&rig);
    let share = |peak: u64| {
        server.sql(&format!("DROP DATABASE {database}"));
        peak.saturating_sub(idle) as f64 / (case.images * BYTES) as f64
    };
    if case.way == Way::Waiting {
        sql(&format!(
            "GRANT LOCK TABLES ON {database}.* TO repl@'%'; ALTER TABLE t DROP PRIMARY KEY; {}",
            "INSERT INTO t SELECT * FROM t;".repeat(10)
        ));
        let (home, config) = (Home::new().unwrap(), config(&rig, case.way, database));
        let engine = home.spawn(Some(&format!("{config}[snapshot]\nrows_per_second = 1\n")), &["run"]).unwrap();
        home.wait_for_counter(&engine, "snapshot_rows", 1);
        sql(case.change);
        home.wait_for_counter(&engine, "changes", 1);
        let peak = engine.peak_rss();
        // The engine's scan holds a lock on the table.
        drop(engine);
        return share(peak);
    }
    if case.change.contains("UPDATE") {
        sql("UPDATE t SET v = {}");
        run(&rig);
    }
    sql(case.change);
    if case.way == Way::Snapshot {
        rig.begin_anew();
    }
    share(run(&rig))
}

fn main() {
    let server = Server::start(ServerOptions::new().flag("--innodb-buffer-pool-size=1G")).unwrap();
    server.sql(
        "CREATE DATABASE seed; CREATE TABLE seed.t (v LONGBLOB); SET group_concat_max_len = 1 << 26, cte_max_recursion_depth = 1 << 16;
         INSERT INTO seed.t WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 60 << 10)
         SELECT GROUP_CONCAT(RANDOM_BYTES(1024) SEPARATOR '') FROM n",
    );
    for (number, case) in CASES.iter().enumerate() {
        println!("{:44} {:.2}", case.name, measure(&server, &format!("huge{number}"), case));
    }
}
