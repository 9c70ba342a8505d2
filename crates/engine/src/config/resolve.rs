//! Applies defaults to the values that `file` has read, and checks combinations of keys.

use core::time::Duration;
use std::path::{Path, PathBuf};

use millstream_doris_sink::GroupCommit;
use millstream_doris_sink::Mode;
use millstream_wire::Dialer;
use millstream_wire::internal::TlsLatch;
use sha2::{Digest, Sha256};

use crate::config::error::Problems;
use crate::config::file::{self, RawConfig};
use crate::config::on_existing::ExistingRows;
use crate::config::position::Start;
use crate::config::route::Routes;
use crate::config::table::TableRules;
use crate::config::{
    Address, Backfill, Config, ConfigError, Delivery, Doris, Flush, Jsonl, OnInvalidDate, OnPoison, Shaping, Sink,
    Snapshot, SnapshotMode, Source, SslMode, TablePatterns, login, state_dir,
};

const DEFAULT_MEMORY: u64 = 128 << 20;
const DEFAULT_FLUSH_BYTES: u64 = 64 << 20;
const DEFAULT_FLUSH_INTERVAL: Duration = Duration::from_secs(2);
const DEFAULT_BULK_BYTES: u64 = 256 << 20;
const DEFAULT_RETRY_MAX_DELAY: Duration = Duration::from_secs(60);
const DEFAULT_SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(20);
const DEFAULT_CONNECT_TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) fn resolve(
    path: &Path,
    typed: RawConfig,
    shaping: Shaping,
    mut warnings: Vec<String>,
    mut problems: Problems,
) -> Result<Config, ConfigError> {
    let p = &mut problems;
    let memory = typed.memory.unwrap_or(DEFAULT_MEMORY);
    let name = name(p, typed.name);
    let snapshot = Snapshot {
        mode: typed.snapshot.mode.unwrap_or(SnapshotMode::Initial),
        workers: typed.snapshot.workers.and_then(|n| usize::try_from(n).ok()).unwrap_or(4),
        chunk_rows: typed.snapshot.chunk_rows.and_then(|n| u64::try_from(n).ok()).unwrap_or(16_384),
        rows_per_second: typed.snapshot.rows_per_second.and_then(|n| u64::try_from(n).ok()).unwrap_or(0),
        backfill: typed.snapshot.backfill.unwrap_or(Backfill::Exact),
        read_limits: typed.snapshot.read_limits,
    };
    let source = source(p, typed.source, &name, snapshot.mode).inspect(|source| login::check_source(p, source));
    if matches!(typed.sink, file::Sink::Jsonl(_)) && typed.any_route {
        p.push("route", "is only valid with sink.type = \"doris\"; the jsonl sink writes all changes to one output");
    }
    if matches!(typed.sink, file::Sink::Jsonl(_)) {
        for (i, _) in typed.tables.iter().enumerate().filter(|(_, rule)| rule.mode.is_some()) {
            p.push(
                format!("table[{i}].mode"),
                "is only valid with sink.type = \"doris\"; the jsonl sink writes all changes to one output",
            );
        }
    }
    let is_jsonl = matches!(typed.sink, file::Sink::Jsonl(_));
    let atomic = atomic(p, &typed.databases, &typed.sink, &snapshot);
    let allows = matches!(&typed.sink, file::Sink::Doris(doris) if doris.allow_duplicates == Some(true));
    let (mut sink, default_mode) = sink(p, typed.sink, memory);
    if let Some(Sink::Doris(doris)) = &mut sink {
        doris.atomic = atomic;
        warnings.extend(login::check_doris(p, doris));
    }
    let skips_backfill = snapshot.backfill == Backfill::Skip && snapshot.mode != SnapshotMode::Never;
    if skips_backfill && typed.snapshot.allow_duplicates != Some(true) {
        let append = |mode: Option<Mode>| mode.is_some_and(|mode| !mode.has_unique_key());
        let place = if is_jsonl {
            Some("the jsonl sink".to_owned())
        } else if append(Some(default_mode)) {
            Some("sink.mode = \"append\"".to_owned())
        } else if let Some(i) = typed.routes.iter().position(|route| append(route.mode)) {
            Some(format!("route[{i}].mode = \"append\""))
        } else {
            let i = typed.tables.iter().position(|rule| append(rule.mode));
            i.map(|i| format!("table[{i}].mode = \"append\""))
        };
        if let Some(place) = place {
            p.push(
                "snapshot.backfill",
                format!(
                    "\"skip\" can send a change twice, and {place} keeps both copies: use \"exact\", or set \
                     snapshot.allow_duplicates = true"
                ),
            );
        }
    }
    let appends = default_mode.is_history() || typed.routes.iter().filter_map(|route| route.mode).any(Mode::is_history);
    if matches!(&sink, Some(Sink::Doris(doris)) if doris.delivery == Delivery::AtLeastOnce) && appends && !allows {
        p.push(
            "sink.delivery",
            "\"at-least-once\" can duplicate rows in histories after a failure: use \"exactly-once\" or \
             \"label\", or set sink.allow_duplicates = true to accept duplicates",
        );
    }
    if let (Some(sink), Some(_)) = (&sink, &typed.remote_state) {
        warnings.extend(can_be_taken_over(p, sink));
    }
    let replaces = matches!(&sink, Some(Sink::Doris(doris)) if doris.on_existing == ExistingRows::Replace);
    if replaces && snapshot.mode == SnapshotMode::Never {
        p.push(
            "sink.on_existing",
            "\"replace\" fills new tables with a snapshot, so it cannot be used with snapshot.mode = \"never\"",
        );
    }
    let state_dir = working_dir(p, typed.state_dir);
    match (source, sink) {
        (Some(source), Some(sink)) if problems.is_empty() => Ok(Config {
            file: path.to_owned(),
            name,
            memory,
            threads: typed.threads.and_then(|n| usize::try_from(n).ok()),
            shutdown_timeout: typed.shutdown_timeout.unwrap_or(DEFAULT_SHUTDOWN_TIMEOUT),
            connect_timeout: typed.connect_timeout.unwrap_or(DEFAULT_CONNECT_TIMEOUT),
            log_values: typed.log_values.unwrap_or(false),
            snapshot,
            sink,
            routes: Routes {
                list: typed.routes,
                default_mode,
                modes: typed.tables.iter().filter_map(|rule| Some((rule.pattern.clone(), rule.mode?))).collect(),
                naming: None,
                shadows: source.tables.shadows().clone(),
            },
            source,
            table_rules: TableRules { sections: typed.tables, schema: typed.schema, capture: typed.capture },
            state_dir,
            remote_state: typed.remote_state,
            http: typed.http,
            verify: typed.verify,
            values: typed.values,
            shapes: typed.shapes,
            layouts: typed.layouts,
            shaping,
            final_verification: None,
            described_state: None,
            warnings,
        }),
        _ => Err(ConfigError::new(path, problems.into_vec())),
    }
}

pub(crate) const REMOTE_LABELS: &str = "with delivery = \"label\", every load is written to state.url first. A load \
    that arrives after Doris has removed its label is applied twice. Keep the FE setting label_num_threshold above the \
    number of loads in 15 minutes";

/// Reports sink settings that rule out a takeover by a standby. Returns a warning if a takeover could fail in rare
/// cases.
fn can_be_taken_over(p: &mut Problems, sink: &Sink) -> Option<String> {
    match sink {
        Sink::Jsonl(_) => p.push(
            "state.url",
            "cannot be used with sink.type = \"jsonl\", because the output stays on one machine: use only state.dir",
        ),
        Sink::Doris(doris) if doris.delivery == Delivery::AtLeastOnce => p.push(
            "sink.delivery",
            "\"at-least-once\" cannot be used with state.url, because after a takeover the old process could restore \
             deleted rows: use \"exactly-once\" or \"label\"",
        ),
        Sink::Doris(doris) if doris.delivery == Delivery::Label => return Some(REMOTE_LABELS.to_owned()),
        Sink::Doris(_) => {}
    }
    None
}

pub(super) fn working_dir(p: &mut Problems, dir: Option<String>) -> PathBuf {
    match dir {
        Some(dir) if dir.is_empty() => {
            p.push("state.dir", "must not be empty: set it to a directory, such as \"./state\"");
        }
        Some(dir) => return state_dir::working_folder(Path::new(&dir)),
        None => p.push("state.dir", "is missing: set it to a directory for checkpoints, such as \"./state\""),
    }
    PathBuf::new()
}

pub(super) fn name(p: &mut Problems, name: Option<String>) -> String {
    let form = "1 to 64 ASCII letters, digits, _ or -";
    match name {
        Some(name)
            if (1..=64).contains(&name.len())
                && name.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'_' || b == b'-') =>
        {
            name
        }
        Some(name) => {
            p.push("name", format!("\"{}\" is not allowed: use {form}", name.escape_debug()));
            String::new()
        }
        // An unreadable name is already reported.
        None if p.mentions("name") => String::new(),
        None => {
            p.push("name", format!("is missing: set it to a pipeline name of {form}"));
            String::new()
        }
    }
}

fn source(p: &mut Problems, typed: file::Source, name: &str, mode: SnapshotMode) -> Option<Source> {
    let has_user_key = typed.user.is_some();
    let has_password_key = typed.url.as_ref().is_none_or(|url| url.password.is_none());

    let mut user = typed.user;
    let mut password = typed.password;
    let mut others = Vec::new();
    let address = match (typed.url_given, typed.socket) {
        (true, Some(_)) => {
            p.push("source.socket", "cannot be used together with source.url: set only one of them");
            None
        }
        (false, None) => {
            p.push("source.url", "is missing: set it to mysql://user:password@host:3306, or set source.socket");
            None
        }
        (false, Some(socket)) => Some(Address::Socket(PathBuf::from(socket))),
        // An invalid URL is already reported.
        (true, None) => typed.url.map(|url| {
            merge(p, "source.user", &mut user, url.user);
            merge(p, "source.password", &mut password, url.password);
            others = url.others;
            Address::Tcp(url.at)
        }),
    };
    let user = match user.filter(|u| !u.is_empty()) {
        Some(user) => user,
        None if address.is_some() => {
            p.push("source.user", "is missing: set the user name here or in source.url");
            String::new()
        }
        None => String::new(),
    };
    let tables = match typed.tables {
        Some(tables) if tables.include().is_empty() => {
            p.push("source.tables", "includes no tables: add a pattern, for example [\"shop.*\", \"!shop.tmp_*\"]");
            tables
        }
        Some(tables) => tables,
        None => {
            // Invalid patterns are already reported, so report only a missing key.
            if !p.mentions("source.tables") {
                p.push(
                    "source.tables",
                    "is missing: list the tables to replicate, for example [\"shop.*\", \"!shop.tmp_*\"]",
                );
            }
            TablePatterns::default()
        }
    };
    if typed.start.is_some() && mode != SnapshotMode::Never {
        p.push(
            "source.start",
            "is only valid with snapshot.mode = \"never\": a snapshot always starts at the current binlog position",
        );
    }
    let ssl_mode = typed.ssl_mode.unwrap_or(SslMode::Preferred);
    match (&typed.ssl_ca, ssl_mode) {
        (None, SslMode::VerifyCa | SslMode::VerifyIdentity) => {
            p.push("source.ssl_ca", "is missing: this ssl_mode requires a PEM file with the CA certificate");
        }
        (Some(_), SslMode::Disabled | SslMode::Preferred | SslMode::Required) => {
            p.push(
                "source.ssl_ca",
                "is only used with source.ssl_mode = \"verify-ca\" or \"verify-identity\": set one, or remove ssl_ca",
            );
        }
        _ => {}
    }
    Some(Source {
        address: address?,
        others,
        user,
        password: password.unwrap_or_default(),
        has_user_key,
        has_password_key,
        login: typed.login,
        account: None,
        ssl_mode,
        tls_latch: TlsLatch::new(typed.ssl_mode.is_none()),
        ssl_ca: typed.ssl_ca.map(PathBuf::from),
        server_id: typed.server_id.unwrap_or_else(|| default_server_id(name)),
        server_public_key: typed.server_public_key.map(PathBuf::from),
        allow_public_key_retrieval: typed.allow_public_key_retrieval.unwrap_or(false),
        dialer: Dialer::default(),
        compression: typed.compression.unwrap_or_default(),
        tables,
        start: typed.start.unwrap_or(Start::Current),
        on_purged: typed.on_purged,
    })
}

fn merge<T>(p: &mut Problems, key: &str, from_key: &mut Option<T>, from_url: Option<T>) {
    match (from_key.is_some(), from_url) {
        (true, Some(_)) => p.push(key, "is also set in source.url: set it only once"),
        (false, Some(value)) => *from_key = Some(value),
        (_, None) => {}
    }
}

/// Derives a server ID from the pipeline's name. The range, 2^30 to 2^31, avoids the small IDs that people assign.
fn default_server_id(name: &str) -> u32 {
    let digest = Sha256::digest(name.as_bytes());
    let head = digest.first_chunk::<4>().copied().unwrap_or_default();
    (u32::from_be_bytes(head) & 0x3fff_ffff) | 0x4000_0000
}

fn sink(p: &mut Problems, typed: file::Sink, memory: u64) -> (Option<Sink>, Mode) {
    match typed {
        file::Sink::Unknown => (None, Mode::Upsert),
        file::Sink::Jsonl(jsonl) => {
            let path = jsonl.path.filter(|path| path != "-").map(PathBuf::from);
            (Some(Sink::Jsonl(Jsonl { path, flush: flush(jsonl.flush, memory), pacing: jsonl.pacing })), Mode::Upsert)
        }
        file::Sink::Doris(doris) => {
            let mode = doris.mode.unwrap_or(Mode::Upsert);
            (Some(Sink::Doris(resolve_doris(p, *doris, memory))), mode)
        }
    }
}

fn resolve_doris(p: &mut Problems, typed: file::Doris, memory: u64) -> Doris {
    let fe = typed.fe.unwrap_or_default();
    if fe.is_empty() && !p.mentions("sink.fe") {
        p.push("sink.fe", "is missing: list the HTTP addresses of the FEs, such as [\"http://127.0.0.1:8030\"]");
    }
    let sql = typed.sql.unwrap_or_default();
    if sql.is_empty() && !p.mentions("sink.sql") {
        p.push("sink.sql", "is missing: set it to the SQL address of an FE, such as \"127.0.0.1:9030\"");
    }
    if typed.user.as_deref().is_none_or(str::is_empty) && !p.mentions("sink.user") {
        p.push("sink.user", "is missing: set it to the Doris user name");
    }
    let delivery = typed.delivery.unwrap_or(Delivery::ExactlyOnce);
    let group_commit = typed.group_commit.unwrap_or_default();
    if group_commit != GroupCommit::Off && delivery != Delivery::AtLeastOnce {
        p.push(
            "sink.group_commit",
            "requires sink.delivery = \"at-least-once\", because group commit loads have no labels and cannot be \
             deduplicated",
        );
    }
    let sql_ssl_mode = typed.sql_ssl_mode.unwrap_or(SslMode::Preferred);
    if matches!(sql_ssl_mode, SslMode::VerifyCa | SslMode::VerifyIdentity) && typed.tls_ca.is_none() {
        p.push("sink.tls_ca", "is missing: this sql_ssl_mode requires a PEM file with the CA certificate");
    }

    let recovery = typed.recovery;
    Doris {
        fe,
        be: typed.be.unwrap_or_default(),
        sql,
        sql_ssl_mode,
        tls_latch: TlsLatch::new(typed.sql_ssl_mode.is_none()),
        idle_sessions: Default::default(),
        tls_ca: typed.tls_ca.map(PathBuf::from),
        allow_plain_be: typed.allow_plain_be.unwrap_or(false),
        allow_hosts: typed.allow_hosts.unwrap_or_default(),
        dialer: Dialer::default(),
        user: typed.user.unwrap_or_default(),
        password: typed.password.unwrap_or_default(),
        login: typed.login,
        delivery,
        has_delivery: typed.delivery.is_some(),
        group_commit,
        on_existing: typed.on_existing.unwrap_or(ExistingRows::Fail),
        on_invalid_date: typed.on_invalid_date.unwrap_or(OnInvalidDate::Fail),
        format: typed.format,
        compression: typed.transfer.compression.unwrap_or_default(),
        redirect_policy: typed.transfer.redirect_policy,
        compute_group: typed.compute_group,
        binary: typed.binary.unwrap_or_default(),
        string_limit: typed.string_limit.and_then(|n| u32::try_from(n).ok()),
        nulls_bad_values: recovery.nulls_bad_values.unwrap_or(true),
        max_bad_values: recovery.max_bad_values.map(i64::unsigned_abs),
        retry_max_delay: recovery.retry_max_delay.unwrap_or(DEFAULT_RETRY_MAX_DELAY),
        freshness_database: recovery.freshness_database,
        on_poison: typed.on_poison.unwrap_or(OnPoison::Quarantine),
        replication_num: typed.replication_num.flatten().and_then(|n| u16::try_from(n).ok()),
        buckets: typed.buckets.flatten().and_then(|n| u16::try_from(n).ok()),
        flush: flush(typed.flush, memory),
        pacing: typed.pacing,
        atomic: None,
    }
}

/// Returns the atomic database, of which there is at most one, and reports settings that conflict with it.
fn atomic(p: &mut Problems, databases: &[file::Database], sink: &file::Sink, snapshot: &Snapshot) -> Option<String> {
    let mut found: Option<&str> = None;
    for (i, database) in databases.iter().enumerate() {
        let key = |key: &str| format!("database[{i}].{key}");
        if databases.iter().take(i).any(|other| other.name.is_some() && other.name == database.name) {
            p.push(key("name"), "is already used by another [[database]] section: merge the two sections");
        }
        let delivery = match sink {
            file::Sink::Doris(doris) => doris.delivery.unwrap_or(Delivery::ExactlyOnce),
            file::Sink::Jsonl(_) => {
                p.push(format!("database[{i}]"), "is only valid with sink.type = \"doris\"");
                continue;
            }
            file::Sink::Unknown => continue,
        };
        let Some(name) = &database.name else { continue };
        if database.atomic != Some(true) {
            continue;
        }
        if let Some(other) = found {
            p.push(
                key("atomic"),
                format!(
                    "\"{other}\" is already atomic, and a Doris transaction cannot span databases: use a separate \
                     pipeline for \"{name}\""
                ),
            );
        }
        if delivery != Delivery::ExactlyOnce {
            p.push(key("atomic"), "requires sink.delivery = \"exactly-once\"");
        }
        if snapshot.backfill == Backfill::Skip && snapshot.mode != SnapshotMode::Never {
            p.push(
                key("atomic"),
                "requires snapshot.backfill = \"exact\": with \"skip\", some rows can be newer than the rest of the \
                 database",
            );
        }
        found = found.or(Some(name));
    }
    found.map(str::to_owned)
}

fn flush(typed: file::Flush, memory: u64) -> Flush {
    let asked = typed.bytes.unwrap_or(DEFAULT_FLUSH_BYTES);
    // An explicit load size limit disables bulk loads by default, since a proxy may require that limit.
    let default_bulk_bytes = if typed.bytes.is_some() { 0 } else { DEFAULT_BULK_BYTES };
    Flush {
        interval: typed.interval.unwrap_or(DEFAULT_FLUSH_INTERVAL),
        bytes: asked.min(memory >> 3),
        closes_early: typed.is_auto,
        bulk_bytes: typed.bulk_bytes.unwrap_or(default_bulk_bytes),
        concurrency: typed.concurrency.and_then(|loads| usize::try_from(loads).ok()),
    }
}
