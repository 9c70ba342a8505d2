//! The FE's HTTP port in each release: load redirects and the REST API.

use crate::client::*;
use base64::Engine as _;
use millstream_doris_sim::{DorisSim, Fault, Knob, Profile, SimOptions};

const VERSIONS: [Profile; 3] = [Profile::V2_1, Profile::V3_0, Profile::V4_0];

/// Starts a cluster with three accounts: `loader` may load into the database `d`, `reader` may read it, and `nobody`
/// may do neither.
async fn fixture(profile: Profile) -> DorisSim {
    let sim = start_with(SimOptions { password: "p".into(), ..SimOptions::profile(profile) }).await;
    tables(&sim);
    for (user, right) in [("loader", "LOAD_PRIV"), ("reader", "SELECT_PRIV")] {
        sim.sql(&format!("CREATE USER '{user}' IDENTIFIED BY 'a:@%/é? #&'")).unwrap();
        sim.sql(&format!("GRANT {right} ON internal.d.* TO '{user}'")).unwrap();
    }
    sim.sql("CREATE USER 'nobody' IDENTIFIED BY 'a:@%/é? #&'").unwrap();
    sim
}

/// Sends a request to the FE as `user`, with the extra headers `more`.
async fn ask(sim: &DorisSim, user: &str, request: &str, more: &[(&str, &str)], body: &str) -> String {
    let password = if user == "root" { "p" } else { "a:@%/é? #&" };
    let auth = base64::engine::general_purpose::STANDARD.encode(format!("{user}:{password}"));
    let (auth, length) = (format!("Basic {auth}"), body.len().to_string());
    let mut headers = vec![("Content-Length", length.as_str())];
    if !user.is_empty() {
        headers.push(("Authorization", &auth));
    }
    headers.extend_from_slice(more);
    let r = http(fe(sim), request, &headers, body.as_bytes()).await.expect("an answer");
    let be = sim.be_addrs()[0];
    let text = format!("{} {}{}", r.status, r.header("location"), r.body);
    text.replace(&be.to_string(), "BE").replace(&format!(":{},", be.port()), ":PORT,").trim_end().to_owned()
}

#[test]
async fn loads_are_sent_to_a_back_end_or_refused_with_status_200() {
    const LOAD: &str = "PUT /api/d/a/_stream_load";
    const SECOND: &str = "PUT /api/d/_stream_load_2pc";
    let expect = ("Expect", "100-continue");
    let group = "Header `group_commit` can only be `sync_mode`, `async_mode` or `off_mode`.";
    let denied = |privileges: &str| {
        format!("Access denied; you need (at least one of) the {privileges} privilege(s) for this operation")
    };
    let (old, new) = (denied("Admin_priv Load_priv "), denied("Admin_priv,Load_priv"));
    let failed = |text: &str| format!("200 {{\"status\":\"FAILED\",\"msg\":\"{text}\"}}");
    let unauthorized =
        |text: &str| format!("200 {{\"msg\":\"Unauthorized\",\"code\":401,\"data\":\"{text}\",\"count\":0}}");
    let to = |place: &str| format!("307 http://loader:a:%40%25%2F%C3%A9%3F%20%23&@BE{place}");
    let same = |text: String| [text.clone(), text.clone(), text];
    let wrong = [expect, ("Authorization", "Basic cm9vdDp3cm9uZw==")];
    let two = |name: &'static str, value: &'static str| (name, value);
    type Case<'a> = (&'a str, &'a str, Vec<(&'a str, &'a str)>, [String; 3]);
    let cases: Vec<Case<'_>> = vec![
        ("loader", LOAD, vec![expect], same(to("/api/d/a/_stream_load?"))),
        ("loader", "PUT /api/d/a/_stream_load?x=%20", vec![expect], same(to("/api/d/a/_stream_load?x=%20"))),
        ("loader", "PUT /api/d/gr%c3%b6%20e/_stream_load", vec![expect], same(to("/api/d/gr%C3%B6%20e/_stream_load?"))),
        (
            "loader",
            "PUT /api/d/a%2Fb/_stream_load",
            vec![expect],
            [to("/api/d/a/b/_stream_load?"), to("/api/d/a/b/_stream_load?"), "400".into()],
        ),
        (
            "root",
            "PUT /api/no/a/_stream_load",
            vec![expect],
            same("307 http://root:p@BE/api/no/a/_stream_load?".into()),
        ),
        ("loader", LOAD, vec![], same(failed("There is no 100-continue header"))),
        (
            "loader",
            LOAD,
            vec![two("Expect", "x")],
            [
                "417 <h1>Bad Message 417</h1><pre>reason: Expectation Failed</pre>".into(),
                "417 <h1>Bad Message 417</h1><pre>reason: Expectation Failed</pre>".into(),
                "417".into(),
            ],
        ),
        ("reader", LOAD, vec![expect], [failed(&old), failed(&new), failed(&new)]),
        ("loader", "PUT /api/D/a/_stream_load", vec![expect], [failed(&old), failed(&new), failed(&new)]),
        (
            "loader",
            LOAD,
            vec![expect, two("group_commit", "x")],
            [to("/api/d/a/_stream_load?"), failed(group), failed(group)],
        ),
        (
            "",
            "PUT /api/no/a/_stream_load",
            vec![two("group_commit", "async_mode")],
            same(failed("database is invalid for dbName: no")),
        ),
        (
            "loader",
            "PUT /api/d/no/_stream_load",
            vec![expect, two("group_commit", "sync_mode")],
            [to("/api/d/no/_stream_load?"), failed("OlapTable not found."), failed("OlapTable not found.")],
        ),
        ("", LOAD, vec![expect], same(unauthorized("Need auth information."))),
        ("", LOAD, wrong.to_vec(), same(unauthorized("Access denied for user 'root@127.0.0.1' (using password: YES)"))),
        ("nobody", SECOND, vec![], same(failed("No transaction id or label selected."))),
        (
            "nobody",
            SECOND,
            vec![two("label", "x")],
            same(failed("No transaction operation('commit' or 'abort') selected.")),
        ),
        (
            "loader",
            "PUT /api/no/a/_stream_load_2pc",
            vec![two("txn_id", "1"), two("txn_operation", "x")],
            same(to("/api/no/a/_stream_load_2pc?")),
        ),
        ("", SECOND, vec![two("txn_id", "1")], same(unauthorized("Need auth information."))),
    ];
    for (i, profile) in VERSIONS.into_iter().enumerate() {
        let sim = fixture(profile).await;
        for (user, request, headers, want) in &cases {
            let got = ask(&sim, user, request, headers, "").await;
            assert_eq!(got, want[i], "{profile:?} {user} {request} {headers:?}");
        }
    }
}

#[test]
async fn rest_api_answers_per_release() {
    let told = |data: &str| format!("200 {{\"msg\":\"success\",\"code\":0,\"data\":{data},\"count\":0}}");
    let error = |text: &str| format!("200 {{\"msg\":\"Error\",\"code\":1,\"data\":\"{text}\",\"count\":0}}");
    let internal =
        |text: &str| format!("200 {{\"msg\":\"Internal Error\",\"code\":500,\"data\":\"{text}\",\"count\":0}}");
    let same = |text: String| [text.clone(), text.clone(), text];
    let schema = "{\"keysType\":\"DUP_KEYS\",\"properties\":[\
                  {\"name\":\"k\",\"aggregation_type\":\"\",\"comment\":\"\",\"type\":\"BIGINT\"},\
                  {\"name\":\"v\",\"aggregation_type\":\"NONE\",\"comment\":\"\",\"type\":\"VARCHAR\"}],\"status\":200}";
    let change = |column: &str| format!("{{\"isDropColumn\":true,\"columnName\":\"{column}\"}}");
    let (drop_v, drop_k) = (change("v"), change("K"));
    let cases: Vec<(&str, &str, &str, [String; 3])> = vec![
        (
            "nobody",
            "GET /api/backends?is_alive=true",
            "",
            same(told("{\"backends\":[{\"ip\":\"127.0.0.1\",\"http_port\":PORT,\"is_alive\":true}]}")),
        ),
        ("", "GET /api/health", "", same(told("{\"online_backend_num\":1,\"total_backend_num\":1}"))),
        ("nobody", "GET /api/d/get_load_state?label=q", "", same(told("\"UNKNOWN\""))),
        (
            "nobody",
            "GET /api/d/get_load_state",
            "",
            same("200 {\"msg\":\"Bad Request\",\"code\":403,\"data\":\"No label selected\",\"count\":0}".into()),
        ),
        (
            "nobody",
            "GET /api/no/get_load_state?label=q",
            "",
            same(error("errCode = 7, detailMessage = unknown databases, dbName=no")),
        ),
        ("reader", "GET /api/d/a/_count", "", same(told("{\"size\":0,\"status\":200}"))),
        (
            "reader",
            "GET /api/d/no/_schema",
            "",
            [
                error("errCode = 7, detailMessage = unknown table, tableName=no"),
                error("errCode = 7, detailMessage = table not found, tableName=no"),
                error("errCode = 7, detailMessage = table not found, tableName=no"),
            ],
        ),
        ("nobody", "GET /api/enable_light_schema_change/d/a", &drop_v, same(told("null"))),
        (
            "nobody",
            "GET /api/enable_light_schema_change/d/a",
            &drop_k,
            same(error("Column K is primary key in materializedIndex that can't do the light schema change")),
        ),
        (
            "",
            "POST /api/nothing",
            "",
            [
                internal("Request method 'POST' not supported"),
                internal("Request method 'POST' not supported"),
                internal("Request method 'POST' is not supported"),
            ],
        ),
    ];
    for (i, profile) in VERSIONS.into_iter().enumerate() {
        let sim = fixture(profile).await;
        for (user, request, body, want) in &cases {
            assert_eq!(ask(&sim, user, request, &[], body).await, want[i], "{profile:?} {user} {request}");
        }
        let described = ask(&sim, "reader", "GET /api/d/a/_schema", &[], "").await;
        if profile == Profile::V4_0 {
            let uid = "{\"aggregation_type\":\"NONE\",\"column_uid\":\"1\",\"is_nullable\":\"Yes\",\"is_key\":\"No\",\"name\":\"v\"";
            assert!(described.contains(uid) && described.contains("\"materialized_indexes\":{\"a\":{"), "{described}");
            assert_eq!(ask(&sim, "", "GET /", &[], "").await, internal("No static resource ."));
        } else {
            assert_eq!(described, told(schema));
            assert!(ask(&sim, "", "GET /", &[], "").await.starts_with("404 <html>"));
        }
    }
}

/// In decoupled mode, an account needs a default compute group or must name one.
#[test]
async fn compute_groups() {
    let sim = fixture(Profile::Cloud).await;
    let expect = ("Expect", "100-continue");
    let load = async |user: &str, group: &str| {
        let headers = [expect, ("cloud_cluster", group)];
        ask(&sim, user, "PUT /api/d/a/_stream_load", &headers, "").await
    };
    assert!(load("root", "").await.starts_with("307 "));
    assert!(load("loader", "default_compute_group").await.starts_with("307 "));
    assert!(load("loader", "").await.contains("No cloud cluster name selected."));
    assert!(load("root", "other").await.contains("No backend available for load"));
    let unknown = ask(&sim, "root", "GET /api/d/get_load_state?label=L", &[], "").await;
    assert!(unknown.contains("getLabelState failed, errMsg:Label [L] has not found"), "{unknown}");
}

#[test]
async fn statements_over_http() {
    let sim = fixture(Profile::V4_0).await;
    let run = async |user: &str, place: &str, statement: &str| {
        let body = serde_json::json!({"stmt": statement}).to_string();
        ask(&sim, user, &format!("POST /api/query/{place}"), &[], &body).await
    };
    let got = run("root", "default_cluster/d", "SELECT 1").await;
    let body: serde_json::Value = serde_json::from_str(got.strip_prefix("200 ").unwrap()).unwrap();
    assert_eq!((&body["msg"], &body["data"]["type"]), (&"success".into(), &"result_set".into()), "{got}");
    assert_eq!(body["data"]["data"].as_array().map(Vec::len), Some(1), "{got}");
    let got = run("root", "internal/d", "DROP TABLE IF EXISTS no").await;
    assert!(got.contains("\"type\": \"exec_status\"") && got.contains("\"code\": 0"), "{got}");
    let got = run("root", "internal/d", "SELECT * FROM no").await;
    assert!(got.contains("Failed to execute sql: java.sql.SQL") && got.contains("(conn="), "{got}");
    assert!(run("root", "internal/d", "").await.contains("Missing statement request body"));
    assert!(run("", "internal/d", "SELECT 1").await.contains("Cookie is invalid"));
    // The result is not streamed, and respects the limit.
    let body = "{\"stmt\":\"SHOW DATABASES\",\"limit\":1}";
    let got = ask(&sim, "root", "POST /api/query/internal/d", &[("X-Doris-Stream", "false")], body).await;
    assert!(got.contains("\"data\":{\"data\":[[\"") && got.matches("[\"").count() == 1, "{got}");
}

#[test]
async fn injected_fault_overrides_the_response() {
    let sim = fixture(Profile::V4_0).await;
    sim.set(Knob::once(Fault::FrontendUnauthorized));
    let got = ask(&sim, "root", "PUT /api/d/a/_stream_load", &[], "").await;
    assert!(got.contains("\"code\":401"), "{got}");
}
