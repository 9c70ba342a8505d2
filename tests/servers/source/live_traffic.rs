//! Live traffic, which is read in batches, and compressed loads. `benches/live` measures what they cost.

use millstream_tests::doris::{Fault, Knob, Profile, SimOptions};
use millstream_tests::lab::traffic::Traffic;
use millstream_tests::rig::Rig;
use millstream_tests::server::{self, Server};

/// To let events accumulate, the binlog reader sleeps with its socket deregistered from the runtime. It must not miss
/// data or a disconnect because of that.
#[test]
fn steady_traffic_arrives_exactly_once_through_a_lost_connection_and_a_kill() {
    let Some(server) = server::lease() else { return };
    let mut traffic = Traffic::create(server, "live_steady", 1).unwrap();
    let mut rig = Rig::new(server, &["live_steady.*"]);
    rig.flush = "{ interval = \"500ms\" }".to_owned();
    server.sql("CREATE USER steady IDENTIFIED BY 'pw'; GRANT ALL ON *.* TO steady");
    rig.source_url = format!("mysql://steady:pw@127.0.0.1:{}", server.port());
    let mut engine = rig.spawn();
    engine.logs("every table is live");
    traffic.steady(500, 1).unwrap();
    rig.wait_for_rows(&mut engine, "log_live_steady", "t", 500);

    traffic.burst(200).unwrap();
    let dump =
        server.sql("SELECT id FROM information_schema.processlist WHERE user = 'steady' AND command LIKE 'Binlog%'");
    server.sql(&format!("KILL {}", dump[0][0]));
    traffic.burst(200).unwrap();
    rig.wait_for_rows(&mut engine, "log_live_steady", "t", 900);

    traffic.burst(200).unwrap();
    engine.kill9().unwrap();
    rig.run_well();
    rig.assert_exact(&server.endpoint(), "live_steady", &["t"]);
}

/// Replicates a table and some changes, with interrupted and retried loads. Returns the format and compression of the
/// loads.
fn compressed(server: &Server, database: &str, compression: &str, profile: Profile) -> Option<Vec<(String, String)>> {
    let mut traffic = Traffic::create(server, database, 1).unwrap();
    server.sql(&format!("INSERT INTO {database}.t VALUES (0, 0, '订单', NULL)"));
    traffic.burst(300).unwrap();
    let mut rig = Rig::simulated_with(server, &[&format!("{database}.*")], SimOptions::profile(profile))?;
    rig.sink = format!("compression = {compression:?}");
    rig.sim().set(Knob::once(Fault::Cut { at: 100 }));
    rig.run_well();
    assert_eq!(rig.sim().knobs_fired(), 1);
    // CSV cannot represent this byte, so the load is sent as JSON.
    server.sql(&format!("UPDATE {database}.t SET c = CHAR(1) WHERE id < 200; DELETE FROM {database}.t WHERE id = 7"));
    let output = rig.command(&["run", "--until", "current", "--verify"]);
    assert!(output.exit.success(), "{}{}", output.stdout, output.stderr);
    rig.assert_exact(&server.endpoint(), database, &["t"]);

    let requests = rig.sim().requests();
    let loads = requests.iter().filter(|request| request.body_bytes > 0 && request.path.ends_with("_stream_load"));
    let header = |load: &millstream_tests::doris::SeenRequest, name| load.header(name).unwrap_or("none").to_owned();
    let mut kinds: Vec<_> = loads.map(|load| (header(load, "format"), header(load, "compress_type"))).collect();
    kinds.sort();
    kinds.dedup();
    Some(kinds)
}

#[test(quick)]
fn loads_are_compressed_where_doris_accepts_it() {
    let Some(server) = server::lease() else { return };
    for (database, compression, profile, csv, json) in
        [("live_lz4", "lz4", Profile::V4_0, "lz4", "lz4"), ("live_gzip", "gzip", Profile::V2_1, "gz", "none")]
    {
        let Some(kinds) = compressed(server, database, compression, profile) else { return };
        assert_eq!(kinds, [("csv", csv), ("json", json)].map(|(format, name)| (format.to_owned(), name.to_owned())));
    }
}
