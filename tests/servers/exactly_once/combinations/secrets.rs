//! Searches everything outside the source for masked values.

use std::fs;
use std::path::{Path, PathBuf};

use super::Stop;
use super::cell::DORIS_DATABASE;
use super::run::Run;
use super::table::SECRET;

fn file_with_secret(path: &Path) -> Option<PathBuf> {
    match fs::read_dir(path) {
        Ok(entries) => entries.flatten().find_map(|entry| file_with_secret(&entry.path())),
        Err(_) if path.is_file() => {
            String::from_utf8_lossy(&fs::read(path).ok()?).contains(SECRET).then(|| path.to_owned())
        }
        Err(_) => None,
    }
}

impl Run<'_> {
    pub(super) fn search_secrets(&mut self) -> Result<(), Stop> {
        let doris = self.rig.sim();
        // Ignore query errors, because a rebuild's temporary table may disappear after it was listed.
        let rows = |table: &String| doris.sql(&format!("SELECT * FROM {DORIS_DATABASE}.{table}")).unwrap_or_default();
        let has_secret = |table: &String| rows(table).iter().flatten().flatten().any(|value| value.contains(SECRET));
        for table in doris.tables(DORIS_DATABASE).into_iter().filter(has_secret) {
            let leak = format!("{table} has a masked value in clear text");
            self.cells.iter_mut().find(|cell| table.contains(&cell.prefix)).ok_or_else(|| leak.clone())?.fail(leak);
        }
        let (directory, record) = self.pipeline.outputs();
        let file = file_with_secret(directory).map(|file| file.display().to_string());
        let line = record.lines().find(|line| line.contains(SECRET) && !line.starts_with("INSERT INTO"));
        file.as_deref().or(line).map_or(Ok(()), |place| Err(format!("a masked value is in clear text in: {place}")))
    }
}

#[test]
fn a_planted_secret_is_found() {
    let home = millstream_tests::engine::Home::new().unwrap();
    let file = home.path().join("state/rows");
    fs::create_dir_all(file.parent().unwrap()).unwrap();
    assert_eq!(file_with_secret(home.path()), None);
    fs::write(&file, [b"\xff", SECRET.as_bytes()].concat()).unwrap();
    assert_eq!(file_with_secret(home.path()), Some(file));
}
