//! The manual stays within its budgets. If it does not, move a fact to where it belongs or delete it, as
//! CONTRIBUTING.md describes. Do not compress sentences.

use std::fs;

use millstream_tests::paths::repo_root;

const TRANSLATION: &str = "getting-started.zh-CN.md";

/// The files in `docs` that are not part of the guide.
const BESIDE_THE_GUIDE: [&str; 2] = ["limitations.md", TRANSLATION];

/// The words of one or more pages. Markup such as `|` or `-` is no word.
#[derive(Debug, Default, PartialEq)]
struct Words {
    all: usize,
    in_tables: usize,
    in_examples: usize,
}

fn words(text: &str) -> Words {
    let mut words = Words::default();
    let mut in_example = false;
    for line in text.lines().map(str::trim) {
        if line.starts_with("```") {
            in_example = !in_example;
            continue;
        }

        let count = line.split_whitespace().filter(|word| word.contains(char::is_alphanumeric)).count();
        words.all += count;
        if in_example {
            words.in_examples += count;
        } else if line.starts_with('|') {
            words.in_tables += count;
        }
    }
    words
}

fn read(file: &str) -> String {
    fs::read_to_string(repo_root().join(file)).unwrap()
}

fn page_names(directory: &str) -> Vec<String> {
    let entries = fs::read_dir(repo_root().join(directory)).unwrap();
    let names = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap());
    names.filter(|name| name.ends_with(".md")).collect()
}

/// The English pages of one directory.
fn read_pages(directory: &str) -> String {
    let names = page_names(directory).into_iter().filter(|name| name != TRANSLATION);
    names.map(|name| read(&format!("{directory}/{name}"))).collect()
}

#[track_caller]
fn assert_within(what: &str, text: &str, budget: usize) {
    let count = words(text).all;
    assert!(count <= budget, "{what} has {count} words, but its budget is {budget}");
}

#[test]
fn the_guide_is_short_and_shows_examples() {
    let mut names = page_names("docs");
    names.retain(|name| !BESIDE_THE_GUIDE.contains(&name.as_str()));
    assert!(names.len() <= 15, "the guide has more than 15 pages: {names:?}");

    let mut guide = String::new();
    for name in &names {
        let page = read(&format!("docs/{name}"));
        assert_within(name, &page, 2_300);
        guide += &page;
    }
    assert_within("the guide", &guide, 18_000);

    let words = words(&guide);
    assert!(words.in_tables * 100 <= words.all * 8, "over 8 % of the guide is in tables: {words:?}");
    assert!(words.in_examples * 100 >= words.all * 12, "under 12 % of the guide is in examples: {words:?}");
}

#[test]
fn the_other_pages_keep_their_budgets() {
    assert_within("the README", &read("README.md"), 900);
    assert_within("Limitations", &read("docs/limitations.md"), 2_000);
    assert_within("the reference", &read_pages("docs/reference"), 26_000);
}

#[test]
fn the_whole_manual_keeps_its_budget() {
    let parts = [read("README.md"), read_pages("docs"), read_pages("docs/reference"), read_pages("docs/internals")];
    assert_within("the manual", &parts.concat(), 64_000);
}

#[test]
fn words_are_counted_without_markup() {
    let page = "# One two\n\n- three\n\n| four | five |\n|---|---|\n\n  ```sh\n  | six\n  ```\nseven\n";
    assert_eq!(words(page), Words { all: 7, in_tables: 2, in_examples: 1 });
}
