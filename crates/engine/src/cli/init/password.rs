//! Reads the passwords of `init` from the URLs, the environment or the terminal, in that order.

use std::env::VarError;
use std::io::{self, IsTerminal, Write};

use rustix::termios::{LocalModes, OptionalActions, SpecialCodeIndex, tcgetattr, tcsetattr};

use super::servers::{Login, Servers};
use crate::config::Password;
use crate::text::one_line;

pub(super) const SOURCE: &str = "MYSQL_PASSWORD";
pub(super) const DORIS: &str = "DORIS_PASSWORD";

struct Entry {
    variable: &'static str,
    password: Password,
    /// Whether the environment variable is already set to this password.
    is_set: bool,
    is_from_url: bool,
}

/// The passwords of the source and of Doris. One that was not given is empty.
pub(super) struct Passwords([Entry; 2]);

impl Passwords {
    pub(super) fn read(servers: &Servers) -> Result<Self, String> {
        Self::read_from(servers, std::env::var)
    }

    pub(super) fn read_from(
        servers: &Servers,
        env: impl Fn(&'static str) -> Result<String, VarError>,
    ) -> Result<Self, String> {
        let read = |variable: &'static str, server: &str, Login { user, password, .. }: &Login| {
            if let Some(password) = password {
                let is_set = env(variable).is_ok_and(|text| text == password.reveal());
                return Ok(Entry { variable, password: password.clone(), is_set, is_from_url: true });
            }
            let (password, is_set) = match env(variable) {
                Ok(text) => (Password::new(text), true),
                Err(VarError::NotUnicode(_)) => return Err(format!("{variable} is not valid UTF-8")),
                Err(_) if io::stdin().is_terminal() => {
                    let typed = prompt(&format!("{server} password for {}: ", one_line(user)));
                    (typed.map_err(|e| format!("cannot read the password ({e}); set {variable}"))?, false)
                }
                Err(_) => (Password::default(), false),
            };
            Ok(Entry { variable, password, is_set, is_from_url: false })
        };
        Ok(Self([read(SOURCE, "MySQL", &servers.source)?, read(DORIS, "Doris", &servers.doris)?]))
    }

    /// Returns the password to substitute for `${name}` in the configuration, or `None` if it is empty.
    pub(super) fn variable(&self, name: &str) -> Option<String> {
        let entry = self.0.iter().find(|entry| entry.variable == name && !entry.password.is_empty())?;
        Some(entry.password.reveal().to_owned())
    }

    /// Possible causes of a failed login.
    pub(super) fn hints(&self) -> impl Iterator<Item = String> {
        let missing = self.0.iter().filter(|entry| !entry.is_set && entry.password.is_empty());
        let overridden = self.0.iter().filter(|entry| entry.is_from_url && !entry.is_set);
        missing
            .map(|entry| format!("{} is not set, so an empty password was used", entry.variable))
            .chain(overridden.map(|entry| format!("the password in the URL was used instead of {}", entry.variable)))
    }

    /// Warns of passwords on the command line, and names the variables that must be set before `run`.
    pub(super) fn reminders(&self) -> Vec<String> {
        let warning = self.0.iter().any(|entry| entry.is_from_url).then(|| {
            "warning: a password on the command line is visible in the process list and the shell history".to_owned()
        });
        let typed = self.0.iter().filter(|entry| !entry.is_set && !entry.password.is_empty());
        let names: Vec<&str> = typed.map(|entry| entry.variable).collect();
        let reminder = (!names.is_empty()).then(|| {
            format!("The file contains no passwords. Set {} in the environment of `run`.", names.join(" and "))
        });
        warning.into_iter().chain(reminder).collect()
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
