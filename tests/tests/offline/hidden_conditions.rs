//! Production code gains no `if` that is disguised as a filter whose closure ignores its argument.

use std::fs;
use std::path::Path;

use millstream_tests::paths::repo_root;

/// Lower this when you remove some. Never raise it.
const MOST: usize = 290;

/// Counts the hidden conditions of a file, outside its comments and unit tests.
fn count(code: &str) -> usize {
    let production = code.lines().take_while(|line| !line.ends_with("mod tests {"));
    let statements = production.filter(|line| !line.trim_start().starts_with("//"));
    let compact: String = statements.flat_map(str::split_whitespace).collect();
    compact.matches(".filter(|_|").count() + compact.matches(".filter(move|_|").count()
}

fn count_below(directory: &Path) -> usize {
    let mut total = 0;
    for entry in fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        if path.file_stem().unwrap().to_string_lossy().ends_with("tests") {
            continue;
        }

        if path.is_dir() {
            total += count_below(&path);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            total += count(&fs::read_to_string(&path).unwrap());
        }
    }
    total
}

#[test]
fn production_code_gains_none() {
    let crates = fs::read_dir(repo_root().join("crates")).unwrap();
    let found: usize = crates.map(|entry| count_below(&entry.unwrap().path().join("src"))).sum();
    assert!(
        found <= MOST,
        "production code has {found} conditions inside `.filter(|_| …)`, and may have {MOST}. Instead of \
         `value.filter(|_| is_wanted)`, write `if is_wanted {{ value }} else {{ None }}`, or return early. \
         `git diff -G'filter\\(\\|_\\|'` shows the files with new ones"
    );
}

#[test]
fn only_closures_that_ignore_their_argument_count() {
    assert_eq!(count("a.filter(|_| b).filter(\n    |_| c,\n).filter(move |_| d)"), 3);
    assert_eq!(count("a.filter(|n| n > 0).map(|_| b)"), 0);
    assert_eq!(count("// a.filter(|_| b)\nmod tests {\n    a.filter(|_| b)\n}"), 0);
}
