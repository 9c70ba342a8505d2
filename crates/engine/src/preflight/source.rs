//! Runs the checks of one source server, and reads its catalog.

use millstream_binlog::Position;
use millstream_wire::{Connection, Error};

use super::settings::Facts;
use super::time_zone;
use super::{Findings, Refused, balancer, cascades, environment, full_scan, future_tables, generated, keys, login};
use super::{partitions, privileges, reads, replication, retention, tables, xa};
use crate::config::{Address, Changes, Config, Sink, SnapshotMode};
use crate::delivery::SourceKind;
use crate::error::chain;
use crate::name::QualifiedName;
use crate::schema::account::Account;
use crate::schema::annotations;
use crate::schema::catalog::{self, Catalog};
use crate::schema::exact::is_locked;
use crate::schema::hidden;
use crate::snapshot::dialect::ChunkReadMode;
use crate::snapshot::watermark::dialect_facts;
use crate::source;
use crate::source::late_gtids::{ALLOW_ANONYMOUS, next_is_anonymous};
use crate::status::Side;

/// An error of the source, with advice if it is a lock timeout.
pub(super) fn explained(e: &Error) -> String {
    let advice = ". Another session holds a metadata lock on a table; SHOW PROCESSLIST shows its DDL statement";
    format!("{}{}", chain(e), if is_locked(e) { advice } else { "" })
}

/// Checks the settings, privileges and tables of a server that a running pipeline is about to switch to.
///
/// # Errors
/// The outer error is a connection failure. The inner error lists every problem that was found.
pub(crate) async fn another_server(
    config: &Config,
    address: &Address,
    connection: &mut Connection,
) -> Result<Result<(), Refused>, Error> {
    let mut found = Findings { has_run: true, ..Findings::default() };
    let _: Option<Catalog> = examine(config, address, connection, &mut found).await?;
    let Findings { problems, outages, of_servers, ddl, lacks_binlog, .. } = found;
    Ok(if problems.is_empty() { Ok(()) } else { Err(Refused { problems, outages, of_servers, ddl, lacks_binlog }) })
}

pub(super) async fn examine(
    config: &Config,
    address: &Address,
    connection: &mut Connection,
    found: &mut Findings,
) -> Result<Option<Catalog>, Error> {
    let mut facts = Facts::read(connection).await?;
    if let Some(problem) = facts.wrong_server() {
        found.problems.push(problem);
        return Ok(None);
    }
    if found.has_run && facts.is_reader() {
        let problem = format!("{address} is a read-only instance without a binlog, such as an Aurora reader");
        found.failed(Side::Source, true, problem);
        return Ok(None);
    }
    if found.is_check
        && let Some(problem) = Box::pin(balancer::problem(config, address, connection)).await
    {
        found.failed(Side::Source, false, problem);
        return Ok(None);
    }

    let logs = facts.setting("log_bin").eq_ignore_ascii_case("ON");
    let is_same_server = found.server.as_ref().is_some_and(|server| facts.is_server(server));
    found.waits_for_logging = is_same_server && matches!(config.sink, Sink::Doris(_));
    found.lacks_binlog |= is_same_server && !logs;

    facts.problems(config.source.server_id).into_iter().for_each(|problem| found.failed(Side::Source, false, problem));
    found.warnings.extend(facts.durability_warning());
    found.warnings.extend(facts.fragment_warning());
    found.warnings.extend(login::cache_warning(connection));
    found.row_image = Some(facts.setting("binlog_row_image").to_ascii_uppercase());
    found.full_images = facts.set("binlog_row_image", "'FULL'");

    let account = Account::read(connection).await?;
    privileges::check(connection, config, address, &mut facts, &account, logs, found).await?;

    let Some(mut catalog) = read_catalog(config, connection, found).await else { return Ok(None) };
    Box::pin(generated::check(config, &mut catalog, found, hidden::omits_generated(facts.number()))).await;
    full_scan::open_memory_tables(connection, &catalog).await?;
    replication::check(connection, &config.source, &catalog, &account, found).await?;
    let to_try = found.to_try(&catalog);

    if matches!(config.sink, Sink::Doris(_)) && found.is_check {
        found.annotations = annotations::read(connection, &to_try, true).await?;
        partitions::count(connection, config, &catalog, found).await?;
    }
    if found.is_check {
        found.warnings.extend(future_tables::source(connection, &account, config, catalog.case).await?);
    }
    if time_zone::is_needed(config, &found.defaults, found.has_run) {
        found.source_zone = source::time_zone::of_source(connection).await?;
    }
    found.warnings.extend(environment::statements(connection).await?);

    let is_followed = |database: &str, table: &str| {
        let follows = config.table_rules.schema(database, table, catalog.case).changes == Changes::Follow;
        found.has_run && found.is_known(database, table) && follows
    };
    let migrations = environment::schema_changes(connection, &catalog, is_followed).await?;
    found.warnings.extend(migrations);
    found.warnings.extend(anonymous_warning(connection, &facts, found.file_position.as_ref()).await);
    found.warnings.extend(xa::warnings(connection, &account).await);
    found.warnings.extend(retention::warnings(connection, &account, &facts, &to_try, config.snapshot.mode).await?);

    found.lines.push(format!(
        "source   {} at {}, {}, binlog_row_metadata {}, TLS {}",
        facts.server(),
        address,
        facts.identity(),
        match facts.setting("binlog_row_metadata") {
            "" => "not supported",
            metadata => metadata,
        },
        if connection.tls() { "on" } else { "off" },
    ));
    found.lines.push(format!(
        "         as {account}, replica server id {}, {} {}",
        config.source.server_id,
        catalog.tables.len(),
        if catalog.tables.len() == 1 { "table" } else { "tables" }
    ));

    let Some(dialect) = choose_read_mode(connection, &facts, found).await else { return Ok(None) };
    reads::throttle(address, config, found).await;
    cascades::inspect(connection, config, &facts, &catalog, &account, found).await;
    keys::prove(connection, &catalog, found).await?;
    Box::pin(super::verification::inspect(connection, config, &catalog, found)).await?;
    if config.snapshot.mode != SnapshotMode::Never {
        full_scan::inspect(connection, &catalog, &account, found).await?;
    }
    super::withheld::predict(config, &catalog, found);
    tables::inspect(
        connection,
        &tables::Context { config, catalog: &catalog, facts: &facts, account: &account, dialect },
        found,
    )
    .await?;
    Ok(Some(catalog))
}

/// The warning for a pipeline that waits at a transaction which the server no longer sends.
async fn anonymous_warning(connection: &mut Connection, facts: &Facts, stored: Option<&Position>) -> Option<String> {
    let stored = stored.filter(|_| facts.kind() == SourceKind::Gtid)?;
    // The start reports a position that cannot be read.
    next_is_anonymous(connection, stored).await.ok()?.then(|| {
        format!(
            "no changes can be replicated: the pipeline has not read all transactions without GTIDs, and the source \
             does not send them with gtid_mode = ON. {ALLOW_ANONYMOUS}"
        )
    })
}

async fn read_catalog(config: &Config, connection: &mut Connection, found: &mut Findings) -> Option<Catalog> {
    let known = |_: &str, _: &str| found.known.is_none();
    let catalog = match catalog::read_known(connection, &config.source.tables, &config.table_rules, known).await {
        Ok(mut catalog) => {
            keys::configure(config, &mut catalog, found);
            // Helper tables of online schema change tools are not captured, so their problems must not block the start.
            let mut helpers = catalog.migration_helpers(&config.source.tables);
            helpers.retain(|name| !found.columns.contains_key(name));
            catalog.tables.retain(|t| !helpers.contains(&QualifiedName::of(&t.schema)));
            catalog
        }
        Err(e) => {
            match e.connection() {
                Some(connection) => {
                    found.failed(
                        Side::Source,
                        found.is_outage(connection),
                        format!("cannot read the table definitions from the source: {}", explained(connection)),
                    );
                }
                None if e.problems().is_empty() => found.problems.push(e.to_string()),
                None => found.problems.extend_from_slice(e.problems()),
            }
            return None;
        }
    };

    let schemas = Vec::from_iter(catalog.tables.iter().map(|table| &table.schema));
    if let Err(e) = config.shapes().read_collations(connection, schemas).await {
        let problem = format!("cannot read the collations from the source: {}", explained(&e));
        found.failed(Side::Source, found.is_outage(&e), problem);
        return None;
    }

    for (database, table, problems) in &catalog.left_out {
        for problem in problems {
            found.shape_problem(database, table, problem.clone());
        }
    }
    found.warnings.extend(catalog.warnings.iter().cloned());
    Some(catalog)
}

async fn choose_read_mode(connection: &mut Connection, facts: &Facts, found: &mut Findings) -> Option<ChunkReadMode> {
    let kind = if found.file_position.is_some() { SourceKind::Position } else { facts.kind() };
    let dialect = match dialect_facts(connection, kind).await {
        Ok(facts) => ChunkReadMode::choose(&facts),
        Err(e) => {
            found.failed(
                Side::Source,
                e.connection().is_some_and(|e| found.is_outage(e)),
                format!("cannot determine the snapshot method for the source: {}", chain(&e)),
            );
            return None;
        }
    };

    found.lines.push(format!(
        "         tracked by {}; chunks: {}",
        match kind {
            SourceKind::Gtid => "GTID",
            SourceKind::Position if facts.number().is_mariadb() => "binlog position, with failover by GTID",
            SourceKind::Position if facts.kind() == SourceKind::Gtid =>
                "binlog position (no failover yet: a run switches to GTIDs when it has caught up and no target waits to \
                 resume)",
            SourceKind::Position =>
                "binlog position (gtid_mode is not ON, so failover to another server is not possible)",
        },
        dialect.describe()
    ));
    if dialect.locks() {
        reads::avoid_locks(connection, found).await;
    }
    Some(dialect)
}
