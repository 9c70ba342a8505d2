//! Compares the filters and the output of `millstream binlog` with the vendors' tools, on generated histories.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use millstream_tests::engine::Home;
use millstream_tests::server::{self, Flavor, Server};
use serde_json::Value;

/// No name is part of another one, or of a statement about another table.
const TABLES: [&str; 3] = ["alpha", "beta", "gamma"];

/// `$t` is a table, `$u` another one, and `$n` a new number.
const STEPS: [&str; 16] = [
    "INSERT INTO $t VALUES ($n, 'user$n@example.com'), (4000000000 + $n, REPEAT('long $n ', 40))",
    "BEGIN; INSERT INTO $t VALUES ($n, 'Zoë $n'); SAVEPOINT p; INSERT INTO $u VALUES ($n, ''); COMMIT",
    "INSERT INTO $t VALUES ($n, 'old'); UPDATE $t SET mail = 'new $n' ORDER BY id DESC LIMIT 2",
    "INSERT INTO $t VALUES ($n, 'gone'); DELETE FROM $t ORDER BY id LIMIT 1",
    "XA START 'x$n'; INSERT INTO $t VALUES ($n, 'xa'); XA END 'x$n'; XA PREPARE 'x$n'; XA ROLLBACK 'x$n'",
    "XA START 'x$n'; INSERT INTO $t VALUES ($n, 'xa'); XA END 'x$n'; XA PREPARE 'x$n'; XA COMMIT 'x$n'",
    "CREATE INDEX k$n ON $t (id); ALTER TABLE $t DROP INDEX k$n",
    "ALTER TABLE $t ADD KEY k$n (id); DROP INDEX k$n ON $t",
    "ALTER TABLE $t COMMENT '$long'",
    "CREATE TABLE c$n (a INT UNSIGNED, CONSTRAINT f$n FOREIGN KEY (a) REFERENCES $t (id)); DROP TABLE c$n",
    "CREATE VIEW v$n AS SELECT a.id FROM $t a JOIN $u b",
    "CREATE TRIGGER g$n BEFORE DELETE ON $t FOR EACH ROW SET @a = 1",
    "RENAME TABLE $t TO r$n; RENAME TABLE r$n TO $t",
    "ANALYZE TABLE $t, $u",
    "TRUNCATE $t",
    "CREATE TABLE s$n LIKE $t",
];

/// An event as the vendor's tool prints it.
struct Listed {
    /// The rest of its header line, which begins with its type.
    header: String,
    /// The lines below the header: a statement and its settings, or rows.
    body: String,
    /// The table of a row event.
    table: Option<String>,
}

/// The events by their end offsets.
type Listing = BTreeMap<u64, Listed>;

/// Runs every step twice, in a random order and in a binlog file of its own. Returns that file's name.
fn write_history(server: &Server, db: &str, seed: u64) -> String {
    let tables = TABLES.map(|table| format!("CREATE TABLE {table} (id INT UNSIGNED PRIMARY KEY, mail VARCHAR(500));"));
    server.sql(&format!("CREATE DATABASE {db} CHARSET utf8mb4; USE {db}; {} FLUSH BINARY LOGS", tables.concat()));
    let (file, _) = server.position();

    let mut rng = fastrand::Rng::with_seed(seed);
    let mut steps = STEPS.repeat(2);
    rng.shuffle(&mut steps);
    let mut sessions = [(); 2].map(|()| server.session().unwrap());
    for (number, step) in steps.into_iter().enumerate() {
        let mut tables = TABLES;
        rng.shuffle(&mut tables);
        let step = step.replace("$t", tables[0]).replace("$u", tables[1]).replace("$n", &number.to_string());
        let step = step.replace("$long", &"x".repeat(300));
        sessions[rng.usize(..2)].sql(&format!("USE {db}; {step}")).unwrap_or_else(|error| panic!("{step}: {error}"));
    }
    server.sql("FLUSH BINARY LOGS");
    file
}

fn vendor_listing(server: &Server, file: &Path, options: &[String]) -> Listing {
    let mut command = server.mysqlbinlog();
    let output = command.args(["--base64-output=decode-rows", "-vv"]).args(options).arg(file).output().unwrap();
    assert!(output.status.success(), "{output:?}");

    let mut listing = Listing::new();
    let mut table_by_id = BTreeMap::new();
    for part in String::from_utf8_lossy(&output.stdout).split(" end_log_pos ").skip(1) {
        let (line, body) = part.split_once('\n').unwrap();
        let (place, header) = line.split_once('\t').unwrap();
        if let Some((table, id)) = header.split_once("` mapped to number ") {
            table_by_id.insert(id.split(' ').next().unwrap(), table.rsplit('`').next().unwrap());
        }
        let id = header.split_once(": table id ").and_then(|(_, rest)| rest.split(' ').next());
        let table = id.map(|id| table_by_id[id].to_owned());

        let end = place.split(' ').next().unwrap().parse().unwrap();
        listing.insert(end, Listed { header: header.trim().to_owned(), body: body.to_owned(), table });
    }
    listing
}

#[track_caller]
fn ends(listing: &Listing, is_wanted: impl Fn(&Listed) -> bool) -> BTreeSet<u64> {
    let ends = BTreeSet::from_iter(listing.iter().filter(|(_, event)| is_wanted(event)).map(|(end, _)| *end));
    assert!(!ends.is_empty(), "none of {:?}", Vec::from_iter(listing.values().map(|event| &event.header)));
    ends
}

struct Tool<'a> {
    home: Home,
    file: &'a Path,
}

impl Tool<'_> {
    fn output(&self, options: &[&str]) -> String {
        let args = [&["binlog", self.file.to_str().unwrap()], options].concat();
        let output = self.home.finish(None, &args, Duration::from_secs(120));
        assert_eq!((output.exit.code, output.stderr.as_str()), (0, ""), "{output:?}");
        output.stdout
    }

    fn events(&self, options: &[&str]) -> Vec<Value> {
        let output = self.output(&[options, &["--format", "json"]].concat());
        output.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
    }

    fn ends(&self, options: &[&str]) -> BTreeSet<u64> {
        self.events(options).iter().map(|event| event["end"].as_u64().unwrap()).collect()
    }
}

fn check_types(tool: &Tool<'_>, listing: &Listing) {
    for (name, prefixes) in [
        ("query", &["Query"][..]),
        ("gtid", &["GTID", "Anonymous_GTID"]),
        ("xid", &["Xid"]),
        ("table_map", &["Table_map"]),
        ("rows_query", &["Rows_query", "Annotate_rows"]),
        ("write_rows", &["Write_"]),
        ("update", &["Update_"]),
        ("delete", &["Delete_"]),
    ] {
        let expected = ends(listing, |event| prefixes.iter().any(|prefix| event.header.starts_with(prefix)));
        assert_eq!(tool.ends(&["--type", name]), expected, "--type {name}");
    }
}

fn check_table(tool: &Tool<'_>, listing: &Listing, db: &str, table: &str) {
    let has_line = |event: &Listed, starts: &[&str]| {
        event.header.starts_with("Query") && event.body.lines().any(|line| starts.iter().any(|it| line.starts_with(it)))
    };
    let is_concerned = |event: &Listed| {
        event.table.as_deref() == Some(table)
            || event.header.starts_with("Query") && event.body.contains(table)
            || has_line(event, &["XA COMMIT", "XA ROLLBACK"])
    };
    let gtids = ends(listing, |event| event.header.starts_with("GTID"));
    let gtid_of = |end: &u64| *gtids.range(..end).next_back().unwrap();
    let mut expected = ends(listing, is_concerned);
    let transactions = BTreeSet::from_iter(expected.iter().map(gtid_of));
    let savepoints = ends(listing, |event| has_line(event, &["SAVEPOINT"]));
    expected.extend(savepoints.iter().filter(|end| transactions.contains(&gtid_of(end))));
    let pattern = format!("{db}.{table}");

    let mut shown = tool.ends(&["--table", &pattern]);
    shown.retain(|end| listing[end].table.is_some() || listing[end].header.starts_with("Query"));
    shown.retain(|end| !has_line(&listing[end], &["BEGIN", "XA START", "XA END"]));
    assert_eq!(shown, expected, "--table {pattern}");

    // The type filter may hide the events through which the table filter has selected a transaction.
    assert_eq!(tool.ends(&["--table", &pattern, "--type", "gtid"]), transactions, "--table {pattern} --type gtid");
}

fn check_values(tool: &Tool<'_>, listing: &Listing) {
    for event in tool.events(&["--type", "query"]) {
        let header = &listing[&event["end"].as_u64().unwrap()].header;
        assert!(header.contains(&format!("thread_id={}\t", event["thread_id"])), "{header}: {event}");
    }

    let text = tool.output(&[]);
    let lines = listing.values().flat_map(|event| event.body.lines());
    let values = Vec::from_iter(lines.filter_map(|line| line.strip_prefix("###   @")?.split_once('=')));
    assert!(values.iter().any(|(_, value)| value.contains(" (4000000")));
    for (_, commented) in values {
        let value = commented.split(" /* ").next().unwrap();
        // MySQL's tool prints both readings even if the binlog has the sign.
        let unsigned = value.split_once(" (").map(|(_, unsigned)| unsigned.trim_end_matches(')'));
        let is_shown = |value: &str| ["=", "-> "].iter().any(|before| text.contains(&format!("{before}{value}")));
        assert!(is_shown(value) || unsigned.is_some_and(is_shown), "{value} is not in {text}");
    }
}

fn check_ranges(server: &Server, tool: &Tool<'_>, listing: &Listing) {
    let rows = |listing: &Listing| ends(listing, |event| event.table.is_some());
    let shown = |options: &[&str]| tool.ends(&[options, &["--type", "insert,update,delete"]].concat());
    let gtids = tool.events(&["--type", "gtid"]);
    let [first, last] = [gtids.len() / 8, gtids.len() - 5].map(|at| &gtids[at]);
    assert!(listing.contains_key(&first["pos"].as_u64().unwrap()));

    let [start, stop] = [first, last].map(|event| event["pos"].to_string());
    let options = [format!("--start-position={start}"), format!("--stop-position={stop}")];
    let expected = rows(&vendor_listing(server, tool.file, &options));
    assert_eq!(shown(&["--start-pos", &start, "--stop-pos", &stop]), expected);

    if !server.flavor().is_mariadb() {
        let [first, last] = [first, last].map(|event| event["gtid"].as_str().unwrap());
        let set = format!("{first}-{}", last.rsplit(':').next().unwrap());
        let expected = rows(&vendor_listing(server, tool.file, &[format!("--include-gtids={set}")]));
        assert_eq!(shown(&["--gtid", &set]), expected);
        assert_eq!(shown(&["--exclude-gtid", &set]), &rows(listing) - &expected);
    }
}

#[test]
fn the_filters_select_what_the_vendors_tool_shows() {
    for flavor in [server::mysql(), Flavor::Mariadb1011] {
        let Some(server) = server::lease_of(flavor) else { continue };
        let variable = if flavor.is_mariadb() { "log_bin_compress" } else { "binlog_rows_query_log_events" };
        server.sql(&format!("SET GLOBAL binlog_row_metadata = DEFAULT, GLOBAL {variable} = ON"));

        for seed in 1..=2 {
            let db = server::database();
            let file = server.data_dir().join(write_history(server, db, seed));
            let listing = vendor_listing(server, &file, &[]);
            let tool = Tool { home: Home::new().unwrap(), file: &file };

            check_types(&tool, &listing);
            for table in TABLES {
                check_table(&tool, &listing, db, table);
            }
            check_values(&tool, &listing);
            check_ranges(server, &tool, &listing);
        }
        server.sql(&format!("SET GLOBAL binlog_row_metadata = FULL, GLOBAL {variable} = OFF"));
    }
}
