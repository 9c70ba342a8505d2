//! A session with a server that stays open, as root over the unix socket.
//!
//! Sessions use the server's `mysql` program if the package includes it, so that writing and comparing data are
//! independent of the code under test. Otherwise they use this project's client.

mod program;
mod wire;

use std::io;
use std::path::PathBuf;
use std::process::Command;

use super::Flavor;
use super::install::Installation;

/// A handle for connecting to a server as root. It is cheap to clone, and stays valid when the server restarts.
#[derive(Clone, Debug)]
pub struct Endpoint {
    pub(super) installation: Installation,
    pub(super) socket: PathBuf,
}

/// Why a session ended: the server's message, or the client's.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SessionError(String);

impl SessionError {
    pub(crate) fn new(text: String) -> Self {
        Self(text)
    }
}

impl std::fmt::Display for SessionError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for SessionError {}

impl From<io::Error> for SessionError {
    fn from(error: io::Error) -> Self {
        Self(format!("the session: {error}"))
    }
}

/// An open session. Statements run in order; the first error ends the session, and with it the
/// transaction it was in.
#[derive(Debug)]
pub struct Session(Client);

#[derive(Debug)]
enum Client {
    Program(program::Session),
    Wire(Box<wire::Session>),
    Ended,
}

impl Endpoint {
    /// The server's product and version.
    pub fn flavor(&self) -> Flavor {
        self.installation.flavor()
    }

    /// A command for one of the server's programs (`mysql`, `mysqldump`, …), connected as root
    /// over the socket.
    pub fn client(&self, program: &str) -> Command {
        let mut command = self.installation.client(program);
        command.arg("--no-defaults").arg("--user=root");
        command.arg(format!("--socket={}", self.socket.display()));
        command
    }

    /// A command for the `mysql` client with unbuffered UTF-8 output, without table borders or column names.
    pub(crate) fn batch(&self) -> Command {
        let mut command = self.client("mysql");
        command.args(["--batch", "--skip-column-names", "--quick", "--unbuffered"]);
        command.args(["--default-character-set=utf8mb4", "--binary-as-hex=0"]);
        command.arg("--max-allowed-packet=1G");
        command
    }

    /// Opens a session.
    pub fn session(&self) -> Result<Session, SessionError> {
        let client = if self.installation.flavor().has_client_programs() {
            Client::Program(program::Session::start(self.batch())?)
        } else {
            Client::Wire(Box::new(wire::Session::open(&self.socket)?))
        };
        Ok(Session(client))
    }
}

impl Session {
    /// Runs statements (with semicolons between them) and returns the rows of all results. NULL is
    /// the text `NULL`.
    pub fn sql(&mut self, statements: &str) -> Result<Vec<Vec<String>>, SessionError> {
        let result = match &mut self.0 {
            Client::Program(program) => program.sql(statements),
            Client::Wire(wire) => wire.sql(statements),
            Client::Ended => Err(SessionError::new("an error has ended the session".to_owned())),
        };
        if result.is_err() {
            self.0 = Client::Ended;
        }
        result
    }
}
