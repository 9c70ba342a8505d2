//! `millstream check` against real servers: it reports all problems at once, each with its fix.

use millstream_tests::doris::{DorisSim, Profile, SimOptions};
use millstream_tests::engine::{Home, Output};
use millstream_tests::rig::{PATIENCE, Rig};
use millstream_tests::server::{self, Flavor, Server, ServerOptions, or_skip};

fn check(config: &str) -> Output {
    Home::new().unwrap().finish(Some(config), &["check"], PATIENCE)
}

fn jsonl(url: &str, tables: &str) -> String {
    format!(
        "name = \"check\"\n[source]\nurl = \"{url}\"\ntables = [{tables}]\n[sink]\ntype = \"jsonl\"\n[state]\n\
         dir = \"./state\"\n"
    )
}

fn doris(url: &str, tables: &str, sim: &DorisSim, more: &str) -> String {
    format!(
        "name = \"check\"\n[source]\nurl = \"{url}\"\ntables = [{tables}]\n[state]\ndir = \"./state\"\n[sink]\n\
         type = \"doris\"\nfe = [\"{}\"]\nsql = \"{}\"\nuser = \"{}\"\npassword = \"{}\"\n{more}",
        sim.fe_url(),
        sim.sql_addr(),
        sim.user(),
        sim.password()
    )
}

/// Asserts exit code 2, these words in the errors, one problem per line, and no secrets.
#[track_caller]
fn refused(output: &Output, wants: &[&str]) {
    assert_eq!(output.exit.code, 2, "{output:?}");
    for want in wants {
        assert!(output.stderr.contains(want), "{want:?} is missing in:\n{}", output.stderr);
    }
    let lines = output.stderr.lines().filter(|l| l.starts_with("error: ")).count();
    assert_eq!(lines, wants.len(), "{}", output.stderr);
    for secret in [server::REPL_PASSWORD, "repl%3Apw%401", "wrong-secret"] {
        assert!(!output.stderr.contains(secret) && !output.stdout.contains(secret), "{output:?}");
    }
}

/// A cascading foreign key causes no warning if the server logs cascades.
///
/// Conformance: E16
#[test(quick)]
fn a_good_source_is_described() {
    let Some(server) = server::lease() else { return };
    server.sql(
        "CREATE DATABASE check_good; CREATE TABLE check_good.p (id INT PRIMARY KEY); CREATE TABLE check_good.t (id INT \
         PRIMARY KEY, CONSTRAINT k FOREIGN KEY (id) REFERENCES check_good.p (id) ON DELETE CASCADE)",
    );
    let output = check(&jsonl(&server.url("repl"), "\"check_good.*\", \"check_none.*\""));
    assert_eq!(output.exit.code, 0, "{output:?}");
    let wants = [
        &*format!("MySQL {}", server.value("SELECT SUBSTRING_INDEX(VERSION(), '.', 2)")),
        "as 'repl'@'%'",
        "2 tables",
        "JSON Lines to standard output",
        "no table matches \"check_none.*\"",
    ];
    for want in wants {
        assert!(output.stdout.contains(want), "{want} in {output:?}");
    }
    assert!(!output.stdout.contains("foreign key"), "{output:?}");
}

#[test]
fn a_broken_config_is_refused() {
    let output = check("name = \"x\"\n[surce]\n");
    assert_eq!(output.exit.code, 2);
    assert!(
        output.stderr.contains("error: millstream.toml: surce: unknown key; did you mean \"source\"?"),
        "{output:?}"
    );
}

#[test]
fn logins_and_addresses_that_do_not_work_are_named() {
    let Some(server) = server::lease() else { return };
    let port = server.port();
    let url = format!("mysql://repl:wrong-secret@127.0.0.1:{port}");
    refused(&check(&jsonl(&url, "\"a.*\"")), &["check the user and the password in source.url"]);
    refused(&check(&jsonl("mysql://u:wrong-secret@127.0.0.1:1", "\"a.*\"")), &["check the address in source.url"]);
    let ssl =
        jsonl(&server.url("repl"), "\"a.*\"").replace("tables", "ssl_mode = \"verify-ca\"\nssl_ca = \"/none\"\ntables");
    refused(&check(&ssl), &["check source.ssl_mode and source.ssl_ca"]);
}

#[test]
fn syntax_of_other_tools_gets_a_helpful_error() {
    let Some(server) = server::lease() else { return };
    server.sql(
        "CREATE DATABASE check_habits; CREATE TABLE check_habits.t (id INT PRIMARY KEY);
         CREATE USER check_habits@'%' IDENTIFIED BY 'a%25b'; GRANT REPLICATION SLAVE, REPLICATION CLIENT, SELECT ON *.* TO check_habits@'%'",
    );
    let (url, port) = (server.url("repl"), server.port());
    for (tables, want) in [
        ("\"`check_habits`.`t`\"", "write names without quotes: \"check_habits.t\""),
        ("\"check_habits\\\\..*\"", "not regular expressions"),
        ("\"check_habits.%\"", "patterns use the wildcards * and ?, not % and _"),
        ("\"Check_Habits.T\"", "but check_habits.t does; table names are case-sensitive"),
    ] {
        let output = check(&jsonl(&url, tables));
        refused(&output, &[want]);
        assert!(!output.stderr.contains("GRANT"), "{}", output.stderr);
    }
    let login = |password: &str| {
        check(&jsonl(&format!("mysql://check_habits:{password}@127.0.0.1:{port}"), "\"check_habits.t\""))
    };
    refused(&login("a%25b"), &["write each % as %25"]);
    refused(&login("a%2525b%0A"), &["line break"]);
    assert_eq!(login("a%2525b").exit.code, 0);
    // Variable substitution percent-encodes the colon before the port.
    let config = jsonl(&url.replace(&format!(":{port}"), &format!("%3A{port}")), "\"check_habits.t\"");
    assert_eq!(check(&config).exit.code, 0);
}

#[test]
fn a_server_without_a_common_cipher_is_named() {
    let options =
        ServerOptions::new().flavor(Flavor::Mariadb1011).flag("--tls-version=TLSv1.2").flag("--ssl-cipher=AES128-SHA");
    let Some(server) = or_skip(Server::start(options)) else { return };
    let config = jsonl(&server.url("repl"), "\"a.*\"").replace("tables", "ssl_mode = \"required\"\ntables");
    refused(&check(&config), &["no cipher in common"]);
}

#[test]
fn missing_grants_are_named_with_the_statement_to_run() {
    let Some(server) = server::lease() else { return };
    server.sql(
        "CREATE DATABASE check_grants;
         CREATE TABLE check_grants.a (id INT PRIMARY KEY, secret INT); CREATE TABLE check_grants.b (id INT PRIMARY KEY);
         CREATE USER 'poor'@'127.0.0.1' IDENTIFIED BY 'x'; GRANT INSERT ON check_grants.a TO 'poor'@'127.0.0.1';
         GRANT INSERT ON check_grants.b TO 'poor'@'127.0.0.1';
         CREATE USER 'rich'@'127.0.0.1' IDENTIFIED BY 'x'; CREATE ROLE reader;
         GRANT SELECT ON `check\\_grants`.* TO reader; GRANT REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO reader;
         GRANT reader TO 'rich'@'127.0.0.1'; SET DEFAULT ROLE ALL TO 'rich'@'127.0.0.1';
         CREATE USER 'half'@'127.0.0.1' IDENTIFIED BY 'x'; GRANT REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO 'half'@'127.0.0.1';
         GRANT SELECT (id) ON check_grants.a TO 'half'@'127.0.0.1';",
    );
    let url = |user: &str| format!("mysql://{user}:x@127.0.0.1:{}", server.port());
    refused(
        &check(&jsonl(&url("poor"), "\"check_grants.*\"")),
        &[
            "GRANT REPLICATION CLIENT ON *.* TO 'poor'@'127.0.0.1'",
            "GRANT REPLICATION SLAVE ON *.* TO 'poor'@'127.0.0.1'",
            "GRANT SELECT ON `check_grants`.`a` TO 'poor'@'127.0.0.1'",
            "GRANT SELECT ON `check_grants`.`b` TO 'poor'@'127.0.0.1'",
        ],
    );
    refused(
        &check(&jsonl(&url("half"), "\"check_grants.a\", \"check_grants.b\"")),
        &["table check_grants.b does not exist, or the user has no privileges on it"],
    );
    refused(&check(&jsonl(&url("half"), "\"check_grants.a\"")), &["GRANT SELECT ON `check_grants`.`a` TO 'half'"]);
    let output = check(&jsonl(&url("rich"), "\"check_grants.*\""));
    assert_eq!(output.exit.code, 0, "{output:?}");
}

#[test]
fn all_unsupported_server_settings_are_reported_together() {
    let options =
        ServerOptions::new().gtid_mode(false).flag("--binlog-row-image=MINIMAL").flag("--binlog-format=MIXED");
    let Some(server) = or_skip(Server::start(options)) else { return };
    server.sql(
        "CREATE DATABASE d; CREATE TABLE d.t (id INT PRIMARY KEY); CREATE TABLE d.m (id INT PRIMARY KEY) ENGINE=MyISAM;
                CREATE TABLE d.n (id INT); CREATE TABLE d.c (k DOUBLE PRIMARY KEY)",
    );
    refused(
        &check(&jsonl(&server.url("repl"), "\"d.*\"")),
        &[
            "SET PERSIST binlog_format = 'ROW'",
            "SET PERSIST binlog_row_image = 'FULL'",
            "d.c has no usable key and needs a full table scan: 'repl'@'%' lacks LOCK TABLES on `d`.*",
            "d.m uses the storage engine MyISAM",
            "d.n has no usable key",
        ],
    );
    server.stop().unwrap();
    server.start_with(&["--skip-log-bin"]).unwrap();
    refused(
        &check(&jsonl(&server.url("repl"), "\"d.t\"")),
        &["log_bin = OFF", "SET PERSIST binlog_row_image = 'FULL'"],
    );
}

/// Each risky but working setting gets its own warning. A replica that does not log replicated updates is rejected.
#[test]
fn risky_server_settings_cause_warnings() {
    let options = ServerOptions::new().flag("--log-replica-updates=OFF").flag("--binlog-expire-logs-seconds=300");
    let options = options.flag("--performance-schema=ON").durable(true);
    let Some(server) = or_skip(Server::start(options)) else { return };
    server.sql(
        "CREATE DATABASE d; USE d; CREATE TABLE t (id INT PRIMARY KEY); CREATE TABLE u (id INT PRIMARY KEY);
         CREATE TABLE _u_gho (id INT PRIMARY KEY); CREATE TRIGGER pt_osc_d_t_ins AFTER INSERT ON t FOR EACH ROW SET @x = 1;
         CREATE USER app@'%'; GRANT SESSION_VARIABLES_ADMIN ON *.* TO app@'%'",
    );
    let mut session = server.session().unwrap();
    session.sql("SET SESSION binlog_format = 'MIXED'").unwrap();
    let config = jsonl(&server.url("admin"), "\"d.t\", \"d.u\"");
    let output = check(&config);
    assert_eq!(output.exit.code, 0, "{output:?}");
    let wants = [
        "1 session on the source has binlog_format = MIXED",
        "can set binlog_format for their sessions",
        "'app'@'%'",
        "pt-online-schema-change seems to be changing d.t (pt_osc_d_t_ins)",
        "gh-ost seems to be changing d.u (_u_gho)",
        "keeps binlogs for only 300 s (binlog_expire_logs_seconds), but the snapshot may take longer (about 10 min",
    ];
    for want in wants {
        assert!(output.stdout.contains(want), "{want:?} is missing in:\n{}", output.stdout);
    }
    assert_eq!(output.stdout.lines().filter(|l| l.starts_with("warning: ")).count(), 5, "{}", output.stdout);
    // A run logs the same warnings at startup.
    let home = Home::new().unwrap();
    let run = format!("{config}[snapshot]\nmode = \"never\"\n");
    let output = home.finish(Some(&run), &["run", "--until", "current"], PATIENCE);
    assert_eq!(output.exit.code, 0, "{output:?}");
    assert!(output.stderr.contains("gh-ost seems to be changing d.u"), "{output:?}");
    assert!(output.stderr.contains("only 300 s (binlog_expire_logs_seconds): after a longer pause"), "{output:?}");
    server.sql("CHANGE REPLICATION SOURCE TO SOURCE_HOST = '127.0.0.1', SOURCE_PORT = 1");
    refused(&check(&config), &["this server is a replica with log_replica_updates = OFF"]);
}

#[test]
#[tokio::main(flavor = "multi_thread")]
async fn check_validates_existing_targets() {
    let Some(server) = server::lease() else { return };
    server.sql(
        "CREATE DATABASE check_doris; USE check_doris; CREATE TABLE a (id INT PRIMARY KEY, v INT);
         CREATE TABLE b (id DECIMAL(40,0) PRIMARY KEY);",
    );
    let sim = DorisSim::start(SimOptions::default()).await.unwrap();
    let url = server.url("repl");
    let good = doris(
        &url,
        "\"check_doris.a\"",
        &sim,
        "[[route]]\nmatch = \"*.a\"\nto = \"ods.a_log\"\nmode = \"append\"\n\
                                                       [[route]]\nmatch = \"*.a\"\nto = \"dw.a\"\n",
    );
    let output = tokio::task::spawn_blocking(move || check(&good)).await.unwrap();
    assert_eq!(output.exit.code, 0, "{output:?}");
    for want in
        ["check_doris.a -> ods.a_log (history, will be created)", "check_doris.a -> dw.a (upsert", "2 Doris databases"]
    {
        assert!(output.stdout.contains(want), "{want} in {output:?}");
    }
    let clash = doris(
        &url,
        "\"check_doris.*\"",
        &sim,
        "keyless = 'refuse'\nreplication_num = 9\n[[route]]\nmatch = \"check_doris.*\"\nto = \"ods.x\"\n",
    );
    let output = tokio::task::spawn_blocking(move || check(&clash)).await.unwrap();
    refused(
        &output,
        &[
            "check_doris.a and check_doris.b would both write to ods.x",
            "cannot replicate check_doris.b to ods.x",
            "9 replicas need 9 BEs, but the cluster has 1; lower sink.replication_num",
        ],
    );
    let password = doris(&url, "\"check_doris.a\"", &sim, "").replace("password = \"", "password = \"wrong-secret");
    let output = tokio::task::spawn_blocking(move || check(&password)).await.unwrap();
    refused(&output, &["check sink.user and sink.password"]);
}

/// Missing Doris features and source settings are reported before anything is written.
#[test]
#[tokio::main(flavor = "multi_thread")]
async fn a_database_that_cannot_be_atomic_is_refused() {
    let Some(server) = server::lease() else { return };
    server.sql("CREATE DATABASE check_atomic; CREATE TABLE check_atomic.a (id INT PRIMARY KEY); CREATE TABLE check_atomic.b (id INT PRIMARY KEY)");
    let url = server.url("repl");
    let atomic = |name: &str| format!("[[database]]\nname = \"{name}\"\natomic = true\n");
    let none: &[&str] = &[];
    for (options, name, wants) in [
        (SimOptions::profile(Profile::V3_0), "check_atomic", none),
        (SimOptions::profile(Profile::V3_0), "other", &["it contains no targets"]),
        (
            SimOptions::profile(Profile::V2_1),
            "check_atomic",
            &["require Doris 3.0 or later, but this is Doris version doris-2.1"],
        ),
        // Also report the problem that would remain after removing `atomic`.
        (
            SimOptions::profile(Profile::Cloud),
            "check_atomic",
            &["decoupled mode does not support transactions", "Set sink.delivery = \"label\""],
        ),
    ] {
        let sim = DorisSim::start(options).await.unwrap();
        let config = doris(&url, "\"check_atomic.*\"", &sim, &atomic(name));
        let output = tokio::task::spawn_blocking(move || check(&config)).await.unwrap();
        if wants.is_empty() {
            assert_eq!(output.exit.code, 0, "{output:?}");
            assert!(output.stdout.contains("check_atomic is atomic"), "{output:?}");
        } else {
            refused(&output, wants);
        }
    }
}

/// Missing Doris privileges are reported before anything is created.
#[test]
#[tokio::main(flavor = "multi_thread")]
async fn missing_doris_privileges_are_reported_with_their_grant() {
    let Some(server) = server::lease() else { return };
    server.sql("CREATE DATABASE check_rights; CREATE TABLE check_rights.a (id INT PRIMARY KEY)");
    let url = server.url("repl");
    for profile in Profile::ALL {
        let sim = DorisSim::start(SimOptions::profile(profile)).await.unwrap();
        sim.sql("CREATE USER 'bare' IDENTIFIED BY 'pw'").unwrap();
        let more = if profile == Profile::Cloud {
            sim.sql("GRANT USAGE_PRIV ON COMPUTE GROUP 'default_compute_group' TO 'bare'").unwrap();
            "delivery = \"label\"\n"
        } else {
            ""
        };
        let config = |atomic: &str| {
            let config = doris(&url, "\"check_rights.*\"", &sim, &format!("{more}{atomic}"));
            config
                .replace(&format!("user = \"{}\"", sim.user()), "user = \"bare\"")
                .replace(&format!("password = \"{}\"", sim.password()), "password = \"pw\"")
        };
        let mut grants = vec![(
            "GRANT SELECT_PRIV, LOAD_PRIV, CREATE_PRIV, ALTER_PRIV ON internal.`check_rights`.* TO 'bare'",
            config(""),
        )];
        if matches!(profile, Profile::V3_0 | Profile::V4_0) {
            let atomic = config("[[database]]\nname = \"check_rights\"\natomic = true\n");
            grants.push(("GRANT DROP_PRIV, CREATE_PRIV ON internal.`check_rights`.* TO 'bare'", atomic));
        }
        let mut last = String::new();
        for (grant, config) in grants {
            last.clone_from(&config);
            let output = tokio::task::spawn_blocking(move || check(&config)).await.unwrap();
            refused(&output, &[grant]);
            sim.sql(grant).unwrap();
        }
        let output = tokio::task::spawn_blocking(move || check(&last)).await.unwrap();
        assert_eq!(output.exit.code, 0, "{profile:?}: {output:?}");
        assert!(output.stdout.contains("will be created"), "{output:?}");
        assert_eq!(sim.tables("check_rights"), Vec::<String>::new());
    }
}

#[test(quick)]
fn a_file_is_checked_without_servers_state_or_secrets() {
    let home = Home::new().unwrap();
    let file = "name = 'shop'\n[source]\nurl = 'mysql://u@127.0.0.1:1'\npassword = '${NO_SUCH_VARIABLE}'\ntables = ['d.*']\n\
        [sink]\ntype = 'doris'\nfe = ['http://127.0.0.1:1']\nsql = '127.0.0.1:1'\nuser = 'u'\npassword_file = 'absent'\n\
        hash_key_file = 'absent'\n[state]\ndir = 'state'\n[[table]]\nmatch = 'd.t'\ncolumns.email = 'hash(email)'\n";
    let check = |file: &str, flags: &[&str]| home.finish(Some(file), &[&["check", "--json"], flags].concat(), PATIENCE);

    let valid = check(file, &["--offline"]);
    valid.expect(0, &["source.password was not checked", "sink.password_file was", "sink.hash_key_file was"]);
    assert!(!home.path().join("state").exists());

    let invalid = check(&file.replace("hash(email)", "hash(email"), &["--offline"]);
    assert_eq!((invalid.exit.code, &invalid.json()["cause"]), (2, &"invalid_file".into()));
    assert_eq!(invalid.json()["problems"].as_array().unwrap().len(), 1, "{}", invalid.stdout);
    assert_eq!(check(file, &[]).json()["cause"], "invalid_file");

    std::fs::write(home.path().join("absent"), "a secret of enough length").unwrap();
    assert_eq!(check(&file.replace("${NO_SUCH_VARIABLE}", "pw"), &[]).json()["cause"], "unreachable");

    let routes = "[[route]]\nmatch = 'd.t'\nto = 'd.u'\n".repeat(2_001);
    check(&format!("{file}{routes}"), &["--offline"]).expect(2, &["2000 with the same match"]);
}

#[test]
fn a_check_without_the_state_does_not_advise_a_kill_and_json_logs_name_the_pipeline() {
    let Some(server) = server::lease() else { return };
    let Some(rig) = Rig::create(server, server::database(), "CREATE TABLE t (id INT PRIMARY KEY)") else {
        return;
    };
    rig.adopt(rig.spawn_command("run --log-format json"));
    rig.logs("running");
    rig.catch_up(&[]);
    for line in rig.engine_log().lines().take(2) {
        assert_eq!(serde_json::from_str::<serde_json::Value>(line).unwrap()["pipeline"], rig.name);
    }

    let elsewhere = rig.command_with(&rig.config().replace("dir = \"state\"", "dir = \"other\""), &["check"]);
    let elsewhere = elsewhere.expect(2, &["running with another state", "add --offline"]);
    assert!(!elsewhere.stderr.contains("KILL"), "{}", elsewhere.stderr);
}

#[test]
fn a_description_predicts_an_edit_as_the_state_does_and_has_no_keys() {
    let Some(server) = server::lease() else { return };
    let tables = "CREATE TABLE t (id VARCHAR(20) PRIMARY KEY, a INT, b INT); INSERT INTO t VALUES ('secret', 1, 2);
        CREATE TABLE u LIKE t";
    let Some(mut rig) = Rig::create(server, server::database(), tables) else { return };
    rig.go_live();
    rig.sim().sql(&rig.expand("DELETE FROM up_$db.t WHERE a = 1")).unwrap();
    rig.expect("verify", 3, "id=secret");

    let description = rig.home.finish(None, &["state", "describe"], PATIENCE).expect(0, &[]).stdout;
    assert!(description.contains("has_extra_rows") && !description.contains("secret"), "{description}");
    std::fs::write(rig.home.path().join("state.json"), &description).unwrap();

    rig.tail = "[[table]]\nmatch = '$db.t'\nexclude = ['b']\n[[table]]\nmatch = '$db.u'\nfilter = 'a > 0'\n".to_owned();
    let here = rig.succeeds(&["check", "--json"]).json();
    let elsewhere = rig.config().replace("dir = \"state\"", "dir = \"/nonexistent/state\"");
    let check = |file| rig.command_with(&elsewhere, &["check", "--json", "--against", file]);
    assert_eq!(
        check("state.json").expect(0, &["\"dropped_columns\":[\"b\"]", "read_again"]).json()["targets"],
        here["targets"]
    );
    check("millstream.toml").expect(2, &["Create it with `millstream state describe`"]);

    rig.kill();
    rig.succeeds(&["check", "--offline"]);
    rig.home.finish(None, &["state", "describe"], PATIENCE).expect(0, &["has_extra_rows"]);
}
