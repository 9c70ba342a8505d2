//! Measures how long changes take to become visible in one and in many tables, and how many loads that costs Doris.
//!
//! The simulator's BEs answer after 50 ms and its FE after 5 ms; these times are assumed.

use std::collections::BTreeMap;
use std::thread::sleep;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use anyhow::{Result, ensure};
use millstream_tests::doris::{Fault, Knob, Op, Profile, SimOptions};
use millstream_tests::proxy::Proxy;
use millstream_tests::rig::Rig;
use millstream_tests::server::Server;

const DATABASE: &str = "fresh";
const BE_REPLY_MS: u64 = 50;
const FE_REPLY: Duration = Duration::from_millis(5);
/// Every scenario also has these tables, which each change about every 20 s.
const RARE_TABLES: u32 = 10;
const RARE_RATE: f64 = 0.05;

/// Median lags in seconds, and their cost.
#[derive(Clone, Copy, Debug)]
struct Figures {
    busiest: f64,
    rare: f64,
    loads_per_minute: f64,
}

pub(crate) struct Scenario {
    pub(crate) name: &'static str,
    tables: u32,
    /// Single-row transactions per second. Table `n` gets a share of `1 / n ^ skew`.
    rate: f64,
    skew: f64,
    /// Seconds of traffic before the measurement.
    warm_up: u32,
    doris: Profile,
    goals: Figures,
}

const ONE_TABLE: Scenario = Scenario {
    name: "one_table",
    tables: 1,
    rate: 500.0,
    skew: 1.0,
    warm_up: 5,
    doris: Profile::V4_0,
    goals: Figures { busiest: 0.5, rare: 0.5, loads_per_minute: 180.0 },
};

pub(crate) const SCENARIOS: [Scenario; 5] = [
    Scenario {
        name: "idle",
        rate: 0.0,
        goals: Figures { busiest: 0.25, rare: 0.25, loads_per_minute: 50.0 },
        ..ONE_TABLE
    },
    ONE_TABLE,
    Scenario {
        name: "one_table_decoupled",
        doris: Profile::Cloud,
        goals: Figures { busiest: 1.7, rare: 1.7, loads_per_minute: 80.0 },
        ..ONE_TABLE
    },
    Scenario {
        name: "application",
        tables: 200,
        rate: 200.0,
        skew: 1.5,
        goals: Figures { busiest: 2.0, rare: 2.5, loads_per_minute: 1900.0 },
        ..ONE_TABLE
    },
    Scenario {
        name: "estate",
        tables: 1000,
        warm_up: 65,
        goals: Figures { busiest: 2.5, rare: 25.0, loads_per_minute: 2200.0 },
        ..ONE_TABLE
    },
];

/// Unix times in milliseconds, one for each row of each table, in the order of the rows.
type RowTimes = BTreeMap<String, Vec<i64>>;

fn unix_millis() -> Result<i64> {
    Ok(SystemTime::now().duration_since(UNIX_EPOCH)?.as_millis().try_into()?)
}

impl Scenario {
    /// Each table with its transactions per second.
    fn rates(&self) -> Vec<(String, f64)> {
        let share = |n: u32| f64::from(n).powf(-self.skew);
        let total: f64 = (1..=self.tables).map(share).sum();
        let skewed = (1..=self.tables).map(|n| (format!("t{n}"), self.rate * share(n) / total));
        skewed.chain((1..=RARE_TABLES).map(|n| (format!("rare{n}"), RARE_RATE))).collect()
    }

    /// Inserts rows at random times. Returns when each was committed.
    fn write(&self, server: &Server, seconds: u32) -> Result<RowTimes> {
        let mut total = 0.0;
        let cumulative = Vec::from_iter(self.rates().into_iter().map(|(table, rate)| {
            total += rate;
            (table, total)
        }));

        let mut session = server.session()?;
        let mut rng = fastrand::Rng::with_seed(1);
        let mut committed = RowTimes::new();
        let began = Instant::now();
        let mut due = 0.0;
        while due < f64::from(seconds) {
            sleep(Duration::from_secs_f64(due).saturating_sub(began.elapsed()));
            let point = rng.f64() * total;
            let (table, _) = &cumulative[cumulative.partition_point(|(_, end)| *end < point)];
            session.sql(&format!("INSERT INTO {DATABASE}.{table} VALUES (NULL)"))?;
            committed.entry(table.clone()).or_default().push(unix_millis()?);
            due -= (1.0 - rng.f64()).ln() / total;
        }
        Ok(committed)
    }

    /// Creates the tables, and returns a pipeline for them with the proxies that delay the FE.
    fn prepare(&self, server: &Server, interval: &str) -> Result<(Rig, Vec<Proxy>)> {
        server.sql(&format!("DROP DATABASE IF EXISTS {DATABASE}; CREATE DATABASE {DATABASE}"));
        let mut session = server.session()?;
        for (table, _) in self.rates() {
            session.sql(&format!("CREATE TABLE {DATABASE}.{table} (id INT AUTO_INCREMENT PRIMARY KEY)"))?;
        }

        let mut options = SimOptions { be_ports: vec![0; 3], ..SimOptions::profile(self.doris) };
        // The lags are computed from the simulator's transactions.
        options.limits.keep_count = usize::MAX;
        let mut rig = Rig::with(server, &[&format!("{DATABASE}.*")], options);
        rig.appends = false;
        rig.flush = format!("{{ interval = {interval:?} }}");
        rig.timeout = Duration::from_secs(1800);
        for op in [Op::Load, Op::Commit] {
            rig.sim().set(Knob::always(Fault::SlowReply { op, ms: BE_REPLY_MS }));
        }

        let mut proxies = Vec::new();
        for address in [rig.cluster.fe_url.trim_start_matches("http://"), &rig.cluster.sql_addr] {
            let proxy = Proxy::start(address.parse()?)?;
            proxy.latency(FE_REPLY);
            rig.edits.push((address.to_owned(), format!("127.0.0.1:{}", proxy.port())));
            proxies.push(proxy);
        }
        Ok((rig, proxies))
    }

    /// Prints the results of `seconds` of traffic. Returns whether they meet the goals.
    pub(crate) fn run(&self, server: &Server, interval: &str, seconds: u32) -> Result<bool> {
        let (rig, _proxies) = self.prepare(server, interval)?;
        let target = format!("up_{DATABASE}");
        let mut engine = rig.spawn();
        engine.wait_for_log("the end of the snapshot", rig.timeout, |log| log.contains("every table is live"));

        let from = unix_millis()? + i64::from(self.warm_up) * 1000;
        let measured = from..from + i64::from(seconds) * 1000;
        let committed = self.write(server, self.warm_up + seconds)?;
        for (table, rows) in &committed {
            engine.wait_within(table, rig.timeout, || rig.sim().row_count(&target, table) == rows.len() as u64);
        }

        let mut visible = RowTimes::new();
        let mut loads = 0_u32;
        for load in rig.sim().transactions(&target).into_iter().filter(|load| committed.contains_key(&load.table)) {
            let Some(at) = load.visible_ms else { continue };
            visible.entry(load.table).or_default().extend((0..load.loaded_rows).map(|_| at));
            loads += u32::from(measured.contains(&at));
        }

        let mut busiest = Vec::new();
        let mut rare = Vec::new();
        let mut longest = 0;
        for (table, rows) in &committed {
            let arrivals = visible.remove(table).unwrap_or_default();
            ensure!(arrivals.len() == rows.len(), "{table}: the loads do not add up to its rows");
            for (sent, arrived) in rows.iter().zip(arrivals).filter(|(sent, _)| measured.contains(sent)) {
                let lag = arrived - sent;
                longest = longest.max(lag);
                busiest.extend((table == "t1").then_some(lag));
                rare.extend(table.starts_with("rare").then_some(lag));
            }
        }

        let loads_per_minute = f64::from(loads) * 60.0 / f64::from(seconds);
        let result = Figures { busiest: median_seconds(busiest), rare: median_seconds(rare), loads_per_minute };
        println!(
            "{:20} busiest table {:.2} s, rarely changed tables {:.2} s, longest {:.1} s, {loads_per_minute:.0} loads a minute",
            self.name,
            result.busiest,
            result.rare,
            longest as f64 / 1000.0
        );

        let goals = self.goals;
        let is_missed =
            result.busiest > goals.busiest || result.rare > goals.rare || loads_per_minute > goals.loads_per_minute;
        if is_missed {
            println!("  MISSED: {goals:?}");
        }
        Ok(!is_missed)
    }
}

/// NaN if there was no change.
fn median_seconds(mut lags: Vec<i64>) -> f64 {
    lags.sort_unstable();
    lags.get(lags.len() / 2).map_or(f64::NAN, |lag| *lag as f64 / 1000.0)
}
