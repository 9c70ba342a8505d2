//! The settings that a seed chooses, and the configuration file that follows from them.

use std::collections::BTreeMap;
use std::fmt::{self, Write as _};

use fastrand::Rng;
use millstream_tests::doris::{DorisTarget, Profile};
use millstream_tests::server::{Flavor, ServerOptions};

use super::pairs;
use super::passwords::{Passwords, source_url};
use super::schema_changes::ASIDE;
use super::table::{DATABASE, KEEP_DELETED, SHAPE, Table};

/// Each setting with its values. A value that is listed twice is twice as likely.
pub(super) const CHOICES: &[(&str, &[&str])] = &[
    ("source", &["mysql-9.6", "mariadb-10.11"]),
    // `mixed`: FULL, but some sessions use MINIMAL. Doris 4.0 gets partial row images as flexible updates.
    ("image", &["FULL", "FULL", "FULL", "mixed", "MINIMAL"]),
    ("compress", &["OFF", "OFF", "ON"]),
    ("doris", &["4.0", "4.0", "3.0", "2.1"]),
    // `s3`: the state is in an object store, and a second process is the standby.
    ("state", &["file", "file", "s3"]),
    ("delivery", &["exactly-once", "exactly-once", "label"]),
    ("format", &["auto", "auto", "json"]),
    ("drops", &["move", "keep", "follow"]),
    ("memory", &["16MiB", "128MiB"]),
    ("interval", &["200ms", "500ms", "1s", "auto"]),
    ("load", &["64MiB", "64KiB"]),
    ("chunk", &["15", "50"]),
    // Also the rate of background verification, whose scans then last through several changes.
    ("rate", &["100", "400", "0"]),
    // The time zone of the source, and the value of `sink.time_zone`.
    ("zone", &["+00:00", "+08:00", "-03:30"]),
    ("compression", &["none", "lz4", "gzip"]),
    ("threads", &["1", "2", "8"]),
    // Bulk loads start after an eighth of this size.
    ("bulk", &["0", "64KiB", "64KiB"]),
    // `null`: `sink.on_bad_value` is set from the beginning. `resync`: each quarantine is ended by a resync. `setting`:
    // each quarantine is ended by setting `sink.on_bad_value`.
    ("bad_values", &["resync", "null", "setting"]),
    ("retry", &["1s", "1s", "1s", "0s"]),
    ("max_delay", &["1s", "60s"]),
    ("password", &["file", "command"]),
    // The test purges binlogs only if this setting is `rebuild`.
    ("on_purged", &["stop", "stop", "rebuild"]),
    // A named run or `CHAOS_SET` can choose `init` instead.
    ("config", &["random"]),
    // The engine also parks tables at random points, with this seed. It then discards their rows half of the time.
    ("parking", &["1", "2", "3", "off"]),
    ("concurrency", &["default", "default", "2", "3", "16"]),
    // `listed`: `sink.be` is set.
    ("be", &["redirected", "redirected", "listed"]),
    // `yes` replaces `doris` and `delivery`.
    ("decoupled", &["no", "no", "no", "yes"]),
    ("keyless", &["mirror", "mirror", "append"]),
    // The period of background verification.
    ("verify", &["2s", "2s", "off"]),
    // `yes`: `source.url` lists a second server, and each round has a switchover.
    ("switchovers", &["no", "no", "yes"]),
];

/// The settings for `config=init`. Only `retry` and `verify` differ from the defaults, so that a run does not
/// wait for minutes or days.
const INIT: [(&str, &str); 7] = [
    ("verify", "2s"),
    ("keyless", "mirror"),
    ("state", "file"),
    ("bad_values", "null"),
    ("password", "file"),
    ("on_purged", "stop"),
    ("retry", "1s"),
];
/// The keys that `init` leaves at their defaults.
const INIT_OMITS: &str = "memory threads on_purged workers chunk_rows rows_per_second throttle_query drops on_invalid_date \
    retry_max_delay delivery format compression flush reloads on_bad_value keyless time_zone";

pub(super) struct Settings(BTreeMap<&'static str, String>);

impl Settings {
    /// Draws all settings, and replaces those that `named` or `CHAOS_SET` lists.
    pub(super) fn choose(rng: &mut Rng, named: &str) -> Self {
        let chosen = CHOICES.iter().map(|(name, values)| (*name, values[rng.usize(..values.len())].to_owned()));
        let mut settings = Self(chosen.collect());
        let requested = std::env::var("CHAOS_SET").unwrap_or_default();
        for (name, value) in pairs(named).chain(pairs(&requested)) {
            *settings.0.get_mut(name).unwrap_or_else(|| panic!("there is no setting {name}")) = value.to_owned();
        }
        if settings.get("image") != "FULL" {
            // With partial row images, a transaction must fit into one load.
            settings.0.insert("load", "64MiB".to_owned());
        }
        if settings.is_init() {
            settings.0.extend(INIT.map(|(name, value)| (name, value.to_owned())));
        }
        if settings.has_standby() {
            // The standby needs the binlogs of a whole round.
            settings.0.insert("on_purged", "stop".to_owned());
        }
        if settings.is_decoupled() {
            settings.0.extend([("doris", "cloud".to_owned()), ("delivery", "label".to_owned())]);
        }
        settings
    }

    pub(super) fn is_decoupled(&self) -> bool {
        self.get("decoupled") == "yes"
    }

    pub(super) fn has_standby(&self) -> bool {
        self.get("switchovers") == "yes"
    }

    pub(super) fn is_init(&self) -> bool {
        self.get("config") == "init"
    }

    pub(super) fn get(&self, name: &str) -> &str {
        &self.0[name]
    }

    pub(super) fn verification_period(&self) -> Option<&str> {
        Some(self.get("verify")).filter(|period| *period != "off")
    }

    pub(super) fn reloads(&self) -> &'static str {
        // With `drops = "follow"`, the old rows of an upsert target are removed anyway.
        if self.is_init() || self.get("drops") != "follow" { "replace" } else { "keep" }
    }

    pub(super) fn server(&self) -> ServerOptions {
        let flavor =
            Flavor::ALL.into_iter().find(|flavor| flavor.name() == self.get("source")).expect("a known source");
        let image = if self.get("image") == "MINIMAL" { "MINIMAL" } else { "FULL" };
        let options = ServerOptions::new().flavor(flavor).full_row_metadata(false);
        let options = options.flag(format!("--binlog-row-image={image}")).flag("--max-allowed-packet=64M");
        // With this flag, MySQL 9.6 and later omit cascades from the binlog, as the other servers do.
        let options =
            if flavor.is_mysql_since((9, 6)) { options.flag("--innodb-native-foreign-keys=ON") } else { options };
        let options = options.flag(format!("--default-time-zone={}", self.get("zone")));
        let options = if flavor.is_mariadb() { options.flag("--log-slave-updates") } else { options };
        match self.get("compress") {
            "OFF" => options,
            _ if flavor.is_mariadb() => options.flag("--log-bin-compress=ON"),
            _ => options.flag("--loose-binlog-transaction-compression=ON"),
        }
    }

    pub(super) fn doris(&self) -> Profile {
        Profile::parse(self.get("doris")).unwrap()
    }

    pub(super) fn config(
        &self,
        source_ports: &[u16],
        passwords: &Passwords,
        doris: &DorisTarget,
        store_port: Option<u16>,
        tables: &[Table],
    ) -> String {
        let [memory, chunk, rate, drops, delivery, format, interval, load] =
            ["memory", "chunk", "rate", "drops", "delivery", "format", "interval", "load"].map(|name| self.get(name));
        let [zone, compression, threads, keyless] =
            ["zone", "compression", "threads", "keyless"].map(|name| self.get(name));
        let concurrency = self.get("concurrency").parse().map_or(String::new(), |n: u8| format!(", concurrency = {n}"));
        let [bulk, retry, max_delay, on_purged] =
            ["bulk", "retry", "max_delay", "on_purged"].map(|name| self.get(name));
        let reloads = self.reloads();
        let on_bad_value = if self.get("bad_values") == "null" { "null" } else { "fail" };
        let [source_password, sink_password] =
            [&passwords.source_file, &passwords.sink_file].map(|file| match self.get("password") {
                "file" => format!("password_file = {file:?}"),
                _ => format!("password_command = [\"cat\", {file:?}]"),
            });
        let source_url = source_url(source_ports.iter().copied());
        let DorisTarget { fe_url, sql_addr, user, .. } = doris;
        let mut config = format!(
            r#"name = "chaos"
memory = "{memory}"
threads = {threads}
shutdown_timeout = "5s"
log_values = true
[source]
url = "{source_url}"
{source_password}
on_purged = "{on_purged}"
tables = ["{DATABASE}.*"]
[snapshot]
workers = 2
chunk_rows = {chunk}
rows_per_second = {rate}
throttle_query = "SELECT NOW(3) < busy_until FROM {ASIDE}.throttle"
[schema]
drops = "{drops}"
reloads = "{reloads}"
[sink]
type = "doris"
fe = ["{fe_url}"]
sql = "{sql_addr}"
user = "{user}"
{sink_password}
on_bad_value = "{on_bad_value}"
freshness_database = "up_{DATABASE}"
on_invalid_date = "fail"
keyless = "{keyless}"
time_zone = "{zone}"
retry_quarantined = "{retry}"
retry_max_delay = "{max_delay}"
delivery = "{delivery}"
format = "{format}"
compression = "{compression}"
flush = {{ interval = "{interval}", bytes = "{load}", bulk_bytes = "{bulk}"{concurrency} }}
[state]
dir = "state"
"#
        );
        if self.is_init() {
            config = INIT_OMITS.split_whitespace().fold(config, |config, key| without_key(&config, key));
        }
        if self.is_decoupled() {
            config = without_key(&config, "delivery");
        }
        if let Some(sim) = doris.sim_or_skip("chaos").filter(|_| self.get("be") == "listed") {
            let backends = Vec::from_iter(sim.be_addrs().iter().map(|address| format!("http://{address}")));
            config = config.replace("[sink]\n", &format!("[sink]\nbe = {backends:?}\n"));
        }
        if let Some(port) = store_port {
            writeln!(config, "url = \"s3://states/chaos\"\nendpoint = \"http://127.0.0.1:{port}\"\nlease = \"3s\"")
                .unwrap();
        }
        let period = self.verification_period().unwrap_or("never");
        let verify = format!("[verify]\nevery = \"{period}\"\nrows_per_second = {rate}\n");
        config = config.replace("[state]\n", &format!("{verify}[state]\n"));
        config.push_str(&super::cascades::routes(self));
        config.push_str(&super::rotation::route());
        config.push_str(&super::erasure::routes(self));
        for table in tables {
            for target in &table.targets {
                let to = target.name.trim_end_matches("_ms_history");
                // `keyless` overrides the mode of these routes.
                let mode = if target.is_history && !target.is_stand_in { "append" } else { "upsert" };
                writeln!(config, "[[route]]\nmatch = \"{table}\"\nto = \"{to}\"\nmode = \"{mode}\"").unwrap();
                if let Some(shard) = target.shard {
                    writeln!(config, "shard = \"{shard}\"").unwrap();
                }
                if target.is_shaped {
                    config.push_str(SHAPE);
                } else if table.targets.iter().any(|other| other.is_shaped) {
                    config.push_str("columns.big0 = \"big0\"\n");
                }
                if target.keeps_deleted {
                    config.push_str(KEEP_DELETED);
                }
                if target.is_partitioned {
                    config.push_str(
                        "columns.month = \"coalesce(date(from_unixtime(ver MOD 3 * 2678400)), '1970-01-01')\"\n",
                    );
                    config.push_str("partition = { by = \"month\", every = \"month\" }\n");
                }
                if target.has_load_time() {
                    config.push_str("load_time = true\n");
                }
                if target.is_slow {
                    config.push_str("interval = \"3s\"\n");
                }
            }

            // All tables have similar columns, so one that is created again can look like a copy of a masked one.
            if !table.targets.iter().any(|target| target.is_shaped) {
                writeln!(config, "[[table]]\nmatch = \"{table}\"\ninherit = false").unwrap();
            }
        }
        config
    }
}

pub(super) fn without_key(config: &str, key: &str) -> String {
    config.split_inclusive('\n').filter(|line| !line.starts_with(&format!("{key} = "))).collect()
}

impl fmt::Display for Settings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let items: Vec<String> = self.0.iter().map(|(name, value)| format!("{name}={value}")).collect();
        f.write_str(&items.join(","))
    }
}
