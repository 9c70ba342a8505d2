//! Runs one process for hours, with writes, schema changes, short-lived tables, `verify`, binlog rotation and outages.
//! Its resources must not grow after the warm-up. Run it with `.ci/long soak`.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::thread::sleep;
use std::time::{Duration, Instant};

use millstream_tests::doris::SimOptions;
use millstream_tests::engine::Engine;
use millstream_tests::proxy::Proxy;
use millstream_tests::rig::Rig;
use millstream_tests::server::{self, Server, ServerOptions};

use super::big_table::{big_table_on, insert};

const ROWS: u64 = 500;
const OUTAGE: Duration = Duration::from_secs(5);

/// Maps each resource to its usage and a noise margin. The usage may grow by 10% plus that margin.
type Sample = BTreeMap<&'static str, (u64, u64)>;

fn bytes_in(path: &Path) -> u64 {
    match fs::read_dir(path) {
        Ok(entries) => entries.flatten().map(|entry| bytes_in(&entry.path())).sum(),
        Err(_) => path.metadata().map_or(0, |file| file.len()),
    }
}

fn sample(rig: &Rig, engine: &Engine) -> Sample {
    let status = fs::read_to_string(format!("/proc/{}/status", engine.pid())).unwrap();
    let field = |name| status.split_once(name).unwrap().1.split_whitespace().next().unwrap().parse().unwrap();
    let files = fs::read_dir(format!("/proc/{}/fd", engine.pid())).unwrap().count() as u64;
    let tables =
        [&rig.up, &rig.log].into_iter().flat_map(|db| rig.sim().tables(db).into_iter().map(move |name| (db, name)));
    let rows = Vec::from_iter(
        tables.filter(|(_, name)| name.starts_with("ms_")).map(|(db, name)| rig.sim().row_count(db, &name)),
    );
    let [state, journal] = ["state", "state/load-sums.jsonl"].map(|path| bytes_in(&rig.home.path().join(path)) >> 10);
    assert!(state > 0 && !rows.is_empty());
    Sample::from([
        ("memory KiB", (field("RssAnon:"), 2048)),
        ("threads", (field("Threads:"), 2)),
        ("open files", (files, 2)),
        ("state KiB", (state.saturating_sub(journal), 128)),
        // The journal of load checksums is compacted after each 4 MiB.
        ("journal KiB", (journal, 4096)),
        ("ms_ tables", (rows.len() as u64, 0)),
        ("ms_ rows", (rows.iter().sum(), 2)),
    ])
}

fn write(rig: &Rig, round: u64) {
    let step = |n: u64| {
        let id = (round * 20 + n) % ROWS;
        format!(
            "DELETE FROM big WHERE id = {id}; {}; UPDATE big SET n = n + 1 WHERE id = {}; \
             UPDATE altered SET n = n + 1 WHERE id % 5 = {}; DO SLEEP(0.5)",
            insert("big", id..id + 1),
            id / 2,
            n % 5
        )
    };
    rig.source_sql(&Vec::from_iter((0..20).map(step)).join(";"));
}

fn run_round(rig: &Rig, proxy: &Proxy, round: u64) {
    let alters =
        ["ADD extra INT DEFAULT 1", "MODIFY extra BIGINT DEFAULT 1", "RENAME COLUMN extra TO other", "DROP other"];
    let alter = alters[usize::try_from(round % 4).unwrap()];
    rig.source_sql(&format!(
        "ALTER TABLE altered {alter}; CREATE TABLE t{round} LIKE big; {}",
        insert(&format!("t{round}"), 0..9)
    ));
    write(rig, round);
    match round % 10 {
        2 => {
            proxy.refuse();
            proxy.cut_now();
            sleep(OUTAGE);
            proxy.pass().unwrap();
        }
        4 => rig.sim().restart_fe(),
        6 => rig.sim().restart_be(0),
        8 => rig.sim().set_quota_full(&rig.up, true),
        _ => {}
    }
    write(rig, round);
    rig.sim().set_quota_full(&rig.up, false);
    rig.succeeds(&["wait", "--until", "current", "--timeout", "2m"]);
    assert_eq!(rig.row_count(&rig.up, &format!("t{round}")), 9);
    rig.succeeds(&["verify"]);
    rig.source_sql(&format!(
        "DROP TABLE t{round}; FLUSH BINARY LOGS; PURGE BINARY LOGS BEFORE NOW() - INTERVAL 10 MINUTE"
    ));
    rig.succeeds(&["wait", "--until", "current", "--timeout", "2m"]);
    // millstream keeps the target of a dropped table, so drop it as a user would.
    rig.sim().sql(&format!("DROP TABLE {}.t{round}", rig.up)).unwrap();
    rig.sim().clear_requests();
    rig.sim().take_statements();
}

#[test(long)]
fn resources_stay_flat_and_the_data_ends_equal() {
    let minutes: u64 = std::env::var("SOAK_MINUTES").map_or(10, |minutes| minutes.parse().unwrap());
    let Some(server) = server::or_skip(Server::start(ServerOptions::new())) else { return };
    let Some(mut rig) = big_table_on(&server, SimOptions::default(), ROWS) else { return };
    let proxy = Proxy::to_port(server.port()).unwrap();
    rig.source_url = rig.source_url.replace(&format!(":{}", server.port()), &format!(":{}", proxy.port()));
    (rig.appends, rig.flush, rig.sink) = (false, "{}".to_owned(), format!("freshness_database = '{}'", rig.up));
    rig.tail = format!("[[route]]\nmatch = '*.big'\nto = '{}.big'\nmode = 'append'\n", rig.log);
    rig.source_sql(&format!("CREATE TABLE altered LIKE big; {}", insert("altered", 0..ROWS)));

    let (mut engine, start, mut samples) = (rig.spawn(), Instant::now(), Vec::new());
    rig.wait_until_equal(&mut engine, "altered");
    while start.elapsed().as_secs() < 60 * minutes || samples.len() < 8 {
        run_round(&rig, &proxy, samples.len() as u64);
        let now = sample(&rig, &engine);
        let values = Vec::from_iter(now.iter().map(|(name, (value, _))| format!("{value} {name}")));
        println!("{:5} s: {}", start.elapsed().as_secs(), values.join(", "));
        samples.push(now);
    }
    rig.assert_exact(&server.endpoint(), rig.database, &["big"]);
    rig.assert_upsert_equal(&server.endpoint(), rig.database, &["altered"]);

    // The first quarter is the warm-up. Medians ignore the moments at which a buffer or a connection is in use.
    let quarters = Vec::from_iter(samples.rchunks_exact(samples.len() / 4));
    let mut grown: Vec<&str> = Vec::new();
    for (name, (_, noise)) in &samples[0] {
        let [second, last] = [quarters[2], quarters[0]].map(|quarter| {
            let mut values = Vec::from_iter(quarter.iter().map(|sample| sample[name].0));
            values.sort_unstable();
            values[values.len() / 2]
        });
        println!("{name}: {second} in the second quarter, {last} in the last");
        grown.extend((last > second + second / 10 + noise).then_some(*name));
    }
    assert!(grown.is_empty(), "these grow: {grown:?}");
}
