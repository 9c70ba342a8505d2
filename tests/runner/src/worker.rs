//! A worker process. Each connection to its socket runs one test: the runner sends the test's name, and the worker
//! answers [`FINISHED`] followed by the reasons for a skip. Any other answer is a failure.

use std::io::{self, Read, Write};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use crate::Test;

/// The argument that makes a test program a worker; the path of the socket follows.
pub(crate) const ARGUMENT: &str = "--worker";
/// The start of the answer for a test that did not panic.
pub(crate) const FINISHED: &str = "finished:";

pub(crate) fn socket_argument() -> Option<PathBuf> {
    let mut words = std::env::args_os().skip(1);
    words.next().filter(|word| word == ARGUMENT).and_then(|_| words.next()).map(PathBuf::from)
}

/// Runs tests until standard input closes, which also happens when the runner is killed.
pub(crate) fn serve(socket: &Path) -> ExitCode {
    let listener = UnixListener::bind(socket).unwrap_or_else(|error| panic!("{}: {error}", socket.display()));
    std::thread::spawn(move || {
        for connection in listener.incoming() {
            if let Err(error) = connection.and_then(start_test) {
                eprintln!("cannot start a test: {error}");
            }
        }
    });
    io::copy(&mut io::stdin(), &mut io::sink()).map_or(ExitCode::FAILURE, |_| ExitCode::SUCCESS)
}

fn start_test(mut connection: UnixStream) -> io::Result<()> {
    let mut name = String::new();
    connection.read_to_string(&mut name)?;
    let test = inventory::iter::<Test>.into_iter().find(|test| test.name() == name);
    let test = test.ok_or_else(|| io::Error::other(format!("no test is named {name}")))?;
    // A panic closes the connection without an answer.
    let body = move || {
        let reasons = crate::current::run(test);
        write!(connection, "{FINISHED}{}", reasons.join("; "))
    };
    std::thread::Builder::new().name(name).spawn(body).map(drop)
}
