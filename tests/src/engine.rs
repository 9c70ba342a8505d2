//! Runs the engine as a user would: the `millstream` binary built from this checkout, with a configuration file, in its
//! own directory.

use std::fs;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use crate::guard::{DirGuard, Exit, Guarded};
use crate::paths::{self, FileLock};
use crate::{log_lines, wait};

/// The path of the `millstream` binary, built with the same cargo profile as the running program.
///
/// Cargo builds it once per process and reports the path, so the binary is never stale. Set `MILLSTREAM_BINARY` to use
/// a prebuilt one. Panics with cargo's messages if the build fails.
pub fn binary() -> &'static Path {
    try_binary().unwrap_or_else(|error| panic!("{error}"))
}

/// As [`binary`], with cargo's messages as the error.
pub fn try_binary() -> Result<&'static Path, String> {
    built(Stdio::piped)
}

/// As [`try_binary`], but cargo writes its progress and its messages to standard error.
pub(crate) fn binary_with_progress() -> Result<&'static Path, String> {
    built(Stdio::inherit)
}

fn built(messages: fn() -> Stdio) -> Result<&'static Path, String> {
    static BINARY: OnceLock<Result<PathBuf, String>> = OnceLock::new();
    BINARY.get_or_init(|| build(messages())).as_deref().map_err(Clone::clone)
}

/// Whether `cargo test-optimized` built this program.
const IS_OPTIMIZED: bool = option_env!("MILLSTREAM_OPTIMIZED").is_some();

/// Whether this program was built with cargo's `dev` profile, optimized or not.
pub const fn is_dev_profile() -> bool {
    IS_OPTIMIZED || cfg!(debug_assertions)
}

fn build(messages: Stdio) -> Result<PathBuf, String> {
    if let Some(built) = std::env::var_os("MILLSTREAM_BINARY") {
        return Ok(built.into());
    }
    let target = paths::target_dir();
    let _lock = FileLock::acquire(&target.join("engine-build.lock"))
        .map_err(|error| format!("locking {}: {error}", target.display()))?;

    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let mut command = Command::new(cargo);
    // The whole workspace is selected so that dependencies have the features they were already
    // built with for the tests.
    command.args(["build", "--workspace", "--bin", "millstream"]);
    command.arg("--message-format=json-render-diagnostics");
    if is_dev_profile() {
        // Building an example enables the features of dev-dependencies. Otherwise the libraries would be rebuilt.
        command.args(["--example", "instructions"]);
        if IS_OPTIMIZED {
            let alias = include_str!("../../.cargo/config.toml");
            command.args(alias.split('"').filter(|text| text.starts_with("--config=")));
        }
    } else {
        command.arg("--release");
    }
    command.arg("--manifest-path").arg(paths::repo_root().join("Cargo.toml"));
    command.arg("--target-dir").arg(&target);
    command.stdin(Stdio::null()).stderr(messages);

    let output = command.output().map_err(|error| format!("cargo, to build the engine: {error}"))?;
    if !output.status.success() {
        let text = String::from_utf8_lossy(&output.stderr);
        return Err(format!("the engine does not build:\n{text}"));
    }
    executable(&String::from_utf8_lossy(&output.stdout))
        .ok_or_else(|| "cargo reported no binary named millstream".to_owned())
}

/// The path in cargo's artifact message of the binary.
fn executable(messages: &str) -> Option<PathBuf> {
    messages.lines().find_map(|line| {
        let message: serde_json::Value = serde_json::from_str(line).ok()?;
        let is_binary = message["reason"] == "compiler-artifact" && message["target"]["name"] == "millstream";
        let path = message["executable"].as_str().filter(|_| is_binary)?;
        Some(PathBuf::from(path))
    })
}

/// The working directory of a pipeline, with its configuration, its `./state` and the output of each run. It is removed
/// on drop, or when the test process exits.
#[derive(Debug)]
pub struct Home {
    dir: DirGuard,
    env: Vec<(String, String)>,
    data_limit: Option<u64>,
    program: Option<PathBuf>,
    runs: AtomicU32,
}

/// Shell script that runs a command under a data limit; its arguments are KiB and the command. Lowering a limit needs
/// no privilege, and `exec` keeps the process ID.
const LIMITED: &str = r#"ulimit -d "$1" && shift && exec "$@""#;

impl Home {
    /// A new, empty directory.
    pub fn new() -> io::Result<Self> {
        Ok(Self { dir: DirGuard::temp()?, env: Vec::new(), data_limit: None, program: None, runs: AtomicU32::new(0) })
    }

    /// Runs another binary than [`binary`], such as an earlier release.
    pub fn program(mut self, path: &Path) -> Self {
        self.program = Some(path.to_owned());
        self
    }

    /// Sets a variable in the environment of every run, such as one that `${…}` in the config
    /// names.
    pub fn env(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.set_env(key, value);
        self
    }

    /// Like [`Self::env`], for a directory that is in use.
    pub fn set_env(&mut self, key: impl Into<String>, value: impl Into<String>) {
        self.env.push((key.into(), value.into()));
    }

    /// Limits the heap, stacks and other private writable memory of later runs to `bytes` (`RLIMIT_DATA`).
    ///
    /// A run that exceeds the limit aborts with "memory allocation of … bytes failed". Thread stacks count too, so the
    /// runtime is fixed at two worker threads.
    pub fn limit_data(&mut self, bytes: u64) {
        self.data_limit = Some(bytes);
        self.env.push(("TOKIO_WORKER_THREADS".to_owned(), "2".to_owned()));
    }

    /// The directory.
    pub fn path(&self) -> &Path {
        self.dir.path()
    }

    /// Starts `millstream ARGS…` in the directory. With `config`, it is written to
    /// `millstream.toml` and `-c millstream.toml` follows the first argument.
    pub fn spawn(&self, config: Option<&str>, args: &[&str]) -> io::Result<Engine> {
        let program = self.program.as_deref().unwrap_or_else(|| binary());
        let mut command = match self.data_limit {
            None => Command::new(program),
            Some(bytes) => {
                let mut shell = Command::new("/bin/sh");
                shell.args(["-c", LIMITED, "millstream-limit", &(bytes / 1024).to_string()]).arg(program);
                shell
            }
        };
        command.current_dir(self.path());
        command.envs(self.env.iter().map(|(key, value)| (key, value)));
        let (first, rest) = args.split_at(args.len().min(1));
        command.args(first);
        if let Some(config) = config {
            // Replaced atomically, as an earlier run may be reading it. The temporary file has mode 0600, which suits its passwords.
            let mut file = tempfile::NamedTempFile::new_in(self.path())?;
            file.write_all(config.as_bytes())?;
            file.persist(self.path().join("millstream.toml"))?;
            command.args(["-c", "millstream.toml"]);
        }
        command.args(rest);
        let run = self.runs.fetch_add(1, Ordering::Relaxed) + 1;
        let stdout = self.path().join(format!("run-{run}.out"));
        let stderr = self.path().join(format!("run-{run}.err"));
        let process = Guarded::spawn(&command, &stdout, &stderr)?;
        let memory = Arc::new(Memory::default());
        let pid = process.pid();
        let is_of_checkout = self.program.is_none();
        let sampler = std::thread::spawn({
            let memory = Arc::clone(&memory);
            move || memory.sample(pid)
        });
        Ok(Engine { process, stdout, stderr, memory, sampler: Some(sampler), exit: None, is_of_checkout })
    }

    /// Runs a command to completion and returns its output. Panics after `limit`.
    #[track_caller]
    pub fn finish(&self, config: Option<&str>, args: &[&str], limit: Duration) -> Output {
        match self.spawn(config, args) {
            Ok(engine) => engine.finish(limit),
            Err(error) => panic!("starting millstream {args:?}: {error}"),
        }
    }

    /// Waits until the counter `name` in the output of `status` reaches `least`.
    #[track_caller]
    pub fn wait_for_counter(&self, engine: &Engine, name: &str, least: u64) {
        let mut status = serde_json::Value::Null;
        let reached = wait::within(wait::TIMEOUT, || {
            let output = self.finish(None, &["status", "-c", "millstream.toml", "--json"], wait::TIMEOUT);
            status = serde_json::from_str(&output.stdout).unwrap_or_default();
            status["counters"][name].as_u64() >= Some(least)
        });
        assert!(reached, "not {least} {name}: {status}\n{}", tail(&engine.stderr()));
    }
}

/// A finished run.
#[derive(Clone, Debug)]
pub struct Output {
    /// The exit status.
    pub exit: Exit,
    /// All of standard output.
    pub stdout: String,
    /// All of standard error.
    pub stderr: String,
    /// The largest resident set, in bytes.
    pub peak_rss: u64,
}

impl Output {
    /// Standard output, followed by standard error.
    pub fn text(&self) -> String {
        format!("{}{}", self.stdout, self.stderr)
    }

    /// Standard output as JSON, or null if it is not JSON.
    pub fn json(&self) -> serde_json::Value {
        serde_json::from_str(&self.stdout).unwrap_or_default()
    }

    /// Asserts the exit code, and that the output contains each of `words`.
    #[track_caller]
    pub fn expect(self, code: i32, words: &[&str]) -> Self {
        let text = self.text();
        assert_eq!(self.exit.code, code, "{text}");
        crate::rig::assert_says(&text, words);
        self
    }
}

/// A running engine. Dropping it kills it, and fails the test if a line of its log is too long.
#[derive(Debug)]
pub struct Engine {
    process: Guarded,
    stdout: PathBuf,
    stderr: PathBuf,
    memory: Arc<Memory>,
    sampler: Option<std::thread::JoinHandle<()>>,
    exit: Option<Exit>,
    /// False for another binary, whose log is not checked.
    is_of_checkout: bool,
}

impl Engine {
    /// Its process id.
    pub fn pid(&self) -> u32 {
        self.process.pid()
    }

    /// Sends SIGKILL and waits for the exit. An exit code other than 137 means that the process had already exited.
    pub fn kill9(&mut self) -> io::Result<Exit> {
        let exit = self.process.kill()?;
        self.ended(exit);
        Ok(exit)
    }

    /// Sends SIGTERM. Use [`Self::wait`] to wait for the exit.
    pub fn sigterm(&mut self) -> io::Result<()> {
        self.process.signal("TERM")
    }

    /// Sends another signal by its name, such as `STOP` and `CONT`.
    pub fn signal(&mut self, name: &str) -> io::Result<()> {
        self.process.signal(name)
    }

    /// The exit status, or `None` while the process runs.
    pub fn try_wait(&mut self) -> io::Result<Option<Exit>> {
        self.wait(Duration::ZERO)
    }

    /// Waits up to `limit` for the exit. Returns `None` on timeout.
    pub fn wait(&mut self, limit: Duration) -> io::Result<Option<Exit>> {
        if self.exit.is_none()
            && let Some(exit) = self.process.wait(limit)?
        {
            self.ended(exit);
        }
        Ok(self.exit)
    }

    /// Waits for the exit and returns the output. Panics with the end of the log after `limit`.
    #[track_caller]
    pub fn finish(mut self, limit: Duration) -> Output {
        match self.wait(limit) {
            Ok(Some(exit)) => Output { exit, stdout: self.stdout(), stderr: self.stderr(), peak_rss: self.peak_rss() },
            Ok(None) => panic!("millstream still runs after {limit:?}:\n{}", tail(&self.stderr())),
            Err(error) => panic!("waiting for millstream: {error}"),
        }
    }

    /// Sends SIGTERM, and asserts that the process exits successfully.
    #[track_caller]
    pub fn stop(mut self) -> Output {
        self.sigterm().unwrap();
        self.finish(wait::TIMEOUT).expect(0, &[])
    }

    /// Waits until the log contains `text`.
    #[track_caller]
    pub fn logs(&mut self, text: &str) {
        self.wait_for_log(text, wait::TIMEOUT, |log| log.contains(text));
    }

    /// Standard output so far.
    pub fn stdout(&self) -> String {
        read(&self.stdout)
    }

    /// Standard error (the log) so far.
    pub fn stderr(&self) -> String {
        read(&self.stderr)
    }

    /// The file that standard output goes to.
    pub fn stdout_path(&self) -> &Path {
        &self.stdout
    }

    /// The file that standard error (the log) goes to.
    pub fn stderr_path(&self) -> &Path {
        &self.stderr
    }

    /// Waits until `reached` returns true for the log. Panics with the log if the engine exits first, or after `limit`.
    #[track_caller]
    pub fn wait_for_log(&mut self, what: &str, limit: Duration, reached: impl Fn(&str) -> bool) {
        let log = self.stderr_path().to_owned();
        self.wait_within(what, limit, || reached(&read(&log)));
    }

    /// Waits for a condition. Panics with the log if the process exits first, or after [`wait::TIMEOUT`].
    #[track_caller]
    pub fn wait_until(&mut self, what: &str, reached: impl FnMut() -> bool) {
        self.wait_within(what, wait::TIMEOUT, reached);
    }

    /// Like [`Self::wait_until`], with a custom timeout.
    #[track_caller]
    pub fn wait_within(&mut self, what: &str, limit: Duration, mut reached: impl FnMut() -> bool) {
        let (mut exit, mut is_reached) = (None, false);
        let in_time = wait::within(limit, || {
            // Check for an exit first, so that the condition sees everything that the process did before it exited.
            exit = self.try_wait().unwrap_or_default();
            is_reached = reached();
            is_reached || exit.is_some()
        });
        assert!(in_time, "timeout after {limit:?} while waiting for: {what}\n{}", self.stderr());
        assert!(is_reached, "millstream exited ({exit:?}) before: {what}\n{}", self.stderr());
    }

    /// The largest resident set so far, in bytes.
    pub fn peak_rss(&self) -> u64 {
        self.memory.peak.load(Ordering::Relaxed)
    }

    fn ended(&mut self, exit: Exit) {
        self.exit = Some(exit);
        self.memory.stop.store(true, Ordering::Relaxed);
        if let Some(sampler) = self.sampler.take() {
            sampler.join().ok();
        }
    }
}

impl Drop for Engine {
    fn drop(&mut self) {
        // Dropping `Guarded` kills the process.
        self.memory.stop.store(true, Ordering::Relaxed);

        if self.is_of_checkout
            && !std::thread::panicking()
            && let Some(line) = log_lines::too_long(&self.stderr())
        {
            panic!("shorten this message to about 200 characters, and leave the rest to `status`:\n{line}");
        }
    }
}

/// Samples the peak RSS while the process runs, because the kernel discards it on exit.
#[derive(Debug, Default)]
struct Memory {
    peak: AtomicU64,
    stop: AtomicBool,
}

impl Memory {
    fn sample(&self, pid: u32) {
        let status = PathBuf::from(format!("/proc/{pid}/status"));
        while !self.stop.load(Ordering::Relaxed) {
            let Some(peak) = fs::read_to_string(&status).ok().and_then(|text| peak_rss(&text)) else {
                return;
            };
            self.peak.fetch_max(peak, Ordering::Relaxed);
            std::thread::sleep(Duration::from_millis(25));
        }
    }
}

/// Bytes in the line `VmHWM:   1234 kB`.
fn peak_rss(status: &str) -> Option<u64> {
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"))?;
    let kib: u64 = line.trim().strip_suffix(" kB")?.parse().ok()?;
    Some(kib * 1024)
}

fn read(path: &Path) -> String {
    String::from_utf8_lossy(&fs::read(path).unwrap_or_default()).into_owned()
}

fn tail(log: &str) -> String {
    let lines: Vec<&str> = log.lines().collect();
    lines[lines.len().saturating_sub(30)..].join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn binary_path_is_parsed_from_cargo_messages() {
        let messages = concat!(
            "{\"reason\":\"compiler-artifact\",\"target\":{\"name\":\"serde\"},\"executable\":null}\n",
            "{\"reason\":\"compiler-artifact\",\"target\":{\"name\":\"millstream\"},",
            "\"executable\":\"/t/debug/millstream\"}\n",
            "{\"reason\":\"build-finished\",\"success\":true}\n",
        );
        assert_eq!(executable(messages), Some(PathBuf::from("/t/debug/millstream")));
        assert_eq!(executable("not json\n"), None);
    }

    #[test]
    fn peak_rss_is_parsed_from_proc_status() {
        assert_eq!(peak_rss("Name:\tx\nVmHWM:\t    2048 kB\nVmRSS:\t 1 kB\n"), Some(2 << 20));
        assert_eq!(peak_rss("Name:\tzombie\n"), None);
    }
}
