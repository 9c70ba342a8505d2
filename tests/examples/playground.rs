//! Starts a real MySQL with sample tables and a simulated Doris, for trying millstream:
//! `cargo run --example playground -- ROWS > millstream.toml`. It reads SQL for both servers from standard input, and
//! exits when the input ends.

use std::fs::{File, Permissions};
use std::os::fd::AsFd as _;
use std::os::unix::fs::PermissionsExt as _;
use std::sync::atomic::AtomicU64;

use millstream_tests::doris::{DorisSim, SimOptions};
use millstream_tests::server::{Server, ServerOptions};
use millstream_tests::workload::Workload;

const PASSWORD: &str = "playground";

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let rows = std::env::args().nth(1).map_or(Ok(10_000), |n| n.parse());
    let rows = rows.map_err(|_| "the argument must be a number of rows, such as 10000")?;
    let server = Server::start(ServerOptions::new())?;
    let mut workload = Workload::new("shop", 1, 2);
    workload.create(&server.endpoint())?;
    workload.load(&server.endpoint(), rows, &AtomicU64::new(0))?;
    let runtime = tokio::runtime::Runtime::new()?;
    let sim = runtime.block_on(DorisSim::start(SimOptions::default()))?;
    make_accounts(&server, &sim)?;
    print_configuration(&server, &sim)?;
    eprintln!("MySQL socket: {}", server.socket().display());
    eprintln!("Ready. Type `mysql STATEMENT` or `doris STATEMENT`. Press Ctrl-D to exit.");
    for line in std::io::stdin().lines() {
        match answer(&server, &sim, line?.trim()) {
            Ok(rows) => eprintln!("{}ok", rows.iter().map(|row| row.join("\t") + "\n").collect::<String>()),
            Err(e) => eprintln!("error: {}", e.trim().replace('\n', " ")),
        }
    }
    for table in Workload::TABLES {
        eprintln!("{table}: {} rows", sim.row_count("shop", table));
    }
    Ok(())
}

/// Creates the users with the minimum privileges that the manual lists.
fn make_accounts(server: &Server, sim: &DorisSim) -> Result<(), String> {
    let create = format!("CREATE USER 'millstream' IDENTIFIED BY '{PASSWORD}'");
    server.sql(&format!(
        "{create}; GRANT REPLICATION SLAVE, REPLICATION CLIENT, XA_RECOVER_ADMIN ON *.* TO 'millstream';
         GRANT SELECT ON shop.* TO 'millstream'"
    ));
    sim.sql(&create)?;
    sim.sql("GRANT SELECT_PRIV, LOAD_PRIV, CREATE_PRIV, ALTER_PRIV ON internal.shop.* TO 'millstream'").map(drop)
}

fn print_configuration(server: &Server, sim: &DorisSim) -> std::io::Result<()> {
    let out = File::from(std::io::stdout().as_fd().try_clone_to_owned()?);
    if out.metadata()?.is_file() {
        // The output file will contain passwords.
        out.set_permissions(Permissions::from_mode(0o600))?;
    }
    let (port, fe, sql) = (server.port(), sim.fe_url(), sim.sql_addr());
    // The state is only valid for these servers, so it is removed with them.
    let state = server.dir().join("state");
    println!(
        r#"name = "playground"

[source]
url = "mysql://millstream@127.0.0.1:{port}"
password = "{PASSWORD}"
tables = ["shop.*"]

[sink]
type = "doris"
fe = ["{fe}"]
sql = "{sql}"
user = "millstream"
password = "{PASSWORD}"

[state]
dir = {state:?}"#
    );
    Ok(())
}

fn answer(server: &Server, sim: &DorisSim, line: &str) -> Result<Vec<Vec<String>>, String> {
    let shown = |row: Vec<Option<String>>| row.into_iter().map(|v| v.unwrap_or_else(|| "NULL".to_owned())).collect();
    match line.trim_end_matches(';').split_once(' ') {
        Some(("mysql", statement)) => server.try_sql(statement).map_err(|e| e.to_string()),
        Some(("doris", statement)) => Ok(sim.sql(statement)?.into_iter().map(shown).collect()),
        _ => {
            Err("start the line with `mysql` or `doris`, for example: mysql SELECT COUNT(*) FROM shop.orders"
                .to_owned())
        }
    }
}
