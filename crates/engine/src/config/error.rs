//! Collects and reports configuration errors.

use core::fmt;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// The maximum number of problems listed in one error message.
const SHOWN: usize = 50;

/// What a message says of a variable or a file that the configuration refers to.
pub(super) const UNSET: &str = "is not set";
pub(super) const UNREADABLE: &str = "cannot be read:";

/// All problems found in a configuration. Each one is shown with its file, its key and how to fix it.
#[derive(Debug)]
pub struct ConfigError(Box<Inner>);

#[derive(Debug)]
struct Inner {
    file: PathBuf,
    problems: Vec<Problem>,
    source: Option<std::io::Error>,
}

/// One problem in a configuration file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Problem {
    /// The dotted key, such as `source.url`. Empty if the problem concerns the whole file.
    pub(crate) key: String,
    /// What is wrong and what is allowed. Never includes a value that may contain a secret.
    pub(crate) message: String,
}

impl Problem {
    /// Whether a variable or another file is missing, which only the pipeline's service may have.
    fn is_external(&self) -> bool {
        let text = &self.message;
        text.starts_with("the environment variable ") && text.ends_with(UNSET)
            || text.starts_with("the file ") && text.contains(UNREADABLE)
    }
}

impl ConfigError {
    pub(crate) fn new(file: &Path, problems: Vec<Problem>) -> Self {
        Self(Box::new(Inner { file: file.to_owned(), problems, source: None }))
    }

    pub(crate) fn unreadable(file: &Path, source: std::io::Error) -> Self {
        let problem = Problem { key: String::new(), message: "cannot be read".to_owned() };
        Self(Box::new(Inner { file: file.to_owned(), problems: vec![problem], source: Some(source) }))
    }

    /// The problems, in the order of the file's sections.
    pub(crate) fn problems(&self) -> &[Problem] {
        &self.0.problems
    }

    /// Splits off the keys whose variables or files are missing. The error remains if the file itself has a mistake.
    pub(crate) fn without_external(mut self) -> (Option<Self>, Vec<String>) {
        let keys = self.0.problems.extract_if(.., |problem| problem.is_external()).map(|problem| problem.key).collect();
        ((!self.0.problems.is_empty()).then_some(self), keys)
    }
}

impl fmt::Display for ConfigError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (i, Problem { key, message }) in self.0.problems.iter().enumerate().take(SHOWN) {
            let newline = if i == 0 { "" } else { "\n" };
            write!(f, "{newline}{}: ", self.0.file.display())?;
            if !key.is_empty() {
                write!(f, "{}: ", crate::text::one_line(key))?;
            }
            f.write_str(&crate::text::one_line(message))?;
        }
        match self.0.problems.len().saturating_sub(SHOWN) {
            0 => Ok(()),
            more => write!(f, "\n{}: and {more} more problems; check that it is the right file", self.0.file.display()),
        }
    }
}

impl core::error::Error for ConfigError {
    fn source(&self) -> Option<&(dyn core::error::Error + 'static)> {
        self.0.source.as_ref().map(|e| e as _)
    }
}

/// Collects problems while a file is read, so that all are reported at once.
#[derive(Debug, Default)]
pub(crate) struct Problems {
    list: Vec<Problem>,
    /// Keys that are present but whose values could not be read.
    unread: BTreeSet<String>,
}

impl Problems {
    /// Records a problem, unless the key's value was unreadable: reporting it as missing would be misleading.
    pub(crate) fn push(&mut self, key: impl Into<String>, message: impl Into<String>) {
        let key = key.into();
        let message = message.into();
        let is_unread = |word: &str| word.contains('.') && self.unread.contains(word);
        if !self.unread.contains(&key) && !message.split([' ', ',', ':']).any(is_unread) {
            self.list.push(Problem { key, message });
        }
    }

    /// Records why a value or an array entry cannot be read, and suppresses follow-up errors about its key.
    pub(crate) fn push_unread(&mut self, key: &str, message: String) {
        let array = key.strip_suffix(']').and_then(|entry| entry.rsplit_once('['));
        self.unread.insert(array.map_or(key, |(array, _)| array).to_owned());
        self.list.push(Problem { key: key.to_owned(), message });
    }

    /// Records an unknown key.
    pub(crate) fn push_unknown(&mut self, key: String, hint: &str) {
        self.list.push(Problem { key, message: format!("unknown key; {hint}") });
    }

    /// Whether a problem is already recorded for a key that starts with `key`.
    pub(crate) fn mentions(&self, key: &str) -> bool {
        self.list.iter().any(|p| p.key.starts_with(key))
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.list.is_empty()
    }

    pub(crate) fn into_vec(self) -> Vec<Problem> {
        self.list
    }
}
