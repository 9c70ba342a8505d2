//! Further pipelines and standby processes next to a [`super::Rig`].

use serde_json::Value;

use super::PATIENCE;
use crate::engine::{Engine, Home, Output};

/// A simulated machine, with its own directory and configuration.
#[derive(Debug)]
pub struct Machine {
    /// The process of [`Self::start`].
    pub engine: Option<Engine>,
    /// The working directory.
    pub home: Home,
    /// The text of the configuration.
    pub config: String,
}

impl Machine {
    /// A machine on which nothing runs yet.
    pub fn new(home: Home, config: String) -> Self {
        Self { engine: None, home, config }
    }

    /// Starts an engine that the machine owns. It may become a standby.
    pub fn start(&mut self) {
        self.engine = Some(self.home.spawn(Some(&self.config), &["run"]).unwrap());
        // Wait until the engine has read its configuration, which the next command rewrites.
        self.engine().wait_for_log("its start", PATIENCE, |log| !log.is_empty());
    }

    /// The process of [`Self::start`].
    pub fn engine(&mut self) -> &mut Engine {
        self.engine.as_mut().unwrap()
    }

    /// Runs a command that may fail.
    pub fn command(&self, args: &[&str]) -> Output {
        self.home.finish(Some(&self.config), args, PATIENCE)
    }

    /// The configuration with another line in a section.
    pub fn with(&self, section: &str, line: &str) -> String {
        self.config.replace(&format!("{section}\n"), &format!("{section}\n{line}\n"))
    }

    /// Runs with another configuration until caught up.
    pub fn try_run(&self, config: &str) -> Output {
        self.home.finish(Some(config), &["run", "--until", "current"], PATIENCE)
    }

    /// Starts an engine, and waits until it replicates.
    pub fn spawn(&self) -> Engine {
        let mut engine = self.home.spawn(Some(&self.config), &["run"]).unwrap();
        engine.wait_for_log("its start", PATIENCE, |log| log.contains("running tables="));
        engine
    }

    /// Runs until caught up, which must succeed.
    #[track_caller]
    pub fn run(&self) -> Output {
        self.try_run(&self.config).expect(0, &[])
    }

    /// Stops the process of [`Self::start`] cleanly.
    #[track_caller]
    pub fn stop(&mut self) {
        self.engine.take().unwrap().stop();
    }

    /// The output of `status --json`, or null if there is none.
    pub fn status(&self) -> Value {
        self.command(&["status", "--json"]).json()
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        if let Some(engine) = self.engine.as_ref().filter(|_| std::thread::panicking()) {
            eprintln!("-- pid {}\n{}", engine.pid(), engine.stderr());
        }
    }
}
