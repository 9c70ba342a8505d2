//! The FE's REST API: cluster, table and label information, and SQL over HTTP.

use super::accounts::{On, Privileges};
use super::fe::{Answer, unauthorized};
use super::http1::{Conn, Head};
use super::knob::Fault;
use super::loads::is_system_database;
use super::options::{Dialect, Release};
use super::refusal::Refusal;
use super::reply::{envelope, list, object, quoted};
use super::table::{Column, DELETE_SIGN, Model, SEQUENCE_COL, Table, VERSION_COL};
use super::types::ColType;
use super::world::World;
use super::{Shared, lock, sql};
use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::Arc;

fn success(data: String) -> Answer {
    Answer::Json(envelope("success", 0, data))
}

/// The response for an expected error.
fn error(text: &str) -> Answer {
    Answer::Json(envelope("Error", 1, quoted(text)))
}

fn bad_request(text: &str) -> Answer {
    Answer::Json(envelope("Bad Request", 403, quoted(text)))
}

/// The response for an unexpected exception.
fn internal_error(text: &str) -> Answer {
    Answer::Json(envelope("Internal Error", 500, quoted(text)))
}

/// Row counts as of the BEs' last report, which they send every minute.
#[derive(Debug, Default)]
pub(crate) struct RowCounts {
    told_ms: i64,
    rows: HashMap<i64, u64>,
}

impl RowCounts {
    pub(crate) fn update(&mut self, world: &World, now: i64) {
        if now - self.told_ms >= 60_000 {
            self.told_ms = now;
            self.rows = world.dbs.values().flat_map(|db| db.tables.values()).map(|t| (t.id, t.rows)).collect();
        }
    }

    fn of(&self, table: &Table) -> u64 {
        self.rows.get(&table.id).copied().unwrap_or(0)
    }
}

/// Handles every request other than loads and two-phase operations.
pub(crate) async fn answer(
    conn: &mut Conn,
    shared: &Arc<Shared>,
    head: &Head,
    host: &str,
    segments: &[&str],
) -> std::io::Result<Answer> {
    let (method, release) = (head.method.as_str(), shared.release());
    match segments {
        ["api", "bootstrap" | "health"] if method == "GET" => return Ok(public(shared, head, segments[1])),
        ["api", "query", catalog, db] if method == "POST" => {
            let body = conn.whole_body().await?;
            return Ok(sql::http::query(shared, head, host, (catalog, db), &body));
        }
        _ if method == "GET" && needs_login(segments) => {}
        _ if method != "GET" && method != "HEAD" || is_for_loads(segments) => {
            let not = if release < Release::V4_0 { "not" } else { "is not" };
            return Ok(internal_error(&format!("Request method '{method}' {not} supported")));
        }
        _ if is_not_simulated(segments) => {
            return Ok(error(&format!("the simulator does not answer {method} {}", head.path)));
        }
        _ => return Ok(nothing(release, head, segments)),
    }
    let who = match shared.login(head, host) {
        Ok(who) => who,
        Err(answer) => return Ok(answer),
    };
    Ok(match segments {
        ["api", "backends"] => backends(shared, head),
        ["api", db, "get_load_state"] => label_state(shared, head, db),
        ["api", "enable_light_schema_change", db, table] => {
            let body = conn.whole_body().await?;
            with_table(shared, db, table, |t| light_schema_change(t, table, &body))
        }
        ["api", db, table, what] => {
            if !shared.may(&who, Privileges::SELECT, On::Table(db, table)) {
                return Ok(unauthorized(&shared.wording("").denied(Privileges::SELECT)));
            }
            let counted = |t: &Table| {
                let rows = lock(&shared.row_counts).of(t);
                success(object([("size", rows.to_string()), ("status", "200".to_owned())]))
            };
            let describe = |t: &Table| success(schema(t, release));
            if *what == "_count" {
                with_table(shared, db, table, counted)
            } else {
                with_table(shared, db, table, describe)
            }
        }
        _ => nothing(release, head, segments),
    })
}

/// Whether the path is a GET endpoint of this module that needs authentication.
fn needs_login(segments: &[&str]) -> bool {
    matches!(
        segments,
        ["api", "backends"]
            | ["api", _, "get_load_state"]
            | ["api", "enable_light_schema_change", _, _]
            | ["api", _, _, "_schema" | "_count"]
    )
}

/// Whether the path exists, but does not accept GET.
fn is_for_loads(segments: &[&str]) -> bool {
    matches!(
        segments,
        ["api", _, _, "_stream_load" | "_load"]
            | ["api", "_http_stream"]
            | ["api", _, "_stream_load_2pc"]
            | ["api", _, _, "_stream_load_2pc"]
            | ["api", "query" | "query_schema", _, _]
    )
}

/// Paths that an FE has and the simulator does not.
fn is_not_simulated(segments: &[&str]) -> bool {
    match segments {
        ["rest" | "copy" | "metrics" | "image" | "info" | "version" | "put" | "journal_id" | "role" | "check"] => true,
        ["dump" | "rest" | "copy", ..] => true,
        ["api", "colocate" | "debug_point" | "query_stats" | "meta" | "profile", ..] => true,
        ["api", what] => {
            what.starts_with("show_") || what.starts_with("get_") || what.starts_with('_') || {
                let others =
                    ["check_decommission", "connection", "basepath", "fe_version_info", "minidump", "rowcount"];
                others.contains(what)
            }
        }
        ["api", _, "_cancel"] | ["api", _, _, "_query_plan" | "_gson_schema"] => true,
        ["api", _, _, _, "_schema" | "_gson_schema" | "upload"] => true,
        _ => false,
    }
}

/// The response for an unknown path: a "No static resource" error since Doris 4.0, and an HTML error page before.
fn nothing(release: Release, head: &Head, segments: &[&str]) -> Answer {
    if release >= Release::V4_0 {
        let file = match segments.last() {
            None | Some(&"") => String::new(),
            Some(last) if last.contains('.') => segments.join("/"),
            Some(_) => "index.html".to_owned(),
        };
        return internal_error(&format!("No static resource {file}."));
    }
    let lines = [
        "<html>".to_owned(),
        "<head>".to_owned(),
        "<meta http-equiv=\"Content-Type\" content=\"text/html;charset=ISO-8859-1\"/>".to_owned(),
        "<title>Error 404 Not Found</title>".to_owned(),
        "</head>".to_owned(),
        "<body><h2>HTTP ERROR 404 Not Found</h2>".to_owned(),
        "<table>".to_owned(),
        format!("<tr><th>URI:</th><td>{}</td></tr>", head.path),
        "<tr><th>STATUS:</th><td>404</td></tr>".to_owned(),
        "<tr><th>MESSAGE:</th><td>Not Found</td></tr>".to_owned(),
        "<tr><th>SERVLET:</th><td>dispatcherServlet</td></tr>".to_owned(),
        "</table>\n".to_owned(),
        "</body>".to_owned(),
        "</html>\n".to_owned(),
    ];
    Answer::Page("404 Not Found", lines.join("\n"))
}

/// Endpoints that need no authentication.
fn public(shared: &Shared, head: &Head, what: &str) -> Answer {
    let given = |name: &str| head.param(name).is_some_and(|v| !v.is_empty());
    if what == "health" {
        let all = shared.be_addrs.len().to_string();
        let alive = shared.backends.live_addresses().len().to_string();
        return success(object([("online_backend_num", alive), ("total_backend_num", all)]));
    }
    if given("cluster_id") && given("token") {
        return error("the simulator does not know a cluster's token");
    }
    let ports = ["replayedJournalId", "queryPort", "rpcPort", "arrowFlightSqlPort"].map(|name| (name, "0".to_owned()));
    success(object(ports.into_iter().chain([("version", quoted(""))])))
}

fn backends(shared: &Shared, head: &Head) -> Answer {
    let one = |a: &SocketAddr, alive: bool| {
        let ip = quoted(&a.ip().to_string());
        object([("ip", ip), ("http_port", a.port().to_string()), ("is_alive", alive.to_string())])
    };
    // `Fault::DeadBackend` adds an unreachable BE that is listed as alive.
    let dead = shared.standing("", |f| (*f == Fault::DeadBackend).then_some(())).map(|()| one(&shared.dead_addr, true));
    let only_alive = head.param("is_alive").is_some_and(|value| value.eq_ignore_ascii_case("true"));
    let (is_private, is_suspended) = (shared.has_fault(&Fault::PrivateBackends), shared.has_fault(&Fault::Suspended));
    let listed = shared.backends.all().into_iter();
    let listed =
        listed.map(|be| (if is_private { shared.dead_addr } else { be.address }, be.is_alive() && !is_suspended));
    let all =
        dead.into_iter().chain(listed.filter(|(_, alive)| *alive || !only_alive).map(|(at, alive)| one(&at, alive)));
    success(object([("backends", list(all))]))
}

fn label_state(shared: &Shared, head: &Head, db: &str) -> Answer {
    let Some(label) = head.param("label").filter(|l| !l.is_empty()) else { return bad_request("No label selected") };
    if shared.knob(db, &label, |fault| (*fault == Fault::LabelLookupFails).then_some(())).is_some() {
        return error(&Refusal::front_end("getLabelState failed".to_owned()).words(Dialect::ErrCode));
    }

    let world = shared.world();
    let Some(entry) = world.dbs.get(db) else {
        return if is_system_database(db) { success(quoted("UNKNOWN")) } else { error(&unknown_db(db)) };
    };
    if entry.txns.newest(&label).is_none() && shared.is_cloud("") {
        let why = if shared.has_fault(&Fault::HalfWrittenLabel) {
            format!("label_pb->ParseFromString() failed, label={label}")
        } else {
            format!("Label [{label}] has not found")
        };
        let refusal = Refusal::front_end(format!("getLabelState failed, errMsg:{why}"));
        return error(&refusal.words(Dialect::ErrCode));
    }
    success(quoted(entry.txns.label_state(&label)))
}

fn unknown_db(db: &str) -> String {
    Refusal::missing(format!("unknown databases, dbName={db}")).words(Dialect::ErrCode)
}

/// Calls `tell` with the table, or responds with an error if it does not exist.
fn with_table(shared: &Shared, db: &str, table: &str, tell: impl FnOnce(&Table) -> Answer) -> Answer {
    let table = &shared.stored_name(db, table);
    let world = shared.world();
    let Some(entry) = world.dbs.get(db) else { return error(&unknown_db(db)) };
    match entry.tables.get(table) {
        Some(t) => tell(t),
        None => error(&shared.wording("").no_table(&format!("tableName={table}")).words(Dialect::ErrCode)),
    }
}

/// Reports whether adding or dropping a column is a light schema change.
fn light_schema_change(t: &Table, table: &str, body: &[u8]) -> Answer {
    if t.schema.property("light_schema_change").is_some_and(|v| v.eq_ignore_ascii_case("false")) {
        return error(&format!("table {table} disable light schema change"));
    }
    let Ok(headers) = serde_json::from_slice::<serde_json::Value>(body) else {
        return error("the simulator does not know what a request without a JSON body is told");
    };
    let name = headers["columnName"].as_str().unwrap_or("");
    match headers["isDropColumn"].as_bool() {
        None => error("the simulator does not know what a request without isDropColumn is told"),
        Some(true) if t.schema.columns.iter().any(|c| c.key && c.name.eq_ignore_ascii_case(name)) => {
            error(&format!("Column {name} is primary key in materializedIndex that can't do the light schema change"))
        }
        Some(_) => success("null".to_owned()),
    }
}

/// A table's schema as JSON. 4.0 has more fields.
fn schema(t: &Table, release: Release) -> String {
    let keys = quoted(if t.schema.model == Model::Unique { "UNIQUE_KEYS" } else { "DUP_KEYS" });
    // Doris' column IDs start at 0 and include the version column, which the simulator does not store.
    let sign = t.schema.delete_sign().map(|i| t.schema.columns[i].origin.id);
    let number = |c: &Column| c.origin.id.saturating_sub(u32::from(sign.is_none_or(|sign| c.origin.id <= sign)));
    let visible = list(t.schema.visible().map(|c| column(number(c), c, release)));
    let status = ("status", "200".to_owned());
    if release < Release::V4_0 {
        return object([("keysType", keys), ("properties", visible), status]);
    }
    let mut all: Vec<String> = t.schema.columns.iter().map(|c| column(number(c), c, release)).collect();
    if let (Some(sign), Some(i)) = (sign, t.schema.delete_sign()) {
        let version = Column { nullable: false, hidden: true, ..Column::plain(VERSION_COL, ColType::BigInt) };
        all.insert(i + 1, column(sign, &version, release));
    }
    let version = t.history.version.to_string();
    let index = object([
        ("schema_version", version.clone()),
        ("storage_type", quoted("COLUMN")),
        ("schema_hash", t.history.hash.to_string()),
        ("keys_type", keys.clone()),
        ("columns", list(all)),
        ("index_id", t.history.index.to_string()),
    ]);
    object([
        ("schema_version", version),
        ("keysType", keys),
        ("materialized_indexes", object([(t.schema.name.as_str(), index)])),
        ("properties", visible),
        status,
    ])
}

/// A column as JSON, with fields in the order of a Java `HashMap`.
fn column(number: u32, c: &Column, release: Release) -> String {
    let yes = |is: bool| quoted(if is { "Yes" } else { "No" });
    let comment = match c.name.as_str() {
        DELETE_SIGN => "doris delete flag hidden column",
        SEQUENCE_COL => "sequence column hidden column",
        VERSION_COL => "doris version hidden column",
        _ => &c.comment,
    };
    let (name, comment) = (("name", quoted(&c.name)), ("comment", quoted(comment)));
    let aggregation = ("aggregation_type", quoted(if c.key { "" } else { "NONE" }));
    let (ty, digits) = primitive(&c.ty);
    let ty = ("type", quoted(&ty));
    let of_decimal = |n: Option<u8>| n.map(|n| quoted(&n.to_string()));
    let precision = of_decimal(digits.map(|d| d.0)).map(|n| ("precision", n));
    let scale = of_decimal(digits.map(|d| d.1)).map(|n| ("scale", n));
    if release < Release::V4_0 {
        let members = [Some(name), Some(aggregation), scale, Some(comment), Some(ty), precision];
        return object(members.into_iter().flatten());
    }
    let uid = ("column_uid", quoted(&number.to_string()));
    let members = [
        Some(aggregation),
        Some(uid),
        Some(("is_nullable", yes(c.nullable))),
        Some(("is_key", yes(c.key))),
        precision,
        Some(name),
        scale,
        Some(comment),
        Some(ty),
    ];
    object(members.into_iter().flatten())
}

/// The FE's internal name of a type, and a decimal's precision and scale.
fn primitive(ty: &ColType) -> (String, Option<(u8, u8)>) {
    let name = match ty {
        ColType::Decimal { precision, scale } => {
            let width = match precision {
                0..=9 => 32,
                10..=18 => 64,
                19..=38 => 128,
                _ => 256,
            };
            return (format!("DECIMAL{width}"), Some((*precision, *scale)));
        }
        ColType::Date => "DATEV2".to_owned(),
        ColType::DateTime(_) => "DATETIMEV2".to_owned(),
        ColType::String => "STRING".to_owned(),
        other => other.base_name().to_uppercase(),
    };
    (name, None)
}
