//! Preflight checks of the source's settings, privileges, tables, keys and types, and of the sink. They run before
//! anything is changed, and report all problems at once, each with its fix. `millstream check` prints the result, and
//! `millstream run` performs them at startup.

mod atomic;
mod balancer;
mod cascades;
mod claims;
mod clear_text;
mod co_owners;
mod collations;
pub(crate) mod description;
mod effects;
mod encodings;
mod environment;
mod equal_keys;
mod failover;
mod files;
mod findings;
mod full_scan;
pub(crate) mod future_tables;
pub(crate) mod generated;
mod hash_key;
mod hosts;
mod images;
mod keys;
mod labels;
mod leaks;
mod listing;
pub(crate) mod login;
mod names;
mod oldest_binlog;
mod outcome;
mod partitions;
mod planned;
mod predict;
mod privileges;
pub(crate) mod probe;
mod properties;
mod reads;
mod replicas;
mod replication;
mod retention;
mod routes;
mod rules;
mod settings;
mod shapes;
mod shards;
mod sink;
mod source;
mod state;
mod tables;
mod target;
pub(crate) mod time_zone;
mod values;
mod verification;
mod withheld;
mod xa;

pub use outcome::{Checked, Refused};
pub(crate) use source::another_server;

use crate::checkpoint::{DynStore, MemoryBackend, Store};
use crate::config::{Config, Sink, Target};
use crate::sink::doris::checks::checked::FEW_TARGETS;
use crate::status::Board;
use findings::{Findings, Stored};

/// Up to this many tables are queried individually.
const ONE_BY_ONE: usize = 16;

/// A captured table, as an index into the catalog, and one of its targets.
#[derive(Debug)]
struct Plan {
    table: usize,
    target: Target,
}

/// Checks everything that can be checked without changing anything. Also returns a copy of the state if one is available.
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
    found.warnings.extend_from_slice(&config.warnings);
    found.defaults.restore_tls(config);
    let config = &found.defaults.apply(config);
    let catalog = hosts::choose(config, &mut found).await;
    if let Some(catalog) = &catalog {
        Box::pin(names::choose(config, catalog, &mut found)).await;
    }

    let mut other_zone = None;
    if let Some(catalog) = &catalog
        && time_zone::is_needed(config, &found.defaults, found.has_run)
    {
        other_zone = Box::pin(values::choose_zone(config, catalog, &mut found)).await;
    }

    let config = &found.defaults.apply(config).with_other_zone(other_zone);
    found.former = found.former.take().map(|former| Box::new(found.defaults.apply(&former)));
    let plans = catalog.as_ref().map(|catalog| routes::plans(config, catalog, &mut found)).unwrap_or_default();

    match &config.sink {
        Sink::Doris(doris) => sink::doris(config, doris, catalog.as_ref(), &plans, &mut found).await,
        Sink::Jsonl(jsonl) => sink::jsonl(jsonl, &mut found),
    }
    if config.skips_backfill() {
        found.warnings.push(format!(
            "snapshot.backfill = \"skip\" delivers {}, not exactly once. Until a table's snapshot has caught up, a \
             change can be sent twice and a row can return to an older value. Upsert targets are correct afterwards",
            config.guarantee()
        ));
    }

    if let Some(catalog) = &catalog {
        rules::check(config, catalog, &mut found);
        images::check(config, catalog, &plans, &mut found);
        rules::describe(config, catalog, &mut found);
        hash_key::check(config, &mut found);
        shapes::check(config, catalog, &plans, &mut found);
        leaks::check(config, catalog, &plans, &mut found);
        clear_text::predict(config, catalog, &plans, &mut found);
        values::check(config, catalog, &mut found);
        equal_keys::check(config, catalog, &plans, &mut found);
        predict::new_targets(config, catalog, &plans, &mut found);
    }

    let Findings {
        lines,
        warnings,
        problems,
        outages,
        of_servers,
        ddl,
        running,
        predictions,
        defaults,
        leaks,
        lacks_binlog,
        ..
    } = found;
    if problems.is_empty() {
        Ok(Checked { lines, warnings, ddl, is_running: running, predictions, defaults, leaks })
    } else {
        Err(Refused { problems, outages, of_servers, ddl, lacks_binlog })
    }
}
