//! Several pipelines and one Doris cluster: who may write to which table.

mod merged;
mod one_to_one;
mod retire;

use millstream_tests::doris::DorisSim;
use millstream_tests::engine::{Engine, Home, Output};
use millstream_tests::rig::{PATIENCE, Rig};
use millstream_tests::server::{self, Server};

/// A MySQL server, and a simulated Doris whose database `ods` all pipelines write to.
struct Site {
    server: &'static Server,
    rig: Rig,
}

/// A pipeline that replicates the database of its own name.
struct Pipeline {
    name: String,
    home: Home,
    config: String,
}

impl Site {
    fn new() -> Option<Self> {
        let server = server::lease()?;
        Some(Self { server, rig: Rig::simulated(server, &[])? })
    }

    fn sim(&self) -> &DorisSim {
        self.rig.sim()
    }

    /// Creates a pipeline whose table `t` has the rows 1 and 2, with the pipeline's name as their value.
    fn pipeline(&self, name: &str) -> Pipeline {
        self.server.sql(&format!("CREATE DATABASE {name}"));
        self.create(name, "t");
        self.pipeline_on(self.server, name)
    }

    fn create(&self, database: &str, table: &str) {
        self.server.sql(&format!(
            "CREATE TABLE {database}.{table} (id INT PRIMARY KEY, v VARCHAR(30)); \
             INSERT INTO {database}.{table} VALUES (1, '{database}'), (2, '{database}')"
        ));
    }

    fn pipeline_on(&self, server: &Server, name: &str) -> Pipeline {
        let (url, doris) = (server.url("repl"), &self.rig.cluster);
        let config = format!(
            "name = \"{name}\"\n[source]\nurl = \"{url}\"\ntables = [\"{name}.*\"]\n[sink]\ntype = \"doris\"\nfe = [\"{}\"]\n\
             sql = \"{}\"\nuser = \"{}\"\npassword = \"{}\"\nflush = {{ interval = \"100ms\" }}\n\
             [[route]]\nmatch = \"*.*\"\nto = \"ods.{{table}}\"\n[state]\ndir = \"state\"\n",
            doris.fe_url, doris.sql_addr, doris.user, doris.password
        );
        Pipeline { name: name.to_owned(), home: Home::new().unwrap(), config }
    }

    /// The rows of a query, with spaces between values. Empty if it fails.
    fn query(&self, sql: &str) -> Vec<String> {
        let rows = self.sim().sql(sql).unwrap_or_default().into_iter();
        let mut rows: Vec<_> = rows.map(|row| row.into_iter().flatten().collect::<Vec<_>>().join(" ")).collect();
        rows.sort();
        rows
    }

    fn rows(&self, table: &str) -> Vec<String> {
        self.query(&format!("SELECT id, v FROM ods.{table}"))
    }

    fn claims(&self, table: &str) -> Vec<String> {
        self.query(&format!("SELECT `name`, `state` FROM ods.ms_claims WHERE `target` = '{table}'"))
    }
}

impl Pipeline {
    /// The configuration with another line in a section.
    fn with(&self, section: &str, line: &str) -> String {
        self.config.replace(&format!("{section}\n"), &format!("{section}\n{line}\n"))
    }

    fn command(&self, args: &[&str]) -> Output {
        self.home.finish(Some(&self.config), args, PATIENCE)
    }

    fn try_run(&self, config: &str) -> Output {
        self.home.finish(Some(config), &["run", "--until", "current"], PATIENCE)
    }

    #[track_caller]
    fn run(&self) -> Output {
        expect(self.try_run(&self.config), 0, &[])
    }

    fn spawn(&self) -> Engine {
        let mut engine = self.home.spawn(Some(&self.config), &["run"]).unwrap();
        engine.wait_for_log("its start", PATIENCE, |log| log.contains("running tables="));
        engine
    }
}

#[track_caller]
fn expect(output: Output, code: i32, words: &[&str]) -> Output {
    let text = format!("{}{}", output.stdout, output.stderr);
    assert!(output.exit.code == code && words.iter().all(|word| text.contains(word)), "{:?}\n{text}", output.exit);
    output
}
