//! Reads the configuration file and validates each key separately. `resolve` then applies defaults and checks
//! combinations of keys.

use core::time::Duration;
use std::collections::BTreeMap;

use millstream_doris_sink::Mode;
use millstream_doris_sink::{Binary, Compression as LoadCompression, GroupCommit};
use millstream_wire::Compression;
use toml::Table;

use crate::config::address::{self, HttpEndpoint, MysqlUrl};
use crate::config::expand::Context;
use crate::config::http::{self, Http};
use crate::config::layout::{self, Layouts};
use crate::config::on_existing::ExistingRows;
use crate::config::password::Login;
use crate::config::position::Start;
use crate::config::remote::{self, RemoteState};
use crate::config::route::Route;
use crate::config::schema::{SchemaRules, SomePolicy};
use crate::config::section::{Reading, Section};
use crate::config::shape::ShapeRules;
use crate::config::sink::Pacing;
use crate::config::source::OnPurged;
use crate::config::table::TableRule;
use crate::config::throttle::ReadLimits;
use crate::config::values::ValueSettings;
use crate::config::verification::{self, Schedule};
use crate::config::{
    Backfill, CaptureRules, Changes, Delivery, Drops, HostPort, LoadFormat, MAX_THREADS, OnInvalidDate, OnPoison,
    Password, Pattern, Reloads, Reread, SnapshotMode, SslMode, TablePatterns, Template, login, pacing,
};

const DAY: Duration = Duration::from_secs(86_400);
const MOST_SECTIONS: usize = 20_000;
/// Each target of a table is compared with all its routes.
const MOST_OF_A_PATTERN: usize = 2_000;
/// Budgets below this cannot hold a few packets and buffers.
pub(crate) const MIN_MEMORY: u64 = 16 << 20;

pub(crate) struct RawConfig {
    pub(crate) name: Option<String>,
    pub(crate) memory: Option<u64>,
    pub(crate) threads: Option<i64>,
    pub(crate) shutdown_timeout: Option<Duration>,
    pub(crate) connect_timeout: Option<Duration>,
    pub(crate) log_values: Option<bool>,
    pub(crate) source: Source,
    pub(crate) snapshot: Snapshot,
    pub(crate) sink: Sink,
    pub(crate) routes: Vec<Route>,
    pub(crate) any_route: bool,
    pub(crate) tables: Vec<TableRule>,
    pub(crate) schema: SchemaRules,
    pub(crate) databases: Vec<Database>,
    pub(crate) state_dir: Option<String>,
    pub(crate) remote_state: Option<RemoteState>,
    pub(crate) http: Http,
    pub(crate) verify: Option<Schedule>,
    pub(crate) capture: CaptureRules,
    pub(crate) values: ValueSettings,
    pub(crate) shapes: ShapeRules,
    pub(crate) layouts: Layouts,
}

/// A `[[database]]` section: the settings of one Doris database.
pub(crate) struct Database {
    pub(crate) name: Option<String>,
    pub(crate) atomic: Option<bool>,
}

pub(crate) struct Source {
    pub(crate) url: Option<MysqlUrl>,
    pub(crate) url_given: bool,
    pub(crate) socket: Option<String>,
    pub(crate) user: Option<String>,
    pub(crate) password: Option<Password>,
    pub(crate) login: Login,
    pub(crate) ssl_mode: Option<SslMode>,
    pub(crate) ssl_ca: Option<String>,
    pub(crate) server_id: Option<u32>,
    pub(crate) server_public_key: Option<String>,
    pub(crate) allow_public_key_retrieval: Option<bool>,
    pub(crate) compression: Option<Compression>,
    pub(crate) tables: Option<TablePatterns>,
    pub(crate) start: Option<Start>,
    pub(crate) cascades: Option<bool>,
    pub(crate) on_purged: OnPurged,
}

pub(crate) struct Snapshot {
    pub(crate) mode: Option<SnapshotMode>,
    pub(crate) workers: Option<i64>,
    pub(crate) chunk_rows: Option<i64>,
    pub(crate) rows_per_second: Option<i64>,
    pub(crate) read_limits: ReadLimits,
    pub(crate) backfill: Option<Backfill>,
    pub(crate) allow_duplicates: Option<bool>,
}

pub(crate) enum Sink {
    /// `type` is missing or invalid, which is already reported.
    Unknown,
    Jsonl(Jsonl),
    Doris(Box<Doris>),
}

pub(crate) struct Jsonl {
    pub(crate) path: Option<String>,
    pub(crate) flush: Flush,
    pub(super) pacing: Pacing,
}

pub(crate) struct Doris {
    pub(crate) fe: Option<Vec<HttpEndpoint>>,
    pub(crate) be: Option<Vec<HttpEndpoint>>,
    pub(crate) sql: Option<Vec<HostPort>>,
    pub(crate) sql_ssl_mode: Option<SslMode>,
    pub(crate) tls_ca: Option<String>,
    pub(crate) allow_plain_be: Option<bool>,
    pub(crate) allow_hosts: Option<Vec<String>>,
    pub(crate) user: Option<String>,
    pub(crate) password: Option<Password>,
    pub(crate) login: Login,
    pub(crate) mode: Option<Mode>,
    pub(crate) delivery: Option<Delivery>,
    pub(crate) group_commit: Option<GroupCommit>,
    pub(crate) allow_duplicates: Option<bool>,
    pub(crate) on_existing: Option<ExistingRows>,
    pub(crate) on_invalid_date: Option<OnInvalidDate>,
    pub(crate) on_poison: Option<OnPoison>,
    pub(crate) format: Option<LoadFormat>,
    pub(crate) transfer: Transfer,
    pub(crate) recovery: Recovery,
    pub(crate) binary: Option<Binary>,
    pub(crate) string_limit: Option<u64>,
    pub(crate) compute_group: Option<String>,
    pub(crate) replication_num: Option<Option<i64>>,
    pub(crate) buckets: Option<Option<i64>>,
    pub(crate) flush: Flush,
    pub(super) pacing: Pacing,
}

/// The keys of `[sink]` for how loads reach the BEs.
#[derive(Default)]
pub(crate) struct Transfer {
    pub(crate) compression: Option<LoadCompression>,
    pub(crate) redirect_policy: Option<&'static str>,
}

/// The keys of `[sink]` for running unattended.
#[derive(Default)]
pub(crate) struct Recovery {
    pub(crate) nulls_bad_values: Option<bool>,
    pub(crate) max_bad_values: Option<i64>,
    pub(crate) retry_max_delay: Option<Duration>,
    pub(crate) freshness_database: Option<String>,
}

pub(crate) struct Flush {
    pub(crate) bulk_bytes: Option<u64>,
    pub(crate) concurrency: Option<i64>,
    pub(crate) is_auto: bool,
    pub(crate) interval: Option<Duration>,
    pub(crate) bytes: Option<u64>,
}

const DORIS_KEYS: [&str; 33] = [
    "redirect_policy",
    "password_command",
    "properties",
    "compression",
    "fe",
    "be",
    "sql",
    "sql_ssl_mode",
    "tls_ca",
    "allow_plain_be",
    "allow_hosts",
    "user",
    "password",
    "password_file",
    "tls_cert",
    "tls_key",
    "allow_cleartext_password",
    "mode",
    "delivery",
    "group_commit",
    "allow_duplicates",
    "on_existing",
    "on_invalid_date",
    "on_poison",
    "format",
    "binary",
    "string_limit",
    "compute_group",
    "replication_num",
    "buckets",
    "time_zone",
    "timestamp_keys",
    "types",
];
const SSL_MODES: [(&str, SslMode); 5] = [
    ("disabled", SslMode::Disabled),
    ("preferred", SslMode::Preferred),
    ("required", SslMode::Required),
    ("verify-ca", SslMode::VerifyCa),
    ("verify-identity", SslMode::VerifyIdentity),
];
const LOAD_COMPRESSIONS: [(&str, LoadCompression); 3] =
    [("none", LoadCompression::None), ("lz4", LoadCompression::Lz4), ("gzip", LoadCompression::Gzip)];
const REDIRECT_POLICIES: [&str; 5] = ["public", "private", "direct", "public-private", "random-be"];
const CASCADES: [(&str, bool); 2] = [("follow", true), ("ignore", false)];
const MODES: [(&str, Mode); 2] = [("upsert", Mode::Upsert), ("append", Mode::Append)];

pub(crate) fn read(r: &mut Reading<'_>, table: Table) -> RawConfig {
    let mut top = Section::new("", table);
    let name = top.string(r, "name");
    let memory = top.size(r, "memory", MIN_MEMORY, 1 << 40);
    let source = source(top.section(r, "source"), r);
    let snapshot = snapshot(top.section(r, "snapshot"), r);

    let mut of_sink = top.section(r, "sink");
    let pacing = pacing::read(r, &mut of_sink);
    let is_doris = of_sink.typed("type").is_none_or(|kind| kind != "jsonl");
    if source.on_purged != OnPurged::Stop && (!is_doris || snapshot.mode == Some(SnapshotMode::Never)) {
        r.problems.push(
            "source.on_purged",
            "any value but \"stop\" needs a Doris sink, and a snapshot.mode other than \"never\"",
        );
    }
    let recovery = recovery(r, &mut of_sink, is_doris);
    let mut layouts = Layouts::default();
    let mut transfer = Transfer::default();
    if is_doris {
        layouts.sink_has_buckets = of_sink.has("buckets");
        layouts.sink_properties = layout::properties(r, &mut of_sink);
        transfer.compression = of_sink.choice(r, "compression", &LOAD_COMPRESSIONS);
        transfer.redirect_policy = of_sink.choice(r, "redirect_policy", &REDIRECT_POLICIES.map(|it| (it, it)));
    }
    let mut shapes = ShapeRules::read(r, &mut of_sink);
    let mut values = ValueSettings::default();
    let mut capture = CaptureRules::read(r, &mut of_sink);
    let sink = sink(of_sink, r, &mut values, pacing, transfer, recovery);

    let route_sections = limited_sections(r, &mut top, "route");
    let any_route = !route_sections.is_empty();
    let mut taken = Vec::new();
    let mut routes = Vec::new();
    for section in route_sections {
        routes.extend(route(r, section, is_doris, &mut layouts, &mut shapes, &mut taken));
    }

    let mut schema = schema(top.section(r, "schema"), r);
    schema.all.cascades = source.cascades;
    let mut tables = Vec::new();
    for section in limited_sections(r, &mut top, "table") {
        let read = table_rule(r, section, is_doris, &mut layouts, &mut shapes, &mut values, &mut capture);
        if let Some((rule, policy)) = read {
            schema.tables.push((rule.pattern.clone(), policy));
            tables.push(rule);
        }
    }
    let databases = top.sections(r, "database").into_iter().map(|s| database(r, s)).collect();

    let mut state = top.section(r, "state");
    let state_dir = state_dir(r, &mut state, name.as_deref());
    let remote_state = remote::read(r, &mut state);
    state.finish(r);

    let shutdown_timeout = top.duration(r, "shutdown_timeout", Duration::from_secs(1), DAY);
    let connect_timeout = top.duration(r, "connect_timeout", Duration::ZERO, DAY);
    let log_values = top.boolean(r, "log_values");
    let threads = top.integer(r, "threads", 1, i64::try_from(MAX_THREADS).unwrap_or(i64::MAX));
    let http = http::read(r, &mut top);
    let verify = verification::read(r, &mut top, is_doris);
    top.finish(r);

    RawConfig {
        name,
        memory,
        threads,
        shutdown_timeout,
        connect_timeout,
        log_values,
        source,
        snapshot,
        sink,
        routes,
        any_route,
        tables,
        schema,
        databases,
        state_dir,
        remote_state,
        http,
        verify,
        capture,
        values,
        shapes,
        layouts,
    }
}

/// The sections of one kind, or none if there are too many.
fn limited_sections(r: &mut Reading<'_>, top: &mut Section, key: &'static str) -> Vec<Section> {
    let sections = top.sections(r, key);
    let mut by_pattern = BTreeMap::<_, usize>::new();
    for section in &sections {
        let count = by_pattern.entry(section.typed("match").or_else(|| section.typed("regex"))).or_default();
        *count = count.saturating_add(1);
    }

    if sections.len() <= MOST_SECTIONS && by_pattern.values().all(|count| *count <= MOST_OF_A_PATTERN) {
        return sections;
    }
    let message = format!(
        "a file can have {MOST_SECTIONS} such sections, and {MOST_OF_A_PATTERN} with the same match. Use wildcards, or \
         divide the tables among several pipelines"
    );
    r.problems.push(key, message);
    Vec::new()
}

/// Reads `state.dir`. It has a default only if `state.url` is set.
pub(super) fn state_dir(r: &mut Reading<'_>, state: &mut Section, name: Option<&str>) -> Option<String> {
    let is_remote = state.typed("url").is_some();
    let dir = state.path(r, "dir");
    if dir.is_none() && is_remote { remote::default_dir(r, name?) } else { dir }
}

fn schema(mut s: Section, r: &mut Reading<'_>) -> SchemaRules {
    let all = policy(r, &mut s);
    let events = s.boolean(r, "events").unwrap_or(false);
    s.finish(r);
    SchemaRules { all, tables: Vec::new(), events }
}

/// Reads the schema change settings, which are allowed in both `[schema]` and `[[table]]`.
fn policy(r: &mut Reading<'_>, s: &mut Section) -> SomePolicy {
    SomePolicy {
        changes: s.choice(r, "changes", &[("follow", Changes::Follow), ("stop", Changes::Stop)]),
        drops: s.choice(r, "drops", &[("move", Drops::Move), ("keep", Drops::Keep), ("follow", Drops::Follow)]),
        reloads: s.choice(r, "reloads", &[("keep", Reloads::Keep), ("replace", Reloads::Replace)]),
        reread: s.choice(r, "reread", &[("auto", Reread::Auto), ("ask", Reread::Ask)]),
        marks_truncates: s.boolean(r, "truncate_markers"),
        cascades: None,
    }
}

fn database(r: &mut Reading<'_>, mut s: Section) -> Database {
    let name = s.string(r, "name").filter(|name| !name.is_empty());
    if name.is_none() && !r.problems.mentions(&s.key("name")) {
        r.problems.push(s.key("name"), "is missing: set it to a Doris database that contains targets, such as \"ods\"");
    }
    let atomic = s.boolean(r, "atomic");
    s.finish(r);
    Database { name, atomic }
}

fn source(mut s: Section, r: &mut Reading<'_>) -> Source {
    let cascades = s.choice(r, "cascades", &CASCADES);
    let responses = [("stop", OnPurged::Stop), ("compare", OnPurged::Compare), ("rebuild", OnPurged::Rebuild)];
    let on_purged = s.choice(r, "on_purged", &responses).unwrap_or_default();
    let typed = s.typed("url").unwrap_or_default();
    let url = s.url(r, "url");
    let url_given = url.is_some();
    let url = url.and_then(|text| {
        let mut url = noted(r, s.key("url"), address::mysql_url(&text))?;
        if address::has_escapes(&typed, &text) {
            url.password = url.password.map(Password::escaped);
        }
        Some(url)
    });
    let socket = s.path(r, "socket");
    let user = s.string(r, "user");
    let password = login::password(r, &mut s);
    let login = login::read(r, &mut s, ["ssl_cert", "ssl_key"]);
    let tables = s.strings(r, "tables", Context::Plain).and_then(|list| match TablePatterns::parse(&list) {
        Ok(patterns) => Some(patterns),
        Err(errors) => {
            for (i, message) in errors {
                r.problems.push(s.key(&format!("tables[{i}]")), message);
            }
            None
        }
    });
    let start = s.string(r, "start").and_then(|text| noted(r, s.key("start"), text.parse()));
    let ssl_mode = s.choice(r, "ssl_mode", &SSL_MODES);
    let ssl_ca = s.path(r, "ssl_ca");
    let server_id = s.integer(r, "server_id", 1, i64::from(u32::MAX)).and_then(|n| u32::try_from(n).ok());
    let server_public_key = s.path(r, "server_public_key");
    let allow_public_key_retrieval = s.boolean(r, "allow_public_key_retrieval");
    let compression = s.choice(
        r,
        "compression",
        &[("none", Compression::None), ("zlib", Compression::Zlib), ("zstd", Compression::Zstd { level: 3 })],
    );
    s.finish(r);
    Source {
        url,
        url_given,
        socket,
        user,
        password,
        login,
        ssl_mode,
        ssl_ca,
        server_id,
        server_public_key,
        allow_public_key_retrieval,
        compression,
        tables,
        start,
        cascades,
        on_purged,
    }
}

fn snapshot(mut s: Section, r: &mut Reading<'_>) -> Snapshot {
    let modes = [("initial", SnapshotMode::Initial), ("never", SnapshotMode::Never), ("only", SnapshotMode::Only)];
    let snapshot = Snapshot {
        read_limits: ReadLimits::read(r, &mut s),
        mode: s.choice(r, "mode", &modes),
        workers: s.integer(r, "workers", 1, 64),
        chunk_rows: s.integer(r, "chunk_rows", 1, 1_000_000),
        rows_per_second: s.integer(r, "rows_per_second", 0, i64::from(u32::MAX)),
        backfill: s.choice(r, "backfill", &[("exact", Backfill::Exact), ("skip", Backfill::Skip)]),
        allow_duplicates: s.boolean(r, "allow_duplicates"),
    };
    s.finish(r);
    snapshot
}

fn recovery(r: &mut Reading<'_>, sink: &mut Section, is_doris: bool) -> Recovery {
    if !is_doris {
        let keys = ["on_bad_value", "max_bad_values", "retry_max_delay", "freshness_database"];
        sink.elsewhere(r, &keys, "is only valid with sink.type = \"doris\"");
        return Recovery::default();
    }

    let recovery = Recovery {
        nulls_bad_values: sink.choice(r, "on_bad_value", &[("fail", false), ("null", true)]),
        max_bad_values: sink.integer(r, "max_bad_values", 1, 1_000_000_000),
        retry_max_delay: sink.duration(r, "retry_max_delay", Duration::from_secs(1), DAY),
        freshness_database: sink.string(r, "freshness_database"),
    };
    if let Some(name) = &recovery.freshness_database
        && (!name.starts_with(char::is_alphabetic) || name.contains(['.', ' ']))
    {
        r.problems.push(sink.key("freshness_database"), "must be the name of a Doris database, such as \"ods\"");
    }
    recovery
}

fn sink(
    mut s: Section,
    r: &mut Reading<'_>,
    values: &mut ValueSettings,
    pacing: Pacing,
    transfer: Transfer,
    recovery: Recovery,
) -> Sink {
    let kind = s.string(r, "type");
    let sink = match kind.as_deref() {
        Some("doris") => {
            s.elsewhere(r, &["path"], "is only valid with sink.type = \"jsonl\"");
            *values = ValueSettings::read(r, &mut s);
            Sink::Doris(Box::new(doris(r, &mut s, pacing, transfer, recovery)))
        }
        Some("jsonl") => {
            s.elsewhere(r, &DORIS_KEYS, "is only valid with sink.type = \"doris\"");
            Sink::Jsonl(Jsonl { path: s.path(r, "path"), flush: flush(r, &mut s), pacing })
        }
        other => {
            let message = match other {
                Some(other) => format!("\"{other}\" is not allowed: \"doris\" | \"jsonl\""),
                None => "is missing: \"doris\" | \"jsonl\"".to_owned(),
            };
            r.problems.push(s.key("type"), message);
            // The other keys cannot be validated without a type.
            return Sink::Unknown;
        }
    };
    s.finish(r);
    sink
}

fn doris(r: &mut Reading<'_>, s: &mut Section, pacing: Pacing, transfer: Transfer, recovery: Recovery) -> Doris {
    let fe = endpoints(r, s, "fe", 8030);
    let be = endpoints(r, s, "be", 8040);
    let sql = s.one_or_more(r, "sql").map(|texts| {
        let all = texts.iter().filter_map(|text| noted(r, s.key("sql"), address::sql_port(text)));
        all.collect()
    });
    let delivery = s.choice(
        r,
        "delivery",
        &[
            ("exactly-once", Delivery::ExactlyOnce),
            ("label", Delivery::Label),
            ("at-least-once", Delivery::AtLeastOnce),
        ],
    );
    Doris {
        fe,
        be,
        sql,
        sql_ssl_mode: s.choice(r, "sql_ssl_mode", &SSL_MODES),
        tls_ca: s.path(r, "tls_ca"),
        allow_plain_be: s.boolean(r, "allow_plain_be"),
        allow_hosts: s.strings(r, "allow_hosts", Context::Plain),
        user: s.string(r, "user"),
        password: login::password(r, s),
        login: login::read(r, s, ["tls_cert", "tls_key"]),
        mode: s.choice(r, "mode", &MODES),
        delivery,
        group_commit: s.choice(
            r,
            "group_commit",
            &[("off", GroupCommit::Off), ("sync", GroupCommit::Sync), ("async", GroupCommit::Async)],
        ),
        allow_duplicates: s.boolean(r, "allow_duplicates"),
        on_existing: s.choice(
            r,
            "on_existing",
            &[
                ("fail", ExistingRows::Fail),
                ("truncate", ExistingRows::Truncate),
                ("keep", ExistingRows::Keep),
                ("replace", ExistingRows::Replace),
            ],
        ),
        on_invalid_date: s.choice(
            r,
            "on_invalid_date",
            &[("fail", OnInvalidDate::Fail), ("null", OnInvalidDate::Null), ("epoch", OnInvalidDate::Epoch)],
        ),
        on_poison: s.choice(r, "on_poison", &[("quarantine", OnPoison::Quarantine), ("stop", OnPoison::Stop)]),
        format: s.choice(
            r,
            "format",
            &[("auto", LoadFormat::Auto), ("json", LoadFormat::Json), ("csv", LoadFormat::Csv)],
        ),
        binary: s.choice(r, "binary", &[("hex", Binary::Hex), ("base64", Binary::Base64)]),
        string_limit: s.size(r, "string_limit", 1 << 10, 0x7fff_fffb),
        compute_group: s.string(r, "compute_group"),
        replication_num: s.auto_or_integer(r, "replication_num", 1, 32),
        buckets: s.auto_or_integer(r, "buckets", 1, 768),
        flush: flush(r, s),
        pacing,
        transfer,
        recovery,
    }
}

fn endpoints(r: &mut Reading<'_>, s: &mut Section, key: &'static str, port: u16) -> Option<Vec<HttpEndpoint>> {
    let texts = s.strings(r, key, Context::Url)?;
    let parsed = texts.iter().enumerate();
    Some(
        parsed
            .filter_map(|(i, text)| noted(r, s.key(&format!("{key}[{i}]")), address::http_endpoint(text, port)))
            .collect(),
    )
}

fn flush(r: &mut Reading<'_>, s: &mut Section) -> Flush {
    let mut f = s.section(r, "flush");
    let bulk_bytes = f.size(r, "bulk_bytes", 0, 1 << 30);
    if matches!(bulk_bytes, Some(1..65_536)) {
        r.problems.push(f.key("bulk_bytes"), "must be at least 64KiB, or 0 to disable bulk loads");
    }
    let flush = Flush {
        bulk_bytes,
        concurrency: f.integer(r, "concurrency", 1, 64),
        is_auto: !f.has("interval") || f.take_word(r, "interval", "auto"),
        interval: pacing::sink_interval(r, &mut f),
        bytes: f.size(r, "bytes", 64 << 10, 4 << 30),
    };
    f.finish(r);
    flush
}

/// Reads `match` or `regex`.
fn selected(r: &mut Reading<'_>, s: &mut Section) -> Option<Pattern> {
    let has_regex = s.has("regex");
    match (s.string(r, "match"), s.string(r, "regex")) {
        (Some(text), None) => return noted(r, s.key("match"), Pattern::parse(&text)),
        (None, Some(text)) => return noted(r, s.key("regex"), Pattern::regex(&text)),
        (Some(_), Some(_)) => r.problems.push(s.key("regex"), "cannot be used together with match: set only one"),
        (None, None) if has_regex => {}
        (None, None) => r.problems.push(
            s.key("match"),
            "is missing: set it to a pattern for source tables, such as \"shop.orders\" or \"shop.*\"",
        ),
    }
    None
}

/// Reads a `[[route]]` section. `taken` has the patterns of the routes with `last = true` that precede it.
fn route(
    r: &mut Reading<'_>,
    mut s: Section,
    is_doris: bool,
    layouts: &mut Layouts,
    shapes: &mut ShapeRules,
    taken: &mut Vec<Pattern>,
) -> Option<Route> {
    let has_regex = s.has("regex");
    let pattern = selected(r, &mut s);
    let to = s.string(r, "to");
    let shard = s.string(r, "shard");
    let mode = s.choice(r, "mode", &MODES);
    let last = s.boolean(r, "last");
    if to.is_none() {
        r.problems.push(s.key("to"), "is missing: set it to the target table, such as \"ods.{table}_log\"");
    }
    if shard.as_deref().is_some_and(|text| text.trim().is_empty()) {
        r.problems.push(s.key("shard"), "must not be empty: set it to a name such as \"{db}.{table}\"");
    }
    // If `regex` is invalid, its group names are unknown, so the placeholders in `to` and `shard` cannot be checked.
    let groups = pattern.as_ref().map(Pattern::groups).or_else(|| (!has_regex).then(Vec::new));
    let to = to.and_then(|text| noted(r, s.key("to"), Route::parse_to(&text, groups.as_ref()?)));
    let shard = shard.and_then(|text| noted(r, s.key("shard"), Template::parse(&text, groups.as_ref()?)));
    let remaining = pattern.clone().map(|pattern| pattern.except(taken));
    if last == Some(true) {
        taken.extend(pattern);
    }
    let interval = pacing::own_interval(r, &mut s);
    let layout = layout::read(r, &mut s, is_doris);
    let route =
        remaining.zip(to).map(|(pattern, (database, table))| Route { pattern, database, table, mode, shard, interval });
    shapes.read_section(r, &mut s, route.as_ref().map(|route| &route.pattern), route.as_ref());
    s.finish(r);
    let route = route?;
    layouts.routes.extend(layout.map(|layout| (route.clone(), layout)));
    Some(route)
}

fn table_rule(
    r: &mut Reading<'_>,
    mut s: Section,
    is_doris: bool,
    layouts: &mut Layouts,
    shapes: &mut ShapeRules,
    values: &mut ValueSettings,
    capture: &mut CaptureRules,
) -> Option<(TableRule, SomePolicy)> {
    let pattern = selected(r, &mut s);
    let filter = s.string(r, "snapshot_where");
    if filter.as_deref().is_some_and(|text| text.trim().is_empty() || text.contains(['\0', ';'])) {
        r.problems.push(
            s.key("snapshot_where"),
            "must be one SQL condition without \";\", such as \"created >= '2024-01-01'\"; remove the key to read \
             all rows",
        );
    }
    let exclude = s.columns(r, "exclude");
    let key = s.columns(r, "key");
    capture.read_table(r, &mut s, pattern.as_ref(), key.is_some());
    let mode = s.choice(r, "mode", &MODES);
    shapes.read_section(r, &mut s, pattern.as_ref(), None);
    values.read_table(r, &mut s, pattern.as_ref());
    let policy = SomePolicy { cascades: s.choice(r, "cascades", &CASCADES), ..policy(r, &mut s) };
    layouts.tables.extend(pattern.clone().zip(layout::read(r, &mut s, is_doris)));
    let interval = pacing::own_interval(r, &mut s);
    s.finish(r);
    Some((TableRule { pattern: pattern?, filter, exclude, key, mode, interval }, policy))
}

fn noted<T>(r: &mut Reading<'_>, key: String, result: Result<T, String>) -> Option<T> {
    match result {
        Ok(value) => Some(value),
        Err(message) => {
            r.problems.push(key, message);
            None
        }
    }
}
