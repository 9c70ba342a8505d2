//! Generates a program that uses every public name, function, method, field, variant and trait of our crates, with its
//! types. A breaking change then causes a compile error in that program.
//!
//! ```sh
//! millstream-api generate TO FILE.json…    # the programs of one release, from rustdoc's JSON for each crate
//! millstream-api merge TO FOLDER…          # their union; each FOLDER is named after its commit, oldest first
//! ```

mod names;
mod program;
mod types;
mod union;

use std::collections::BTreeMap;
use std::error::Error;
use std::path::Path;

use serde_json::Value;

/// The format of rustdoc's JSON that this reads.
const FORMAT: u64 = 57;

/// A crate's rustdoc JSON.
pub(crate) struct Crate {
    pub(crate) name: String,
    /// Items by ID.
    pub(crate) index: Value,
    /// The definition path of each item ID, in this crate or another.
    pub(crate) paths: Value,
    /// All public paths of each item ID, shortest first.
    pub(crate) public: BTreeMap<u64, Vec<Vec<String>>>,
}

fn read(file: &str) -> Result<Crate, Box<dyn Error>> {
    let mut json: Value = serde_json::from_slice(&std::fs::read(file)?)?;
    if json["format_version"] != FORMAT {
        return Err(format!("{file}: format {} where {FORMAT} was expected", json["format_version"]).into());
    }
    let root = json["root"].as_u64().ok_or("no root")?;
    let (index, paths) = (json["index"].take(), json["paths"].take());
    let name = index[root.to_string()]["name"].as_str().ok_or("no name")?.to_owned();
    let public = names::public(&index, root, &name);
    Ok(Crate { name, index, paths, public })
}

fn generate(to: &Path, files: &[String]) -> Result<(), Box<dyn Error>> {
    let crates = files.iter().map(|file| read(file)).collect::<Result<Vec<_>, _>>()?;
    for one in &crates {
        let file = to.join(format!("{}.rs", one.name.trim_start_matches("millstream_")));
        std::fs::write(&file, program::write(one, &crates))?;
    }
    Ok(())
}

fn merge(to: &Path, folders: &[String]) -> Result<(), Box<dyn Error>> {
    let mut crates: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for folder in folders {
        let commit = Path::new(folder).file_name().ok_or("a folder must be named after its commit")?.to_string_lossy();
        for file in std::fs::read_dir(folder)? {
            let file = file?;
            let program = std::fs::read_to_string(file.path())?;
            crates.entry(file.file_name()).or_default().push((commit.to_string(), program));
        }
    }
    for (file, releases) in crates {
        std::fs::write(to.join(file), union::merge(&releases))?;
    }
    Ok(())
}

fn main() -> Result<(), Box<dyn Error>> {
    match Vec::from_iter(std::env::args().skip(1)).as_slice() {
        [command, to, files @ ..] if command == "generate" => generate(Path::new(to), files),
        [command, to, folders @ ..] if command == "merge" => merge(Path::new(to), folders),
        _ => Err("usage: millstream-api generate TO FILE.json… | merge TO FOLDER…".into()),
    }
}
