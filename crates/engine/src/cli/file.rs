//! Loads the configuration file of a command, and remembers its path so that advice can name it.

use std::path::Path;
use std::sync::{Mutex, PoisonError};

use crate::cli::{Failure, REFUSED};
use crate::config::{Config, ConfigError, Locator};
use crate::text::advice::shell_word;

/// The default of `-c`.
pub(super) const DEFAULT: &str = "millstream.toml";

/// The file that was loaded last, as a shell word.
static LOADED: Mutex<Option<String>> = Mutex::new(None);

/// The configuration file's path, which replaces the placeholder `-c FILE` in suggested commands.
pub(super) fn name() -> Option<String> {
    LOADED.lock().unwrap_or_else(PoisonError::into_inner).clone()
}

/// Loads the whole configuration, including the passwords.
pub(super) fn load(file: &Path) -> Result<Config, Failure> {
    read(file, Config::load)
}

/// Loads only what is needed to reach the running process or the state.
pub(super) fn locate(file: &Path) -> Result<Locator, Failure> {
    read(file, Locator::load)
}

/// The mistakes that would make a start fail. Secrets and files may be available only to the service, so errors in
/// settings that refer to them do not count.
pub(super) fn mistakes(file: &Path) -> Vec<String> {
    let table = std::fs::read_to_string(file).ok().and_then(|text| text.parse().ok()).map(toml::Value::Table);
    let (Some(table), Err(error)) = (table, Config::load(file)) else { return Vec::new() };
    let is_external = |key: &str| {
        let value = key.split('.').try_fold(&table, |value, name| value.get(name.split('[').next()?));
        value.is_some_and(|value| {
            value.to_string().contains("${") || ["_file", "_ca", "_cert", "_key"].iter().any(|end| key.ends_with(end))
        })
    };
    let own = error.problems().iter().filter(|problem| !is_external(&problem.key));
    own.map(|problem| format!("a start would fail: {}: {}: {}", file.display(), problem.key, problem.message)).collect()
}

/// Loads the file with `load`.
pub(super) fn read<T>(file: &Path, load: fn(&Path) -> Result<T, ConfigError>) -> Result<T, Failure> {
    *LOADED.lock().unwrap_or_else(PoisonError::into_inner) = shell_word(file);
    if file == Path::new(DEFAULT) && file.try_exists().is_ok_and(|exists| !exists) {
        return Err(Failure::refused(format!(
            "{DEFAULT}: cannot be read: there is no such file in this directory. Name the configuration file with -c"
        )));
    }
    load(file).map_err(|e| Failure::new(REFUSED, &e))
}
