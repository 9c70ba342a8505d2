//! `millstream selftest` against the simulator, in virtual time. `servers::selftest` tests the command itself.

mod cleanup;
mod faults;

use std::future::pending;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;

use millstream_engine::config::Config;
use millstream_engine::testing::selftest::{Options, Report, SelfTest, Status};
use millstream_tests::doris::{DorisSim, Fault, Knob, Profile, Role, SimOptions};
use millstream_wire::{ByteStream, Dial, Dialer, Dialing};

const MANUAL: &str = include_str!("../../../../docs/sink-doris.md");
const PASSWORD: &str = "se:cr@t/é pass";

struct Pipes(Arc<DorisSim>);

impl Dial for Pipes {
    fn dial<'a>(&'a self, host: &'a str, port: u16) -> Dialing<'a> {
        let pipe = self.0.connect(SocketAddr::new(host.parse().unwrap(), port));
        Box::pin(async { Ok(Box::new(pipe?) as Box<dyn ByteStream>) })
    }
}

/// A cluster with a user that has the documented privileges on the database `ods`, which does not exist yet.
struct Cluster {
    sim: Arc<DorisSim>,
    fe: Vec<String>,
    sql: Vec<String>,
    /// Text appended to the configuration, starting inside `[sink]`.
    rest: String,
}

impl Cluster {
    fn new(profile: Profile) -> Self {
        let sim = Arc::new(DorisSim::in_memory(SimOptions { fe_role: Role::Follower, ..SimOptions::profile(profile) }));
        sim.sql(&format!("CREATE USER 'millstream' IDENTIFIED BY '{PASSWORD}'")).unwrap();
        let grants = ["GRANT SELECT_PRIV", "GRANT USAGE_PRIV ON COMPUTE", "GRANT USAGE_PRIV ON STORAGE"];
        for start in &grants[..if profile == Profile::Cloud { 3 } else { 1 }] {
            let grant = MANUAL.lines().find(|line| line.starts_with(start)).unwrap();
            sim.sql(&grant.trim_end_matches(';').replace("internal.shop.", "internal.ods.")).unwrap();
        }
        let (fe, sql) = (vec![sim.fe_url()], vec![sim.sql_addr().to_string()]);
        Self { sim, fe, sql, rest: "string_limit = '64KiB'\n".to_owned() }
    }

    fn allow_drop(&self) {
        self.sim.sql("GRANT CREATE_PRIV, DROP_PRIV ON internal.ods.* TO 'millstream'").unwrap();
    }

    fn config(&self, tables: &str) -> Config {
        let Self { fe, sql, rest, .. } = self;
        let text = format!(
            "name = 'p'\nstate.dir = 'unused'\n[source]\nurl = 'mysql://u@nowhere'\ntables = [{tables}]\n[sink]\n\
             type = 'doris'\nfe = {fe:?}\nsql = {sql:?}\nuser = 'millstream'\npassword = '{PASSWORD}'\n{rest}"
        );
        let mut config = Config::parse(Path::new("selftest.toml"), &text, &|_| None).unwrap();
        config.set_doris_dialer(Dialer::new(Arc::new(Pipes(Arc::clone(&self.sim)))));
        config
    }

    async fn prepare(&self, only: &[&str]) -> SelfTest {
        let mut options = Options::default();
        options.only = only.iter().map(|name| (*name).to_owned()).collect();
        SelfTest::prepare(&self.config("'ods.*'"), &options).await.unwrap()
    }

    async fn run(&self, only: &[&str]) -> Report {
        Box::pin(self.prepare(only).await.run(pending(), |_| {})).await.unwrap()
    }
}

fn named(report: &Report, status: Status) -> Vec<&str> {
    report.checks.iter().filter(|check| check.status == status).map(|check| check.name).collect()
}

#[track_caller]
fn assert_ok(report: &Report) {
    let failed: Vec<String> =
        report.checks.iter().filter(|c| c.status == Status::Failed).map(ToString::to_string).collect();
    assert!(report.ok, "{:?}:\n{}", report.overview.doris, failed.join("\n"));
}

#[test]
#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn every_version_passes_with_the_documented_privileges() {
    for (profile, unsupported) in [
        (Profile::V2_1, &["upsert.flexible", "atomic.transaction"][..]),
        (Profile::V3_0, &["upsert.flexible", "alter.rename.upsert"]),
        // The simulator rejects column names with a dot, because there is no evidence of how Doris 3.1 handles them.
        (Profile::V3_1, &["types.dotted_name"]),
        (Profile::V4_0, &[]),
        (Profile::V4_1, &[]),
        (Profile::Cloud, &["delivery.upsert", "atomic.transaction"]),
    ] {
        let mut cluster = Cluster::new(profile);
        if profile == Profile::Cloud {
            cluster.rest += "delivery = 'label'\n";
        }
        let report = cluster.run(&[]).await;
        assert_ok(&report);
        assert_eq!(named(&report, Status::Unsupported), unsupported, "{profile:?}");
        for check in report.checks.iter().filter(|check| check.status == Status::Unsupported) {
            assert!(!check.consequence.contains("updates are lost"), "{check}");
        }
        assert!(!report.overview.can_drop_tables && report.overview.warnings[0].contains("ods.ms_selftest_empty"));
        assert_eq!(cluster.sim.tables("ods"), ["ms_selftest_empty"]);
        assert_eq!(cluster.sim.row_count("ods", "ms_selftest_empty"), 0);
    }
}

#[test]
#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn a_missing_feature_fails_only_if_the_configuration_needs_it() {
    for (rest, failed) in [
        ("", &[][..]),
        ("delivery = 'exactly-once'\n", &["delivery.upsert"]),
        ("delivery = 'exactly-once'\nmode = 'append'\n", &[]),
        ("[[database]]\nname = 'ods'\natomic = true\n", &["delivery.upsert", "atomic.transaction"]),
    ] {
        let mut cluster = Cluster::new(Profile::Cloud);
        cluster.rest += rest;
        let report = cluster.run(&["delivery.upsert", "upsert.delete", "atomic"]).await;
        assert_eq!((named(&report, Status::Failed), report.ok), (failed.to_vec(), failed.is_empty()), "{rest}");
    }
}

#[test]
#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn each_address_is_tested_without_failover() {
    let mut cluster = Cluster::new(Profile::V4_0);
    cluster.fe.insert(0, "http://10.0.9.9:8030".to_owned());
    cluster.sql.push("10.0.9.9:9030".to_owned());
    let report = cluster.run(&["delivery.commit", "tables.sql_port", "upsert.delete"]).await;
    let found: Vec<_> = report.checks.iter().map(|check| (check.name, check.server.as_deref(), check.status)).collect();
    let expected = [
        ("delivery.commit", Some(&*cluster.fe[0]), Status::Failed),
        ("delivery.commit", Some(&*cluster.fe[1]), Status::Passed),
        ("upsert.delete", None, Status::Passed),
        ("tables.sql_port", Some(&*cluster.sql[0]), Status::Passed),
        ("tables.sql_port", Some(&*cluster.sql[1]), Status::Failed),
        ("cleanup", None, Status::Passed),
    ];
    assert_eq!(found, expected, "{report:#?}");
}

#[test]
#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn a_slow_cluster_with_a_lagging_follower_passes() {
    let cluster = Cluster::new(Profile::V4_0);
    for fault in [Fault::PublishDelay { ms: Some(700) }, Fault::HeavyJob { ms: 5000 }, Fault::FollowerBehind] {
        cluster.sim.set(Knob::always(fault));
    }
    assert_ok(&cluster.run(&[]).await);
}

#[test]
#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn the_database_comes_from_the_routes_and_the_privileges() {
    let mut cluster = Cluster::new(Profile::V4_0);
    let database = async |cluster: &Cluster, tables, wanted: Option<&str>| {
        let mut options = Options::default();
        options.database = wanted.map(str::to_owned);
        SelfTest::prepare(&cluster.config(tables), &options).await.map(|test| test.overview().database.clone())
    };
    assert_eq!(database(&cluster, "'shop.*', 'ods.orders'", None).await.unwrap(), "ods");
    let denied = database(&cluster, "'shop.*'", None).await.unwrap_err();
    assert!(denied.contains("GRANT ") && denied.contains("ON internal.`shop`.* TO 'millstream'"), "{denied}");
    assert!(database(&cluster, "'od?.*'", None).await.unwrap_err().contains("--database"));
    assert_eq!(database(&cluster, "'od?.*'", Some("ods")).await.unwrap(), "ods");
    cluster.rest += "[[route]]\nmatch = 'shop_1.orders'\nto = 'ods.{table}'\n";
    assert_eq!(database(&cluster, "'shop_*.*'", None).await.unwrap(), "ods");
    assert!(cluster.sim.tables("ods").is_empty(), "preparing changes nothing");
}

#[test]
#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn the_report_hides_a_password_that_doris_quotes() {
    let cluster = Cluster::new(Profile::V4_0);
    let text = format!("I/O error on \"http://millstream:se%3Acr%40t%2F%C3%A9%20pass@fe/api\"\nfor {PASSWORD}");
    cluster.sim.set(Knob::always(Fault::FrontendRefuses { text }).table("ms_selftest"));
    let report = cluster.run(&["upsert.delete"]).await;
    let line = report.checks[0].to_string();
    assert!(line.starts_with("FAILED") && line.contains("I/O error") && !line.contains('\n'), "{line}");
    for output in [line, serde_json::to_string(&report).unwrap()] {
        assert!(!output.contains("se:cr") && !output.contains("se%3Acr"), "{output}");
    }
}

#[test]
#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn the_string_limit_is_that_of_the_version_unless_it_is_configured() {
    for (profile, rest, ok) in
        [(Profile::V3_0, "", true), (Profile::V4_0, "", true), (Profile::V3_0, "string_limit = '1025KiB'", false)]
    {
        let cluster = Cluster { rest: rest.to_owned(), ..Cluster::new(profile) };
        let report = cluster.run(&["types.long_text"]).await;
        assert_eq!(report.ok, ok, "{profile:?}: {}", report.checks[0]);
        assert!(report.checks[0].to_string().len() < 1500);
    }
}
