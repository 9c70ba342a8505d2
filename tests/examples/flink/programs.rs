//! Configures the two programs.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::Result;
use millstream_tests::engine;
use millstream_tests::server::{REPL_PASSWORD, Server};

use crate::Args;

/// The FE's URL, its SQL address, the user and the password.
type Doris<'a> = [&'a str; 4];

/// Writes a program's configuration into a directory, and gives the command that runs it.
pub(crate) type Program = fn(&Args, &Server, Doris<'_>, &Path) -> Result<Command>;

pub(crate) fn flink(args: &Args, server: &Server, [fe, _, user, password]: Doris<'_>, dir: &Path) -> Result<Command> {
    let pipeline = serde_json::json!({
        "source": {
            "type": "mysql", "hostname": "127.0.0.1", "port": server.port(), "username": "repl", "password": REPL_PASSWORD,
            "tables": "side.t", "server-id": "5400-5404", "server-time-zone": "UTC",
            "jdbc.properties.allowPublicKeyRetrieval": true, "jdbc.properties.useSSL": false,
        },
        "sink": {
            "type": "doris", "fenodes": fe.trim_start_matches("http://"), "username": user, "password": password,
            "table.create.properties.light_schema_change": true, "table.create.properties.replication_num": 1,
        },
        "pipeline": {"name": "side", "parallelism": 2, "schema.change.behavior": "evolve"},
    });
    // JSON is valid YAML.
    let file = dir.join("pipeline.yaml");
    fs::write(&file, format!("{pipeline:#}"))?;
    let mut java = Command::new("java");
    java.args([
        "-Xmx2g",
        "-XX:+UseParallelGC",
        "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn",
        "-cp",
        &args.class_path,
    ]);
    java.args(["lang", "util"].map(|package| format!("--add-opens=java.base/java.{package}=ALL-UNNAMED")));
    java.arg(format!("-Djava.io.tmpdir={}", dir.display())).arg("Pipeline").arg(file);
    Ok(java)
}

pub(crate) fn millstream(
    args: &Args,
    server: &Server,
    [fe, sql, user, password]: Doris<'_>,
    dir: &Path,
) -> Result<Command> {
    let url = server.url("repl");
    let (file, state, interval) = (dir.join("side.toml"), dir.join("state"), &args.interval);
    // Flink CDC does not use TLS by default.
    let config = format!(
        r#"name = "side"
source = {{ url = "{url}", tables = ["side.t"], ssl_mode = "disabled", allow_public_key_retrieval = true }}
sink = {{ type = "doris", fe = ["{fe}"], sql = "{sql}", user = "{user}", password = "{password}", flush.interval = {interval:?} }}
state = {{ dir = {state:?} }}
"#
    );
    fs::write(&file, config)?;
    let mut command = Command::new(engine::binary());
    command.args(["run", "-c"]).arg(file);
    Ok(command)
}
