//! The bodies of the fuzz targets `doris_reply` and `doris_definition`, and a test that runs their seeds.

use millstream_doris_sink::classify::{self, LoadOutcome};
use millstream_doris_sink::definition::recreate;
use millstream_doris_sink::request::TwoPhase;
use millstream_doris_sink::{DorisType, response};

/// One byte that selects the HTTP status, and the body of a reply.
pub(crate) fn reply(data: &[u8]) {
    let Some((selector, body)) = data.split_first() else { return };
    let status = [200, 200, 307, 400, 401, 431, 500, 503][usize::from(selector % 8)];
    let load = response::parse_load(status, body);
    // A load counts as done only if Doris says that it loaded every row.
    if let LoadOutcome::Done { .. } = classify::classify_load(load.clone(), 3, TwoPhase::Yes) {
        assert_eq!(load.as_ref().unwrap().loaded, Some(3));
    }
    drop(classify::classify_no_redirect(load));
    drop(classify::classify_commit(response::parse_txn(status, body)));
    drop(classify::classify_abort(response::parse_txn(status, body)));
    drop(response::parse_frontend(status, body).map(|data| response::backends(&data)));
    let text = String::from_utf8_lossy(body);
    let _refusal = classify::classify_statement(&text);
    if let Some(ty) = DorisType::parse(&text) {
        assert_eq!(DorisType::parse(&ty.to_string()), Some(ty));
    }
}

/// The output of `SHOW CREATE TABLE`.
pub(crate) fn definition(data: &[u8]) {
    for statement in recreate(&String::from_utf8_lossy(data)).into_iter().flatten() {
        assert!(statement.starts_with("CREATE TABLE "), "{statement}");
    }
}

#[test]
fn the_seeds_pass_at_every_length() {
    for (name, run) in [("doris_reply", reply as fn(&[u8])), ("doris_definition", definition)] {
        let seeds = std::fs::read_dir(format!("{}/../../fuzz/corpus/{name}", env!("CARGO_MANIFEST_DIR"))).unwrap();
        let seeds: Vec<Vec<u8>> = seeds.map(|entry| std::fs::read(entry.unwrap().path()).unwrap()).collect();
        assert!(!seeds.is_empty(), "{name}");
        for seed in &seeds {
            assert!(name == "doris_reply" || recreate(str::from_utf8(seed).unwrap()).is_some());
            (0..=seed.len()).for_each(|end| run(&seed[..end]));
        }
    }
}
