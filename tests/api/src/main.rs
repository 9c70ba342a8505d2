//! Generates a program that uses every public name, function, method, field, variant and trait of our crates, with its
//! types. A breaking change then causes a compile error in that program.
//!
//! ```sh
//! millstream-api TO FILE.json…    # FILE.json: what rustdoc says of a crate; `.ci/api` makes them
//! ```

mod names;
mod program;
mod types;

use std::collections::BTreeMap;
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

fn read(file: &str) -> Result<Crate, Box<dyn std::error::Error>> {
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

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut args = std::env::args().skip(1);
    let to = args.next().ok_or("usage: millstream-api TO FILE.json…")?;
    let crates = args.map(|file| read(&file)).collect::<Result<Vec<_>, _>>()?;
    for one in &crates {
        let file = Path::new(&to).join(format!("{}.rs", one.name.trim_start_matches("millstream_")));
        std::fs::write(&file, program::write(one, &crates))?;
    }
    Ok(())
}
