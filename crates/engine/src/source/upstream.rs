//! Reads how the source itself receives changes: as a replica, as a member of a replication group, or as a Galera node.

use std::collections::BTreeMap;

use millstream_binlog::gtid::MariaGtidPos;
use millstream_binlog::{GtidSet, Position};
use millstream_wire::statements::{Ask, statement};
use millstream_wire::{Connection, Error, Flavor, ResultSet};

use crate::config::NameCase;
use crate::name::QualifiedName;
use crate::schema::account::Object;
use crate::schema::hidden;
use crate::source::filters::{self, BinlogFilter, Filters};

const VARIABLES: [&str; 14] = [
    "group_replication_group_name",
    "gtid_binlog_pos",
    "gtid_mode",
    "gtid_slave_pos",
    "innodb_read_only",
    "log_bin",
    "log_replica_updates",
    "log_slave_updates",
    "read_only",
    "replica_preserve_commit_order",
    "server_id",
    "slave_preserve_commit_order",
    "super_read_only",
    "wsrep_on",
];
const STATUS: &str = "SHOW GLOBAL STATUS WHERE Variable_name IN ('Slave_running', 'Slaves_running',  \
     'wsrep_cluster_state_uuid', 'wsrep_ready', 'wsrep_cluster_status', 'wsrep_last_committed', 'wsrep_local_recv_queue')";
const MEMBER: &str = "SELECT COUNT_TRANSACTIONS_REMOTE_APPLIED AS applied, COUNT_TRANSACTIONS_REMOTE_IN_APPLIER_QUEUE AS \
     waiting FROM performance_schema.replication_group_member_stats WHERE MEMBER_ID = @@GLOBAL.server_uuid";

/// The transactions that a cluster member has applied, and those that it has received but not applied.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Queue {
    pub(crate) applied: u64,
    pub(crate) waiting: u64,
}

/// How a server gets its changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    Primary,
    Replica,
    /// A Galera node or a member of a replication group.
    Member,
    /// It is read-only, and replicates from nowhere.
    ReadOnly,
    /// Its replication has stopped.
    Stalled,
}

impl Role {
    /// Whether such a server receives no changes.
    pub(crate) const fn is_cut_off(self) -> bool {
        matches!(self, Self::ReadOnly | Self::Stalled)
    }
}

/// The source's own replication status. The default value describes a primary.
#[derive(Clone, Debug, Default)]
pub(crate) struct Upstream {
    /// Why the server receives no changes, and how to fix that.
    pub(crate) stall: Option<String>,
    /// The seconds by which a replica is behind.
    pub(crate) delay: f64,
    pub(crate) queue: Option<Queue>,
    /// MySQL's `gtid_purged`.
    pub(crate) purged: GtidSet,
    /// Whether MySQL's `gtid_mode` is `ON`.
    pub(crate) has_gtids: bool,
    /// The missing privilege that is needed to read the delay, and the object to grant it on.
    pub(crate) missing_privilege: Option<(&'static str, Object<'static>)>,
    /// Whether the server can take writes, but has no binlog.
    pub(crate) lacks_binlog: bool,
    /// Whether the server's row events lack generated columns.
    pub(crate) omits_generated: bool,
    /// The start of the current binlog file.
    pub(crate) file: Option<Position>,
    binlog_filter: BinlogFilter,
    /// The name of the replication group, or the UUID of the Galera cluster.
    pub(super) cluster: Option<String>,
    /// Whether a channel has stopped with an error, or has only one of its threads.
    has_broken_channel: bool,
    pub(super) is_read_only: bool,
    pub(super) preserves_commit_order: bool,
    /// Whether the source is a replica that does not write replicated changes to its own binlog.
    omits_updates: bool,
    channels: Vec<Filters>,
    /// Whether a MySQL replica has received transactions that it has not applied.
    has_unapplied: bool,
    /// Whether the source takes the writes, although it has a stopped replication channel.
    is_promoted: bool,
    /// The source's server ID; `None` for a Galera node or a member of a replication group.
    standalone_id: Option<u32>,
}

/// Server variables or status columns, keyed by lower-case name.
struct Values(BTreeMap<String, String>);

impl Values {
    fn of_variables(rows: &ResultSet) -> Self {
        let pair = |row| Some((rows.text(row, "Variable_name")?.to_lowercase(), rows.text(row, "Value")?.to_owned()));
        Self((0..rows.len()).filter_map(pair).collect())
    }

    /// A row of SHOW REPLICA STATUS, with the column names of current MySQL versions.
    fn of_channel(rows: &ResultSet, row: usize) -> Self {
        let current = |name: &str| name.to_lowercase().replace("slave", "replica").replace("master", "source");
        Self(rows.columns().iter().filter_map(|name| Some((current(name), rows.text(row, name)?.to_owned()))).collect())
    }

    fn get(&self, name: &str) -> &str {
        self.0.get(name).map_or("", String::as_str)
    }
}

impl Upstream {
    pub(crate) fn without_binlog() -> Self {
        Self { lacks_binlog: true, ..Self::default() }
    }

    pub(crate) async fn read(connection: &mut Connection) -> Result<Self, Error> {
        let names: Vec<_> = VARIABLES.iter().chain(&filters::NAMES).map(|name| format!("'{name}'")).collect();
        let variables = format!("SHOW GLOBAL VARIABLES WHERE Variable_name IN ({})", names.join(", "));
        let variables = Values::of_variables(&connection.query_all(&variables).await?);
        let mut this = Self { omits_generated: hidden::omits_generated(connection.version()), ..Self::default() };
        match connection.query_all(statement(Ask::ReplicaStatus, connection.version())).await {
            Ok(rows) => (0..rows.len()).for_each(|row| this.add_channel(&Values::of_channel(&rows, row))),
            Err(e) if e.is_access_denied() && connection.version().is_mariadb() => {
                this.infer_channel(&variables, &Values::of_variables(&connection.query_all(STATUS).await?));
            }
            // Ignore the missing REPLICATION CLIENT privilege here, because preflight reports it.
            Err(e) if e.is_access_denied() => {}
            Err(e) => return Err(e),
        }
        if variables.get("log_bin") == "ON" {
            this.add_binlog(connection).await?;
        }
        if !connection.version().is_mariadb() {
            let purged = connection.query_all("SELECT @@GLOBAL.gtid_purged").await?;
            this.purged = purged.scalar().and_then(|text| text.parse().ok()).unwrap_or_default();
        }
        this.has_gtids = variables.get("gtid_mode") == "ON";
        let is_off = |name| variables.get(name) == "OFF";
        let is_on = |name| !matches!(variables.get(name), "" | "OFF");
        this.is_read_only = is_on("read_only") || is_on("innodb_read_only");
        this.lacks_binlog = is_off("log_bin") && !is_on("innodb_read_only");
        this.preserves_commit_order = is_on("replica_preserve_commit_order") || is_on("slave_preserve_commit_order");
        this.omits_updates =
            !this.channels.is_empty() && (is_off("log_replica_updates") || is_off("log_slave_updates"));
        let is_member = variables.get("wsrep_on") == "ON" || !variables.get("group_replication_group_name").is_empty();
        this.standalone_id = variables.get("server_id").parse().ok().filter(|_| !is_member);
        // Every member can have the channel that only one of them runs.
        if is_member && !this.has_broken_channel {
            this.stall = None;
        }
        if variables.get("wsrep_on") == "ON" {
            this.add_galera(&Values::of_variables(&connection.query_all(STATUS).await?));
        }
        if !variables.get("group_replication_group_name").is_empty() {
            this.add_group(connection, &variables).await?;
        }
        Ok(this)
    }

    async fn add_binlog(&mut self, connection: &mut Connection) -> Result<(), Error> {
        let status = match connection.query_all(statement(Ask::BinlogStatus, connection.version())).await {
            // Preflight and the probes report the missing privilege.
            Err(e) if e.is_access_denied() => return Ok(()),
            status => status?,
        };
        self.binlog_filter = BinlogFilter::read(&status);
        self.file = status.text(0, "File").map(|file| Position::new(file, 4));
        Ok(())
    }

    fn add_channel(&mut self, channel: &Values) {
        self.channels.push(Filters::read(|name| channel.get(name).to_owned()));
        self.delay = self.delay.max(channel.get("seconds_behind_source").parse().unwrap_or(0.0));
        let gtids = |name| channel.get(name).parse::<GtidSet>().unwrap_or_default();
        self.has_unapplied |= !gtids("executed_gtid_set").is_superset(&gtids("retrieved_gtid_set"));

        // Report only the error number, because the text of an applier error can contain row values.
        let threads =
            [("receiver", "replica_io_running", "last_io_errno"), ("applier", "replica_sql_running", "last_sql_errno")];
        if let Some((thread, _, error)) = threads.into_iter().find(|(_, running, _)| channel.get(running) != "Yes") {
            let is_idle =
                threads.iter().all(|(_, running, error)| channel.get(running) == "No" && channel.get(error) == "0");
            self.has_broken_channel |= !is_idle;

            let error = Some(channel.get(error)).filter(|number| !matches!(*number, "" | "0"));
            self.stall = Some(format!(
                "it is a replica of {}:{}, and its {thread} thread is not running{}. Restart its replication, or run \
                 RESET REPLICA ALL if it is the primary now",
                channel.get("source_host"),
                channel.get("source_port"),
                error.map(|number| format!(" (error {number})")).unwrap_or_default()
            ));
        }
    }

    /// Infers from variables whether a MariaDB server is a replica. Listing its channels requires SLAVE MONITOR, which
    /// users of a primary should not need.
    fn infer_channel(&mut self, variables: &Values, status: &Values) {
        let position = |name| variables.get(name).parse::<MariaGtidPos>().unwrap_or_default();
        let applied = position("gtid_slave_pos");
        let logged = position("gtid_binlog_pos");
        let newest = applied.iter().map(|gtid| gtid.sequence).max();
        let own_id = variables.get("server_id").parse().unwrap_or(0);
        // A promoted replica keeps its gtid_slave_pos, and has written transactions of its own since.
        let was_promoted = logged.iter().any(|gtid| gtid.server == own_id && Some(gtid.sequence) > newest.or(Some(0)))
            || logged.iter().any(|gtid| gtid.server == own_id && applied.domain(gtid.domain).is_none());
        let applies = status.get("slaves_running").parse().unwrap_or(0) > 0 || status.get("slave_running") == "ON";
        if !applies && (applied.is_empty() || was_promoted || variables.get("wsrep_on") == "ON") {
            return;
        }
        self.channels.push(Filters::read(|name| variables.get(name).to_owned()));
        self.missing_privilege = Some(("SLAVE MONITOR", Object::Server));
        self.stall = (status.get("slave_running") != "ON").then(|| {
            "it is or was a replica, and its default replication connection is not running. Restart its replication. \
             If it is the primary now or has named connections, the source user needs the privilege SLAVE MONITOR"
                .to_owned()
        });
    }

    fn add_galera(&mut self, status: &Values) {
        self.cluster = Some(status.get("wsrep_cluster_state_uuid").to_owned());
        if status.get("wsrep_ready") != "ON" || !status.get("wsrep_cluster_status").eq_ignore_ascii_case("primary") {
            self.stall =
                Some("it is a Galera node outside the primary component. Let it rejoin its cluster".to_owned());
        }
        let number = |name| status.get(name).parse().ok();
        let counts = number("wsrep_last_committed").zip(number("wsrep_local_recv_queue"));
        self.queue = counts.map(|(applied, waiting)| Queue { applied, waiting });
    }

    async fn add_group(&mut self, connection: &mut Connection, variables: &Values) -> Result<(), Error> {
        self.cluster = Some(variables.get("group_replication_group_name").to_owned());

        // This function needs no privilege, and fails unless the member is ONLINE and has a majority.
        let is_online = match connection.execute("DO group_replication_get_write_concurrency()").await {
            Ok(_) => true,
            Err(e) => match e.server_error() {
                Some(refusal) if refusal.message.contains("ONLINE") => false,
                Some(_) if !e.is_retryable() => true,
                _ => return Err(e),
            },
        };
        if !is_online {
            let advice = if variables.get("super_read_only") == "ON" {
                "Let it rejoin with START GROUP_REPLICATION"
            } else {
                "Let it rejoin, or uninstall the group_replication plugin if it is a standalone server now"
            };
            self.stall = Some(format!("it is not an ONLINE member of its replication group. {advice}"));
        } else if connection.version().is_at_least(Flavor::MySql, (8, 0, 2)) {
            match connection.query_all(MEMBER).await {
                Ok(rows) => {
                    let number = |name| rows.text(0, name)?.parse().ok();
                    self.queue =
                        number("applied").zip(number("waiting")).map(|(applied, waiting)| Queue { applied, waiting });
                }
                Err(e) if e.is_access_denied() => {
                    self.missing_privilege =
                        Some(("SELECT", Object::Table("performance_schema", "replication_group_member_stats")));
                }
                Err(e) => return Err(e),
            }
        }
        Ok(())
    }

    /// Clears the stall if `writer`, the ID of the server that last changed a captured table, is this server, and it
    /// still accepts writes. It is then the primary for these tables, even if it has a stopped replication channel.
    pub(super) fn last_written_by(mut self, writer: Option<u32>) -> Self {
        let takes_writes = writer.is_some() && writer == self.standalone_id && !self.is_read_only;
        self.is_promoted = self.stall.take_if(|_| takes_writes).is_some();
        self
    }

    pub(crate) const fn role(&self) -> Role {
        if self.stall.is_some() {
            Role::Stalled
        } else if self.standalone_id.is_none() {
            Role::Member
        } else if !self.channels.is_empty() && !self.is_promoted {
            Role::Replica
        } else if self.is_read_only {
            Role::ReadOnly
        } else {
            Role::Primary
        }
    }

    /// Whether the source is known to have transactions of its primary or cluster still to apply.
    pub(super) fn may_have_backlog(&self) -> bool {
        let is_behind = self.delay > 0.0 || self.has_unapplied;
        match self.role() {
            Role::Replica => is_behind,
            Role::Member => is_behind || self.queue.is_some_and(|queue| queue.waiting > 0),
            Role::Primary | Role::ReadOnly | Role::Stalled => false,
        }
    }

    /// The warning about a source that nothing writes to. This is normal at the end of a migration.
    pub(crate) fn read_only_warning(&self) -> Option<String> {
        (self.role() == Role::ReadOnly).then(|| {
            "the source is read-only and replicates from nowhere, so it gets no changes. If another server has taken \
             over the writes, it must be in source.url"
                .to_owned()
        })
    }

    /// The number of the source's replication channels; `None` for a cluster member.
    pub(crate) fn standalone_channels(&self) -> Option<usize> {
        self.standalone_id.map(|_| self.channels.len())
    }

    /// The replication filters that are set.
    pub(crate) fn filters(&self) -> Option<String> {
        self.channels.iter().flat_map(Filters::settings).reduce(|all, filter| format!("{all}; {filter}"))
    }

    /// Why the server does not write the changes of a table to its binlog. The last sentence is the fix.
    pub(crate) fn omits(&self, name: &QualifiedName, case: NameCase) -> Option<String> {
        if self.lacks_binlog {
            return Some("the source runs without a binlog (log_bin = OFF). Restart it with log_bin".to_owned());
        }
        if self.binlog_filter.omits(&name.database, case) {
            return Some(format!(
                "binlog_do_db or binlog_ignore_db on the source excludes {} from the binlog. Remove the filter",
                name.database
            ));
        }
        self.hides([name.clone()].into_iter(), case)
    }

    /// Why this replica would not log the changes of one of these tables, which its primary does.
    pub(crate) fn hides(&self, mut tables: impl Iterator<Item = QualifiedName>, case: NameCase) -> Option<String> {
        if self.omits_updates && !self.lacks_binlog {
            return Some(
                "this server is a replica with log_replica_updates = OFF (log_slave_updates on MariaDB and older \
                 MySQL), so the changes that it receives are not in its binlog. Set it to ON and restart the server, \
                 or replicate from its primary"
                    .to_owned(),
            );
        }
        let filters = self.filters()?;
        // A table is hidden only if every channel filters it out, because each channel usually admits only the
        // databases of its own primary.
        let QualifiedName { database, table } = tables.find(|QualifiedName { database: d, table: t }| {
            self.channels.iter().all(|channel| channel.hide(d, t, case))
        })?;
        Some(format!(
            "this server is a replica whose replication filters ({filters}) hide the changes of {database}.{table}. \
             Remove the filter, exclude the table in source.tables, or replicate from another server"
        ))
    }
}
