//! Keeps phrases that readers find hard to understand out of the documentation and the messages.

use std::fs;

use millstream_tests::paths::repo_root;

/// Phrases to avoid, and what to write instead.
const AVOID: &[(&[&str], &str)] = &[
    (&["rights"], "privileges"),
    (&["anew"], "again, recreate or reload"),
    (&["mend", "mends", "mended", "heal", "heals", "healed", "put right", "puts right"], "fix, repair or recover"),
    (&["by itself", "by themselves"], "automatically, or alone"),
    (&["for good", "for ever"], "permanently or indefinitely"),
    (&["in one piece"], "with a full table scan, or contiguous"),
    (&["in the way"], "blocks or prevents"),
    (&["way out", "way on"], "fix, or how to recover"),
    (&["processor time"], "CPU time"),
    (&["front end", "front ends", "back end", "back ends"], "FE or BE"),
    (&["go on", "goes on", "going on", "went on"], "continue or resume"),
    (&["is away", "are away", "was away", "been away"], "unreachable or unavailable"),
    (&["left out"], "quarantined, excluded, skipped or omitted"),
    (&["durable record"], "checkpoint"),
];

/// The pages for which the glossary's first table must be enough.
const OPERATOR_PAGES: [&str; 2] = ["docs/tasks.md", "docs/on-call.md"];
const MOST_TERMS: usize = 15;

/// Terms that an operator does not need, and what to write on those pages, in `status` and in the log.
const RETIRED: &[(&[&str], &str)] = &[
    (&["park", "parks", "parked", "parking", "frozen", "freeze", "freezes"], "delayed"),
    (&["refuse", "refuses", "refused", "refusal", "is rejected", "rejected target", "rejected targets"], "quarantined"),
    (&["refill", "refills", "refilled", "sweep", "sweeps", "swept"], "resync"),
    (&["append target", "append targets"], "history"),
    (&["kept rows"], "rows that only Doris has"),
    (&["released target", "released targets", "is released", "was released"], "no longer replicated"),
    (&["epoch", "epochs"], "loads or commit"),
    (&["watermark", "watermarks", "barrier", "era"], "what it means for the table"),
];

/// Splits off the comment line, literal or single character at the start of Rust code.
fn token(code: &str) -> (&str, &str) {
    let until = |from: usize, end: &str| code.split_at(from).1.find(end).map_or(code.len(), |at| from + at + end.len());
    let hashes = code.bytes().skip(1).take_while(|byte| *byte == b'#').count();
    code.split_at(match code.as_bytes() {
        [b'/', b'/', ..] => until(2, "\n"),
        [b'\'', b'\\', _, b'\'', ..] => 4,
        [b'\'', _, b'\'', ..] => 3,
        [b'r', rest @ ..] if rest.get(hashes) == Some(&b'"') => until(hashes + 2, &format!("\"{}", "#".repeat(hashes))),
        [b'"', ..] => {
            let is_escaped = |at: usize| code.bytes().take(at).rev().take_while(|byte| *byte == b'\\').count() % 2 == 1;
            code.match_indices('"').skip(1).find(|(at, _)| !is_escaped(*at)).map_or(code.len(), |(at, _)| at + 1)
        }
        _ => code.chars().next().map_or(0, char::len_utf8),
    })
}

/// Removes inline code but keeps its line breaks. Fenced blocks stay: they show messages.
fn without_code(text: &str) -> String {
    let mut inside = false;
    let keep = |c: &char| {
        inside ^= *c == '`';
        !inside || *c == '\n'
    };
    text.replace("```", "").chars().filter(keep).collect()
}

/// The text of a file that users read. Line numbers are preserved.
fn prose(file: &str, mut text: &str) -> String {
    if file.ends_with(".js") {
        // In JavaScript, backticks enclose messages.
        return text.lines().map(|line| line.split("// ").next().unwrap()).collect::<Vec<_>>().join("\n");
    } else if !file.ends_with(".rs") {
        return text.split_inclusive("\n\n").map(without_code).collect();
    }
    let mut kept = String::new();
    while !text.is_empty() && !text.starts_with("mod tests {") {
        let (piece, rest) = token(text);
        let doc = piece.strip_prefix("//!").or_else(|| piece.strip_prefix("///").filter(|_| file.contains("/cli/")));
        if doc.is_some() || (piece.ends_with(['"', '#']) && piece.contains(' ')) {
            kept += &without_code(&doc.unwrap_or(piece).replace("\\\n", "\n").replace("\\n", " "));
        } else {
            kept.extend(piece.matches('\n'));
        }
        text = rest;
    }
    kept
}

/// The string literals that are arguments of a log line, or all of them. Line numbers are preserved.
fn messages(mut code: &str, only_logged: bool) -> String {
    let mut kept = String::new();
    let mut depth = 0;
    while !code.is_empty() && !code.starts_with("mod tests {") {
        if ["tracing::info!(", "tracing::warn!(", "tracing::error!("].iter().any(|call| code.starts_with(call)) {
            code = code.split_once('(').unwrap().1;
            depth = 1;
        }

        let (piece, rest) = token(code);
        if depth > 0 {
            depth = depth + usize::from(piece == "(") - usize::from(piece == ")");
        }
        if piece.starts_with('"') && (depth > 0 || !only_logged) {
            kept += piece;
        } else {
            kept.extend(piece.matches('\n'));
        }
        code = rest;
    }
    kept
}

/// The retired terms in what an operator reads. Flags and the targets of links keep their names.
fn retired_terms(file: &str, text: &str) -> Vec<String> {
    let text = if file.ends_with(".rs") {
        let only_logged = !file.contains("/status/");
        messages(text, only_logged)
    } else if OPERATOR_PAGES.contains(&file) {
        let mut parts = text.split("](");
        let start = parts.next().unwrap();
        String::from_iter([start].into_iter().chain(parts.map(|part| part.trim_start_matches(|c| c != ')'))))
    } else {
        return Vec::new();
    };
    phrases_in(file, &text.replace("--", "_"), RETIRED)
}

fn findings(file: &str, text: &str) -> Vec<String> {
    [phrases_in(file, text, AVOID), retired_terms(file, text)].concat()
}

/// One report for each of these phrases in a file. A phrase may span lines; `snake_case` and `{placeholders}` are names.
fn phrases_in(file: &str, text: &str, phrases: &[(&[&str], &str)]) -> Vec<String> {
    let is_punctuation = |c: char| !c.is_alphanumeric() && !c.is_whitespace() && !"_{}".contains(c);
    let text = prose(file, text).to_lowercase().replace(is_punctuation, " . ");
    let words: Vec<(usize, &str)> =
        (1..).zip(text.lines()).flat_map(|(n, line)| line.split_whitespace().map(move |word| (n, word))).collect();
    let mut found = Vec::new();
    for (phrase, instead) in phrases.iter().flat_map(|(phrases, instead)| phrases.iter().map(move |p| (p, instead))) {
        let wanted: Vec<&str> = phrase.split(' ').collect();
        let matches = words.windows(wanted.len()).filter(|run| run.iter().map(|(_, word)| word).eq(&wanted));
        found.extend(matches.map(|run| format!("{file}:{}: replace \"{phrase}\" with: {instead}", run[0].0)));
    }
    found
}

#[test]
fn documentation_and_messages_use_plain_words() {
    let root = repo_root();
    let start = "README.md ARCHITECTURE.md CONTRIBUTING.md SECURITY.md CHANGELOG.md docs packaging/monitoring crates";
    let (mut paths, mut found) = (Vec::from_iter(start.split(' ').map(|name| root.join(name))), Vec::new());
    while let Some(path) = paths.pop() {
        let file = path.strip_prefix(&root).unwrap().to_str().unwrap();
        let in_crate = file.strip_prefix("crates/").and_then(|rest| rest.split_once('/')).map(|(_, inner)| inner);
        let is_wanted = in_crate.is_none_or(|p| p == "README.md" || (p.starts_with("src") && !p.contains("tests")));
        if is_wanted && path.is_dir() {
            paths.extend(fs::read_dir(&path).unwrap().map(|entry| entry.unwrap().path()));
        } else if is_wanted && [".md", ".rs", ".yml", ".json", ".html", ".js"].iter().any(|end| file.ends_with(end)) {
            found.extend(findings(file, &fs::read_to_string(&path).unwrap()));
        }
    }
    assert!(found.is_empty(), "use the terms of docs/reference/glossary.md:\n{}", found.join("\n"));
}

#[test]
fn phrases_are_found_only_in_text_that_users_read() {
    let lines = |file, text| Vec::from_iter(findings(file, text).concat().matches(char::is_numeric)).join(" ");
    assert_eq!(findings("a.md", "Health.\nIt Goes\non."), ["a.md:2: replace \"goes on\" with: continue or resume"]);
    assert_eq!(lines("a.md", "`left out`, left_out, amend; go. On"), "");
    let code = "//! anew\n// anew \"\n/// anew\nf('\"', anew, \"anew\", \"{anew} `anew`\");\nf(\"\\\" anew\", r#\"\" anew\"#);\n\
                mod tests { \"it anew\" }";
    assert_eq!(lines("src/a.rs", code), "1 5 5");
    assert_eq!(lines("src/cli/a.rs", code), "1 3 5 5");
}

#[test]
fn retired_terms_are_found_only_where_an_operator_reads_them() {
    let page = "A [table](a.md#parked-tables) is\nparked. `refused`\n\n```text\n$ millstream resync --sweep t\n1 refused\n```\n";
    let want = |line, word, instead| format!("docs/tasks.md:{line}: replace \"{word}\" with: {instead}");
    assert_eq!(findings("docs/tasks.md", page), [want(2, "parked", "delayed"), want(6, "refused", "quarantined")]);
    assert!(findings("docs/reference/recovery.md", page).is_empty());

    let code = "f(\"an epoch\");\ntracing::warn!(epoch = f(1), \"an epoch\");\nf(\"an epoch\");";
    assert_eq!(findings("src/a.rs", code), ["src/a.rs:2: replace \"epoch\" with: loads or commit"]);
    assert_eq!(findings("src/status/a.rs", code).len(), 3);
}

#[test]
fn the_glossary_begins_with_few_terms_for_operators() {
    let glossary = fs::read_to_string(repo_root().join("docs/reference/glossary.md")).unwrap();
    let section = glossary.split("\n## ").find(|section| section.starts_with("Terms for operators")).unwrap();
    let rows = section.lines().filter(|line| line.starts_with("| ")).skip(1);
    let terms = Vec::from_iter(rows.flat_map(|row| row.split('|').nth(1).unwrap().split(',')));
    assert!((1..=MOST_TERMS).contains(&terms.len()), "{terms:?}");
}
