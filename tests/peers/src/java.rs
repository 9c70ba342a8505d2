//! Runs mysql-binlog-connector-java, which Debezium uses, in a JVM that stays warm between rounds.

use std::io::{BufRead as _, BufReader, Write as _};
use std::path::Path;
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::time::Duration;

use crate::{Failure, Seen};

pub(crate) struct Reader {
    process: Child,
    names: Option<ChildStdin>,
    answers: BufReader<ChildStdout>,
}

impl Reader {
    /// Starts the JVM if `BINLOG_CONNECTOR_JAVA` is set to the connector's class path.
    pub(crate) fn from_env() -> Result<Option<Self>, Failure> {
        let Some(classes) = std::env::var_os("BINLOG_CONNECTOR_JAVA") else { return Ok(None) };
        let mut process = Command::new("java")
            .arg("-Xmx1g")
            .arg("-cp")
            .arg(classes)
            .arg(concat!(env!("CARGO_MANIFEST_DIR"), "/Reader.java"))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()?;
        let names = process.stdin.take();
        let answers = BufReader::new(process.stdout.take().ok_or("a process without output")?);
        Ok(Some(Self { process, names, answers }))
    }

    /// Reads a file. Returns the counts and the CPU time of the reading thread.
    pub(crate) fn read(&mut self, path: &Path) -> Result<(Seen, Duration), Failure> {
        let names = self.names.as_mut().ok_or("a process without input")?;
        writeln!(names, "{}", path.display())?;
        let mut line = String::new();
        self.answers.read_line(&mut line)?;
        let numbers: Vec<u64> = line.split_whitespace().map(str::parse).collect::<Result<_, _>>()?;
        let [rows, values, nanos] = numbers[..] else { return Err("the Java reader ended: see above".into()) };
        Ok((Seen { rows, values }, Duration::from_nanos(nanos)))
    }
}

impl Drop for Reader {
    fn drop(&mut self) {
        // The JVM exits when its standard input closes.
        self.names = None;
        self.process.wait().ok();
    }
}
