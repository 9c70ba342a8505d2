//! Starts worker processes on demand, and runs each test in an idle one.

use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::net::Shutdown;
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use libtest_mimic::{Completion, Failed};
use tempfile::TempDir;

use crate::{queue, worker};

pub(crate) struct Pool {
    capture_output: bool,
    idle: Mutex<Vec<Process>>,
}

struct Process {
    child: Child,
    /// Holds the socket and the captured output.
    directory: TempDir,
}

fn time_limit() -> Option<Duration> {
    std::env::var("MILLSTREAM_TEST_TIMEOUT").ok()?.parse().ok().map(Duration::from_secs)
}

/// Appends a line to the file that an environment variable names, if it is set.
fn record(variable: &str, line: &str) -> io::Result<()> {
    let Some(path) = std::env::var_os(variable) else {
        return Ok(());
    };
    File::options().create(true).append(true).open(path)?.write_all(format!("{line}\n").as_bytes())
}

fn skipped(test: &str, reasons: &str) -> Result<Completion, Failed> {
    record("MILLSTREAM_TEST_SKIPS", &format!("{test}\t{}", reasons.replace('\n', " ")))?;
    Ok(Completion::ignored_with(reasons))
}

impl Pool {
    pub(crate) fn new(capture_output: bool) -> Self {
        Self { capture_output, idle: Mutex::default() }
    }

    pub(crate) fn run(&self, test: &str) -> Result<Completion, Failed> {
        if queue::is_closed() {
            return skipped(test, queue::WAITED);
        }

        let started = Instant::now();
        let idle = self.idle().pop();
        let mut process = idle.map_or_else(|| Process::start(self.capture_output), Ok)?;
        let mut connection = process.connect()?;
        let mut output = File::open(process.output())?;
        output.seek(SeekFrom::End(0))?;

        connection.write_all(test.as_bytes())?;
        connection.shutdown(Shutdown::Write)?;
        let mut answer = String::new();
        connection.set_read_timeout(time_limit())?;
        let timed_out = match connection.read_to_string(&mut answer) {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                "it did not finish within MILLSTREAM_TEST_TIMEOUT\n"
            }
            result => result.map(|_| "")?,
        };
        record("MILLSTREAM_TEST_TIMES", &format!("{:7.1} s  {test}", started.elapsed().as_secs_f64()))?;

        let Some(reasons) = answer.strip_prefix(worker::FINISHED) else {
            // The test may still run, or have left its servers in any state.
            drop(process);
            let mut bytes = Vec::new();
            output.read_to_end(&mut bytes)?;
            return Err(format!("{timed_out}{}", String::from_utf8_lossy(&bytes)).into());
        };
        self.idle().push(process);
        if reasons.is_empty() { Ok(Completion::Completed) } else { skipped(test, reasons) }
    }

    fn idle(&self) -> MutexGuard<'_, Vec<Process>> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Process {
    fn start(capture_output: bool) -> io::Result<Self> {
        // The path of a unix socket is limited to about 100 bytes.
        let parent = Some(std::env::temp_dir()).filter(|path| path.as_os_str().len() <= 60);
        let parent = parent.unwrap_or_else(|| PathBuf::from("/tmp"));
        let directory = tempfile::Builder::new().prefix("millstream-worker-").tempdir_in(parent)?;
        let output = File::options().create(true).append(true).open(directory.path().join("output"))?;
        let mut command = Command::new(std::env::current_exe()?);
        command.arg(worker::ARGUMENT).arg(directory.path().join("socket")).stdin(Stdio::piped());
        // Tests of the harness start a runner of their own, which is not part of this run's queue or summary.
        command.env_remove("MILLSTREAM_QUEUE_SEED").env_remove("MILLSTREAM_QUEUE_DEADLINE");
        command.env_remove("MILLSTREAM_TEST_SKIPS");
        if capture_output {
            command.stdout(output.try_clone()?).stderr(output);
        }
        Ok(Self { child: command.spawn()?, directory })
    }

    fn connect(&mut self) -> io::Result<UnixStream> {
        loop {
            if let Ok(connection) = UnixStream::connect(self.socket()) {
                return Ok(connection);
            }
            if let Some(status) = self.child.try_wait()? {
                let output = fs::read(self.output())?;
                let output = String::from_utf8_lossy(&output);
                return Err(io::Error::other(format!("the worker process ended with {status}:\n{output}")));
            }
            std::thread::sleep(Duration::from_millis(2));
        }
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
            eprintln!("waiting for a worker process: {error}");
        }
    }
}
