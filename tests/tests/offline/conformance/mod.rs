//! docs/internals/conformance.md, docs/internals/doris-conformance.md and docs/internals/bugs.md are made from the marks above tests, and are never stale.
//!
//! Every line of the matrix (`lines.rs`) and every row of the catalogue of bugs (`bugs.rs`) has a test that names it, or a
//! reason. `MILLSTREAM_BLESS=1` writes the pages anew.

mod bugs;
mod doris;
mod lines;
mod marks;

use std::collections::BTreeSet;
use std::fmt::Write;
use std::fs;
use std::path::{Path, PathBuf};

use crate::conformance::bugs::BUGS;
use crate::conformance::doris::CHECKS;
use crate::conformance::lines::{LINES, Reason};
use crate::conformance::marks::Mark;

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("tests is a folder of the repository").to_path_buf()
}

/// `file.rs` test, test; other.rs: test.
fn tests_of<'a>(marks: impl Iterator<Item = &'a Mark>) -> String {
    let mut text = String::new();
    let mut last = "";
    for mark in marks {
        if mark.file == last {
            write!(text, ", {}", mark.test).unwrap();
        } else {
            let separator = if text.is_empty() { "" } else { "; " };
            write!(text, "{separator}`{}`: {}", mark.file, mark.test).unwrap();
            last = &mark.file;
        }
    }
    text
}

fn reason<'a>(reasons: &'a [Reason], id: &str) -> Option<&'a str> {
    reasons.iter().find(|reason| reason.id == id).map(|reason| reason.why)
}

/// A cell: the tests, then what is not done.
fn cell(tests: &str, why: Option<&str>) -> Option<String> {
    match (tests.is_empty(), why) {
        (true, None) => None,
        (true, Some(why)) => Some(format!("**not done**: {why}")),
        (false, None) => Some(tests.to_owned()),
        (false, Some(why)) => Some(format!("{tests}. Not done: {why}")),
    }
}

/// A table cell cannot hold a bar.
fn escaped(text: &str) -> String {
    text.replace('|', "\\|").replace('<', "&lt;")
}

fn conformance_page(marks: &[Mark], missing: &mut Vec<String>) -> String {
    let mut page = String::from(
        "# What of the protocol and the log is covered\n\n\
         Made by `tests/tests/offline/conformance` from the `Conformance:` marks above tests; do not edit. A cell of a server says \
         whether the feature exists there (x, or which form of it). Tests in `tests/tests/servers` run against real servers (MySQL 5.6 \
         and 9.7, MariaDB 10.5, 10.11 and 11.8); the others read recordings, binlog files or handmade bytes. MySQL 5.7, 8.0 \
         and 8.4 could not be run: they are covered by files that they wrote.\n\n\
         | line | requirement | 5.6 | 5.7 | 8.0 | 8.4 | 9.x | M 10.5 | M 10.11 | M 11.8 | tests |\n\
         |---|---|---|---|---|---|---|---|---|---|---|\n",
    );
    for line in LINES {
        let tests = tests_of(marks.iter().filter(|mark| mark.lines.iter().any(|id| id == line.id)));
        let Some(cell) = cell(&tests, reason(lines::NOT_DONE, line.id)) else {
            missing.push(format!("{} {}", line.id, line.requirement));
            continue;
        };
        let servers = line.servers.join(" | ");
        writeln!(page, "| {} | {} | {servers} | {} |", line.id, escaped(line.requirement), escaped(&cell)).unwrap();
    }
    page
}

fn bugs_page(marks: &[Mark], missing: &mut Vec<String>) -> String {
    let mut page = String::from(
        "# Bugs of others that are not ours\n\n\
         Made by `tests/tests/offline/conformance` from the `Bug:` marks above tests; do not edit. Each row is a defect that another \
         client or connector had.\n\n\
         | # | what went wrong | input | right | tests |\n|---|---|---|---|---|\n",
    );
    for bug in BUGS {
        let tests = tests_of(marks.iter().filter(|mark| mark.bugs.contains(&bug.number)));
        let Some(cell) = cell(&tests, reason(bugs::NOT_TESTED, &bug.number.to_string())) else {
            missing.push(format!("bug {} {}", bug.number, bug.symptom));
            continue;
        };
        let [symptom, input, right, cell] = [bug.symptom, bug.input, bug.right, &cell].map(escaped);
        writeln!(page, "| {} | {symptom} | {input} | {right} | {cell} |", bug.number).unwrap();
    }
    page
}

fn doris_page(marks: &[Mark], missing: &mut Vec<String>) -> String {
    let mut page = String::from(
        "# The checks of the Doris client\n\n\
         Made by `tests/tests/offline/conformance` from the `Conformance:` marks above tests; do not edit. The tests `t01_…` to `t30_…` of \
         `tests/tests/servers/sink_conformance` put the client and the engine to them, against the simulator, or against the real \
         cluster that `MILLSTREAM_DORIS_FE` names (with `MILLSTREAM_DORIS_SQL`, `_USER` and `_PASSWORD`): there, what needs a \
         fault, the clock or the log of the simulator says that it is skipped.\n\n\
         Clients that are not ours were tried on the simulator by hand: pydoris 1.2.0, DorisClient 1.2.22 and doris-stream-load \
         2.4 (Python) load JSON and CSV into it without a complaint.\n\n\
         Flink CDC 3.2.0 runs its Doris pipeline against the simulator unchanged (`.ci/long flink`): snapshot, stream, and ADD, \
         RENAME, MODIFY and DROP COLUMN, with the simulator like 2.1. Like 4.0 it stops at MODIFY COLUMN, because its connector \
         cannot parse the members that a real 4.0.1 adds to `_schema`.\n\n\
         ## Against real front ends\n\n\
         Front ends of Doris 4.0.1, 3.0 and 2.1 were asked some 1,200 questions each, with a stand-in for the back end: SQL, \
         loads, transactions, rights, changes of tables. The suite `recorded` of `tests/doris-sim` asks the simulator the same, where the \
         recordings lie beside the repository, and fails when it answers less like them than before. What it does not know it \
         refuses with the words \"the simulator does not\". No real back end was ever used: how one reads JSON and CSV, strict \
         mode and filtered rows follow Doris' sources.\n\n\
         Of 3,575 answers to the question scripts, 3,322 are equal (92.9 %) and 131 more are declared as not simulated (96.6 %; \
         the aim is 97). The other 122 differ:\n\n\
         | answers | what differs | why |\n\
         |---|---|---|\n\
         | 40 | lists of tables, transactions and jobs; counts of rows | the real front end had another history by then |\n\
         | 30 | rows, and results of loads | the stand-in for the back end has no strict mode, CSV headers or row versions |\n\
         | 20 | a label in SHOW TRANSACTION | the script chooses it at random |\n\
         | 17 | names beyond ASCII on 3.0 | that session had `enable_unicode_name_support` on, which the script does not set |\n\
         | 9 | names, builds and connection numbers of servers | they are of the machine that answered |\n\
         | 6 | the state of a schema change or a connection | it depends on timing; a busy machine has a few more |\n\n\
         ## The thirty checks\n\n\
         | check | what must hold | on a real cluster | tests |\n|---|---|---|---|\n",
    );
    for check in CHECKS {
        let tests = tests_of(marks.iter().filter(|mark| mark.lines.iter().any(|id| id == check.id)));
        let Some(cell) = cell(&tests, reason(doris::NOT_DONE, check.id)) else {
            missing.push(format!("{} {}", check.id, check.requirement));
            continue;
        };
        writeln!(page, "| {} | {} | {} | {} |", check.id, escaped(check.requirement), check.real, escaped(&cell))
            .unwrap();
    }
    page
}

fn same_as_file(name: &str, page: &str) -> Result<(), String> {
    let path = root().join("docs/internals").join(name);
    if std::env::var_os("MILLSTREAM_BLESS").is_some() {
        return fs::write(&path, page).map_err(|error| error.to_string());
    }
    match fs::read_to_string(&path) {
        Ok(text) if text == page => Ok(()),
        _ => Err(format!(
            "docs/internals/{name} is stale: MILLSTREAM_BLESS=1 cargo test -p millstream-tests --test offline conformance"
        )),
    }
}

#[test]
fn every_line_and_every_bug_has_a_test_or_a_reason() {
    let marks = marks::of_repository(&root()).unwrap();
    let mut missing = Vec::new();
    let pages = [
        ("conformance.md", conformance_page(&marks, &mut missing)),
        ("doris-conformance.md", doris_page(&marks, &mut missing)),
        ("bugs.md", bugs_page(&marks, &mut missing)),
    ];
    assert!(missing.is_empty(), "neither a test nor a reason:\n{}", missing.join("\n"));
    for (name, page) in pages {
        same_as_file(name, &page).unwrap();
    }
}

#[test]
fn every_mark_and_every_reason_names_something() {
    let marks = marks::of_repository(&root()).unwrap();
    let ids = || LINES.iter().map(|line| line.id).chain(CHECKS.iter().map(|check| check.id));
    let lines: BTreeSet<&str> = ids().collect();
    let bugs: BTreeSet<u32> = BUGS.iter().map(|bug| bug.number).collect();
    assert_eq!((lines.len(), bugs.len()), (ids().count(), BUGS.len()), "an id stands twice");
    for mark in &marks {
        for id in &mark.lines {
            assert!(lines.contains(id.as_str()), "{}: {} names {id}, which is no line", mark.file, mark.test);
        }
        for bug in &mark.bugs {
            assert!(bugs.contains(bug), "{}: {} names bug {bug}, which is no row", mark.file, mark.test);
        }
    }
    for reason in lines::NOT_DONE.iter().chain(doris::NOT_DONE) {
        assert!(lines.contains(reason.id) && !reason.why.is_empty(), "a reason for {}, which is no line", reason.id);
    }
    for reason in bugs::NOT_TESTED {
        let known = reason.id.parse().is_ok_and(|number| bugs.contains(&number));
        assert!(known && !reason.why.is_empty(), "a reason for bug {}, which is no row", reason.id);
    }
}

#[test]
fn marks_are_found_above_tests_and_nowhere_else() {
    // Built of pieces, so that this file holds no mark of its own.
    let mark = |kind: &str, rest: &str| format!("/// {kind}: {rest}\n");
    let text = format!(
        "/// Reads.\n{}{}#[test]\nfn reads() {{}}\n\n{}#[tokio::test]\nasync fn waits() {{}}\nevery! {{\n{}ends;\n}}\n",
        mark("Conformance", "W1, E3."),
        mark("Bug", "17, 18"),
        mark("Bug", "95"),
        mark("Bug", "84")
    );
    let found = marks::of_text("a.rs", &text).unwrap();
    let found: Vec<_> = found.iter().map(|m| (m.test.as_str(), m.lines.join(" "), m.bugs.as_slice())).collect();
    let expected: [(&str, &str, &[u32]); 3] =
        [("reads", "W1 E3", &[17, 18]), ("waits", "", &[95]), ("ends", "", &[84])];
    assert_eq!(found, expected.map(|(test, lines, bugs)| (test, lines.to_owned(), bugs)));

    for wrong in [
        format!("{}fn helper() {{}}\n", mark("Bug", "1")),
        format!("{}#[test]\nfn a() {{}}\n", mark("Bug", "one")),
        mark("Conformance", "W1"),
    ] {
        assert!(marks::of_text("a.rs", &wrong).is_err(), "{wrong}");
    }
}
