//! Configures each tool.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::{fmt, fs};

use anyhow::{Error, Result};
use millstream_tests::doris::DorisSim;
use millstream_tests::engine;
use millstream_tests::server::{REPL_PASSWORD, Server};
use serde_json::json;

use crate::{BULK, LIVE};

pub(crate) enum Tool {
    Millstream,
    FlinkCdc { class_path: String },
    ApeDts { program: PathBuf },
}

impl fmt::Display for Tool {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Millstream => "millstream",
            Self::FlinkCdc { .. } => "Flink CDC",
            Self::ApeDts { .. } => "ape-dts",
        })
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Settings {
    /// The defaults, or what the tool's setup command, quickstart or template for Doris sets.
    Recommended,
    /// For throughput in a snapshot or a backlog, and for a low lag with live changes.
    Tuned,
}

impl fmt::Display for Settings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if *self == Self::Tuned { "tuned" } else { "recommended" })
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Work {
    Snapshot,
    Backlog,
    Live,
}

/// A position in the binlog.
pub(crate) struct Position {
    pub(crate) file: String,
    pub(crate) offset: u64,
}

pub(crate) struct Job<'a> {
    pub(crate) tool: &'a Tool,
    pub(crate) settings: Settings,
    pub(crate) work: Work,
    pub(crate) server: &'a Server,
    /// The position before the first row.
    pub(crate) start: &'a Position,
}

impl Job<'_> {
    pub(crate) fn database(&self) -> &'static str {
        if self.work == Work::Live { LIVE } else { BULK }
    }

    /// Writes the tool's configuration into `dir`, and returns the command that runs it. No tool uses TLS.
    pub(crate) fn prepare(&self, sim: &DorisSim, dir: &Path) -> Result<Command> {
        match self.tool {
            Tool::Millstream => self.millstream(sim, dir),
            Tool::FlinkCdc { class_path } => self.flink_cdc(class_path, sim, dir),
            Tool::ApeDts { program } => self.ape_dts(program, sim, dir),
        }
    }

    fn millstream(&self, sim: &DorisSim, dir: &Path) -> Result<Command> {
        let interval = if self.settings == Settings::Tuned && self.work == Work::Live { "100ms" } else { "auto" };
        let start = if self.work == Work::Backlog { "snapshot.mode = 'never'\nsource.start = 'earliest'" } else { "" };
        let lines = [
            format!("name = 'compare'\nstate.dir = {:?}", dir.join("state")),
            format!("source.url = '{}'\nsource.tables = ['{}.t']", self.server.url("repl"), self.database()),
            format!("source.ssl_mode = 'disabled'\nsource.allow_public_key_retrieval = true\n{start}"),
            format!("sink.type = 'doris'\nsink.fe = ['{}']\nsink.sql = '{}'", sim.fe_url(), sim.sql_addr()),
            format!("sink.user = '{}'\nsink.password = '{}'", sim.user(), sim.password()),
            format!("sink.flush.interval = '{interval}'"),
        ];
        let file = dir.join("millstream.toml");
        fs::write(&file, lines.join("\n"))?;

        let mut command = Command::new(engine::binary());
        command.args(["run", "-c"]).arg(file);
        Ok(command)
    }

    fn flink_cdc(&self, class_path: &str, sim: &DorisSim, dir: &Path) -> Result<Command> {
        let mut source = json!({
            "type": "mysql", "hostname": "127.0.0.1", "port": self.server.port(), "username": "repl",
            "password": REPL_PASSWORD, "tables": format!("{}.t", self.database()), "server-id": "5400-5415",
            "server-time-zone": "UTC", "jdbc.properties.allowPublicKeyRetrieval": true, "jdbc.properties.useSSL": false,
        });
        let mut sink = json!({
            "type": "doris", "fenodes": sim.fe_url().trim_start_matches("http://"), "username": sim.user(),
            "password": sim.password(), "table.create.properties.light_schema_change": true,
            "table.create.properties.replication_num": 1,
        });
        if self.work == Work::Backlog {
            source["scan.startup.mode"] = json!("specific-offset");
            source["scan.startup.specific-offset.file"] = json!(self.start.file);
            source["scan.startup.specific-offset.pos"] = json!(self.start.offset);
        }

        let mut parallelism = 2;
        match (self.settings, self.work) {
            (Settings::Recommended, _) => {}
            (Settings::Tuned, Work::Live) => sink["sink.buffer-flush.interval"] = json!("1s"),
            (Settings::Tuned, _) => {
                parallelism = 8;
                source["scan.incremental.snapshot.chunk.size"] = json!(32_768);
                sink["sink.buffer-flush.max-bytes"] = json!(32 << 20);
                sink["sink.buffer-flush.interval"] = json!("5s");
            }
        }

        // JSON is valid YAML.
        let pipeline =
            json!({"source": source, "sink": sink, "pipeline": {"name": "compare", "parallelism": parallelism}});
        let file = dir.join("pipeline.yaml");
        fs::write(&file, format!("{pipeline:#}"))?;

        let mut java = Command::new("java");
        java.args(["-Xmx4g", "-XX:+UseParallelGC", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", class_path]);
        java.args(["lang", "util"].map(|package| format!("--add-opens=java.base/java.{package}=ALL-UNNAMED")));
        java.arg(format!("-Djava.io.tmpdir={}", dir.display())).arg("Pipeline").arg(file);
        Ok(java)
    }

    /// ape-dts creates tables in a separate task, which is not measured.
    fn create_target(&self, sim: &DorisSim) -> Result<()> {
        let columns = match self.work {
            Work::Live => "id INT NOT NULL, k INT, c VARCHAR(120), pad VARCHAR(60)",
            _ => "id BIGINT NOT NULL, n INT, `at` DATETIME, note VARCHAR(500)",
        };
        sim.create_database(self.database());
        let layout = "UNIQUE KEY (id) DISTRIBUTED BY HASH (id) BUCKETS 10 PROPERTIES ('replication_num' = '1')";
        sim.sql(&format!("CREATE TABLE {}.t ({columns}) {layout}", self.database())).map(drop).map_err(Error::msg)
    }

    fn ape_dts(&self, program: &Path, sim: &DorisSim, dir: &Path) -> Result<Command> {
        self.create_target(sim)?;

        let is_snapshot = self.work == Work::Snapshot;
        let Position { file, offset } = self.start;
        let extract = match self.settings {
            _ if !is_snapshot => format!("cdc\nserver_id=2000\nbinlog_filename={file}\nbinlog_position={offset}"),
            Settings::Recommended => "snapshot\nbatch_size=10000".to_owned(),
            Settings::Tuned => "snapshot\nbatch_size=10000\nparallel_type=chunk\nparallel_size=4".to_owned(),
        };
        // This follows the tutorial. With the template's "table", each change becomes a load of its own.
        let parallel_type = if is_snapshot { "snapshot" } else { "rdb_merge" };
        let wait_seconds = if self.settings == Settings::Recommended && !is_snapshot { 15 } else { 0 };
        let is_for_throughput = self.settings == Settings::Tuned && self.work != Work::Live;
        let writers = if is_for_throughput { 12 } else { 8 };
        let batch_rows = if is_for_throughput { 20_000 } else { 5000 };
        let buffer_rows = if is_for_throughput { 480_000 } else { 100_000 };
        let buffer_mib = if is_for_throughput { 1024 } else { 200 };

        // Without this file, ape-dts does not print its errors.
        let logging = dir.join("log4rs.yaml");
        fs::write(&logging, "{appenders: {out: {kind: console}}, root: {level: warn, appenders: [out]}}")?;

        let source = format!("{}?ssl-mode=disabled", self.server.url("repl"));
        let login = format!("mysql://{}:{}", sim.user(), sim.password());
        let lines = [
            format!("[extractor]\ndb_type=mysql\nurl={source}\nextract_type={extract}"),
            format!("[filter]\ndo_tbs={}.t\ndo_events=insert,update,delete", self.database()),
            format!("[sinker]\ndb_type=doris\nsink_type=write\nbatch_size={batch_rows}"),
            // `url` only provides the table's definition, through statements that the simulator lacks.
            format!("url={source}\nstream_load_url={login}@{}", sim.be_addrs()[0]),
            format!("[parallelizer]\nparallel_type={parallel_type}\nparallel_size={writers}"),
            format!("[pipeline]\nbuffer_size={buffer_rows}\nbuffer_memory_mb={buffer_mib}"),
            format!("checkpoint_interval_secs=10\nbatch_sink_interval_secs={wait_seconds}"),
            format!("[runtime]\nlog_dir={}\nlog4rs_file={}", dir.display(), logging.display()),
        ];
        let config = dir.join("task.ini");
        fs::write(&config, lines.join("\n"))?;

        let mut command = Command::new(program);
        command.arg(config);
        Ok(command)
    }
}
