//! The runner's side of a suite: starts its process on demand and runs tests in it.

use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::net::Shutdown;
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use libtest_mimic::{Completion, Failed};
use tempfile::TempDir;

use crate::worker;

pub(crate) struct Suite {
    capture_output: bool,
    process: Mutex<Option<Process>>,
}

struct Process {
    child: Child,
    /// Holds the socket and the captured output.
    directory: TempDir,
}

fn time_limit() -> Option<Duration> {
    std::env::var("MILLSTREAM_TEST_TIMEOUT").ok()?.parse().ok().map(Duration::from_secs)
}

impl Suite {
    pub(crate) fn new(capture_output: bool) -> Self {
        Self { capture_output, process: Mutex::new(None) }
    }

    pub(crate) fn run(&self, test: &str) -> Result<Completion, Failed> {
        let started = Instant::now();
        let (mut connection, output_path) = self.connect()?;
        let mut output = File::open(output_path)?;
        output.seek(SeekFrom::End(0))?;
        connection.write_all(test.as_bytes())?;
        connection.shutdown(Shutdown::Write)?;
        let mut answer = String::new();
        connection.set_read_timeout(time_limit())?;
        // A test that hangs is reported as timed out, but keeps running until its suite's process exits.
        let timed_out = match connection.read_to_string(&mut answer) {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                "it did not finish within MILLSTREAM_TEST_TIMEOUT\n"
            }
            result => result.map(|_| "")?,
        };
        if let Some(path) = std::env::var_os("MILLSTREAM_TEST_TIMES") {
            let line = format!("{:7.1} s  {test}\n", started.elapsed().as_secs_f64());
            File::options().create(true).append(true).open(path)?.write_all(line.as_bytes())?;
        }
        match answer.strip_prefix(worker::FINISHED) {
            Some("") => Ok(Completion::Completed),
            Some(reasons) => Ok(Completion::ignored_with(reasons)),
            None if self.capture_output => {
                let mut bytes = Vec::new();
                output.read_to_end(&mut bytes)?;
                Err(format!("{timed_out}output of its suite while the test ran:\n{}", String::from_utf8_lossy(&bytes))
                    .into())
            }
            None => Err(timed_out.into()),
        }
    }

    /// A connection to the suite's process, and the file that its output goes to.
    fn connect(&self) -> io::Result<(UnixStream, PathBuf)> {
        let mut slot = self.process.lock().unwrap_or_else(PoisonError::into_inner);
        let process = match &mut *slot {
            Some(process) => process,
            None => slot.insert(Process::start(self.capture_output)?),
        };
        loop {
            if let Ok(connection) = UnixStream::connect(process.socket()) {
                return Ok((connection, process.output()));
            }
            if let Some(status) = process.child.try_wait()? {
                let output = fs::read(process.output())?;
                let output = String::from_utf8_lossy(&output);
                return Err(io::Error::other(format!("the suite's process ended with {status}:\n{output}")));
            }
            std::thread::sleep(Duration::from_millis(2));
        }
    }
}

impl Process {
    fn start(capture_output: bool) -> io::Result<Self> {
        // The path of a unix socket is limited to about 100 bytes.
        let parent = Some(std::env::temp_dir()).filter(|path| path.as_os_str().len() <= 60);
        let parent = parent.unwrap_or_else(|| PathBuf::from("/tmp"));
        let directory = tempfile::Builder::new().prefix("millstream-suite-").tempdir_in(parent)?;
        let output = File::options().create(true).append(true).open(directory.path().join("output"))?;
        let mut command = Command::new(std::env::current_exe()?);
        command.arg(worker::ARGUMENT).arg(directory.path().join("socket")).stdin(Stdio::piped());
        if capture_output {
            command.stdout(output.try_clone()?).stderr(output);
        }
        Ok(Self { child: command.spawn()?, directory })
    }

    fn socket(&self) -> PathBuf {
        self.directory.path().join("socket")
    }

    fn output(&self) -> PathBuf {
        self.directory.path().join("output")
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // `wait` closes the standard input of the process first, which ends it.
        if let Err(error) = self.child.wait() {
            eprintln!("waiting for the process of a suite: {error}");
        }
    }
}
