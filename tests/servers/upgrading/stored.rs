//! Saves and restores a fixture: a pipeline's state, and the journal of the simulated Doris.

use std::fs;
use std::io::Read as _;
use std::path::Path;

use millstream_tests::doris::JournalEntry;
use millstream_tests::rig::Rig;

use crate::operations::standby::store::Store;

/// The regular files below a directory: relative path and content.
fn files(directory: &Path) -> Vec<(String, Vec<u8>)> {
    let mut found = Vec::new();
    for entry in fs::read_dir(directory).unwrap().map(Result::unwrap) {
        let (name, path) = (entry.file_name().into_string().unwrap(), entry.path());
        if path.is_dir() {
            found.extend(files(&path).into_iter().map(|(inner, bytes)| (format!("{name}/{inner}"), bytes)));
        } else if path.is_file() {
            found.push((name, fs::read(path).unwrap()));
        }
    }
    found
}

/// Without a `store`, the state is in the state directory.
pub(super) fn save(fixture: &Path, rig: &Rig, store: Option<&Store>) {
    if fixture.exists() {
        fs::remove_dir_all(fixture).unwrap();
    }
    let state = if let Some(store) = store {
        let objects = store.inside().objects.clone();
        objects.into_iter().map(|(path, (_, bytes))| (path.replacen("/states/", "", 1), bytes)).collect()
    } else {
        files(&rig.home.path().join("state"))
    };
    for (name, bytes) in state {
        let path = fixture.join(format!("state/{name}.zst"));
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, zstd::encode_all(bytes.as_slice(), 19).unwrap()).unwrap();
    }
    let lines = rig.sim().journal().into_iter().map(|entry| serde_json::to_string(&entry).unwrap() + "\n");
    fs::write(fixture.join("doris.jsonl"), lines.collect::<String>()).unwrap();
}

pub(super) fn restore(fixture: &Path, rig: &Rig, store: Option<&Store>) {
    let journal = fs::read_to_string(fixture.join("doris.jsonl")).unwrap();
    let journal: Vec<JournalEntry> = journal.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    rig.sim().replay(&journal).unwrap();
    for (name, packed) in files(&fixture.join("state")) {
        let (name, mut bytes) = (name.strip_suffix(".zst").unwrap(), Vec::new());
        zstd::Decoder::new(packed.as_slice()).unwrap().take(16 << 20).read_to_end(&mut bytes).unwrap();
        if let Some(store) = store {
            store.inside().put(format!("/states/{name}"), bytes);
            continue;
        }
        let path = rig.home.path().join("state").join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, bytes).unwrap();
    }
}

/// Whether the state file contains this key.
pub(super) fn has_key(rig: &Rig, key: &str) -> bool {
    let bytes = fs::read(rig.home.path().join("state/millstream.redb")).unwrap();
    memchr::memmem::find(&bytes, key.as_bytes()).is_some()
}
