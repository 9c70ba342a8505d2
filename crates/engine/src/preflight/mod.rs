//! Preflight checks of the source's settings, privileges, tables, keys and types, and of the sink. They run before
//! anything is changed, and report all problems at once, each with its fix. `millstream check` prints the result, and
//! `millstream run` performs them at startup.

mod atomic;
mod balancer;
mod cascades;
mod claims;
mod clear_text;
mod effects;
mod environment;
mod files;
mod findings;
mod full_scan;
pub(crate) mod future_tables;
pub(crate) mod generated;
mod images;
mod keys;
mod labels;
mod listing;
pub(crate) mod login;
mod oldest_binlog;
mod partitions;
mod planned;
mod predict;
pub(crate) mod probe;
mod properties;
mod reads;
mod replicas;
mod replication;
mod retention;
mod rules;
mod settings;
mod shapes;
mod shards;
mod sink;
mod state;
mod tables;
mod target;
mod values;
mod xa;

use core::fmt;

use millstream_wire::statements::{Ask, statement};
use millstream_wire::{Connection, DumpStart, Error, Flavor};

use crate::checkpoint::{DynStore, MemoryBackend, Store};
use crate::config::{Address, Changes, Config, Sink, SnapshotMode, Target};
use crate::connect::prepare_pipelined;
use crate::delivery::SourceKind;
use crate::error::chain;
use crate::planner::prediction::Predictions;
use crate::planner::unlogged;
use crate::schema::account::{Account, Object};
use crate::schema::annotations;
use crate::schema::catalog::{self, Catalog};
use crate::schema::exact::is_locked;
use crate::schema::ident::QualifiedName;
use crate::sink::doris::checked::FEW_TARGETS;
use crate::snapshot::dialect::ChunkReadMode;
use crate::snapshot::watermark::dialect_facts;
use crate::status::{Board, Side};
use crate::text::advice::with_route_hint;
use crate::text::{lines, one_line};
use findings::{Findings, Stored};
use settings::Facts;

/// Up to this many tables are queried individually.
const ONE_BY_ONE: usize = 16;

/// The result of a successful check. Its `Display` output describes what a run will do.
#[derive(Clone, Debug)]
pub struct Checked {
    lines: Vec<String>,
    warnings: Vec<String>,
    /// The statements that create the targets.
    pub(crate) ddl: Vec<String>,
    /// Whether the pipeline is currently running.
    pub(crate) is_running: bool,
    /// What the next run will do with each target at startup.
    pub(crate) predictions: Predictions,
}

impl Checked {
    /// Adds lines about the next start. They begin the report.
    pub(crate) fn prepend(&mut self, lines: Vec<String>) {
        self.lines.splice(..0, lines);
    }

    /// Adds the predictions to the report.
    pub(crate) fn describe_targets(&mut self) {
        let mut lines = self.predictions.lines();
        lines.extend(self.predictions.column_lines());
        lines.extend(self.predictions.summary());
        self.prepend(lines);
    }

    /// The warnings. They do not prevent a run.
    #[must_use]
    pub fn warnings(&self) -> &[String] {
        &self.warnings
    }
}

impl fmt::Display for Checked {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for line in &self.lines {
            writeln!(f, "{}", one_line(line))?;
        }
        for warning in &self.warnings {
            writeln!(f, "warning: {}", one_line(warning))?;
        }
        Ok(())
    }
}

/// The result of a failed check: every problem that prevents a run, each with its fix.
#[derive(Debug)]
pub struct Refused {
    problems: Vec<String>,
    outages: Vec<(Side, String)>,
    of_servers: Vec<(Side, String)>,
    /// The statements that create the targets, if the check got that far.
    pub(crate) ddl: Vec<String>,
}

impl Refused {
    pub(crate) fn by(problem: String) -> Self {
        Self { problems: vec![problem], outages: Vec::new(), of_servers: Vec::new(), ddl: Vec::new() }
    }

    pub(crate) fn by_outage(side: Side, problem: String) -> Self {
        Self { outages: vec![(side, problem.clone())], ..Self::by(problem) }
    }

    /// Like [`Self::outages`], but includes the problems that are fixed on a server rather than in the configuration.
    pub(crate) fn of_servers(&self) -> Option<&[(Side, String)]> {
        let is_of_server = |problem: &String| self.of_servers.iter().any(|(_, known)| problem == known);
        self.problems.iter().all(is_of_server).then_some(&self.of_servers)
    }

    /// The unreachable servers with their errors, if there are no other problems. A retry may then succeed.
    pub(crate) fn outages(&self) -> Option<&[(Side, String)]> {
        self.problems
            .iter()
            .all(|problem| self.outages.iter().any(|(_, outage)| outage == problem))
            .then_some(&self.outages)
    }

    /// The problems, one message each.
    #[must_use]
    pub fn problems(&self) -> &[String] {
        &self.problems
    }
}

impl fmt::Display for Refused {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&lines(&self.problems))
    }
}

impl core::error::Error for Refused {}

/// Checks everything that can be checked without changing anything.
///
/// # Errors
/// A run would fail. The error lists every problem found.
#[allow(clippy::manual_async_fn, reason = "rustc compiles an unused `pub async fn` too, as in the unit tests")]
pub fn check(config: &Config) -> impl Future<Output = Result<Checked, Refused>> {
    async move { Box::pin(check_with_state(config)).await.map(|(checked, _)| checked) }
}

/// Like [`check`], but also returns a copy of the state if one is available.
pub(crate) async fn check_with_state(config: &Config) -> Result<(Checked, Option<Store<MemoryBackend>>), Refused> {
    let guard = config.source.password.pipeline_guard();
    let was_pipelining = !guard.is_suspended();
    match Box::pin(check_once(config)).await {
        // The source may have lost a pipelined command. A run would also try again without pipelining.
        Err(refused) if was_pipelining && guard.is_suspended() && !refused.outages.is_empty() => {
            Box::pin(check_once(config)).await
        }
        result => result,
    }
}

async fn check_once(config: &Config) -> Result<(Checked, Option<Store<MemoryBackend>>), Refused> {
    let (mut found, store) = state::inspect(config).await;
    found.is_check = true;
    found.warnings.extend(files::bulk_space(&config.state_dir, config.bulk_bytes()));
    Ok((inspect(config, found).await?, store))
}

/// Runs the checks for a run that already holds the state.
pub(crate) fn before_run<'c>(
    config: &'c Config,
    store: &DynStore<'_>,
    board: &Board,
) -> impl Future<Output = Result<Checked, Refused>> + use<'c> {
    let mut found = Findings::of(config, store);
    found.board = Some(board.clone());
    found.trusts_known = found.known.as_ref().is_some_and(|known| known.len() > FEW_TARGETS);
    inspect(config, found)
}

async fn inspect(config: &Config, mut found: Findings) -> Result<Checked, Refused> {
    found.warnings.extend_from_slice(config.warnings());
    let catalog = source(config, &mut found).await;
    let plans = catalog.as_ref().map(|catalog| targets(config, catalog, &mut found)).unwrap_or_default();
    match &config.sink {
        Sink::Doris(doris) => sink::doris(config, doris, catalog.as_ref(), &plans, &mut found).await,
        Sink::Jsonl(jsonl) => sink::jsonl(jsonl, &mut found),
    }
    if config.skips_backfill() {
        found.warnings.push(format!(
            "snapshot.backfill = \"skip\" delivers {}, not exactly once. During a table's snapshot, and until the \
             binlog reader has caught up with it, a change can be sent twice and a row can briefly return to an \
             older value. Upsert targets are correct afterwards",
            config.guarantee()
        ));
    }
    if let Some(catalog) = &catalog {
        images::check(config, catalog, &plans, &mut found);
        rules::describe(config, catalog, &mut found);
        shapes::check(config, catalog, &plans, &mut found);
        clear_text::check(config, catalog, &plans, &mut found);
        values::check(config, catalog, &mut found);
        predict::new_targets(config, catalog, &plans, &mut found);
    }
    let Findings { lines, warnings, problems, outages, of_servers, ddl, running, predictions, .. } = found;
    if problems.is_empty() {
        Ok(Checked { lines, warnings, ddl, is_running: running, predictions })
    } else {
        Err(Refused { problems, outages, of_servers, ddl })
    }
}

/// A captured table, as an index into the catalog, and one of its targets.
#[derive(Debug)]
struct Plan {
    table: usize,
    target: Target,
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
    let Findings { problems, outages, of_servers, ddl, .. } = found;
    Ok(if problems.is_empty() { Ok(()) } else { Err(Refused { problems, outages, of_servers, ddl }) })
}

/// Checks the first reachable host. A pipeline that has run before also skips unusable hosts.
async fn source(config: &Config, found: &mut Findings) -> Option<Catalog> {
    let has_choice = found.has_run && !config.source.others.is_empty();
    let mut passed_over = Vec::new();
    let mut outages = Vec::new();
    for address in config.source.addresses() {
        let options = config.source.connect_options_to(&address);
        let connected = match Connection::connect(&options).await {
            Ok(connection) if connection.server_version() == login::DORIS_VERSION => {
                connection.close().await;
                found.problems.push(login::source_is_doris(&address));
                return None;
            }
            Ok(connection) => prepare_pipelined(connection, &options).await,
            Err(e) => Err(e),
        };
        let mut connection = match connected {
            Ok(connection) => connection,
            Err(e) => {
                let problem = login::source(config, &address, &e);
                outages.extend(found.is_outage(&e).then(|| problem.clone()));
                passed_over.push(problem);
                continue;
            }
        };
        let before = (found.lines.len(), found.warnings.len(), found.problems.len(), found.outages.len());
        let of_servers = found.of_servers.len();
        let catalog = match examine(config, &address, &mut connection, found).await {
            Ok(catalog) => {
                connection.close().await;
                catalog
            }
            Err(e) => {
                let problem = format!("the source {address} returned an error: {}", explained(&e));
                found.failed(Side::Source, found.is_outage(&e), problem);
                None
            }
        };
        if !has_choice || found.problems.len() == before.2 {
            found.warnings.append(&mut passed_over);
            return catalog;
        }
        found.lines.truncate(before.0);
        found.warnings.truncate(before.1);
        outages.extend(found.outages.drain(before.3..).map(|(_, problem)| problem));
        let of_host = |problem: &str| format!("{address}: {problem}");
        found.of_servers.iter_mut().skip(of_servers).for_each(|(_, problem)| *problem = of_host(problem));
        passed_over.extend(found.problems.drain(before.2..).map(|problem| of_host(&problem)));
    }
    // With failover, the pipeline needs only one host to recover. So if any host has an outage, treat the problems of
    // all hosts as temporary.
    let is_outage = |problem: &String| outages.contains(problem) || has_choice && !outages.is_empty();
    for problem in passed_over {
        found.login_failed(Side::Source, is_outage(&problem), problem);
    }
    None
}

/// An error of the source, with advice if it is a lock timeout.
fn explained(e: &Error) -> String {
    let advice = ". Another session holds a metadata lock on a table; SHOW PROCESSLIST shows its DDL statement";
    format!("{}{}", chain(e), if is_locked(e) { advice } else { "" })
}

async fn examine(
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
    facts.problems(config.source.server_id).into_iter().for_each(|problem| found.failed(Side::Source, false, problem));
    found.warnings.extend(facts.durability_warning());
    found.warnings.extend(facts.fragment_warning());
    found.warnings.extend(login::cache_warning(connection));
    found.row_image = Some(facts.setting("binlog_row_image").to_ascii_uppercase());
    found.full_images = facts.set("binlog_row_image", "'FULL'");
    let account = Account::read(connection).await?;
    let logs = facts.setting("log_bin").eq_ignore_ascii_case("ON");
    replication_grants(connection, config, address, &mut facts, &account, logs, found).await?;

    let Some(mut catalog) = read_catalog(config, connection, found).await else { return Ok(None) };
    if unlogged::applies_to(facts.number()) {
        Box::pin(generated::check(config, &mut catalog, found)).await;
    }
    full_scan::open_memory_tables(connection, &catalog).await?;
    replication::check(connection, &config.source.tables, &catalog, &account, found).await?;
    let to_try = found.to_try(&catalog);

    if matches!(config.sink, Sink::Doris(_)) && found.is_check {
        found.annotations = annotations::read(connection, &to_try, true).await?;
        partitions::count(connection, config, &catalog, found).await?;
    }
    if found.is_check {
        found.warnings.extend(future_tables::source(connection, &account, config, catalog.case).await?);
    }
    found.warnings.extend(values::zone_warning(config, &facts, &catalog));
    found.warnings.extend(environment::statements(connection).await?);
    let is_followed = |database: &str, table: &str| {
        let follows = config.table_rules.schema(database, table, catalog.case).changes == Changes::Follow;
        found.has_run && found.is_known(database, table) && follows
    };
    let migrations = environment::schema_changes(connection, &catalog, is_followed).await?;
    found.warnings.extend(migrations);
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
    if config.snapshot.mode != SnapshotMode::Never {
        full_scan::inspect(connection, &catalog, &account, found).await?;
    }
    tables::inspect(
        connection,
        &tables::Context { config, catalog: &catalog, facts: &facts, account: &account, dialect },
        found,
    )
    .await?;
    Ok(Some(catalog))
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
    for (database, table, problems) in &catalog.left_out {
        for problem in problems {
            found.shape_problem(database, table, problem.clone());
        }
    }
    found.warnings.extend(catalog.warnings.iter().cloned());
    Some(catalog)
}

async fn choose_read_mode(connection: &mut Connection, facts: &Facts, found: &mut Findings) -> Option<ChunkReadMode> {
    let kind = if found.has_file_position { SourceKind::Position } else { facts.kind() };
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

/// Tests the replication privileges by using them, which accounts for roles, wildcards and partial revokes.
async fn replication_grants(
    connection: &mut Connection,
    config: &Config,
    address: &Address,
    facts: &mut Facts,
    account: &Account,
    logs: bool,
    found: &mut Findings,
) -> Result<(), Error> {
    let version = connection.version();
    let mut end = None;
    match connection.query_all(statement(Ask::BinlogStatus, connection.version())).await {
        Ok(status) => {
            let list = |name| -> Vec<String> {
                let text = status.text(0, name).unwrap_or_default();
                text.split(',').filter(|d| !d.is_empty()).map(str::to_owned).collect()
            };
            facts.logged_only = list("Binlog_Do_DB");
            facts.not_logged = list("Binlog_Ignore_DB");
            let offset = status.text(0, "Position").and_then(|offset| offset.parse().ok());
            end = status.text(0, "File").map(str::to_owned).zip(offset);
        }
        Err(e) if e.is_access_denied() => {
            let renamed = version.is_at_least(Flavor::MariaDb, (10, 5, 2));
            let privilege = if renamed { "BINLOG MONITOR" } else { "REPLICATION CLIENT" };
            found.failed(Side::Source, false, account.lacks(privilege, Object::Server));
            // The end of the binlog is unknown, so test the dump privilege from the start of the oldest file.
            end = logs.then(|| (String::new(), 4));
        }
        // The statement fails if the binlog is disabled, which is already reported.
        Err(e) if e.server_error().is_some() && !logs => {}
        Err(e) => return Err(e),
    }
    let tried = if version.is_mariadb() {
        // Listing replicas needs another privilege on this server, so test a dump.
        probe_dump(config, address, end).await
    } else {
        // Listing replicas requires the same privilege as a binlog dump.
        connection.execute(statement(Ask::Replicas, version)).await.map(drop)
    };
    match tried {
        Ok(()) => Ok(()),
        Err(e) if e.is_access_denied() => {
            found.failed(Side::Source, false, account.lacks("REPLICATION SLAVE", Object::Server));
            Ok(())
        }
        Err(e) => Err(e),
    }
}

/// Requests a non-blocking binlog dump from `end`, to test the privilege.
async fn probe_dump(config: &Config, address: &Address, end: Option<(String, u64)>) -> Result<(), Error> {
    let Some((file, position)) = end else { return Ok(()) };
    let connection = crate::connect::connect(&config.source.connect_options_to(address)).await?;
    let start = DumpStart::Position { file, position: u32::try_from(position).map_or(4, u64::from) };
    let first = async { connection.dump(crate::source::short_dump(start)).await?.next().await.map(drop) };
    match first.await {
        // The privilege check has passed, but this connection has reached another server or binlog.
        Err(e) if e.is_bad_position() || e.is_purged() => Ok(()),
        first => first,
    }
}

/// Resolves the targets of every table, and reports tables whose targets conflict.
fn targets(config: &Config, catalog: &Catalog, found: &mut Findings) -> Vec<Plan> {
    let names: Vec<(String, String)> =
        catalog.tables.iter().map(|t| (t.schema.database.clone(), t.schema.table.clone())).collect();
    let targets = Vec::from_iter(catalog.tables.iter().map(|t| found.targets_of(config, &t.schema, catalog.case)));
    let sources = names.iter().map(|(d, t)| (d.as_str(), t.as_str()));
    let clashes = config.routes.clashes_among(sources.zip(targets.iter().cloned()), catalog.case);
    for clash in clashes {
        let is_new =
            |source: &String| !names.iter().any(|(d, t)| found.is_known(d, t) && format!("{d}.{t}") == *source);
        let late = clash.sources.iter().any(is_new);
        let list = if late { &mut found.warnings } else { &mut found.problems };
        list.push(with_route_hint(clash.to_string()));
    }
    rules::check(config, catalog, found);
    // A table that has a problem, which is reported separately, still matches its routes.
    let matched = [names, catalog.left_out.iter().map(|(d, t, _)| (d.clone(), t.clone())).collect()].concat();
    for route in config.routes.unused(&matched, catalog.case) {
        let nearest = route.pattern.suggestion(matched.iter().map(|(d, t)| (&**d, &**t)));
        let warning = format!(
            "route: no captured table matches \"{}\"{nearest}{}",
            route.pattern,
            catalog::doubt(&route.pattern)
        );
        found.unused_route.get_or_insert_with(|| warning.clone());
        found.warnings.push(warning);
    }
    let plans = |(table, targets): (usize, Vec<Target>)| targets.into_iter().map(move |target| Plan { table, target });
    let plans = Vec::from_iter(targets.into_iter().enumerate().flat_map(plans));

    if let Some(Plan { target, .. }) = plans.iter().find(|plan| found.is_check && plan.target.table.contains("<>")) {
        found.warnings.push(with_route_hint(format!("a target is named {}.{}", target.database, target.table)));
    }
    plans
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug)]
    struct Layer(&'static str, Option<Box<Self>>);

    impl fmt::Display for Layer {
        fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str(self.0)
        }
    }

    impl core::error::Error for Layer {
        fn source(&self) -> Option<&(dyn core::error::Error + 'static)> {
            self.1.as_deref().map(|e| e as _)
        }
    }

    #[test]
    fn an_error_cause_is_reported_once() {
        let e = Layer("a: b", Some(Box::new(Layer("b", Some(Box::new(Layer("c", None)))))));
        assert_eq!(chain(&e), "a: b: c");
    }
}
