//! Every Markdown table renders completely: it starts with a header and a delimiter row, and all rows are equally wide.

use std::fs;

use millstream_tests::paths::repo_root;

/// Splits a row into cells. As on GitHub, an unescaped `|` ends a cell even inside a code span.
fn cells(row: &str) -> Vec<String> {
    let row = row.replace("\\|", " ");
    row.split_terminator('|').skip(1).map(|cell| cell.trim().to_owned()).collect()
}

fn is_delimiter(row: &str) -> bool {
    cells(row).iter().map(|cell| cell.trim_matches(':')).all(|cell| !cell.is_empty() && cell.chars().all(|c| c == '-'))
}

/// Returns the line number and description of each problem. A row is a line outside code blocks that starts with `|`.
fn problems(text: &str) -> Vec<(usize, &'static str)> {
    let (mut rows, mut fence) = (Vec::new(), None::<String>);
    for (number, line) in (1..).zip(text.lines().map(str::trim)) {
        if fence.is_some() {
            fence = fence.filter(|fence| !line.starts_with(fence));
        } else if line.starts_with("```") || line.starts_with("~~~") {
            fence = Some(line.chars().take_while(|c| "`~".contains(*c)).collect());
        } else if line.starts_with('|') {
            rows.push((number, line));
        }
    }
    let mut found = Vec::new();
    for table in rows.chunk_by(|a, b| a.0 + 1 == b.0) {
        let (start, header) = table[0];
        if table.get(1).is_some_and(|(_, row)| is_delimiter(row)) {
            let uneven = table.iter().filter(|(_, row)| cells(row).len() != cells(header).len());
            found.extend(uneven.map(|(number, _)| (*number, "the row and its header differ in their number of cells")));
        } else {
            found.push((start, "rows without a header and a delimiter row; a blank line ends a table"));
        }
    }
    found
}

#[test]
fn tables_are_well_formed() {
    let (mut directories, mut pages, mut found) = (vec![repo_root()], 0, Vec::new());
    while let Some(directory) = directories.pop() {
        for entry in fs::read_dir(directory).unwrap().map(Result::unwrap) {
            let (path, name) = (entry.path(), entry.file_name().to_string_lossy().into_owned());
            if entry.file_type().unwrap().is_dir() {
                if !name.starts_with('.') && name != "target" && name != "node_modules" {
                    directories.push(path);
                }
            } else if name.ends_with(".md") {
                pages += 1;
                for (line, problem) in problems(&fs::read_to_string(&path).unwrap()) {
                    found.push(format!("{}:{line}: {problem}", path.display()));
                }
            }
        }
    }
    assert!(pages > 20, "found only {pages} Markdown files");
    assert!(found.is_empty(), "broken tables:\n{}", found.join("\n"));
}

#[test]
fn broken_tables_are_found() {
    for (rows, lines) in [
        ("| 1 | `a \\| b` |\n| | |\n", &[][..]),
        ("\n````\n```\n| output |\n````\n", &[]),
        ("\n| 1 | 2 |\n| 3 | 4 |\n", &[4]),
        ("| 1 | `a | b` |\n| 1 |\n", &[3, 4]),
        ("\n```\n```\n| a | b |\n|---|\n", &[7]),
    ] {
        let found = problems(&format!("| a | b |\n|---|--:|\n{rows}"));
        assert_eq!(Vec::from_iter(found.iter().map(|(line, _)| *line)), lines, "{rows}");
    }
}
