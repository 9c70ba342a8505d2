//! Translated pages have the same sections as the English ones, with the same commands, links and figures.

use std::fs;

use millstream_tests::paths::repo_root;

/// Chinese and Korean write these as numbers.
const MONTHS: &str = "January February March April May June July August September October November December";

/// The parts of a section that a translation preserves.
#[derive(Debug, Default, PartialEq)]
struct Section {
    /// The markers of the heading, list items and table rows, and the lines of code without comments.
    outline: Vec<String>,
    /// Inline code, link targets and numbers. They are sorted, because the word order differs between languages.
    facts: Vec<String>,
}

fn facts(line: &str) -> Vec<String> {
    let code = line.split('`').skip(1).step_by(2);
    let links = line.split("](").skip(1).filter_map(|rest| rest.split(')').next());
    // Anchors within the page are translated, and links to a translated page depend on the language.
    let is_translated = |target: &str| target.contains("README.") || target.contains("getting-started.");
    let links = links.filter(|target| !target.starts_with('#') && !is_translated(target));
    let numbers = line.split(|c: char| !c.is_ascii_digit() && !".,".contains(c));
    let numbers = numbers.map(|number| number.trim_matches(['.', ','])).filter(|number| !number.is_empty());
    let months = MONTHS.split(' ').zip(1_u8..).filter(|(name, _)| line.split(' ').any(|word| word == *name));
    code.chain(links).chain(numbers).map(str::to_owned).chain(months.map(|(_, month)| month.to_string())).collect()
}

fn sections(text: &str) -> Vec<Section> {
    let (mut sections, mut in_code) = (Vec::new(), false);
    for line in text.lines() {
        in_code ^= line.starts_with("```");
        if !in_code && line.starts_with('#') {
            sections.push(Section::default());
        }
        let section = sections.last_mut().expect("a page starts with a heading");
        if in_code {
            section.outline.extend(line.split(" # ").next().map(|code| code.trim_end().to_owned()));
        } else if line.starts_with(['#', '-', '|']) {
            section.outline.extend(line.split(' ').next().map(str::to_owned));
        }
        section.facts.extend(facts(line));
        section.facts.sort();
    }
    sections
}

#[test]
fn translations_match_the_english_pages() {
    let read = |file| sections(&fs::read_to_string(repo_root().join(file)).unwrap());
    for (page, file) in [
        ("README.md", "README.zh-CN.md"),
        ("README.md", "README.ko.md"),
        ("docs/getting-started.md", "docs/getting-started.zh-CN.md"),
    ] {
        let english = read(page);
        let translation = read(file);
        assert_eq!(translation.len(), english.len(), "the number of headings in {file}");
        for (number, (translated, original)) in (1..).zip(translation.iter().zip(&english)) {
            assert_eq!(translated, original, "under heading {number} of {file}");
        }
    }
}

#[test]
fn only_the_wording_may_differ() {
    let english = sections("## Use\n- [`run`](a.md) since May 2025.\n```sh\ncargo test # 2 cores\n```");
    let chinese = "## 用法\n- 2025 年 5 月起：[`run`](a.md)\n```sh\ncargo test   # 2 核\n```";
    assert_eq!(sections(chinese), english);
    for (from, to) in [
        ("##", "###"),
        ("- ", ""),
        ("run", "init"),
        ("a.md", "b.md"),
        ("5 月", "6 月"),
        ("test", "demo"),
        ("2 核", "4 核"),
    ] {
        assert_ne!(sections(&chinese.replace(from, to)), english, "{from}");
    }
}
