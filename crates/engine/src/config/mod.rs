//! Loads the configuration file. `file` reads the values as written, and [`Config`] is the validated result with all
//! defaults applied. All problems in a file are reported at once, each with its key and the allowed values.

mod address;
mod capture;
mod connect;
mod error;
mod expand;
pub(crate) mod fallback;
mod file;
mod foreign;
pub(crate) mod helper_names;
mod http;
mod layout;
mod locator;
mod login;
mod mirror;
mod misplaced;
mod name_case;
pub(crate) mod naming;
pub(crate) mod on_existing;
mod pacing;
mod password;
mod password_source;
mod pattern;
mod position;
mod protection;
mod regex;
pub(crate) mod remote;
mod resolve;
pub(crate) mod rfc3339;
mod route;
mod schema;
mod section;
pub(crate) mod selection;
pub(crate) mod shadows;
mod shape;
mod shaping;
mod sink;
mod sink_only;
mod snapshot;
mod source;
mod source_url;
pub(crate) mod state_dir;
mod syntax;
mod table;
mod table_regex;
mod template;
#[cfg(feature = "mutants")]
pub(crate) mod testing;
#[cfg(test)]
mod tests;
pub(crate) mod text_file;
pub(crate) mod throttle;
mod units;
mod values;
pub(crate) mod verification;
mod writers;

use core::time::Duration;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use millstream_doris_sink::Mode;
use millstream_doris_sink::internal::Zone;
use millstream_wire::Dialer;

use crate::name::QualifiedName;
pub(crate) use millstream_wire::SslMode;
pub(crate) use millstream_wire::internal::HostPort;

pub(crate) use address::{HttpEndpoint, host_list};
pub(crate) use capture::{CaptureRules, Keyless};
pub use error::ConfigError;
pub(crate) use layout::Partition;
pub(crate) use locator::Locator;
pub(crate) use name_case::NameCase;
pub(crate) use password::Password;
pub(crate) use pattern::{Pattern, TablePatterns};
pub use position::Until;
pub(crate) use position::{Start, start_time};
pub(crate) use protection::{Origins, Protection};
pub(crate) use resolve::REMOTE_LABELS;
pub(crate) use route::{Route, Routes, Target};
pub(crate) use schema::{Changes, Drops, Reloads, Reread, SchemaPolicy};
pub(crate) use shape::{Rule, ShapeSection};
pub(crate) use shaping::Shaping;
pub(crate) use sink::{Delivery, Doris, Flush, Jsonl, LoadFormat, OnInvalidDate, OnPoison, Sink};
pub(crate) use snapshot::{Backfill, Snapshot, SnapshotMode};
pub(crate) use source::{Address, OnPurged, Source};
pub(crate) use source_url::SourceUrl;
pub(crate) use table::{TableRule, TableRules, column_names, is_key};
pub(crate) use template::Template;
pub(crate) use values::{OtherZone, TIMESTAMP_KEYS, TableValues, Types, ValueSettings, WIDE_DECIMAL};
pub(crate) use writers::Writers;

/// The upper limit of `threads`.
pub(crate) const MAX_THREADS: usize = 256;

/// A validated configuration, with all defaults applied. It is created from TOML, by [`load`](Self::load) or
/// [`parse`](Self::parse).
#[derive(Clone, Debug)]
pub struct Config {
    /// The path of the configuration file.
    pub(crate) file: PathBuf,
    /// The pipeline's name.
    pub(crate) name: String,
    /// The memory budget in bytes for network packets, held changes, buffers and loads that are kept for a retry.
    pub(crate) memory: u64,
    /// The setting `threads`. `millstream run` fills in its default.
    pub(crate) threads: Option<usize>,
    /// The maximum time from a stop signal to the end of the run.
    pub(crate) shutdown_timeout: Duration,
    /// How long a run with `--until`, or a snapshot-only run, waits at startup for an unreachable server.
    pub(crate) connect_timeout: Duration,
    /// Whether messages may include row values and keys.
    pub(crate) log_values: bool,

    /// The MySQL server.
    pub(crate) source: Source,
    /// How existing rows are read.
    pub(crate) snapshot: Snapshot,
    /// Where changes are written.
    pub(crate) sink: Sink,
    /// The mapping from source tables to targets.
    pub(crate) routes: Routes,
    /// The per-table settings (`[[table]]`).
    pub(crate) table_rules: TableRules,
    /// The state directory: `state.dir`, or a private subdirectory of it if `state.dir` is shared with other users.
    pub(crate) state_dir: PathBuf,
    /// `state.url` and its related keys.
    remote_state: Option<remote::RemoteState>,
    pub(crate) http: http::Http,
    /// `None` without background verification.
    pub(crate) verify: Option<verification::Schedule>,

    // These settings combine keys of `[sink]`, `[[table]]` and `[[route]]`.
    values: ValueSettings,
    shapes: shape::ShapeRules,
    layouts: layout::Layouts,
    /// The stored form of the settings that determine what targets contain.
    shaping: Shaping,

    /// With `run --verify`, the ID of the verification pass that ends the run.
    pub(crate) final_verification: Option<u64>,
    /// With `check --against`: the file that stands in for the state.
    pub(crate) described_state: Option<PathBuf>,
    /// Warnings about settings that are valid but probably unintended, one sentence each.
    pub(crate) warnings: Vec<String>,
}

impl Config {
    /// Reads and validates `file`. Variables come from the process environment.
    ///
    /// # Errors
    /// The file cannot be read or is invalid. The error lists every problem found.
    pub fn load(file: &Path) -> Result<Self, ConfigError> {
        let text = text_file::read(file, text_file::CONFIG_LIMIT).map_err(|e| ConfigError::unreadable(file, e))?;
        Self::parse(file, &text, &|name| std::env::var(name).ok())
    }

    /// Parses and validates the text of a configuration. `env` looks up variables.
    ///
    /// # Errors
    /// The text is invalid. The error lists every problem found.
    pub fn parse(path: &Path, text: &str, env: &dyn Fn(&str) -> Option<String>) -> Result<Self, ConfigError> {
        let table = syntax::parse(path, text)?;
        let mut reading = section::Reading { env, problems: error::Problems::default() };
        let mut typed = file::read(&mut reading, table.clone());
        typed.layouts.written = layout::as_written(&table);

        let shaping = Shaping::of(&table, &typed, &reading);
        let warnings = Vec::from_iter(login::exposed(path, &table));
        resolve::resolve(path, typed, shaping, warnings, reading.problems)
    }

    /// Sets how connections to the source are opened, for example through a tunnel.
    pub fn set_source_dialer(&mut self, dialer: Dialer) {
        self.source.dialer = dialer;
    }

    /// Sets how connections to Doris are opened. It has no effect on the JSON Lines sink.
    pub fn set_doris_dialer(&mut self, dialer: Dialer) {
        if let Sink::Doris(doris) = &mut self.sink {
            doris.dialer = dialer;
        }
    }

    /// `state.url`.
    pub(crate) const fn remote_state(&self) -> Option<&remote::RemoteState> {
        self.remote_state.as_ref()
    }

    /// Whether the format is chosen for each load, depending on its rows (`sink.format = "auto"`).
    pub(crate) fn chooses_format(&self) -> bool {
        self.sink.doris().is_some_and(|doris| doris.format == Some(LoadFormat::Auto))
    }

    /// Applies the pipeline's default, `auto` or `json`, if the file does not set `sink.format`.
    pub(crate) fn with_default_format(mut self, auto: bool) -> Self {
        if let Sink::Doris(doris) = &mut self.sink {
            doris.format.get_or_insert(if auto { LoadFormat::Auto } else { LoadFormat::Json });
        }
        self
    }

    /// The settings that change how values are stored.
    pub(crate) const fn values(&self) -> &ValueSettings {
        &self.values
    }

    /// Applies the pipeline's default if the file does not set `sink.on_invalid_date`. With `null`, zero dates become
    /// NULL.
    pub(crate) fn with_default_for_zero_dates(mut self, null: bool) -> Self {
        self.values.zero_dates.get_or_insert(null);
        self
    }

    /// Applies the pipeline's time zone if the file does not set `sink.time_zone`.
    pub(crate) fn with_default_zone(mut self, zone: Option<Zone>) -> Self {
        if self.sink.doris().is_some() && !self.values.has_zone_key {
            self.shaping.set_zone(zone.as_ref());
            self.values.zone = zone;
        }
        self
    }

    /// Sets [`ValueSettings::other_zone`].
    pub(crate) fn with_other_zone(mut self, zone: Option<OtherZone>) -> Self {
        self.values.other_zone = zone;
        self
    }

    /// Sets [`ValueSettings::old_forms`].
    pub(crate) fn with_old_forms(mut self, names: BTreeSet<String>) -> Self {
        self.values.old_forms = names;
        self
    }

    /// Makes `keep` the default of `schema.reloads`.
    pub(crate) fn keep_reloads_by_default(&mut self) {
        self.table_rules.schema.all.reloads.get_or_insert(Reloads::Keep);
    }

    /// The delivery guarantee of the pipeline: `exactly-once` or `at-least-once`.
    ///
    /// It is `at-least-once` with `sink.delivery = "at-least-once"`, for a snapshot with `snapshot.backfill = "skip"`,
    /// and for JSON Lines on standard output, where events after the last checkpoint are written again after a crash.
    pub(crate) fn guarantee(&self) -> &'static str {
        let repeats = match &self.sink {
            Sink::Doris(doris) => doris.delivery == Delivery::AtLeastOnce,
            Sink::Jsonl(jsonl) => jsonl.path.is_none(),
        };
        if repeats || self.skips_backfill() { "at-least-once" } else { "exactly-once" }
    }

    /// Whether chunks are emitted without waiting for the stream to reach their high watermark.
    pub(crate) fn skips_backfill(&self) -> bool {
        self.snapshot.backfill == Backfill::Skip && self.snapshot.mode != SnapshotMode::Never
    }

    /// Whether the table can be captured without a unique key. Append-only outputs need none, as they never look up a
    /// row.
    pub(crate) fn may_lack_key(&self, database: &str, table: &str, case: NameCase) -> bool {
        let kept = match &self.sink {
            Sink::Jsonl(_) => true,
            Sink::Doris(_) => {
                self.appends_keyless(database, table, case)
                    || self.routes.targets(database, table, case).iter().all(|target| !target.mode.has_unique_key())
            }
        };
        kept && self.table_rules.key(database, table, case).is_none()
    }

    /// The privileges that the Doris user needs on a database with targets.
    pub(crate) fn doris_privileges(&self, database: &str) -> &'static [millstream_doris_sink::internal::Right] {
        use millstream_doris_sink::internal::Right::{Alter, Create, Drop, Load, Select};
        // Staging tables are dropped, and so are the tables that the previous process left after a takeover.
        let drops =
            self.remote_state().is_some() || matches!(&self.sink, Sink::Doris(doris) if doris.is_atomic(database));
        if drops { &[Select, Load, Create, Alter, Drop] } else { &[Select, Load, Create, Alter] }
    }

    /// Whether a snapshot of this table has all its rows, and the file does not decline snapshots.
    pub(crate) fn snapshots_all_rows(&self, name: &QualifiedName, case: NameCase) -> bool {
        self.snapshot.mode != SnapshotMode::Never
            && self.table_rules.filter(&name.database, &name.table, case).is_none()
    }

    /// See [`TableRules::appends_keyless`].
    pub(crate) fn appends_keyless(&self, database: &str, table: &str, case: NameCase) -> bool {
        self.table_rules.appends_keyless(database, table, case)
    }

    /// Whether `sink.keyless` skips this table if it has no key.
    pub(crate) fn skips_keyless(&self, database: &str, table: &str, case: NameCase) -> bool {
        self.table_rules.capture().keyless == Keyless::Skip && !self.may_lack_key(database, table, case)
    }

    /// The targets of a table, with the names of their routes. If it has no key, `sink.keyless` turns those that are no
    /// mirrors into append targets.
    pub(crate) fn targets(&self, schema: &millstream_binlog::TableSchema, case: NameCase) -> Vec<Target> {
        let mut targets = self.routes.targets(&schema.database, &schema.table, case);
        if schema.key.is_empty() && self.appends_keyless(&schema.database, &schema.table, case) {
            for target in &mut targets {
                if !self.has_mirrors() || self.mirror_obstacle(schema, &target.name, case).is_some() {
                    target.mode = Mode::Append;
                }
            }
        }
        targets
    }

    /// The merged targets of a table, each with the table's shard name there.
    pub(crate) fn shards_of(&self, source: &QualifiedName, case: NameCase) -> Vec<(QualifiedName, String)> {
        if !self.routes.has_shards() {
            return Vec::new();
        }
        let named = |Target { name, .. }| {
            let shard = self.routes.shard_of(source, &name, case)?;
            Some((name, shard))
        };
        self.routes.targets(&source.database, &source.table, case).into_iter().filter_map(named).collect()
    }
}
