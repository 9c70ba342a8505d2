//! The settings that a seed chooses, and the configuration file that follows from them.

use std::collections::BTreeMap;
use std::fmt::{self, Write as _};

use fastrand::Rng;
use millstream_tests::doris::{DorisTarget, Profile};
use millstream_tests::server::{Flavor, ServerOptions};

use super::list;
use super::table::{DATABASE, KEEP_DELETED, Key, SHAPE, Table};

/// Each setting with its values. A value that is listed twice is twice as likely.
pub(super) const CHOICES: &[(&str, &[&str])] = &[
    ("source", &["mysql-9.6", "mariadb-10.11"]),
    // `mixed`: FULL, but some sessions use MINIMAL.
    ("image", &["FULL", "FULL", "FULL", "mixed", "MINIMAL"]),
    ("compress", &["OFF", "OFF", "ON"]),
    ("doris", &["4.0", "4.0", "3.0", "2.1"]),
    // `s3`: the state is in an object store, and a second process is the standby.
    ("state", &["file", "file", "s3"]),
    ("delivery", &["exactly-once", "exactly-once", "label"]),
    ("format", &["auto", "auto", "json"]),
    ("drops", &["keep", "keep", "follow"]),
    ("memory", &["16MiB", "128MiB"]),
    ("interval", &["200ms", "500ms", "1s"]),
    ("load", &["64MiB", "64KiB"]),
    ("chunk", &["15", "50"]),
    ("rate", &["100", "400", "0"]),
    // Of the source and of `sink.time_zone`.
    ("zone", &["+00:00", "+08:00", "-03:30"]),
    ("compression", &["none", "lz4", "gzip"]),
    ("threads", &["1", "2", "8"]),
];

pub(super) struct Settings(BTreeMap<&'static str, String>);

impl Settings {
    pub(super) fn choose(rng: &mut Rng) -> Self {
        let chosen = CHOICES.iter().map(|(name, values)| (*name, values[rng.usize(..values.len())].to_owned()));
        let mut settings = Self(chosen.collect());
        for item in list("CHAOS_SET") {
            let (name, value) = item.split_once('=').expect("CHAOS_SET has the form name=value,…");
            *settings.0.get_mut(name).unwrap_or_else(|| panic!("there is no setting {name}")) = value.to_owned();
        }
        if settings.get("image") != "FULL" {
            // With partial row images, a transaction must fit into one load.
            settings.0.insert("load", "64MiB".to_owned());
        }
        settings
    }

    pub(super) fn get(&self, name: &str) -> &str {
        &self.0[name]
    }

    pub(super) fn server(&self) -> ServerOptions {
        let flavor =
            Flavor::ALL.into_iter().find(|flavor| flavor.name() == self.get("source")).expect("a known source");
        let image = if self.get("image") == "MINIMAL" { "MINIMAL" } else { "FULL" };
        let options = ServerOptions::new().flavor(flavor).full_row_metadata(false);
        let options = options.flag(format!("--binlog-row-image={image}")).flag("--max-allowed-packet=64M");
        // MySQL 9.7 then does not write cascades to the binlog, like the other servers.
        let options =
            if flavor.is_mysql_since((9, 6)) { options.flag("--innodb-native-foreign-keys=ON") } else { options };
        let options = options.flag(format!("--default-time-zone={}", self.get("zone")));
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
        source_url: &str,
        doris: &DorisTarget,
        store_port: Option<u16>,
        tables: &[Table],
    ) -> String {
        let [memory, chunk, rate, drops, delivery, format, interval, load] =
            ["memory", "chunk", "rate", "drops", "delivery", "format", "interval", "load"].map(|name| self.get(name));
        let [zone, compression, threads] = ["zone", "compression", "threads"].map(|name| self.get(name));
        let DorisTarget { fe_url, sql_addr, user, password, .. } = doris;
        let mut config = format!(
            r#"name = "chaos"
memory = "{memory}"
threads = {threads}
shutdown_timeout = "5s"
log_values = true
[source]
url = "{source_url}"
tables = ["{DATABASE}.*"]
[snapshot]
workers = 2
chunk_rows = {chunk}
rows_per_second = {rate}
[schema]
drops = "{drops}"
truncate_markers = true
[sink]
type = "doris"
fe = ["{fe_url}"]
sql = "{sql_addr}"
user = "{user}"
password = "{password}"
on_invalid_date = "fail"
keyless = "append"
time_zone = "{zone}"
retry_quarantined = "1s"
delivery = "{delivery}"
format = "{format}"
compression = "{compression}"
flush = {{ interval = "{interval}", bytes = "{load}" }}
[state]
dir = "state"
"#
        );
        if let Some(port) = store_port {
            writeln!(config, "url = \"s3://states/chaos\"\nendpoint = \"http://127.0.0.1:{port}\"\nlease = \"3s\"")
                .unwrap();
        }
        config.push_str(&super::cascades::route());
        for table in tables {
            for target in &table.targets {
                // `sink.keyless` overrides the route of a table without a key.
                let mode = if target.is_history && table.key != Key::None { "append" } else { "upsert" };
                writeln!(config, "[[route]]\nmatch = \"{table}\"\nto = \"{}\"\nmode = \"{mode}\"", target.name)
                    .unwrap();
                if let Some(shard) = target.shard {
                    writeln!(config, "shard = \"{shard}\"").unwrap();
                }
                if target.is_shaped {
                    config.push_str(SHAPE);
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
                if target.is_slow {
                    config.push_str("interval = \"3s\"\n");
                }
            }
        }
        config
    }
}

impl fmt::Display for Settings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let items: Vec<String> = self.0.iter().map(|(name, value)| format!("{name}={value}")).collect();
        f.write_str(&items.join(","))
    }
}
