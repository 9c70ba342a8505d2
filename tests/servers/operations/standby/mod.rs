//! Engines on several machines that share a state in an object store.

mod late;
mod losses;
mod mirrors;
mod moving;
mod shapes;
mod stores;
mod torture;
mod verification;

use std::ops::{Deref, DerefMut};

use millstream_tests::engine::{Home, Output};
use millstream_tests::object_store::Store;
use millstream_tests::proxy::Proxy;
use millstream_tests::rig::{Machine, Rig};
use millstream_tests::server::{self, Seaweed, Server};
use millstream_tests::wait;

fn port(address: &str) -> u16 {
    address.rsplit(':').next().unwrap().parse().unwrap()
}

/// Machines that replicate the table `t`, and share their state in an object store.
struct StandbyGroup {
    rig: Rig,
    store: Store,
    lease: &'static str,
}

impl StandbyGroup {
    fn open(database: &'static str) -> Option<Self> {
        Self::on(server::lease()?, database)
    }

    fn on(server: &Server, database: &'static str) -> Option<Self> {
        server.sql(&format!(
            "CREATE DATABASE {database}; USE {database}; CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY, v INT); \
             INSERT INTO t (v) VALUES (1), (2)"
        ));
        let rig = Rig::simulated(server, &[&format!("{database}.*")])?;
        Some(Self { rig, store: Store::start(), lease: "2s" })
    }

    /// A simulated machine, with its own directory and its own proxies to the servers.
    fn machine(&self) -> Member {
        let (key, secret) = Seaweed::KEYS;
        let mut config = format!(
            "{}url = \"s3://states/shop\"\nendpoint = \"http://127.0.0.1:{}\"\nlease = \"{}\"\n",
            self.rig.config(),
            self.store.port,
            self.lease
        );
        let [source, doris, store] =
            [self.rig.server.port(), port(&self.rig.cluster.fe_url), self.store.port].map(|port| {
                let proxy = Proxy::to_port(port).unwrap();
                config = config.replace(&format!(":{port}"), &format!(":{}", proxy.port()));
                proxy
            });
        let home = Home::new().unwrap().env("AWS_ACCESS_KEY_ID", key).env("AWS_SECRET_ACCESS_KEY", secret);
        Member { machine: Machine::new(home, config), source, doris, store }
    }

    /// Adds a row, and waits until the upsert target is equal to the source.
    #[track_caller]
    fn flows(&self) {
        self.rig.source_sql("INSERT INTO t (v) VALUES (7)");
        wait::until("equal rows", || self.rig.differences("t").is_empty());
    }

    /// Runs until caught up and checks the targets. No other engine may be running.
    #[track_caller]
    fn ends_exact(&self, machine: &Member) {
        machine.says(&["run", "--until", "current", "--json"], 0, r#""guarantee":"exactly-once""#);
        self.rig.assert_tables_exact(&["t"]);
        assert_eq!(self.store.inside().unconditional_writes, 0);
    }
}

/// A machine of the group, with its proxies.
struct Member {
    machine: Machine,
    source: Proxy,
    doris: Proxy,
    store: Proxy,
}

impl Deref for Member {
    type Target = Machine;

    fn deref(&self) -> &Machine {
        &self.machine
    }
}

impl DerefMut for Member {
    fn deref_mut(&mut self) -> &mut Machine {
        &mut self.machine
    }
}

impl Member {
    #[track_caller]
    fn says(&self, args: &[&str], code: i32, words: &str) -> String {
        let Output { exit, stdout, stderr, .. } = self.command(args);
        let text = stdout + &stderr;
        assert!(exit.code == code && text.contains(words) && !text.contains(Seaweed::KEYS.1), "{exit:?}: {text}");
        text
    }

    #[track_caller]
    fn becomes(&self, role: &str, state: &str) {
        wait::until(role, || {
            let status = self.status();
            status["role"] == role && status["state"] == state
        });
    }
}
