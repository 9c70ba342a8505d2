//! Runs a simulated Doris cluster as a process. It prints its addresses as one JSON line and runs until it is killed.

use clap::Parser;
use millstream_doris_sim::{DorisSim, Limits, Profile, Role, SimOptions, TableCase};
use std::io::{Read as _, Write as _};
use std::time::Duration;

/// A simulated Apache Doris cluster for tests, benchmarks and the demo.
#[derive(Debug, Parser)]
struct Args {
    /// Address to listen on.
    #[arg(long, default_value = "127.0.0.1")]
    host: String,
    /// FE HTTP port; 0 picks a free port.
    #[arg(long, default_value_t = 8030)]
    fe_port: u16,
    /// Role of that FE. If it is not the master, the master listens on a free port.
    #[arg(long, value_enum, default_value_t = Role::Master)]
    fe_role: Role,
    /// FE SQL port; 0 picks a free port.
    #[arg(long, default_value_t = 9030)]
    sql_port: u16,
    /// BE HTTP port; 0 picks a free port. Repeat the option for more BEs.
    #[arg(long, default_values_t = [8040])]
    be_port: Vec<u16>,
    /// User to log in as. root has all privileges; any other user has those needed to manage and load tables.
    #[arg(long, default_value = "root")]
    user: String,
    /// The user's password. Default: the environment variable DORIS_PASSWORD, or no password.
    #[arg(long)]
    password: Option<String>,
    /// Doris version to imitate: 2.1, 3.0, 3.1, 4.0, 4.1 or cloud (4.0 in compute-storage decoupled mode). Default: the
    /// environment variable MILLSTREAM_DORIS_LIKE, or 4.0.
    #[arg(long, value_parser = Profile::parse)]
    like: Option<Profile>,
    /// The FE setting of this name: 0 (case-sensitive), 1 (stored in lower case) or 2 (compared in lower case).
    #[arg(long, value_parser = TableCase::parse, default_value = "0")]
    lower_case_table_names: TableCase,
    /// Count rows instead of storing them.
    #[arg(long)]
    counting: bool,
    /// Milliseconds until committed rows are visible.
    #[arg(long, default_value_t = 0)]
    publish_delay_ms: u64,
    /// Versions that a tablet may have before loads fail with error -235.
    #[arg(long, default_value_t = Limits::default().max_versions)]
    max_versions: u64,
    /// Versions that compaction merges per tablet and second.
    #[arg(long, default_value_t = Limits::default().compaction_per_second)]
    compaction_per_second: u64,
    /// Create this database at startup. Repeat the option for more databases.
    #[arg(long)]
    database: Vec<String>,
    /// Exit when standard input is closed.
    #[arg(long)]
    exit_on_stdin_close: bool,
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let args = Args::parse();
    let mut options = args.like.map_or_else(SimOptions::default, SimOptions::profile);
    options.limits.max_versions = args.max_versions;
    options.limits.compaction_per_second = args.compaction_per_second;
    let sim = DorisSim::start(SimOptions {
        user: args.user,
        password: args.password.or_else(|| std::env::var("DORIS_PASSWORD").ok()).unwrap_or_default(),
        host: args.host,
        fe_port: args.fe_port,
        fe_role: args.fe_role,
        sql_port: args.sql_port,
        be_ports: args.be_port,
        table_case: args.lower_case_table_names,
        counting: args.counting,
        publish_delay: Duration::from_millis(args.publish_delay_ms),
        ..options
    })
    .await?;
    for db in &args.database {
        sim.create_database(db);
    }
    let be: Vec<String> = sim.be_addrs().iter().map(ToString::to_string).collect();
    let line = serde_json::json!({"fe": sim.fe_url(), "master": sim.master_url(), "sql": sim.sql_addr().to_string(), "be": be});
    writeln!(std::io::stdout(), "{line}")?;
    std::io::stdout().flush()?;
    if args.exit_on_stdin_close {
        tokio::task::spawn_blocking(|| {
            let mut buf = [0; 1024];
            while std::io::stdin().read(&mut buf).is_ok_and(|n| n > 0) {}
        })
        .await?;
    } else {
        std::future::pending::<()>().await;
    }
    Ok(())
}
