//! The JSON Lines sink: its exact format, output to stdout and to a file, and crash safety of the file.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use millstream_tests::engine::{Engine, Home, Output, binary};
use millstream_tests::rig::PATIENCE;
use millstream_tests::server::{self, Server};
use millstream_tests::source::SourceTable;
use millstream_tests::workload::Workload;
use serde_json::{Value, json};

fn config(server: &Server, tables: &str, path: &str, snapshot: &str) -> String {
    format!(
        "name = \"lines\"\n[source]\nurl = \"{}\"\ntables = [\"{tables}\"]\n[snapshot]\n{snapshot}\n[sink]\n\
         type = \"jsonl\"\npath = \"{path}\"\nflush = {{ interval = \"100ms\" }}\n[state]\ndir = \"state\"\n",
        server.url("repl")
    )
}

fn run(home: &Home, config: &str) -> Output {
    let output = home.finish(Some(config), &["run", "--until", "current"], PATIENCE);
    assert!(output.exit.success(), "{}", output.stderr);
    output
}

fn parse(text: &str) -> Vec<Value> {
    text.lines().map(|line| serde_json::from_str(line).unwrap_or_else(|e| panic!("{e}: {line}"))).collect()
}

/// Parses JSON lines with fractional numbers as strings, because parsing them could change the last digit.
fn parse_exactly(text: &str) -> Vec<Value> {
    let mut quoted = String::new();
    for line in text.lines() {
        let (mut inside, mut escaped, mut number) = (false, false, String::new());
        for c in line.chars() {
            if !inside && (c.is_ascii_digit() || (!number.is_empty() && "+-.eE".contains(c)) || c == '-') {
                number.push(c);
                continue;
            }
            let fraction = number.contains(['.', 'e', 'E']);
            let quote = if fraction { "\"" } else { "" };
            quoted.push_str(&format!("{quote}{}{quote}", std::mem::take(&mut number)));
            quoted.push(c);
            inside ^= c == '"' && !escaped;
            escaped = inside && c == '\\' && !escaped;
        }
        quoted.push('\n');
    }
    parse(&quoted)
}

fn wait_for_lines(engine: &mut Engine, path: &Path, lines: usize) {
    engine.wait_until(&format!("{lines} lines"), || {
        std::fs::read_to_string(path).unwrap_or_default().lines().count() >= lines
    });
}

#[test(quick)]
fn each_operation_is_written_in_the_exact_format() {
    let Some(server) = server::lease() else { return };
    server.sql(
        "CREATE DATABASE jl_ops;
         CREATE TABLE jl_ops.t (id BIGINT UNSIGNED PRIMARY KEY, name VARCHAR(20), n INT, price DECIMAL(8,2), raw VARBINARY(8),
           doc JSON, at DATETIME(3), day DATE, t TIME(1), ok BIT(1), f DOUBLE, e ENUM('x','ü'), big BIGINT);
         INSERT INTO jl_ops.t VALUES (18446744073709551615, 'a\"b\\\\c\\nü😀', -1, 12.50, 0x00FF, '{\"k\": [1, 2.0]}',
           '2026-11-30 01:02:03.456', '2026-02-28', '-12:34:56.7', 1, 1.5, 'ü', -9223372036854775808)",
    );
    let home = Home::new().unwrap();
    let config = config(server, "jl_ops.t", "out.jsonl", "");
    let first = run(&home, &config);
    assert_eq!(first.stdout, "", "stdout is not the sink");
    let uuid = server.value("SELECT @@GLOBAL.server_uuid");
    let mut session = server.session().unwrap();
    let mut gtids = Vec::new();
    let mut change = |sql: &str| {
        session.sql(&format!("BEGIN; {sql}; COMMIT")).unwrap();
        let set = session.sql("SELECT REPLACE(@@GLOBAL.gtid_executed, '\\n', '')").unwrap()[0][0].clone();
        gtids.push(set.rsplit(['-', ':']).next().unwrap().to_owned());
    };
    change("INSERT INTO jl_ops.t (id, name) VALUES (1, 'one'), (2, NULL)");
    change("UPDATE jl_ops.t SET n = id + 1, name = 'changed' WHERE id < 3");
    change("UPDATE jl_ops.t SET id = 3 WHERE id = 2; DELETE FROM jl_ops.t WHERE id = 1");
    run(&home, &config);
    let text = std::fs::read_to_string(home.path().join("out.jsonl")).unwrap();

    // The order and formatting of the fields are fixed.
    let full = r#"{"id":"18446744073709551615","name":"a\"b\\c\nü😀","n":-1,"price":"12.50","raw":"00ff","doc":"{\"k\": [1, 2.0]}","at":"2026-11-30 01:02:03.456","day":"2026-02-28","t":"-12:34:56.7","ok":1,"f":1.5,"e":"ü","big":"-9223372036854775808"}"#;
    let read = text.lines().next().unwrap();
    let head = format!(
        r#"{{"op":"r","db":"jl_ops","table":"t","before":null,"after":{full},"source":{{"gtid":null,"file":"binlog."#
    );
    assert!(read.starts_with(&head), "{read}\n{head}");

    let lines = parse(&text);
    let row = |id: &str, name: Value, n: Value| {
        let mut row = json!({"id": id, "name": name, "n": n});
        for nothing in ["price", "raw", "doc", "at", "day", "t", "ok", "f", "e", "big"] {
            row[nothing] = Value::Null;
        }
        row
    };
    let (one, two) = (row("1", json!("one"), Value::Null), row("2", Value::Null, Value::Null));
    let (one2, two2) = (row("1", json!("changed"), json!(2)), row("2", json!("changed"), json!(3)));
    let three = row("3", json!("changed"), json!(3));
    let gtid = |n: usize| format!("{uuid}:{}", gtids[n]);
    let want = [
        ("c", 0, 0, Value::Null, one.clone()),
        ("c", 0, 1, Value::Null, two.clone()),
        ("u", 1, 0, one, one2.clone()),
        ("u", 1, 1, two, two2.clone()),
        // A key change is two operations.
        ("d", 2, 0, two2, Value::Null),
        ("c", 2, 1, Value::Null, three),
        ("d", 2, 2, one2, Value::Null),
    ];
    assert_eq!(lines.len(), want.len() + 1, "{text}");
    let mut last = 0u64;
    let mut position = 0;
    for (line, (op, transaction, row, before, after)) in lines[1..].iter().zip(want) {
        assert_eq!((line["op"].as_str(), &line["before"], &line["after"]), (Some(op), &before, &after), "{line}");
        assert_eq!((&line["db"], &line["table"]), (&json!("jl_ops"), &json!("t")));
        let source = &line["source"];
        assert_eq!(source["gtid"], gtid(transaction), "{line}");
        assert_eq!((&source["row"], &source["snapshot"]), (&json!(row), &json!(false)), "{line}");
        assert!(source["file"].as_str().unwrap().starts_with("binlog."), "{line}");
        assert!(source["pos"].as_u64().unwrap() >= position, "{line}");
        position = source["pos"].as_u64().unwrap();
        let age = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap().as_millis().cast_signed()
            - i128::from(source["ts_ms"].as_i64().unwrap());
        assert!((-1000..600_000).contains(&age), "{line}");
        let seq: u64 = line["seq"].as_str().unwrap().parse().unwrap();
        assert!(seq > last, "{line}");
        last = seq;
    }
    let source = &lines[0]["source"];
    assert_eq!((&source["gtid"], &source["ts_ms"], &source["snapshot"]), (&Value::Null, &Value::Null, &json!(true)));
}

/// Also covers rows that are deferred during a full table scan.
#[test]
fn huge_rows_stay_in_order() {
    let Some(server) = server::lease() else { return };
    for (database, key) in [("jl_huge", "PRIMARY KEY"), ("jl_huge_whole", "")] {
        server.sql(&format!(
            "CREATE DATABASE {database}; USE {database}; GRANT LOCK TABLES ON {database}.* TO repl@'%';
             CREATE TABLE t (id INT {key}, v LONGTEXT); INSERT INTO t VALUES (1, 'a'), (2, REPEAT('b\"', 2500000)), (3, 'c');
             INSERT INTO t WITH RECURSIVE r(n) AS (SELECT 100 UNION ALL SELECT n + 1 FROM r WHERE n < 999) SELECT n, '' FROM r"
        ));
        let (home, config) =
            (Home::new().unwrap(), config(server, &format!("{database}.*"), "out.jsonl", "workers = 1"));
        let change = || {
            server.sql(&format!(
                "USE {database}; INSERT INTO t VALUES (4, 'd'), (5, REPEAT('e', 5000000)), (6, 'f'); UPDATE t SET v = 'g' WHERE id <= 3"
            ))
        };
        if key.is_empty() {
            let mut engine = home.spawn(Some(&config.replace("workers = 1", "rows_per_second = 5")), &["run"]).unwrap();
            home.wait_for_counter(&engine, "snapshot_rows", 1);
            change();
            home.wait_for_counter(&engine, "changes", 6);
            assert!(home.finish(None, &["set", "-c", "millstream.toml", "rows_per_second=0"], PATIENCE).exit.success());
            engine.logs("every table is live");
            engine.sigterm().unwrap();
            assert!(engine.finish(PATIENCE).exit.success());
        } else {
            run(&home, &config);
            change();
            run(&home, &config);
        }
        let mut lines = parse(&std::fs::read_to_string(home.path().join("out.jsonl")).unwrap());
        assert!(lines.drain(3..903).all(|line| line["op"] == "r"));
        let told = |line: &Value| {
            let length = |image: &str| line[image]["v"].as_str().map_or(0, str::len);
            format!("{}{} {} {}", line["op"].as_str().unwrap(), line["after"]["id"], length("before"), length("after"))
        };
        // Without a key an update is a delete and an insert.
        let updates = if key.is_empty() {
            "dnull 1 0, c1 0 1, dnull 5000000 0, c2 0 1, dnull 1 0, c3 0 1"
        } else {
            "u1 1 1, u2 5000000 1, u3 1 1"
        };
        assert_eq!(
            lines.iter().map(told).collect::<Vec<_>>().join(", "),
            format!("r1 0 1, r2 0 5000000, r3 0 1, c4 0 1, c5 0 5000000, c6 0 1, {updates}")
        );
        let huge = "b\"".repeat(2_500_000);
        assert!(lines[1]["after"]["v"] == huge && lines.iter().any(|line| line["before"]["v"] == huge));
    }
}

#[test]
fn stdout_carries_nothing_but_lines() {
    let Some(server) = server::lease() else { return };
    server.sql(
        "CREATE DATABASE jl_out; CREATE TABLE jl_out.t (id INT PRIMARY KEY); INSERT INTO jl_out.t VALUES (1), (2), (3)",
    );
    let home = Home::new().unwrap();
    let config = config(server, "jl_out.*", "-", "");
    let output = home.finish(Some(&config), &["run", "--until", "current", "--json"], PATIENCE);
    assert!(output.exit.success(), "{}", output.stderr);
    // Chunks arrive in the order in which their readers finish.
    let mut ids: Vec<Option<i64>> = parse(&output.stdout).iter().map(|l| l["after"]["id"].as_i64()).collect();
    ids.sort_unstable();
    assert_eq!(ids, [Some(1), Some(2), Some(3)]);
    // The counts go to stderr: stdout is the sink.
    let counts: Value = serde_json::from_str(output.stderr.lines().last().unwrap()).unwrap();
    assert_eq!(counts["snapshot_rows"], 3);
    server.sql("DELETE FROM jl_out.t WHERE id = 2");
    let lines = parse(&run(&home, &config).stdout);
    assert_eq!(lines.len(), 1, "{lines:?}");
    assert_eq!((&lines[0]["op"], &lines[0]["before"]), (&json!("d"), &json!({"id": 2})));
}

#[test]
fn closed_stdout_pipe_ends_the_run_cleanly() {
    let Some(server) = server::lease() else { return };
    server.sql("CREATE DATABASE jl_pipe; CREATE TABLE jl_pipe.t (id INT PRIMARY KEY, pad VARCHAR(200))");
    let values: Vec<String> = (0..5000).map(|i| format!("({i}, REPEAT('x', 150))")).collect();
    server.sql(&format!("INSERT INTO jl_pipe.t VALUES {}", values.join(",")));
    let home = Home::new().unwrap();
    std::fs::write(home.path().join("millstream.toml"), config(server, "jl_pipe.*", "-", "")).unwrap();
    let mut command = Command::new(binary());
    command.args(["run", "-c", "millstream.toml"]).current_dir(home.path());
    let mut engine = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    // Reads a little and closes the pipe, as `head` does.
    let mut first = [0u8; 100];
    std::io::Read::read_exact(&mut engine.stdout.take().unwrap(), &mut first).unwrap();
    assert!(first.starts_with(b"{\"op\":\"r\",\"db\":\"jl_pipe\""));
    let deadline = Instant::now() + PATIENCE;
    let status = loop {
        if let Some(status) = engine.try_wait().unwrap() {
            break status;
        }
        if Instant::now() > deadline {
            engine.kill().unwrap();
            panic!("it still runs");
        }
        std::thread::sleep(Duration::from_millis(20));
    };
    let mut log = String::new();
    std::io::Read::read_to_string(&mut engine.stderr.take().unwrap(), &mut log).unwrap();
    assert!(status.code().is_some_and(|code| code <= 1), "{status}\n{log}");
    assert!(!log.contains("panicked") && log.contains("the reader closed the pipe"), "{log}");
}

/// Replays the lines of a table, and returns inconsistencies and differences from the source.
fn faults(lines: &[Value], source: &SourceTable, rows: &[Vec<Option<String>>]) -> Vec<String> {
    let mut faults = Vec::new();
    let mut state: BTreeMap<Vec<Option<String>>, Value> = BTreeMap::new();
    let mut seen = BTreeSet::new();
    let key = |row: &Value| source.key.iter().map(|i| plain(&row[&source.columns[*i].name])).collect::<Vec<_>>();
    for line in lines.iter().filter(|l| l["table"] == source.name.as_str()) {
        let at = &line["source"];
        if !at["gtid"].is_null() && !seen.insert((at["gtid"].to_string(), at["row"].to_string())) {
            faults.push(format!("twice: {line}"));
        }
        let (before, after) = (&line["before"], &line["after"]);
        let fits = match line["op"].as_str().unwrap() {
            "r" | "c" => state.insert(key(after), after.clone()).is_none(),
            "u" => key(before) == key(after) && state.insert(key(after), after.clone()).as_ref() == Some(before),
            "d" => state.remove(&key(before)).as_ref() == Some(before),
            other => panic!("{other}"),
        };
        if !fits {
            faults.push(format!("cannot be: {line}"));
        }
    }
    if state.len() != rows.len() {
        faults.push(format!("{} rows in the replay, {} in the source", state.len(), rows.len()));
    }
    for row in rows {
        let key: Vec<Option<String>> = source.key.iter().map(|i| row[*i].clone()).collect();
        let is_same = |there: &Value| {
            let mut columns = source.columns.iter().zip(row);
            columns.all(|(column, text)| plain(&there[&column.name]).map(|t| column.normal(t)) == *text)
        };
        if !state.get(&key).is_some_and(is_same) {
            faults.push(format!("not in the replay: {row:?}"));
        }
    }
    faults
}

fn plain(value: &Value) -> Option<String> {
    match value {
        Value::Null => None,
        Value::String(text) => Some(text.clone()),
        other => Some(other.to_string()),
    }
}

#[test]
fn a_file_is_exact_after_kills() {
    let Some(server) = server::lease() else { return };
    let endpoint = server.endpoint();
    let mut workload = Workload::new("jl_kill", 71, 2);
    workload.create(&endpoint).unwrap();
    workload.load(&endpoint, 900, &AtomicU64::new(0)).unwrap();
    let home = Home::new().unwrap();
    let config = config(server, "jl_kill.*", "out.jsonl", "chunk_rows = 50\nworkers = 2");
    let path = home.path().join("out.jsonl");
    // Build the binary first, or the writers would run for minutes.
    binary();
    let writers = workload.start(&endpoint, Some(100.0));
    let mut rng = fastrand::Rng::with_seed(8);
    let mut lines = 0;
    for _ in 0..8 {
        let mut engine = home.spawn(Some(&config), &["run"]).unwrap();
        // Wait for a new line, so that the kill hits an active run.
        wait_for_lines(&mut engine, &path, lines + 1);
        std::thread::sleep(Duration::from_millis(rng.u64(0..400)));
        engine.kill9().unwrap();
        lines = std::fs::read_to_string(&path).unwrap().lines().count();
    }
    writers.stop();
    run(&home, &config);
    let lines = parse_exactly(&std::fs::read_to_string(&path).unwrap());
    let mut last = 0u64;
    for line in &lines {
        let seq = line["seq"].as_str().unwrap().parse().unwrap();
        assert!(seq > last, "{line}");
        last = seq;
    }
    for table in Workload::TABLES {
        let source = SourceTable::describe(&endpoint, "jl_kill", table).unwrap();
        let found = faults(&lines, &source, &source.read(&endpoint).unwrap());
        assert!(found.is_empty(), "{table}: {} faults, such as {:#?}", found.len(), &found[..found.len().min(3)]);
    }
}

/// Adds, changes and removes rows of `bag` and `pages` until it is stopped.
fn write_on(server: &Server, database: &str) -> (Arc<AtomicBool>, JoinHandle<()>) {
    let stop = Arc::new(AtomicBool::new(false));
    let (stopped, endpoint, database) = (Arc::clone(&stop), server.endpoint(), database.to_owned());
    let thread = std::thread::spawn(move || {
        let mut session = endpoint.session().unwrap();
        session.sql(&format!("USE {database}")).unwrap();
        for n in (0..4000).cycle().take_while(|_| !stopped.load(Ordering::SeqCst)) {
            session
                .sql(&format!(
                    "INSERT INTO bag VALUES ({n}, 'w'), ({n}, 'w'); UPDATE bag SET a = a + 1 WHERE a = {0} LIMIT 1; DELETE FROM bag WHERE a = {1} LIMIT 1;
                     DELETE FROM pages WHERE a = {n}; INSERT INTO pages VALUES (CONCAT(LPAD({n}, 5, 0), 'new'), {n}, 'w');
                     DELETE FROM pages WHERE a = {1}; INSERT INTO keyed VALUES ()",
                    (n * 7) % 4000,
                    (n * 13) % 4000
                ))
                .unwrap();
            std::thread::sleep(Duration::from_millis(2));
        }
    });
    (stop, thread)
}

/// Lines cannot be retracted, so a scan's rows and deferred changes are written together. An interrupted scan writes
/// nothing.
#[test]
fn full_scan_is_written_only_when_complete() {
    if !millstream_tests::paths::has_proc() {
        return;
    }
    let Some(server) = server::lease() else { return };
    server.sql(
        "CREATE DATABASE jl_whole; USE jl_whole; SET cte_max_recursion_depth = 4000; GRANT LOCK TABLES ON jl_whole.* TO repl@'%';
         CREATE TABLE bag (a INT, pad TEXT); CREATE TABLE pages (k TEXT NOT NULL, a INT, pad TEXT, PRIMARY KEY (k(5)), INDEX (a));
         CREATE TABLE keyed (id INT AUTO_INCREMENT PRIMARY KEY);
         INSERT INTO bag WITH RECURSIVE r(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM r WHERE n < 4000) SELECT n DIV 2, REPEAT('x', 10000) FROM r;
         INSERT INTO pages WITH RECURSIVE r(n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM r WHERE n < 3999)
           SELECT CONCAT(LPAD(n, 5, 0), 'and more'), n, REPEAT('y', 10000) FROM r",
    );
    let home = Home::new().unwrap();
    let path = home.path().join("out.jsonl");
    let slow = format!("memory = \"16MiB\"\n{}", config(server, "jl_whole.*", "out.jsonl", "rows_per_second = 500"));
    let (stop, writer) = write_on(server, "jl_whole");
    for _ in 0..2 {
        let mut engine = home.spawn(Some(&slow), &["run"]).unwrap();
        engine.wait_for_log("both tables", PATIENCE, |log| log.matches("starting a full table scan").count() == 2);
        engine.kill9().unwrap();
        let there = std::fs::read_to_string(&path).unwrap();
        assert!(!there.contains("\"table\":\"bag\"") && !there.contains("\"table\":\"pages\""), "{}", engine.stderr());
    }
    let fast = slow.replace("rows_per_second = 500", "");
    let mut engine = home.spawn(Some(&fast), &["run"]).unwrap();
    engine.logs("every table is live");
    let peak = engine.peak_rss();
    println!("two tables of 40 MB: peak {} MiB", peak >> 20);
    assert!(peak < 72 << 20, "{} MiB of memory", peak >> 20);
    engine.kill9().unwrap();
    stop.store(true, Ordering::SeqCst);
    writer.join().unwrap();
    run(&home, &fast);
    let lines = parse(&std::fs::read_to_string(&path).unwrap());
    let endpoint = server.endpoint();
    for table in ["pages", "keyed"] {
        let source = SourceTable::describe(&endpoint, "jl_whole", table).unwrap();
        let found = faults(&lines, &source, &source.read(&endpoint).unwrap());
        assert!(found.is_empty(), "{table}: {} faults, such as {:#?}", found.len(), &found[..found.len().min(3)]);
    }
    // Replay the lines, counting the copies of each duplicate row.
    let mut bag: BTreeMap<String, i64> = BTreeMap::new();
    let mut changed = false;
    for line in lines.iter().filter(|line| line["table"] == "bag") {
        assert!(!(changed && line["op"] == "r"), "a row behind a change: {line}");
        changed |= line["op"] != "r";
        let (row, by) = if line["op"] == "d" { (&line["before"], -1) } else { (&line["after"], 1) };
        let count = bag.entry(format!("{}|{}", row["a"], row["pad"].as_str().unwrap())).or_default();
        *count += by;
        assert!(*count >= 0, "it was not there: {line}");
    }
    for row in SourceTable::describe(&endpoint, "jl_whole", "bag").unwrap().read(&endpoint).unwrap() {
        *bag.entry(format!("{}|{}", row[0].as_deref().unwrap(), row[1].as_deref().unwrap())).or_default() -= 1;
    }
    bag.retain(|_, count| *count != 0);
    assert!(bag.is_empty(), "{} rows are there another number of times than in the source", bag.len());
    assert!(changed, "no change came behind the rows");
}

/// Conformance: E8
/// Bug: 59
#[test]
fn partial_json_updates_are_written_as_full_documents() {
    let Some(server) = server::lease() else { return };
    server.sql(
        "CREATE DATABASE jl_diff; CREATE TABLE jl_diff.t (id INT PRIMARY KEY, doc JSON, n INT, other JSON);
         INSERT INTO jl_diff.t VALUES (1, JSON_OBJECT('a', 1, 'pad', REPEAT('p', 100), 'list', JSON_ARRAY(1, 2)), 0, '[]')",
    );
    let home = Home::new().unwrap();
    let config = config(server, "jl_diff.*", "out.jsonl", "");
    run(&home, &config);
    let mut session = server.session().unwrap();
    session.sql("SET SESSION binlog_row_value_options = 'PARTIAL_JSON', binlog_row_image = 'FULL'").unwrap();
    let mut expected = Vec::new();
    for change in [
        "doc = JSON_SET(doc, '$.a', 'two')",
        "doc = JSON_SET(doc, '$.\"b c\"', JSON_OBJECT('x', 1.5)), n = n + 1",
        "doc = JSON_REMOVE(doc, '$.list[0]'), id = 2",
        "doc = JSON_SET(doc, '$.list[last]', '\u{e9}'), other = JSON_ARRAY(1)",
    ] {
        session.sql(&format!("UPDATE jl_diff.t SET {change}")).unwrap();
        expected.push(session.sql("SELECT doc, other FROM jl_diff.t").unwrap().remove(0));
    }
    run(&home, &config);
    let lines = parse(&std::fs::read_to_string(home.path().join("out.jsonl")).unwrap());
    let after =
        |line: &Value| vec![&line["after"]["doc"], &line["after"]["other"]].into_iter().cloned().collect::<Vec<_>>();
    let ours: Vec<_> = lines[1..].iter().filter(|line| !line["after"].is_null()).map(after).collect();
    let expected: Vec<_> =
        expected.into_iter().map(|row| row.into_iter().map(Value::from).collect::<Vec<_>>()).collect();
    assert_eq!(ours, expected);
}

#[test]
fn foreign_output_file_is_not_modified() {
    let Some(server) = server::lease() else { return };
    server
        .sql("CREATE DATABASE jl_file; CREATE TABLE jl_file.t (id INT PRIMARY KEY); INSERT INTO jl_file.t VALUES (1)");
    let home = Home::new().unwrap();
    let config = config(server, "jl_file.*", "out.jsonl", "");
    let path = home.path().join("out.jsonl");
    std::fs::write(&path, "somebody's\n").unwrap();
    for _ in 0..2 {
        let output = home.finish(Some(&config), &["run", "--until", "current"], PATIENCE);
        assert_eq!(output.exit.code, 2, "{}", output.stderr);
        assert!(
            output.stderr.contains("out.jsonl is not empty. Remove it, or set sink.path to a different file"),
            "{}",
            output.stderr
        );
        assert_eq!(std::fs::read_to_string(&path).unwrap(), "somebody's\n");
    }
    std::fs::remove_file(&path).unwrap();
    run(&home, &config);
    assert_eq!(parse(&std::fs::read_to_string(&path).unwrap()).len(), 1);
    // Lines that were removed from the file cannot be regenerated.
    server.sql("INSERT INTO jl_file.t VALUES (2)");
    std::fs::write(&path, "").unwrap();
    let output = home.finish(Some(&config), &["run", "--until", "current"], PATIENCE);
    assert_eq!(output.exit.code, 3, "{}", output.stderr);
    assert!(output.stderr.contains("Restore the file, or resync all tables"), "{}", output.stderr);

    // The suggested resync works only for all tables together.
    let output = home.finish(Some(&config), &["resync", "--truncate", "jl_file.t"], PATIENCE);
    assert!(output.exit.code == 2 && output.stderr.contains("--all --truncate"), "{}", output.stderr);
    let ops = || {
        let lines = parse(&std::fs::read_to_string(&path).unwrap());
        lines.iter().map(|line| line["op"].as_str().unwrap()).collect::<String>()
    };
    for (change, first, then) in
        [("DELETE FROM jl_file.t WHERE id = 1", "rr", "rrd"), ("INSERT INTO jl_file.t VALUES (3)", "r", "rc")]
    {
        let output = home.finish(Some(&config), &["resync", "--all", "--truncate"], PATIENCE);
        assert!(output.exit.success(), "{}", output.stderr);
        run(&home, &config);
        assert_eq!(ops(), first);
        server.sql(change);
        run(&home, &config);
        assert_eq!(ops(), then);
    }
}

/// An old copy of the state truncates the file to its stored length, unless the file was recreated since.
#[test]
fn old_state_truncates_only_its_own_output_file() {
    let Some(server) = server::lease() else { return };
    server.sql(
        "CREATE DATABASE jl_copy; CREATE TABLE jl_copy.t (id INT PRIMARY KEY); INSERT INTO jl_copy.t VALUES (1), (2)",
    );
    let home = Home::new().unwrap();
    // The chunks of several readers come in any order.
    let config = config(server, "jl_copy.*", "out.jsonl", "workers = 1");
    let run = |args: &[&str]| home.finish(Some(&config), args, PATIENCE);
    let path = |name: &str| home.path().join(name);
    let copy = |from: &str, to: &str| {
        std::fs::remove_dir_all(path(to)).ok();
        assert!(Command::new("cp").arg("-a").args([path(from), path(to)]).status().unwrap().success());
    };
    let ids = || {
        let text = std::fs::read_to_string(path("out.jsonl")).unwrap();
        let id = |line: &str| serde_json::from_str::<Value>(line).unwrap()["after"]["id"].as_i64().unwrap();
        text.lines().map(id).collect::<Vec<_>>()
    };
    assert!(run(&["run", "--until", "current"]).exit.success());
    copy("state", "old");
    server.sql("INSERT INTO jl_copy.t VALUES (3)");
    assert!(run(&["run", "--until", "current"]).exit.success());
    copy("old", "state");
    server.sql("INSERT INTO jl_copy.t VALUES (4)");
    assert!(run(&["run", "--until", "current"]).exit.success());
    assert_eq!(ids(), [1, 2, 3, 4]);
    copy("old", "state");
    assert!(run(&["resync", "--all", "--truncate"]).exit.success());
    assert!(run(&["run", "--until", "current"]).exit.success());
    copy("old", "state");
    let output = run(&["run", "--until", "current"]);
    assert!(
        !output.exit.success() && output.stderr.contains("was rewritten after this state was saved"),
        "{}",
        output.stderr
    );
    assert_eq!(ids(), [1, 2, 3, 4]);
}
