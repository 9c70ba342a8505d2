//! The `millstream run` process, the commands against it, and a transcript of both.

use std::fmt::Display;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::time::{Duration, Instant};

use millstream_tests::engine::{Engine, Home, Output};
use millstream_tests::wait;
use serde_json::Value;

use super::Stop;

pub(super) struct Supervisor {
    home: Home,
    process: Option<Engine>,
    began: Instant,
    record: String,
}

impl Supervisor {
    pub(super) fn new() -> Self {
        Self { home: Home::new().unwrap(), process: None, began: Instant::now(), record: String::new() }
    }

    /// Makes later processes assume that every unanswered load has arrived or is lost.
    pub(super) fn expire_requests(&mut self) {
        self.home.set_env("MILLSTREAM_REQUEST_LIFETIME", "5");
    }

    pub(super) fn note(&mut self, text: impl Display) {
        self.record += &format!("== {:.2} s: {text}\n", self.began.elapsed().as_secs_f64());
    }

    /// The whole transcript, with the logs of all processes.
    pub(super) fn into_record(mut self) -> String {
        self.kill();
        self.record
    }

    /// The directory with the state, and the transcript so far.
    pub(super) fn outputs(&self) -> (&std::path::Path, &str) {
        (self.home.path(), &self.record)
    }

    pub(super) fn configure(&mut self, config: &str) {
        let file = self.home.path().join("millstream.toml");
        if fs::read_to_string(&file).is_ok_and(|old| old == config) {
            return;
        }
        fs::write(&file, config).unwrap();
        fs::set_permissions(&file, fs::Permissions::from_mode(0o600)).unwrap();
        self.note(format!("millstream.toml\n{config}"));
    }

    fn spawn(&self, command: &str) -> Engine {
        let args: Vec<&str> = command.split_whitespace().chain(["-c", "millstream.toml"]).collect();
        self.home.spawn(None, &args).unwrap()
    }

    fn finish(&self, command: &str) -> Result<Output, Stop> {
        let mut process = self.spawn(command);
        match process.wait(wait::TIMEOUT).unwrap() {
            Some(exit) if (0..=3).contains(&exit.code) => Ok(process.finish(Duration::ZERO)),
            Some(exit) => Err(format!("`{command}` crashed with exit code {}: {}", exit.code, process.stderr())),
            None => Err(format!("`{command}` does not end")),
        }
    }

    /// Runs a command that may be rejected.
    pub(super) fn attempt(&mut self, command: &str) -> Result<Output, Stop> {
        let output = self.finish(command)?;
        self.note(format!("`{command}` exits with {}\n{}{}", output.exit.code, output.stdout, output.stderr));
        Ok(output)
    }

    pub(super) fn command(&mut self, command: &str) -> Result<Output, Stop> {
        let output = self.attempt(command)?;
        if output.exit.success() { Ok(output) } else { Err(format!("`{command}` fails: {}", error_in(&output.stderr))) }
    }

    /// The output of `status --json`, or `Null` if there is none.
    pub(super) fn status(&self) -> Result<Value, Stop> {
        Ok(serde_json::from_str(&self.finish("status --json")?.stdout).unwrap_or_default())
    }

    pub(super) const fn is_running(&self) -> bool {
        self.process.is_some()
    }

    /// Spawns the process without waiting for its startup to finish.
    pub(super) fn launch(&mut self, options: &str) {
        assert!(!self.is_running(), "a process is already running");
        self.note(format!("run {options}"));
        self.process = Some(self.spawn(&format!("run {options}")));
    }

    /// Fails if the process has exited.
    pub(super) fn supervise(&mut self) -> Result<(), Stop> {
        let Some(exit) = self.process.as_mut().and_then(|process| process.try_wait().unwrap()) else { return Ok(()) };
        Err(format!("the pipeline exits with code {}: {}", exit.code, error_in(&self.take_log())))
    }

    pub(super) fn stop(&mut self) -> Result<(), Stop> {
        self.supervise()?;
        let Some(process) = &mut self.process else { return Ok(()) };
        process.sigterm().unwrap();
        let code = process.wait(wait::TIMEOUT).unwrap().map(|exit| exit.code);
        let log = self.take_log();
        // Exit code 1 means that a target is quarantined.
        if matches!(code, Some(0 | 1)) && !["panicked", "internal error"].iter().any(|text| log.contains(text)) {
            return Ok(());
        }
        Err(format!("after SIGTERM, the pipeline exits with {code:?}: {}", error_in(&log)))
    }

    pub(super) fn kill(&mut self) {
        if let Some(process) = &mut self.process {
            process.kill9().unwrap();
            self.take_log();
        }
    }

    fn take_log(&mut self) -> String {
        let log = self.process.take().map(|process| process.stderr()).unwrap_or_default();
        self.note(format!("the process has ended\n{log}"));
        log
    }
}

/// The final error of a command, without the log before it.
pub(super) fn error_in(log: &str) -> String {
    let is_start =
        |line: &&str| line.starts_with("error") || line.contains("panicked") || line.contains("internal error");
    let error = Vec::from_iter(log.lines().skip_while(|line| !is_start(line))).join("\n");
    if error.is_empty() { log.lines().last().unwrap_or_default().to_owned() } else { error }
}
