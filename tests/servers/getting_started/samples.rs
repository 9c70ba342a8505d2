//! Runs the `console` blocks of the manual, and compares the output with what they show.
//!
//! `$ millstream`, `mysql>` and `doris>` start a command. Numbers and IDs may differ, and `...` stands for omitted lines,
//! or for the rest of a line.

use millstream_tests::engine::Engine;
use millstream_tests::paths::repo_root;
use millstream_tests::rig::{PATIENCE, Rig};
use millstream_tests::{server, wait};

const SHOP: &str = "CREATE DATABASE shop; USE shop;
    CREATE TABLE customers (id INT PRIMARY KEY, name VARCHAR(50));
    CREATE TABLE orders (id INT PRIMARY KEY, customer INT, status VARCHAR(10));
    INSERT INTO customers WITH RECURSIVE n (id) AS (SELECT 1 UNION ALL SELECT id + 1 FROM n WHERE id < 500)
        SELECT id, CONCAT('customer ', id) FROM n;
    INSERT INTO orders SELECT a.id * 10 - 10 + b.id, a.id, 'new' FROM customers a, customers b WHERE b.id <= 10;
    ANALYZE TABLE customers, orders";

fn blocks(pages: &[&str], language: &str) -> Vec<String> {
    let text = String::from_iter(pages.iter().map(|page| std::fs::read_to_string(repo_root().join(page)).unwrap()));
    text.split(&format!("```{language}\n")).skip(1).map(|rest| rest.split_once("```").unwrap().0.to_owned()).collect()
}

/// The words of a line, without the numbers and IDs, and without the units that depend on them.
fn words(line: &str) -> Vec<&str> {
    let varies =
        |word: &str| word.contains(|c: char| c.is_ascii_digit()) || ["", "ms", "s", "min", "B", "KiB"].contains(&word);
    line.split([' ', '=', ',', ';']).filter(|word| !varies(word)).collect()
}

fn matches(shown: &[&str], printed: &[&str]) -> bool {
    match (shown, printed) {
        (["...", rest @ ..], _) => (0..=printed.len()).any(|omitted| matches(rest, &printed[omitted..])),
        ([line, shown @ ..], [actual, printed @ ..]) => {
            let is_same = match line.strip_suffix("...") {
                Some(start) => words(actual).starts_with(&words(start)),
                None => words(actual) == words(line),
            };
            is_same && matches(shown, printed)
        }
        _ => shown.is_empty() && printed.is_empty(),
    }
}

fn run_samples(pages: &[&str]) {
    let Some(server) = server::lease() else { return };
    let Some(mut rig) = Rig::simulated(server, &["shop.*"]) else { return };
    rig.home = rig.home.env("MYSQL_PASSWORD", "a password").env("DORIS_PASSWORD", "a password");
    let users = blocks(&["docs/getting-started.md"], "sql");
    server.sql(&format!("SET GLOBAL sync_binlog = 1; {SHOP}; {}", users[0].trim().trim_end_matches(';')));
    users[1].lines().for_each(|statement| drop(rig.sql(statement.trim_end_matches(';')).unwrap()));
    let doris = format!("{} --sql {}", rig.cluster.fe_url.trim_start_matches("http://"), rig.cluster.sql_addr);

    let samples = blocks(pages, "console").concat();
    let lines = Vec::from_iter(samples.lines().filter(|line| !line.is_empty()));
    let is_command = |line: &str| ["$ ", "mysql> ", "doris> "].iter().any(|prompt| line.starts_with(prompt));
    let (mut running, mut wrong) = (None::<Engine>, Vec::new());
    for sample in lines.chunk_by(|_, next| !is_command(next)) {
        let command = sample[0].replace(":3306", &format!(":{}", server.port())).replace("127.0.0.1:8030", &doris);
        let (prompt, command) = command.trim_end_matches(';').split_once(' ').unwrap();
        let args = Vec::from_iter(command.split(' ').skip(1));
        let mut output = || match prompt {
            "mysql>" => server.sql(command).concat().concat(),
            "doris>" => {
                let (columns, rows) = rig.sql(command).unwrap();
                let rows = rows.into_iter().map(|row| Vec::from_iter(row.into_iter().flatten()).join(" ") + "\n");
                format!("{}\n{}", columns.join(" "), String::from_iter(rows))
            }
            _ if args == ["run"] => running.get_or_insert_with(|| rig.home.spawn(None, &args).unwrap()).stderr(),
            _ => rig.home.finish(None, &args, PATIENCE).text(),
        };
        let mut printed = String::new();
        let mut is_true = || {
            printed = output();
            let mut lines = Vec::from_iter(printed.lines().filter(|line| !line.is_empty()));
            // `verify` reports its progress only on a slow machine.
            lines.retain(|line| !(line.contains(" %   ") && line.contains(" differ")));
            // This warning and its fix depend on the machine.
            if let Some(at) = lines.iter().position(|line| line.starts_with("warning  the disk of the state")) {
                lines.drain(at..at + 2);
            }
            matches(&sample[1..], &lines)
        };
        let takes_time = ["millstream run", "millstream status", "SELECT"].iter().any(|it| command.starts_with(it));
        if !(if takes_time { wait::within(PATIENCE, is_true) } else { is_true() }) {
            wrong.push(format!("{}\n{printed}", sample[0]));
        }
    }
    assert!(wrong.is_empty(), "{pages:?} do not show this output:\n{}", wrong.join("\n"));
    assert!(running.is_some(), "{pages:?} show no run");
}

#[test]
fn readme_shows_real_output() {
    run_samples(&["README.md"]);
}

#[test]
fn manual_shows_real_output() {
    // Each page continues with the pipeline that the previous one has left.
    run_samples(&[
        "docs/getting-started.md",
        "docs/on-call.md",
        "docs/verify.md",
        "docs/schema-changes.md",
        "docs/operations.md",
        "docs/tasks.md",
    ]);
}

#[test]
fn only_numbers_and_marked_omissions_may_differ() {
    let printed = ["lag 2 s, backlog 0 B", "other", "tables 2 live"];
    assert!(matches(&["lag 30 ms, ...", "...", "tables  3 live"], &printed));
    for shown in [&["lag ...", "tables 2 live"][..], &["...", "tables 2 delayed"], &["lag 2 s", "..."], &["lag ..."]] {
        assert!(!matches(shown, &printed), "{shown:?}");
    }
}
