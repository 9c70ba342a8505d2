//! SHOW FRONTENDS, SHOW BACKENDS and the FE's configuration.

use super::errors::{Planner, sql_error};
use super::settings::{Setting, configuration as settings};
use super::show::{fits_any_case, some, table, texts};
use super::{Fail, Outcome};
use crate::backends::{Backend, location};
use crate::clock::format_ms;
use crate::txn::Limits;
use crate::{Release, Shared};

/// A result column's name, its value, and the first Doris release that shows it.
type Cell<'a> = (&'a str, Option<String>, Release);

fn rows(release: Release, rows: Vec<Vec<Cell<'_>>>, names: &[&str]) -> Outcome {
    let row = |row: Vec<Cell<'_>>| {
        row.into_iter().filter(|(.., since)| release >= *since).map(|(_, value, _)| value).collect()
    };
    table(names, rows.into_iter().map(row).collect())
}

fn now(shared: &Shared) -> String {
    let now = format_ms(shared.clock.now_ms());
    now.split('.').next().unwrap_or("").to_owned()
}

/// SHOW BACKENDS.
pub(super) fn backends(shared: &Shared) -> Outcome {
    use Release::{V2_1, V3_0, V4_0};
    let release = shared.release();
    let tablets = shared.world().dbs.values().map(|db| db.tables.len()).sum::<usize>().to_string();
    let trash = if release < V3_0 { "TrashUsedCapcacity" } else { "TrashUsedCapacity" };
    let status = match release {
        V2_1 => "",
        V4_0 => ",\"isActive\":true,\"isShutdown\":false,\"currentFragmentNum\":0,\"lastFragmentUpdateTime\":0",
        _ => ",\"isActive\":true,\"currentFragmentNum\":0,\"lastFragmentUpdateTime\":0",
    };
    let status = format!(
        "{{\"lastSuccessReportTabletsTime\":\"N/A\",\"lastStreamLoadTime\":-1,\"isQueryDisabled\":false,\
         \"isLoadDisabled\":false{status}}}"
    );
    let row = |be: &Backend| {
        let cell = |name, value: &str| (name, Some(value.to_owned()), V2_1);
        let later = |name, value: &str, since| (name, Some(value.to_owned()), since);
        let now = now(shared);
        vec![
            cell("BackendId", &be.id.to_string()),
            cell("Host", &be.address.ip().to_string()),
            cell("HeartbeatPort", "9050"),
            cell("BePort", "9060"),
            cell("HttpPort", &be.address.port().to_string()),
            cell("BrpcPort", "8060"),
            cell("ArrowFlightSqlPort", "-1"),
            cell("LastStartTime", &now),
            cell("LastHeartbeat", &now),
            cell("Alive", &be.is_alive().to_string()),
            cell("SystemDecommissioned", "false"),
            cell("TabletNum", &tablets),
            cell("DataUsedCapacity", "1024.000 MB"),
            cell(trash, "0.000 "),
            cell("AvailCapacity", "3.999 TB"),
            cell("TotalCapacity", "4.000 TB"),
            cell("UsedPct", "0.02 %"),
            cell("MaxDiskUsedPct", "0.02 %"),
            cell("RemoteUsedCapacity", "0.000 "),
            cell("Tag", &location(&be.tag)),
            cell("ErrMsg", ""),
            cell("Version", &format!("{}-sim", shared.opts().version)),
            cell("Status", &status),
            cell("HeartbeatFailureCounter", "0"),
            cell("NodeRole", "mix"),
            later("CpuCores", "2", V3_0),
            later("Memory", "16.00 GB", V3_0),
            later("LiveSince", &now, V4_0),
            later("RunningTasks", "0", V4_0),
        ]
    };
    let all: Vec<_> = shared.backends.all().iter().map(row).collect();
    let names: Vec<_> = all.iter().take(1).flatten().filter(|c| release >= c.2).map(|c| c.0).collect();
    rows(release, all, &names)
}

/// SHOW FRONTENDS.
pub(super) fn frontends(shared: &Shared) -> Outcome {
    use Release::{V2_1, V4_0};
    let release = shared.release();
    let cell = |name, value: &str| (name, Some(value.to_owned()), V2_1);
    let now = now(shared);
    let row = vec![
        cell("Name", "fe_sim"),
        cell("Host", &shared.fe_addr.ip().to_string()),
        cell("EditLogPort", "9010"),
        cell("HttpPort", &shared.fe_addr.port().to_string()),
        cell("QueryPort", &shared.sql_addr.port().to_string()),
        cell("RpcPort", "9020"),
        cell("ArrowFlightSqlPort", "-1"),
        cell("Role", "FOLLOWER"),
        cell("IsMaster", "true"),
        cell("ClusterId", "1234567890"),
        cell("Join", "true"),
        cell("Alive", "true"),
        cell("ReplayedJournalId", "100"),
        cell("LastStartTime", &now),
        cell("LastHeartbeat", &now),
        cell("IsHelper", "true"),
        cell("ErrMsg", ""),
        cell("Version", &format!("{}-Unknown", shared.opts().version)),
        cell("CurrentConnected", "Yes"),
        ("LiveSince", None, V4_0),
    ];
    let names: Vec<_> = row.iter().filter(|c| release >= c.2).map(|c| c.0).collect();
    rows(release, vec![row], &names)
}

/// SHOW LOAD and SHOW STREAM LOAD. Both are empty: Stream Loads are not jobs, and BEs do not record them by default.
pub(super) fn loads(shared: &Shared, stream: bool) -> Outcome {
    let mut names = if stream {
        vec![
            "Label",
            "Db",
            "Table",
            "ClientIp",
            "Status",
            "Message",
            "Url",
            "TotalRows",
            "LoadedRows",
            "FilteredRows",
            "UnselectedRows",
            "LoadBytes",
            "StartTime",
            "FinishTime",
            "User",
            "Comment",
        ]
    } else {
        vec![
            "JobId",
            "Label",
            "State",
            "Progress",
            "Type",
            "EtlInfo",
            "TaskInfo",
            "ErrorMsg",
            "CreateTime",
            "EtlStartTime",
            "EtlFinishTime",
            "LoadStartTime",
            "LoadFinishTime",
            "URL",
            "JobDetails",
            "TransactionId",
            "ErrorTablets",
            "User",
            "Comment",
        ]
    };
    names.extend((shared.release() >= Release::V4_0).then_some("FirstErrorMsg"));
    table(&names, Vec::new())
}

/// ADMIN SHOW FRONTEND CONFIG.
pub(super) fn configuration(shared: &Shared, like: Option<&String>) -> Result<Outcome, Fail> {
    let release = shared.release();
    let mut settings: Vec<_> = settings(release).iter().map(|s| (s.shown(), s)).collect();
    settings.retain(|(name, _)| fits_any_case(like, name));
    settings.sort_by(|(a, _), (b, _)| a.cmp(b));
    let mut rows = Vec::new();
    for (name, setting) in settings {
        let value = configured(shared, setting);
        if value == "~" {
            let text = format!("the simulator does not have the path {name}");
            return Err(sql_error(release, Planner::Tables, 1105, text));
        }
        let flag = |c| some(if setting.is(c) { "true" } else { "false" });
        rows.push(vec![Some(name), Some(value), some(setting.ty), flag('m'), flag('o'), some("")]);
    }
    // This setting exists only for tests; no release has it.
    let (name, most) = ("max_sub_transactions_in_transaction_load", shared.opts().limits.sub_transactions);
    if most != Limits::default().sub_transactions && fits_any_case(like, name) {
        rows.push(vec![some(name), Some(most.to_string()), some("int"), some("true"), some("true"), some("")]);
    }
    let names = ["Key", "Value", "Type", "IsMutable", "MasterOnly", "Comment"];
    Ok(texts(&names, if release < Release::V3_0 { 254 } else { 252 }, rows))
}

/// A setting's value in this cluster.
fn configured(shared: &Shared, setting: &Setting) -> String {
    let limits = &shared.opts().limits;
    match setting.name {
        "label_num_threshold" if limits.keep_count < usize::MAX => limits.keep_count.to_string(),
        "max_running_txn_num_per_db" => limits.running.to_string(),
        "stream_load_default_precommit_timeout_second" => (limits.precommit_timeout_ms / 1000).to_string(),
        "streaming_label_keep_max_second" => (limits.keep_ms / 1000).to_string(),
        "max_auto_partition_num" => limits.auto_partitions.to_string(),
        "allow_replica_on_same_host" if shared.be_addrs.len() > 1 => shared.backends.allows_same_host.to_string(),
        "deploy_mode" if shared.is_cloud("") => "cloud".into(),
        _ => setting.default.to_owned(),
    }
}
