//! Several pipelines and one Doris cluster: who may write to which table.

mod merged;
mod moves;
mod one_to_one;
mod retire;

use millstream_tests::engine::Home;
use millstream_tests::rig::{Machine, Rig};
use millstream_tests::server::{self, Server};

/// A MySQL server, and a simulated Doris whose database `ods` all pipelines write to.
fn shared_cluster() -> Option<Rig> {
    Rig::simulated(server::lease()?, &[])
}

/// Pipelines that each replicate the database of their own name, and their tables in Doris.
trait Claims {
    /// Creates a pipeline whose table `t` has the rows 1 and 2, with the pipeline's name as their value.
    fn pipeline(&self, name: &str) -> Machine;
    fn create_table(&self, database: &str, table: &str);
    fn pipeline_on(&self, server: &Server, name: &str) -> Machine;
    /// Creates a pipeline that writes to `ods.merged` under the shard name `shard`. With `appends`, it also writes to
    /// the append table `ods.log`.
    fn merging(&self, server: &Server, name: &str, shard: &str, appends: bool) -> Machine;
    fn merged(&self) -> Vec<String>;
    fn ods_rows(&self, table: &str) -> Vec<String>;
    fn claims(&self, table: &str) -> Vec<String>;
}

impl Claims for Rig {
    fn pipeline(&self, name: &str) -> Machine {
        self.server.sql(&format!("CREATE DATABASE {name}"));
        self.create_table(name, "t");
        self.pipeline_on(self.server.leased(), name)
    }

    fn create_table(&self, database: &str, table: &str) {
        self.server.sql(&format!(
            "CREATE TABLE {database}.{table} (id INT PRIMARY KEY, v VARCHAR(30)); \
             INSERT INTO {database}.{table} VALUES (1, '{database}'), (2, '{database}')"
        ));
    }

    fn pipeline_on(&self, server: &Server, name: &str) -> Machine {
        let (url, doris) = (server.url("repl"), &self.cluster);
        let config = format!(
            "name = \"{name}\"\n[source]\nurl = \"{url}\"\ntables = [\"{name}.*\"]\n[sink]\ntype = \"doris\"\nfe = [\"{}\"]\n\
             sql = \"{}\"\nuser = \"{}\"\npassword = \"{}\"\nflush = {{ interval = \"100ms\" }}\n\
             [[route]]\nmatch = \"*.*\"\nto = \"ods.{{table}}\"\n[state]\ndir = \"state\"\n",
            doris.fe_url, doris.sql_addr, doris.user, doris.password
        );
        Machine::new(Home::new().unwrap(), config)
    }

    fn merging(&self, server: &Server, name: &str, shard: &str, appends: bool) -> Machine {
        server.sql(&format!("CREATE DATABASE {name}; CREATE TABLE {name}.t (id INT PRIMARY KEY, v VARCHAR(30))"));
        server.sql(&format!("INSERT INTO {name}.t VALUES (1, '{name}'), (2, '{name}')"));
        let mut pipeline = self.pipeline_on(server, name);
        let mut routes = format!("to = \"ods.merged\"\nshard = \"{shard}\"\n");
        if appends {
            routes +=
                &format!("[[route]]\nmatch = \"*.*\"\nto = \"ods.log\"\nmode = \"append\"\nshard = \"{shard}\"\n");
        }
        pipeline.config = pipeline.config.replace("to = \"ods.{table}\"\n", &routes);
        pipeline
    }

    fn merged(&self) -> Vec<String> {
        self.query("SELECT _ms_shard, id, v FROM ods.merged")
    }

    fn ods_rows(&self, table: &str) -> Vec<String> {
        self.query(&format!("SELECT id, v FROM ods.{table}"))
    }

    fn claims(&self, table: &str) -> Vec<String> {
        self.query(&format!("SELECT `name`, `state` FROM ods.ms_claims WHERE `target` = '{table}'"))
    }
}
