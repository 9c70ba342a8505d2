//! Implements `millstream retire`, which releases the targets of a pipeline that is gone.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use clap::Args;
use millstream_doris_sink::DorisClient;

use super::file::default_file;
use super::{FAILED, Failure, REFUSED, print_reply, runtime};
use crate::config::Config;
use crate::error::{RunError, RunErrorKind, chain};
use crate::sink::doris::claims;
use crate::sink::doris::freshness::FreshnessTable;
use crate::sink::unanswered;
use crate::text::{plural, some_of};

#[derive(Debug, Args)]
pub(super) struct RetireArgs {
    /// Configuration file (TOML) of any pipeline that uses the same Doris cluster. Only [sink] is used
    #[arg(short, long, value_name = "FILE", default_value_os_t = default_file())]
    config: PathBuf,
    /// The name of the pipeline, or its ID of 16 hex digits
    pipeline: String,
}

/// Returns the name and ID of each pipeline that owns a Doris table or has a pending claim on one.
async fn owners(client: &DorisClient) -> Result<BTreeSet<(String, u64)>, RunError> {
    let mut owners = BTreeSet::new();
    for database in client.databases().await.map_err(unanswered)? {
        match client.claims(&database).summary(None).await {
            Ok(all) => owners.extend(all.into_iter().filter(|c| c.state.is_live()).map(|c| (c.name, c.pipeline))),
            Err(e) if e.is_auth() => {}
            Err(e) => return Err(unanswered(e)),
        }
    }
    Ok(owners)
}

fn choose<'o>(owners: &'o BTreeSet<(String, u64)>, wanted: &str) -> Result<&'o (String, u64), String> {
    let is_meant = |(name, id): &&(String, u64)| name == wanted || format!("{id:016x}").eq_ignore_ascii_case(wanted);
    let listed = |owners: Vec<&(String, u64)>| {
        some_of(&owners.into_iter().map(|(name, id)| format!("{name:?} ({id:016x})")).collect::<Vec<_>>())
    };
    let meant: Vec<_> = owners.iter().filter(is_meant).collect();
    match meant[..] {
        [one] => Ok(one),
        [] if owners.is_empty() => Err(format!("no pipeline {wanted:?} owns a table in Doris, nor does any other")),
        [] => {
            Err(format!("no pipeline {wanted:?} owns a table in Doris. These do: {}", listed(owners.iter().collect())))
        }
        _ => Err(format!("several pipelines have this name: {}. Give the ID instead", listed(meant))),
    }
}

pub(super) fn retire(args: &RetireArgs) -> Result<(), Failure> {
    let config = super::file::read(&args.config, Config::load_sink_only)?;
    let Some(client) = config.doris_client().map_err(|e| Failure::new(REFUSED, &e))? else {
        return Err(Failure::refused("retire needs sink.type = \"doris\"".to_owned()));
    };
    let failed = |e: RunError| Failure::new(if e.kind() == RunErrorKind::Away { FAILED } else { REFUSED }, &e);
    let runtime = runtime()?;
    let owners = runtime.block_on(owners(&client)).map_err(failed)?;
    let (name, id) = choose(&owners, &args.pipeline).map_err(Failure::refused)?;
    let mut done = runtime.block_on(Box::pin(claims::retire(&client, *id))).map_err(failed)?;
    // The rows are stored by name. A successor with that name removes those that it does not use.
    if owners.iter().filter(|(other, _)| other == name).count() == 1 {
        let errors = runtime.block_on(Box::pin(FreshnessTable::retire(&Arc::new(client), name)));
        let advice = |error| format!("{error}. Delete this pipeline's rows from ms_freshness yourself");
        done.warnings.extend(errors.unwrap_or_else(|e| vec![chain(&e)]).into_iter().map(advice));
    }
    done.warnings.iter().try_for_each(|warning| print_reply(Ok(format!("warning: {warning}"))))?;
    print_reply(Ok(format!(
        "Pipeline {name:?} ({id:016x}) is retired, with {}. Its rows stay in Doris.",
        plural(done.claims.try_into().unwrap_or(u64::MAX), "claim")
    )))
}
