//! The `millstream run` processes, restarted as the systemd unit does, and commands against them.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::time::{Duration, Instant};

use millstream_tests::engine::{Engine, Home, Output};
use millstream_tests::server::Seaweed;
use serde_json::Value;

use super::advice::alarms_in;
use super::settings::without_key;
use super::trace::Trace;
use super::{Failure, patience};
use millstream_tests::object_store::Store;

const RESTART_DELAY: Duration = Duration::from_millis(500);
/// Exit codes after which a service manager restarts the process: done, a temporary failure, SIGKILL and SIGTERM.
const RESTARTED: [i32; 4] = [0, 1, 128 + 9, 128 + 15];
/// The log message that shows a successful start.
const RUNNING: &str = "loading into Doris";

/// A host with its own state directory.
struct Host {
    home: Home,
    process: Option<Engine>,
    not_before: Instant,
    /// When its suspended process continues, even if the round has ended by then.
    thaws_at: Option<Instant>,
}

pub(super) struct Engines<'r> {
    name: &'static str,
    hosts: Vec<Host>,
    store: Option<Store>,
    trace: &'r Trace,
    /// The differences that verification has logged, and those of them that the test has seen.
    alarms: BTreeSet<String>,
    seen_alarms: BTreeSet<String>,
}

impl<'r> Engines<'r> {
    /// Creates one host, or two if the state is in an object store. [`supervise`](Self::supervise) starts the
    /// processes.
    pub(super) fn new(
        name: &'static str,
        (config, parking): (&str, &str),
        store: Option<Store>,
        trace: &'r Trace,
    ) -> Self {
        let host = |_| {
            let (key, secret) = Seaweed::KEYS;
            let home = Home::new()
                .unwrap()
                .env("AWS_ACCESS_KEY_ID", key)
                .env("AWS_SECRET_ACCESS_KEY", secret)
                .env("MILLSTREAM_PARK_SEED", parking)
                // No fault of this test delays a request for longer.
                .env("MILLSTREAM_REQUEST_LIFETIME", "30");
            let file = home.path().join("millstream.toml");
            fs::write(&file, config).unwrap();
            fs::set_permissions(&file, fs::Permissions::from_mode(0o600)).unwrap();
            Host { home, process: None, not_before: Instant::now(), thaws_at: None }
        };
        let hosts = (0..=usize::from(store.is_some())).map(host).collect();
        Self { name, hosts, store, trace, alarms: BTreeSet::new(), seen_alarms: BTreeSet::new() }
    }

    pub(super) const fn store(&self) -> Option<&Store> {
        self.store.as_ref()
    }

    /// The host whose process wrote the state last, or else the first one.
    pub(super) fn active(&self) -> usize {
        let writer = self.store.as_ref().and_then(|store| {
            let state = store.inside().objects.get("/states/chaos/state")?.1.clone();
            let header: Value = serde_json::from_slice(state.split(|byte| *byte == b'\n').next()?).ok()?;
            Some(header["writer"]["name"].as_str()?.to_owned())
        });
        let is_writer =
            |process: &Engine| writer.as_ref().is_some_and(|name| name.ends_with(&format!("(pid {})", process.pid())));
        self.hosts.iter().position(|host| host.process.as_ref().is_some_and(is_writer)).unwrap_or(0)
    }

    /// Starts the processes that are due. Fails if one has crashed, or has stopped for a reason that needs manual
    /// intervention.
    pub(super) fn supervise(&mut self) -> Result<(), Failure> {
        for host in 0..self.hosts.len() {
            if self.hosts[host].thaws_at.take_if(|time| Instant::now() >= *time).is_some() {
                self.signal(host, "CONT");
            }
        }

        for (number, host) in self.hosts.iter_mut().enumerate() {
            if let Some(exit) = host.process.as_mut().and_then(|process| process.try_wait().unwrap()) {
                let log = host.process.take().unwrap().stderr();
                self.trace.log(&format!("{}-{number}.log", self.name), &log);
                self.alarms.extend(alarms_in(&log));
                self.trace.note(format!("{} {number} exited with {}", self.name, exit.code));
                let error = log.rsplit_once("\nerror").map_or(&*log, |(_, error)| error);
                // During a password rotation, a running process waits for the new password, but a starting one may
                // exit.
                let is_denial = |line: &str| line.starts_with("error") && line.contains("Access denied for");
                let is_denied_start = log.lines().any(is_denial) && !log.contains(RUNNING);
                if !(RESTARTED.contains(&exit.code) || is_denied_start)
                    || ["panicked", "internal error"].iter().any(|text| log.contains(text))
                {
                    return Err(format!("the {} stopped with exit code {}:{error}", self.name, exit.code));
                }
                host.not_before = host.not_before.max(Instant::now() + RESTART_DELAY);
            }
            if host.process.is_none() && Instant::now() >= host.not_before {
                self.trace.note(format!("{} {number} starts", self.name));
                host.process = Some(host.home.spawn(None, &["run", "-c", "millstream.toml"]).unwrap());
            }
        }
        Ok(())
    }

    /// The differences that any process has logged since the last call.
    pub(super) fn new_alarms(&mut self) -> Vec<String> {
        for process in self.hosts.iter().filter_map(|host| host.process.as_ref()) {
            self.alarms.extend(alarms_in(&process.stderr()));
        }

        let new = Vec::from_iter(self.alarms.difference(&self.seen_alarms).cloned());
        self.seen_alarms.clone_from(&self.alarms);
        new
    }

    pub(super) fn signal(&mut self, host: usize, signal: &str) {
        if let Some(process) = &mut self.hosts[host].process {
            self.trace.note(format!("SIG{signal} to {} {host}", self.name));
            // The process may have just exited.
            process.signal(signal).ok();
        }
    }

    /// Replaces the sections at the end of the configuration, and kills every process.
    pub(super) fn restart_with(&mut self, sections: &str) {
        const MARK: &str = "\n# These change during the run.\n";
        self.reconfigure(|config| [config.split(MARK).next().unwrap(), MARK, sections].concat());
    }

    /// Sets a key of `[sink]`, and kills every process.
    pub(super) fn restart_with_sink_key(&mut self, key: &str, value: &str) {
        self.trace.note(format!("sink.{key} = {value}"));
        self.reconfigure(|config| without_key(config, key).replace("[sink]\n", &format!("[sink]\n{key} = {value}\n")));
    }

    fn reconfigure(&mut self, edit: impl Fn(&str) -> String) {
        for host in 0..self.hosts.len() {
            let file = self.hosts[host].home.path().join("millstream.toml");
            let (config, new) = (fs::read_to_string(&file).unwrap(), file.with_extension("new"));
            // Replace the file atomically, because a command may be reading it. Copying it first preserves its
            // permissions.
            fs::copy(&file, &new).unwrap();
            fs::write(&new, edit(&config)).unwrap();
            fs::rename(new, file).unwrap();
            self.signal(host, "KILL");
        }
    }

    pub(super) fn thaw_after(&mut self, host: usize, delay: Duration) {
        self.hosts[host].thaws_at = Some(Instant::now() + delay);
    }

    pub(super) fn delay_restart(&mut self, host: usize, delay: Duration) {
        self.hosts[host].not_before = Instant::now() + delay;
    }

    /// Starts a command, such as `resync s.t`, on the active host.
    pub(super) fn spawn(&self, command: &str) -> Engine {
        let args: Vec<&str> = command.split_whitespace().chain(["-c", "millstream.toml"]).collect();
        self.hosts[self.active()].home.spawn(None, &args).unwrap()
    }

    /// Runs a command to its end.
    pub(super) fn run(&mut self, command: &str) -> Result<Output, Failure> {
        let (mut process, began) = (self.spawn(command), Instant::now());
        while process.wait(Duration::from_millis(100)).unwrap().is_none() {
            self.supervise()?;
            if began.elapsed() > patience() {
                return Err(format!("`{command}` does not end: {}", process.stderr()));
            }
        }
        Ok(process.finish(Duration::ZERO))
    }

    /// The output of `status --json`, or `Null` if there is none.
    pub(super) fn status(&mut self) -> Result<Value, Failure> {
        Ok(serde_json::from_str(&self.run("status --json")?.stdout).unwrap_or_default())
    }
}

impl Drop for Engines<'_> {
    fn drop(&mut self) {
        for (number, host) in self.hosts.iter().enumerate() {
            if let Some(process) = &host.process {
                self.trace.log(&format!("{}-{number}.log", self.name), &process.stderr());
            }
        }
    }
}
