//! A server that serves a cached benchmark binlog from its data directory. This saves minutes of writing small
//! transactions before each measurement.

use std::fs::{self, File};
use std::io::{Read as _, Seek as _, SeekFrom};
use std::path::Path;

use millstream_wire::Connection;

use super::{LabError, Size, Workload, connect_unlogged, narrow, wide};
use crate::server::Server;

/// A server with one workload's binlog and its empty tables.
#[derive(Debug)]
pub struct Stage {
    /// The server.
    pub server: Server,
    /// The binlog file that contains only the workload.
    pub file: String,
    /// The size of that file.
    pub bytes: u64,
}

impl Stage {
    /// Generates the binlog if necessary, and starts a server with it.
    ///
    /// # Errors
    /// See [`LabError`].
    pub fn start(workload: Workload, size: Size) -> Result<Self, LabError> {
        let log = super::log(workload, size)?;
        let server = super::server()?;
        server.stop()?;
        let data = server.data_dir();
        for entry in fs::read_dir(&data)? {
            let path = entry?.path();
            if path.file_name().is_some_and(|name| name.to_string_lossy().starts_with("binlog.")) {
                fs::remove_file(path)?;
            }
        }
        let file = own_name(&log)?;
        let bytes = fs::copy(&log, data.join(&file))?;
        fs::write(data.join("binlog.index"), format!("./{file}\n"))?;
        server.start_again()?;
        let stage = Self { server, file, bytes };
        stage.run(async {
            let mut session = connect_unlogged(&stage.server, workload).await?;
            let tables = if workload.is_narrow() { narrow::tables() } else { wide::tables() };
            for table in tables {
                session.execute(&table).await?;
            }
            session.close().await;
            stage.remember_password().await
        })?;
        Ok(stage)
    }

    /// Starts a server with one populated table of the workload. The rows are not in the binlog.
    ///
    /// # Errors
    /// See [`LabError`].
    pub fn full(workload: Workload, size: Size) -> Result<Self, LabError> {
        let server = super::server()?;
        let stage = Self { server, file: String::new(), bytes: 0 };
        stage.run(async {
            let mut session = connect_unlogged(&stage.server, workload).await?;
            match workload.is_narrow() {
                true => narrow::fill(&mut session, size).await?,
                false => wide::fill(&mut session, size).await?,
            }
            session.close().await;
            stage.remember_password().await
        })?;
        Ok(stage)
    }

    /// Starts a server with `mib` MiB of 512-byte rows in this many tables, which have the names of workload A. The binlog
    /// has the same rows as an old backlog, in transactions of 256 rows that take turns.
    ///
    /// # Errors
    /// See [`LabError`].
    pub fn spread(tables: u64, mib: u64) -> Result<Self, LabError> {
        let stage = Self { server: super::server()?, file: String::new(), bytes: mib << 20 };
        stage.run(async {
  let mut session = connect_unlogged(&stage.server, Workload::A).await?;
  session.execute("ALTER INSTANCE DISABLE INNODB REDO_LOG").await?;
  session.execute("CREATE TABLE seed (id BIGINT PRIMARY KEY, amount DECIMAL(12, 2), created DATETIME, note VARCHAR(999))").await?;
  session.execute("INSERT INTO seed WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 256) \
                     SELECT i, i / 7, NOW() - INTERVAL i MINUTE, HEX(RANDOM_BYTES(240)) FROM n").await?;
  for table in 0..tables { session.execute(&format!("CREATE TABLE sbtest{table} LIKE seed")).await?; }
  session.execute("SET sql_log_bin = 1").await?;
  for (n, table) in (0..mib * 8).zip((0..tables).cycle()) {
   session.execute(&format!("INSERT INTO sbtest{table} SELECT id + 256 * {n}, amount, created, note FROM seed")).await?;
  }
  session.close().await;
  stage.remember_password().await
 })?;
        std::thread::sleep(std::time::Duration::from_secs(61));
        Ok(stage)
    }

    fn run(&self, work: impl Future<Output = Result<(), LabError>>) -> Result<(), LabError> {
        tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(work)
    }

    /// Logs in once so that the server caches the password, which lets clients log in without TLS.
    async fn remember_password(&self) -> Result<(), LabError> {
        Connection::connect(&self.server.connect_options("repl")).await?.close().await;
        Ok(())
    }
}

/// The original name of a binlog file, derived from the next file's name in its final ROTATE event.
fn own_name(log: &Path) -> Result<String, LabError> {
    let mut file = File::open(log)?;
    file.seek(SeekFrom::End(-64))?;
    let mut tail = Vec::new();
    file.read_to_end(&mut tail)?;
    let next = memchr::memmem::rfind(&tail, b"binlog.").and_then(|at| tail.get(at + 7..at + 13));
    let number = next.and_then(|digits| std::str::from_utf8(digits).ok()?.parse::<u32>().ok());
    match number {
        Some(number) if number > 1 => Ok(format!("binlog.{:06}", number - 1)),
        _ => Err(std::io::Error::other(format!("{} does not end with a ROTATE", log.display())).into()),
    }
}
