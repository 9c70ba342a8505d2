//! Reads the commands, their flags, and the values and defaults of those from `-h`.

use std::path::Path;

use millstream_tests::engine::Home;
use millstream_tests::rig::PATIENCE;

use super::Facts;

/// The help does not list this command, but the scripts that build packages run it.
const HIDDEN: &str = "generate";

pub(super) fn of(binary: &Path) -> Facts {
    let home = Home::new().unwrap().program(binary);
    let mut facts = Facts::new();
    let mut pending = vec!["millstream".to_owned(), format!("millstream {HIDDEN}")];
    while let Some(command) = pending.pop() {
        let arguments = Vec::from_iter(command.split(' ').skip(1).chain(["-h"]));
        let help = home.finish(None, &arguments, PATIENCE).expect(0, &[]).stdout;

        for entry in entries(&help) {
            let name = entry.split(' ').next().unwrap();
            if name.starts_with(['-', '<', '[']) {
                facts.extend(facts_of_argument(&entry).iter().map(|fact| format!("{command} {fact}")));
            } else if name != "help" {
                assert!(arguments.len() < 4, "`{entry}` is not a command of `{command}`");
                pending.push(format!("{command} {name}"));
            }
        }
        facts.insert(command);
    }
    facts
}

/// The entries of the lists of commands and arguments. Each has its names, two spaces, and its description.
fn entries(help: &str) -> Vec<String> {
    let mut entries = Vec::<String>::new();
    let mut is_in_list = false;
    for line in help.lines().filter(|line| !line.is_empty()) {
        let text = line.trim_start();
        match line.len() - text.len() {
            // The other indented lines are sample commands, below `Examples:` or below a sentence.
            0 => is_in_list = text.ends_with(':') && text.split(' ').count() <= 3 && text != "Examples:",
            _ if !is_in_list => {}
            2 | 6 => entries.push(if text.contains("  ") { text.to_owned() } else { format!("{text} ") }),
            _ => entries.last_mut().into_iter().for_each(|entry| *entry += &format!(" {text}")),
        }
    }
    entries
}

/// Turns `-f, --format <F>  … [possible values: a, b]` into `-f VALUE`, `--format VALUE`, `--format accepts a` and so on.
fn facts_of_argument(entry: &str) -> Vec<String> {
    let (syntax, description) = entry.split_once("  ").unwrap_or((entry, ""));
    let mut names = Vec::from_iter(syntax.split([',', ' ']).filter(|word| word.starts_with('-')));
    let value = if syntax.contains(['<', '[']) { " VALUE" } else { "" };
    if names.is_empty() {
        names.push("ARGUMENT");
    }
    let mut facts = Vec::from_iter(names.iter().map(|name| format!("{name}{value}")));

    let name = names.last().unwrap();
    let note = |label: &str| Some(description.split_once(&format!("[{label}: "))?.1.split_once(']')?.0);
    // A default with spaces is a description, which may be reworded.
    if let Some(default) = note("default").filter(|default| !default.contains(' ')) {
        facts.push(format!("{name} defaults to {default}"));
    }
    for accepted in note("possible values").into_iter().flat_map(|values| values.split(", ")) {
        facts.push(format!("{name} accepts {accepted}"));
    }
    facts
}
