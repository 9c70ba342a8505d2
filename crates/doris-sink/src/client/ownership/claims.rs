//! The table in which pipelines record which target tables, or shards of them, they write to.

use core::time::Duration;

use millstream_wire::ResultSet;

use super::Ownership;
use crate::client::DorisClient;
use crate::client::catalog::name;
use crate::client::sql::literal;
use crate::client::sql::write::{Affects, Write};
use crate::error::{Kind, SinkError};
use crate::replication::Replication;
use crate::table::DELETE_SIGN;

/// The name of the table that stores the claims in each target database.
pub const CLAIMS: &str = "ms_claims";

/// The maximum number of rows per INSERT.
const ROWS_AT_ONCE: usize = 1000;

/// The maximum number of targets to list in a query's filter. For more targets, all claims are read.
const NAMED_TARGETS: usize = 200;

/// How long written claims may take to become visible.
const TIMEOUT: Duration = Duration::from_secs(60);

const COLUMNS: &str =
    "`target`, `shard`, `pipeline`, `state`, `name`, `server`, `source`, `fingerprint`, `era`, `version`";

/// The stage of a claim.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum ClaimState {
    /// The pipeline has not yet checked for conflicting claims.
    #[default]
    Pending,
    /// The pipeline writes these rows.
    Owned,
    /// The pipeline no longer writes these rows.
    Released,
    /// The pipeline was retired, and never writes again.
    Retired,
}

impl ClaimState {
    const fn name(self) -> &'static str {
        match self {
            Self::Pending => "pending",
            Self::Owned => "owned",
            Self::Released => "released",
            Self::Retired => "retired",
        }
    }

    /// Whether the claim prevents other pipelines from writing to its table or shard.
    #[must_use]
    pub const fn is_live(self) -> bool {
        matches!(self, Self::Pending | Self::Owned)
    }
}

/// One row of the table. Its key is `target`, `shard` and `pipeline`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Claim {
    /// The target table, in lower case.
    pub target: String,
    /// The shard; empty for the whole table.
    pub shard: String,
    /// The pipeline's ID.
    pub pipeline: u64,
    /// Whether the claim is pending, owned, released or retired.
    pub state: ClaimState,
    /// The pipeline's configured name.
    pub name: String,
    /// The identity of the source server.
    pub server: String,
    /// The source table, as `db.table`.
    pub source: String,
    /// The settings that all owners of a merged table must share.
    pub fingerprint: String,
    /// The pipeline's era when it wrote the row.
    pub era: u32,
    /// The claim's version. Doris keeps the write with the highest version, regardless of arrival order.
    pub version: i64,
}

impl Claim {
    fn values(&self) -> String {
        let pipeline = format!("{:016x}", self.pipeline);
        let Self { target, shard, name, server, source, fingerprint, era, version, .. } = self;
        let texts = [&**target, shard, &pipeline, self.state.name(), name, server, source, fingerprint];
        format!("{}, {era}, {version}", texts.map(literal).join(", "))
    }

    /// Parses one result row. An unknown state is read as `Owned`. Fields whose columns
    /// were not selected stay empty.
    fn read(result: &ResultSet, row: usize) -> Option<Self> {
        let text = |column| result.text(row, column).unwrap_or_default().to_owned();
        let states = [ClaimState::Pending, ClaimState::Released, ClaimState::Retired];
        Some(Self {
            target: text("target"),
            shard: text("shard"),
            pipeline: u64::from_str_radix(&text("pipeline"), 16).ok()?,
            state: states.into_iter().find(|state| state.name() == text("state")).unwrap_or(ClaimState::Owned),
            name: text("name"),
            server: text("server"),
            source: text("source"),
            fingerprint: text("fingerprint"),
            era: text("era").parse().unwrap_or(0),
            version: text("version").parse().unwrap_or(0),
        })
    }
}

/// The claims of one database. They do not use the main session, so that a slow call delays no load.
#[derive(Clone, Copy, Debug)]
pub struct ClaimTable<'a> {
    client: &'a DorisClient,
    database: &'a str,
    table: &'a str,
}

impl<'c> Ownership<'c> {
    /// The claims of a database.
    #[must_use]
    pub const fn claims(self, database: &'c str) -> ClaimTable<'c> {
        ClaimTable { client: self.client, database, table: CLAIMS }
    }
}

impl<'a> ClaimTable<'a> {
    /// Uses another table than [`CLAIMS`].
    #[must_use]
    pub const fn named(self, table: &'a str) -> Self {
        Self { table, ..self }
    }

    /// Creates the table if it does not exist. It has one tablet, so its writes become visible in one order.
    ///
    /// # Errors
    /// Fails if the SQL statement fails.
    pub async fn create(self, replication: impl Into<Replication>) -> Result<(), SinkError> {
        let replication = replication.into();
        let sql = format!(
            "CREATE TABLE IF NOT EXISTS {} (\n  `target` VARCHAR(1024) NOT NULL,\n  `shard` VARCHAR(255) NOT NULL,\n  \
             `pipeline` VARCHAR(16) NOT NULL,\n  `state` VARCHAR(16) NOT NULL,\n  `name` VARCHAR(65533) NOT NULL,\n  \
             `server` VARCHAR(1024) NOT NULL,\n  `source` VARCHAR(1024) NOT NULL,\n  `fingerprint` VARCHAR(65533) NOT \
             NULL,\n  `era` BIGINT NOT NULL,\n  `version` BIGINT NOT NULL\n) UNIQUE KEY(`target`, `shard`, `pipeline`)\n\
             COMMENT 'Which millstream pipeline writes to which table or shard'\nDISTRIBUTED BY HASH(`target`) BUCKETS 1\n\
             PROPERTIES (\n  {replication},\n  \"enable_unique_key_merge_on_write\" = \
             \"true\",\n  \"function_column.sequence_col\" = \"version\"\n)",
            name(self.database, self.table)
        );
        let what = format!("creating {}.{}", self.database, self.table);
        self.client.port.create(&what, &sql, !self.database.is_ascii()).await.map_err(|error| error.for_new_table(&[]))
    }

    /// Reads at least all claims on `targets` and all claims of `pipeline`. Returns `None` if the claims table does not
    /// exist.
    ///
    /// # Errors
    /// Fails if the SQL statement fails.
    pub async fn read(self, targets: &[&str], pipeline: u64) -> Result<Option<Vec<Claim>>, SinkError> {
        let own = format!("WHERE `pipeline` = '{pipeline:016x}'");
        let filter = match targets.len() {
            0 => own,
            1..=NAMED_TARGETS => {
                let names: Vec<String> = targets.iter().map(|target| literal(target)).collect();
                format!("{own} OR `target` IN ({})", names.join(", "))
            }
            _ => String::new(),
        };
        self.select(COLUMNS, &filter).await
    }

    /// Summarizes the claims on `target`, or on all targets, as one entry per target, pipeline and state.
    ///
    /// Each entry's `shard` is the lowest shard name in its group. Its server, source, era and version are not filled
    /// in.
    ///
    /// # Errors
    /// Fails if the SQL statement fails.
    pub async fn summary(self, target: Option<&str>) -> Result<Vec<Claim>, SinkError> {
        let group = "`target`, `pipeline`, `state`, `name`, `fingerprint`";
        let filter = target.map(|target| format!("WHERE `target` = {} ", literal(target))).unwrap_or_default();
        let columns = format!("{group}, MIN(`shard`) AS `shard`");
        Ok(self.select(&columns, &format!("{filter}GROUP BY {group}")).await?.unwrap_or_default())
    }

    async fn select(self, columns: &str, rest: &str) -> Result<Option<Vec<Claim>>, SinkError> {
        let what = format!("reading {}.{}", self.database, self.table);
        let sql = format!("SELECT {columns} FROM {} {rest}", name(self.database, self.table));
        let Some(result) = self.client.port.read_if_exists(&what, &sql).await? else { return Ok(None) };
        let claims = (0..result.len()).map(|row| Claim::read(&result, row)).collect::<Option<_>>();
        let text = "a row has an invalid pipeline ID".to_owned();
        claims.map(Some).ok_or_else(|| SinkError::new(Kind::Unexpected { what, text }))
    }

    /// Writes claims, and waits until they are visible.
    ///
    /// # Errors
    /// Fails if an SQL statement fails. Any of the claims may be written all the same.
    pub async fn write(self, claims: &[Claim]) -> Result<(), SinkError> {
        self.insert(COLUMNS, claims, "").await
    }

    /// Deletes claims. A claim that has since been rewritten with a higher version is kept.
    ///
    /// # Errors
    /// As [`write`](Self::write).
    pub async fn delete(self, claims: &[Claim]) -> Result<(), SinkError> {
        // A `DELETE` statement ignores the sequence column, so a delayed one could remove a newer claim.
        self.insert(&format!("{COLUMNS}, `{DELETE_SIGN}`"), claims, ", 1").await
    }

    async fn insert(self, columns: &str, claims: &[Claim], more_values: &str) -> Result<(), SinkError> {
        let what = format!("writing {}.{}", self.database, self.table);
        let table = name(self.database, self.table);
        let mut session = self.client.port.spare_session(&what).await?;
        // Set these explicitly, because their global values may have been changed.
        let settings =
            "SET enable_insert_strict = true, enable_unique_key_partial_update = false, group_commit = 'off_mode'";
        session.execute(settings).await.map_err(|error| self.client.port.error(&what, error))?;
        for some in claims.chunks(ROWS_AT_ONCE) {
            let values: Vec<String> = some.iter().map(|claim| format!("({}{more_values})", claim.values())).collect();
            let sql = format!("INSERT INTO {table} ({columns}) VALUES {}", values.join(", "));
            let affects = Affects::Exactly(some.len() as u64);
            let write = Write { what: &what, database: self.database, sql: &sql, affects, wait: Some(TIMEOUT) };
            self.client.sql().write_rows(&mut session, write).await?;
        }
        self.client.port.keep_spare(session);
        Ok(())
    }
}
