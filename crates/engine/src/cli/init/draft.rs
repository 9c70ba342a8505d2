//! The text of the configuration that `init` writes.

use core::fmt;
use std::path::Path;

use super::password::{self, Passwords};
use crate::config::InitUrls;
use crate::text::one_line;

/// A string in TOML, on one line, in which no variable is expanded.
pub(super) fn string(text: &str) -> String {
    // JSON's escapes are valid in TOML, which also forbids DEL.
    serde_json::Value::from(text.replace("${", "$${")).to_string().replace('\x7f', "\\u007f")
}

pub(super) fn list<'t>(texts: impl IntoIterator<Item = &'t String>) -> String {
    format!("[{}]", texts.into_iter().map(|text| string(text)).collect::<Vec<_>>().join(", "))
}

pub(super) fn comment(text: &str) -> String {
    format!("# {}", one_line(text))
}

pub(super) struct Draft {
    pub(super) urls: InitUrls,
    state_dir: String,
    /// Random, because the default follows from the name, which is the same for each `init` of one database.
    server_id: u32,
    /// Further lines of `[source]` and `[sink]`.
    source: Vec<String>,
    pub(super) sink: Vec<String>,
    /// Tables that cannot be replicated, each with the reason.
    excluded: Vec<(String, String)>,
    /// Suggested routes. They come before the one for all other tables.
    pub(super) routes: Option<String>,
    /// Sections for single tables.
    pub(super) sections: Vec<String>,
    /// How many tables are replicated.
    pub(super) tables: usize,
    /// What the user should know without reading the file.
    pub(super) notes: Vec<String>,
}

impl Draft {
    pub(super) fn new(urls: InitUrls, path: &Path, passwords: &Passwords, allow_public_key_retrieval: bool) -> Self {
        let password = |name| Vec::from_iter(passwords.variable(name).map(|_| format!("password = \"${{{name}}}\"")));
        let (mut source, sink) = (password(password::SOURCE), password(password::DORIS));
        source.extend(allow_public_key_retrieval.then(|| "allow_public_key_retrieval = true".to_owned()));
        // Two files in one directory are two pipelines.
        let stem = path.file_stem().map(|stem| stem.to_string_lossy()).filter(|stem| stem != "millstream");
        let state_dir = path.with_file_name(stem.map_or_else(|| "state".to_owned(), |stem| format!("{stem}-state")));
        let state_dir = std::path::absolute(&state_dir).unwrap_or(state_dir).to_string_lossy().into_owned();
        Self {
            urls,
            state_dir,
            server_id: fastrand::u32(1 << 30..1 << 31),
            source,
            sink,
            excluded: Vec::new(),
            routes: None,
            sections: Vec::new(),
            tables: 0,
            notes: Vec::new(),
        }
    }

    pub(super) fn pattern(&self, table: &str) -> String {
        format!("{}.{table}", self.urls.database)
    }

    pub(super) fn exclude(&mut self, table: &str, why: &str) {
        self.notes.push(format!("{} is excluded: {why}", self.pattern(table)));
        self.excluded.push((format!("!{}", self.pattern(table)), why.to_owned()));
    }

    /// Adds a `[[table]]` section with one setting.
    pub(super) fn section(&mut self, table: &str, why: &str, setting: &str) {
        self.sections.push(format!("{}\n[[table]]\nmatch = {}\n{setting}", comment(why), string(&self.pattern(table))));
    }
}

impl fmt::Display for Draft {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let InitUrls { source_user, hosts, database, doris_user, fe, sql, target } = &self.urls;
        let name: String =
            database.chars().take(64).map(|c| if c.is_ascii_alphanumeric() || c == '-' { c } else { '_' }).collect();
        let hosts: Vec<String> = hosts.iter().map(ToString::to_string).collect();
        let all = string(&self.pattern("*"));
        writeln!(
            f,
            "# Written by `millstream init`. Run `millstream check` after you change it.\nname = {}",
            string(&name)
        )?;
        writeln!(
            f,
            "\n[source]\nurl = {}\nuser = {}",
            string(&format!("mysql://{}", hosts.join(","))),
            string(source_user)
        )?;
        self.source.iter().try_for_each(|line| writeln!(f, "{line}"))?;
        writeln!(f, "server_id = {}  # must differ between the pipelines and replicas of one server", self.server_id)?;
        if self.excluded.is_empty() {
            writeln!(f, "tables = [{all}]  # includes tables that are created later")?;
        } else {
            writeln!(f, "tables = [\n  {all},")?;
            self.excluded
                .iter()
                .try_for_each(|(pattern, why)| writeln!(f, "  {},  {}", string(pattern), comment(why)))?;
            writeln!(f, "]")?;
        }
        writeln!(f, "\n[snapshot]\nmax_threads_running = 32  # table reads wait while the source runs more threads")?;
        let (fe, sql) = (string(&fe.to_string()), string(&sql.to_string()));
        writeln!(f, "\n[sink]\ntype = \"doris\"\nfe = [{fe}]\nsql = {sql}\nuser = {}", string(doris_user))?;
        self.sink.iter().try_for_each(|line| writeln!(f, "{line}"))?;
        writeln!(
            f,
            "on_bad_value = \"null\"  # a value that Doris cannot store becomes NULL, and is listed in ms_errors"
        )?;
        writeln!(f, "# on_existing = \"replace\"  # take over Doris tables that another tool has filled")?;
        writeln!(f, "\n[schema]\ntruncate_markers = true  # a history gets a row with _ms_op = 't' at a TRUNCATE")?;
        writeln!(f, "\n[state]\ndir = {}  # checkpoints; keep this directory", string(&self.state_dir))?;
        self.routes.iter().try_for_each(|routes| writeln!(f, "\n{routes}"))?;
        if let Some(target) = target.as_ref().filter(|target| *target != database) {
            writeln!(f, "\n[[route]]\nmatch = {all}\nto = {}", string(&format!("{target}.{{table}}")))?;
        }
        self.sections.iter().try_for_each(|section| writeln!(f, "\n{section}"))
    }
}
