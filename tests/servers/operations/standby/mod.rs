//! Engines on several machines that share a state in an object store.

mod late;
mod losses;
mod moving;
mod shapes;
mod stores;
mod torture;

use millstream_tests::engine::{Engine, Home, Output};
use millstream_tests::proxy::Proxy;
use millstream_tests::rig::{PATIENCE, Rig};
use millstream_tests::server::{self, Seaweed, Server};
use millstream_tests::wait;
use serde_json::Value;

use millstream_tests::object_store::Store;

fn is_long() -> bool {
    std::env::var_os("MILLSTREAM_LONG").is_some()
}

fn port(address: &str) -> u16 {
    address.rsplit(':').next().unwrap().parse().unwrap()
}

/// The fixture: the table `t`, a Doris cluster and an object store.
struct Site<'s> {
    server: &'s Server,
    database: &'static str,
    rig: Rig,
    store: Store,
    lease: &'static str,
}

impl<'s> Site<'s> {
    fn open(database: &'static str) -> Option<Self> {
        Self::on(server::lease()?, database)
    }

    fn on(server: &'s Server, database: &'static str) -> Option<Self> {
        server.sql(&format!(
            "CREATE DATABASE {database}; USE {database}; CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY, v INT); \
             INSERT INTO t (v) VALUES (1), (2)"
        ));
        let rig = Rig::simulated(server, &[&format!("{database}.*")])?;
        Some(Self { server, database, rig, store: Store::start(), lease: "2s" })
    }

    fn sql(&self, statements: &str) {
        self.server.sql(&format!("USE {}; {statements}", self.database));
    }

    /// A simulated machine, with its own directory and its own proxies to the servers.
    fn machine(&self) -> Machine {
        let (key, secret) = Seaweed::KEYS;
        let mut config = format!(
            "{}url = \"s3://states/shop\"\nendpoint = \"http://127.0.0.1:{}\"\nlease = \"{}\"\n",
            self.rig.config(),
            self.store.port,
            self.lease
        );
        let [source, doris, store] =
            [self.server.port(), port(&self.rig.cluster.fe_url), self.store.port].map(|port| {
                let proxy = Proxy::to_port(port).unwrap();
                config = config.replace(&format!(":{port}"), &format!(":{}", proxy.port()));
                proxy
            });
        let home = Home::new().unwrap().env("AWS_ACCESS_KEY_ID", key).env("AWS_SECRET_ACCESS_KEY", secret);
        Machine { engine: None, home, config, source, doris, store }
    }

    /// Adds a row, and waits until the upsert target is equal to the source.
    #[track_caller]
    fn flows(&self) {
        self.sql("INSERT INTO t (v) VALUES (7)");
        let (up, source) = (format!("up_{}", self.database), self.server.endpoint());
        wait::until("equal rows", || {
            self.rig.table(&up, "t").is_some() && self.rig.upsert_differences(&source, self.database, "t").is_empty()
        });
    }

    /// Runs until caught up and checks the targets. No other engine may be running.
    #[track_caller]
    fn ends_exact(&self, machine: &Machine) {
        machine.says(&["run", "--until", "current", "--json"], 0, r#""guarantee":"exactly-once""#);
        self.rig.assert_exact(&self.server.endpoint(), self.database, &["t"]);
        assert_eq!(self.store.inside().unconditional_writes, 0);
    }
}

struct Machine {
    engine: Option<Engine>,
    home: Home,
    config: String,
    source: Proxy,
    doris: Proxy,
    store: Proxy,
}

impl Machine {
    fn start(&mut self) {
        self.engine = Some(self.home.spawn(Some(&self.config), &["run"]).unwrap());
        // Wait until the engine has read its configuration, which the next command rewrites.
        self.engine().wait_for_log("its start", PATIENCE, |log| !log.is_empty());
    }

    fn engine(&mut self) -> &mut Engine {
        self.engine.as_mut().unwrap()
    }

    #[track_caller]
    fn stop(&mut self) {
        self.engine().sigterm().unwrap();
        let output = self.engine.take().unwrap().finish(PATIENCE);
        assert!(output.exit.success(), "{}", output.stderr);
    }

    fn command(&self, args: &[&str]) -> Output {
        self.home.finish(Some(&self.config), args, PATIENCE)
    }

    #[track_caller]
    fn says(&self, args: &[&str], code: i32, words: &str) -> String {
        let Output { exit, stdout, stderr, .. } = self.command(args);
        let text = stdout + &stderr;
        assert!(exit.code == code && text.contains(words) && !text.contains(Seaweed::KEYS.1), "{exit:?}: {text}");
        text
    }

    fn status(&self) -> Value {
        serde_json::from_str(&self.command(&["status", "--json"]).stdout).unwrap_or_default()
    }

    #[track_caller]
    fn becomes(&self, role: &str, state: &str) {
        wait::until(role, || {
            let status = self.status();
            status["role"] == role && status["state"] == state
        });
    }

    #[track_caller]
    fn logs(&mut self, words: &str) {
        self.engine().wait_for_log(words, PATIENCE, |log| log.contains(words));
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        if let Some(engine) = self.engine.as_ref().filter(|_| std::thread::panicking()) {
            eprintln!("-- pid {}\n{}", engine.pid(), engine.stderr());
        }
    }
}
