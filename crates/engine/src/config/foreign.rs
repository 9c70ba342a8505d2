//! Recognizes configuration keys of Flink CDC and Debezium, and suggests what to use instead. The keys are read from
//! the tables in `other-tools.md`, so there is only one list.

use std::sync::LazyLock;

/// A link to docs/reference/other-tools.md.
const PAGE: &str = include_str!("other-tools.md");

/// A key of another tool, from a table row in `other-tools.md`.
struct Entry {
    /// The heading above the table, which names the tool.
    tool: &'static str,
    /// The normalized key. A trailing `*` matches any suffix.
    key: String,
    instead: &'static str,
}

static ENTRIES: LazyLock<Vec<Entry>> =
    LazyLock::new(|| PAGE.split("\n## Keys of ").skip(1).flat_map(entries).collect());

fn entries(section: &'static str) -> impl Iterator<Item = Entry> {
    let tool = section.lines().next().unwrap_or_default();
    let rows = section.lines().filter_map(|line| line.strip_prefix("| `")?.strip_suffix(" |")?.split_once("` | "));
    rows.flat_map(move |(keys, instead)| {
        keys.split("`, `").map(move |key| Entry { tool, key: normalized(key), instead })
    })
}

/// Normalizes a key, because users often change its separators to TOML style.
fn normalized(key: &str) -> String {
    key.to_ascii_lowercase().replace(['-', '_'], ".")
}

/// What to write instead of `key` in `section`, if another tool has that key.
pub(super) fn advice(section: &str, key: &str) -> Option<String> {
    let bare = key.strip_prefix("debezium.source.").or_else(|| key.strip_prefix("debezium.")).unwrap_or(key);
    let names = [normalized(bare), normalized(&format!("{section}.{key}"))];
    let fits = |entry: &&Entry| match entry.key.strip_suffix('*') {
        Some(start) => names.iter().any(|name| name.starts_with(start)),
        None => names.contains(&entry.key),
    };
    // Some keys exist for both sources and sinks. Prefer the entry that fits the current section.
    let entry = ENTRIES.iter().filter(fits).min_by_key(|entry| entry.tool.ends_with("sink") != (section == "sink"))?;
    Some(format!("it is a key of {}. In millstream: {}", entry.tool, entry.instead))
}

/// A hint to append to the error if `text` is another tool's YAML, JSON or Java properties file.
pub(super) fn in_other_format(text: &str) -> Option<String> {
    let keys = text.lines().take(200).filter_map(|line| Some(line.split_once([':', '='])?.0.trim_matches([' ', '"'])));
    let mut telling =
        keys.filter(|key| ["hostname", "fenodes", "connector.class"].iter().any(|end| key.ends_with(end)));
    telling.next().map(|_| {
        "; this looks like a Debezium or Flink CDC file. See migrating.md in the manual for the equivalent \
         millstream keys"
            .to_owned()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_key_in_the_migration_guide_is_recognized() {
        let tables = PAGE.split_once("\n## Keys of ").unwrap().1;
        let rows: Vec<&str> = tables.lines().filter(|line| line.starts_with("| `")).collect();
        assert!(rows.len() > 50);
        for row in rows {
            let instead = row.split_once(" | ").unwrap().1.strip_suffix(" |").unwrap();
            assert!(ENTRIES.iter().any(|entry| entry.instead == instead), "{row}");
            assert!(!instead.contains("]("), "a link is of no use in a message: {row}");
        }
    }

    #[test]
    fn keys_are_known_however_they_are_spelled() {
        for (section, key, want) in [
            ("source", "server-time-zone", "not needed"),
            ("source", "server_time_zone", "not needed"),
            ("source", "username", "`source.user`"),
            ("sink", "username", "`sink.user`"),
            ("sink", "enable-2pc", "`sink.delivery`"),
            ("sink", "sink.properties.format", "`sink.format`"),
            ("source", "debezium.source.table.include.list", "`source.tables`"),
            ("", "schema.history.internal.kafka.topic", "`state.dir`"),
        ] {
            assert!(advice(section, key).is_some_and(|text| text.contains(want)), "{key}: {:?}", advice(section, key));
        }
        assert_eq!(advice("source", "tabels"), None);
    }
}
