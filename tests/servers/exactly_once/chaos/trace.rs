//! The record of one run: what happened when, and how often. Its files are kept if the run fails.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::fs;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::SystemTime;

use super::advice::Advice;
use super::table::Table;

pub(super) const UPSERT_INTERVENTIONS: &str = "interventions for upsert targets";
pub(super) const BULK_LOADS: &str = "switches to bulk loads";
pub(super) const EARLY_FLUSHES: &str = "starts with early flushes";
pub(super) const MIRROR_LOADS: &str = "requests to load a mirror";
pub(super) const SWITCHOVERS: &str = "switchovers";

/// Log messages that show which features a run has reached, and their names in the summary.
const COUNTED: [(&str, &str); 3] = [
    ("switching to bulk loads", BULK_LOADS),
    ("sooner while there are few loads", EARLY_FLUSHES),
    ("resuming a quarantined target from the binlog", "resumes from the binlog"),
];

pub(super) struct Trace {
    dir: PathBuf,
    /// The source tables that have neither an upsert target nor a mirror.
    only_histories: BTreeSet<String>,
    counts: Mutex<BTreeMap<&'static str, u64>>,
    /// How often a person had to act, by reason.
    interventions: Mutex<BTreeMap<String, u64>>,
}

impl Trace {
    pub(super) fn new(seed: u64, tables: &[Table]) -> Self {
        let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("chaos-{seed}-{}", std::process::id()));
        fs::create_dir_all(&dir).unwrap();

        let only_histories = tables.iter().filter(|table| table.targets.iter().all(|target| target.is_history));
        let only_histories = only_histories.map(ToString::to_string).collect();
        Self { dir, only_histories, counts: Mutex::default(), interventions: Mutex::default() }
    }

    /// Adds a line to `trace.log`, with the time of day as the engine's log has it.
    pub(super) fn note(&self, text: impl Display) {
        let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap();
        let (hour, minute, second) = (now.as_secs() / 3600 % 24, now.as_secs() / 60 % 60, now.as_secs() % 60);
        self.append("trace.log", &format!("{hour:02}:{minute:02}:{second:02}.{:03} {text}\n", now.subsec_millis()));
    }

    /// Keeps the log of a process.
    pub(super) fn log(&self, file: &str, log: &str) {
        self.append(file, log);
        COUNTED.iter().for_each(|(message, what)| self.count(what, log.matches(message).count()));
    }

    fn append(&self, file: &str, text: &str) {
        let mut file = fs::File::options().create(true).append(true).open(self.dir.join(file)).unwrap();
        file.write_all(text.as_bytes()).unwrap();
    }

    pub(super) fn count(&self, what: &'static str, n: usize) {
        *self.counts.lock().unwrap().entry(what).or_default() += n as u64;
    }

    pub(super) fn counted(&self, what: &str) -> u64 {
        self.counts.lock().unwrap().get(what).copied().unwrap_or(0)
    }

    pub(super) fn intervention(&self, advice: &Advice) {
        self.note(format!("PERSON {} {}: {}", advice.table, advice.target, advice.text));
        let is_history = needs_every_change(advice, &self.only_histories);
        self.count(UPSERT_INTERVENTIONS, usize::from(!is_history));
        let reason = format!("{}: {}", if is_history { "history" } else { "upsert" }, advice.cause());
        *self.interventions.lock().unwrap().entry(reason).or_default() += 1;
    }

    pub(super) fn summary(&self) -> String {
        let counts: Vec<_> = self.counts.lock().unwrap().iter().map(|(what, n)| format!("{n} {what}")).collect();
        let interventions = self.interventions.lock().unwrap();
        let reasons: Vec<_> = interventions.iter().map(|(reason, n)| format!("\n  {n} x {reason}")).collect();
        let total: u64 = interventions.values().sum();
        format!("{}\n  a person was needed {total} time(s){}", counts.join(", "), reasons.concat())
    }

    /// The end of each log file, and the location of the complete files.
    pub(super) fn excerpt(&self) -> String {
        let mut text = format!("the complete logs are in {}", self.dir.display());
        for path in fs::read_dir(&self.dir).unwrap().map(|entry| entry.unwrap().path()) {
            let file = fs::read_to_string(&path).unwrap();
            let lines: Vec<String> = file.lines().map(|line| line.chars().take(300).collect()).collect();
            text += &format!("\n--- {}\n{}", path.display(), lines[lines.len().saturating_sub(60)..].join("\n"));
        }
        text
    }

    pub(super) fn discard(self) {
        if std::env::var_os("MILLSTREAM_KEEP").is_none() {
            fs::remove_dir_all(self.dir).unwrap();
        }
    }
}

/// Whether the advice concerns only targets that no snapshot can repair, so that a person has to decide.
fn needs_every_change(advice: &Advice, only_histories: &BTreeSet<String>) -> bool {
    if advice.target.is_empty() {
        return advice.is_for_history() || only_histories.contains(&advice.table);
    }

    // Like a history, `keep_deleted` needs every delete. `init` does not set it.
    let lacks_deletes = advice.target.ends_with("_kept") && advice.text.contains("lacks the single changes");
    advice.target.starts_with("log_") || lacks_deletes
}

#[test(quick)]
fn an_intervention_for_a_mirror_counts_like_one_for_an_upsert_target() {
    let only_histories = BTreeSet::from(["s.logged".to_owned()]);
    for (table, target, text, is_exempt) in [
        ("s.keyless", "up_s.keyless", "a delete found no row", false),
        ("s.keyless", "log_s.keyless", "a load was rejected", true),
        ("s.keyless", "", "the table is refused", false),
        ("s.keyless", "", "the history of s.keyless has wrong rows", true),
        ("s.logged", "", "the table is refused", true),
        ("s.slow", "up_s.slow_kept", "it lacks the single changes", true),
        ("s.slow", "up_s.slow_kept", "a load was rejected", false),
    ] {
        let advice = Advice { table: table.to_owned(), target: target.to_owned(), text: text.to_owned() };
        assert_eq!(needs_every_change(&advice, &only_histories), is_exempt, "{table} {target}: {text}");
    }
}
