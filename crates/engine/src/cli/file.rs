//! Loads the configuration file of a command, and remembers its path so that advice can name it.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use crate::cli::{Failure, REFUSED};
use crate::config::{Config, ConfigError, Locator};
use crate::mutex::lock;
use crate::text::advice::shell_word;

/// The default of `-c`.
pub(super) const DEFAULT: &str = "millstream.toml";

/// The file that a command without `-c` reads.
pub(super) fn default_file() -> PathBuf {
    std::env::var_os("MILLSTREAM_CONFIG").filter(|path| !path.is_empty()).unwrap_or_else(|| DEFAULT.into()).into()
}

/// Moves a leading `-c FILE` behind the command, whose option it is.
pub(super) fn after_command(mut args: Vec<OsString>) -> Vec<OsString> {
    let words = match args.get(1).and_then(|first| first.to_str()) {
        Some("-c" | "--config") => 2,
        Some(first) if first.starts_with("-c") || first.starts_with("--config=") => 1,
        _ => 0,
    };
    let end = args.iter().position(|arg| arg == "--").unwrap_or(args.len());
    args.get_mut(1..end)
        .into_iter()
        .filter(|options| options.len() > words)
        .for_each(|options| options.rotate_left(words));
    args
}

/// The file that was loaded last, as a shell word.
static LOADED: Mutex<Option<String>> = Mutex::new(None);

/// The name in the configuration that was loaded last.
static PIPELINE: Mutex<Option<String>> = Mutex::new(None);

pub(super) fn pipeline() -> Option<String> {
    lock(&PIPELINE).clone()
}

/// The configuration file's path, which replaces the placeholder `-c FILE` in suggested commands.
pub(super) fn name() -> Option<String> {
    lock(&LOADED).clone()
}

/// Loads the whole configuration, including the passwords.
pub(super) fn load(file: &Path) -> Result<Config, Failure> {
    read(file, Config::load).inspect(|config| *lock(&PIPELINE) = Some(config.name.clone()))
}

/// Loads only what is needed to reach the running process or the state.
pub(super) fn locate(file: &Path) -> Result<Locator, Failure> {
    read(file, Locator::load)
}

/// The mistakes that would make a start fail. Secrets and files may be available only to the service, so errors in
/// settings that refer to them do not count.
pub(super) fn mistakes(file: &Path) -> Vec<String> {
    let error = Config::load(file).err().and_then(|error| error.without_external().0);
    let own = error.iter().flat_map(ConfigError::problems).filter(|problem| !problem.key.is_empty());
    own.map(|problem| format!("a start would fail: {}: {}: {}", file.display(), problem.key, problem.message)).collect()
}

/// Validates a file without its secrets. Returns the keys that could not be checked.
pub(super) fn validate(file: &Path) -> Result<Vec<String>, Failure> {
    read(file, |file| match Config::load(file).map_err(ConfigError::without_external) {
        Ok(_) => Ok(Vec::new()),
        Err((None, unchecked)) => Ok(unchecked),
        Err((Some(error), _)) => Err(error),
    })
}

/// Loads the file with `load`.
pub(super) fn read<T>(file: &Path, load: fn(&Path) -> Result<T, ConfigError>) -> Result<T, Failure> {
    *lock(&LOADED) = shell_word(file);
    if file == Path::new(DEFAULT) && file.try_exists().is_ok_and(|exists| !exists) {
        return Err(Failure::refused(format!(
            "{DEFAULT}: cannot be read: there is no such file in this directory. Create it with `millstream init`. Name the \
             configuration file with -c if it is elsewhere"
        )));
    }
    load(file).map_err(|e| Failure::new(REFUSED, &e))
}
