//! Loads a configuration for a command that talks only to Doris, so that no other secret has to be available.

use std::path::Path;

use toml::Table;

use crate::config::{Config, ConfigError, text_file};

impl Config {
    /// Like [`load`](Self::load), but ignores `[state]` and all of `[source]` except `tables`. The result cannot be
    /// used to reach the source or the state.
    pub(crate) fn load_sink_only(file: &Path) -> Result<Self, ConfigError> {
        let text = text_file::read(file, text_file::CONFIG_LIMIT).map_err(|e| ConfigError::unreadable(file, e))?;
        // A syntax error is reported for the original text.
        Self::parse(file, &with_placeholders(&text).unwrap_or(text), &|name| std::env::var(name).ok())
    }
}

fn with_placeholders(text: &str) -> Option<String> {
    let placeholders = |keys: &[&str]| keys.iter().map(|key| ((*key).to_owned(), "unused".into())).collect::<Table>();
    let mut top: Table = text.parse().ok()?;
    let mut source = placeholders(&["socket", "user"]);
    source.extend(top.get("source").and_then(|old| Some(("tables".to_owned(), old.get("tables")?.clone()))));
    top.insert("source".to_owned(), source.into());
    top.insert("state".to_owned(), placeholders(&["dir"]).into());
    toml::to_string(&top).ok()
}
