//! Reads the passwords of `init` from the environment, or from the terminal.

use std::io::{self, IsTerminal, Write};

use rustix::termios::{LocalModes, OptionalActions, SpecialCodeIndex, tcgetattr, tcsetattr};

use crate::config::{InitUrls, Password};
use crate::text::one_line;

pub(super) const SOURCE: &str = "MYSQL_PASSWORD";
pub(super) const DORIS: &str = "DORIS_PASSWORD";

struct Entry {
    variable: &'static str,
    password: Password,
    /// Whether the variable is set.
    is_set: bool,
}

/// Without a variable and a terminal, a password is empty.
pub(super) struct Passwords([Entry; 2]);

impl Passwords {
    pub(super) fn read(urls: &InitUrls) -> Result<Self, String> {
        let read = |variable: &'static str, server: &str, user: &str| {
            let (password, is_set) = match std::env::var(variable) {
                Ok(text) => (Password::new(text), true),
                Err(std::env::VarError::NotUnicode(_)) => return Err(format!("{variable} is not valid UTF-8")),
                Err(_) if io::stdin().is_terminal() => {
                    let typed = prompt(&format!("{server} password for {}: ", one_line(user)));
                    (typed.map_err(|e| format!("cannot read the password ({e}); set {variable}"))?, false)
                }
                Err(_) => (Password::default(), false),
            };
            Ok(Entry { variable, password, is_set })
        };
        Ok(Self([read(SOURCE, "MySQL", &urls.source_user)?, read(DORIS, "Doris", &urls.doris_user)?]))
    }

    /// The value that a variable must have for a run, unless the password is empty.
    pub(super) fn variable(&self, name: &str) -> Option<String> {
        let entry = self.0.iter().find(|entry| entry.variable == name && !entry.password.is_empty())?;
        Some(entry.password.reveal().to_owned())
    }

    /// What may explain a failed login.
    pub(super) fn hints(&self) -> impl Iterator<Item = String> {
        let missing = self.0.iter().filter(|entry| !entry.is_set && entry.password.is_empty());
        missing.map(|entry| format!("{} is not set, so an empty password was used", entry.variable))
    }

    /// Names the variables whose values were typed.
    pub(super) fn reminder(&self) -> Option<String> {
        let typed = self.0.iter().filter(|entry| !entry.is_set && !entry.password.is_empty());
        let names: Vec<&str> = typed.map(|entry| entry.variable).collect();
        (!names.is_empty()).then(|| {
            format!("The file contains no passwords. Set {} in the environment of `run`.", names.join(" and "))
        })
    }
}

/// Reads a line without echo. Ctrl-C ends the line instead of the process, so that the terminal is always restored.
fn prompt(question: &str) -> io::Result<Password> {
    const CTRL_C: u8 = 3;
    let usual = tcgetattr(io::stdin())?;
    let mut silent = usual.clone();
    silent.local_modes.remove(LocalModes::ECHO | LocalModes::ISIG);
    #[allow(clippy::indexing_slicing, reason = "the index is one of the structure's own constants")]
    {
        silent.special_codes[SpecialCodeIndex::VEOL] = CTRL_C;
    }
    tcsetattr(io::stdin(), OptionalActions::Now, &silent)?;
    let line = write!(io::stderr(), "{question}").and_then(|()| {
        let mut line = zeroize::Zeroizing::new(Vec::new());
        for byte in io::Read::bytes(io::stdin().lock()) {
            match byte? {
                b'\n' => {
                    return core::str::from_utf8(&line)
                        .map(Password::new)
                        .map_err(|_| io::ErrorKind::InvalidData.into());
                }
                CTRL_C => break,
                byte => line.push(byte),
            }
        }
        Err(io::Error::other("cancelled"))
    });
    tcsetattr(io::stdin(), OptionalActions::Now, &usual)?;
    writeln!(io::stderr())?;
    line
}
