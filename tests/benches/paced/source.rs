//! A source server with a scenario's tables in the database `paced`.

use std::time::{Duration, Instant};

use millstream_tests::server::{Flavor, Server, ServerOptions, Session};

/// Rows are copied from a seed table of this size, once per transaction.
const SEED_ROWS: u32 = 1000;
const BIG_COPIES: u32 = 2000;
const BIG_TABLE: &str = "CREATE TABLE t (id BIGINT PRIMARY KEY, n INT, at DATETIME, note VARCHAR(500))";
const BIG_VALUES: &str = "$id, i, NOW(), REPEAT(digest, 14)";
/// Sixteen columns of the usual types.
const MIXED_TABLE: &str =
    "CREATE TABLE t (id BIGINT PRIMARY KEY, a INT, b INT, c BIGINT, price DECIMAL(12,2), tax DECIMAL(12,2),
    score DOUBLE, created DATETIME, updated DATETIME(6), paid TIMESTAMP NULL, day DATE, state ENUM('new', 'paid'),
    login VARCHAR(40), name VARCHAR(100), url VARCHAR(200), body TEXT) CHARSET utf8mb4";
const MIXED_VALUES: &str =
    "$id, i, i * 7, $id * 1234567, $id / 100, $id / 7, $id / 3, NOW() - INTERVAL $id SECOND, NOW(6),
    NOW(), CURDATE(), 1 + i % 2, CONCAT('user', $id), CONCAT('张三 ', digest), CONCAT('https://example.com/', digest),
    JSON_OBJECT('k', digest, 'v', $id)";
/// The transactions that fill each table of [`Data::Spread`].
const SPREAD_ROUNDS: u32 = 100;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Data {
    /// 2,000,000 rows, which are 1 GB as CSV. They are also in the binlog.
    Big,
    /// The same table without rows.
    Empty,
    /// The rows of [`Data::Big`] in this many tables, which take turns in the binlog.
    Spread(u32),
    /// The rows of [`Data::Big`] in a table without a key.
    Keyless,
    /// 2,000,000 rows of [`MIXED_TABLE`], also in the binlog. The first text is replaced by the second in their SQL.
    Mixed(&'static str, &'static str),
    /// 2,000,000 narrow rows with a `CHAR(32)` key.
    Uuids,
    /// 500 tables of 100 rows.
    ManyTables,
    /// 10 GiB in rows of 2 KiB. A virtual column has most of the bytes, so the table takes only seconds to write, and the
    /// server's estimate of its size is far too low.
    Huge,
    /// The same rows, also in the binlog, where they need their full size.
    HugeLogged,
}

pub(crate) struct Source {
    pub(crate) server: Server,
    /// The rows in all tables.
    pub(crate) rows: u32,
    session: Session,
    size: f64,
}

impl Source {
    pub(crate) fn start(flavor: Flavor, data: Data, size: f64) -> Self {
        let redo_log =
            if flavor.is_mariadb() { "--innodb-log-file-size=512M" } else { "--loose-innodb-redo-log-capacity=512M" };
        let flags = ["--innodb-doublewrite=0", "--innodb-buffer-pool-size=1536M", "--table-open-cache=2000", redo_log];
        let options = flags.into_iter().fold(ServerOptions::new().flavor(flavor), ServerOptions::flag);
        let server = Server::start(options).unwrap();
        let mut source = Self { session: server.session().unwrap(), server, rows: 0, size };
        source.sql(&format!(
            "SET sql_log_bin = 0; CREATE DATABASE seed; CREATE DATABASE paced; USE paced;
             CREATE TABLE seed.t (i BIGINT PRIMARY KEY, digest CHAR(32));
             INSERT INTO seed.t WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < {SEED_ROWS})
             SELECT i, LEFT(SHA2(i, 256), 32) FROM n"
        ));
        source.fill(data);
        source
    }

    fn sql(&mut self, statements: &str) {
        self.session.sql(statements).unwrap();
    }

    #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "the size is small and positive")]
    fn scaled(&self, count: u32) -> u32 {
        (f64::from(count) * self.size).ceil() as u32
    }

    fn fill(&mut self, data: Data) {
        const LOG_AS_OLD: &str = "SET sql_log_bin = 1, timestamp = UNIX_TIMESTAMP() - 3600";
        match data {
            Data::Empty => return self.sql(&format!("{BIG_TABLE}; SET sql_log_bin = 1")),
            Data::ManyTables => {
                for table in 0..self.scaled(500) {
                    self.sql(&format!("CREATE TABLE t{table} (id INT PRIMARY KEY)"));
                    self.insert(&format!("t{table}"), "i", 100);
                }
                return;
            }
            Data::Big => {
                self.sql(&format!("{BIG_TABLE}; {LOG_AS_OLD}"));
                self.write_burst();
            }
            Data::Spread(tables) => {
                let rows = BIG_COPIES * SEED_ROWS / tables / SPREAD_ROUNDS;
                let names = Vec::from_iter((0..self.scaled(tables)).map(|table| format!("t{table}")));
                for name in &names {
                    self.sql(&BIG_TABLE.replace("TABLE t", &format!("TABLE {name}")));
                }

                self.sql(LOG_AS_OLD);
                for _ in 0..SPREAD_ROUNDS {
                    names.iter().for_each(|name| self.insert(name, BIG_VALUES, rows));
                }
                return;
            }
            Data::Keyless => {
                self.sql(&BIG_TABLE.replace(" PRIMARY KEY", ""));
                self.write_burst();
            }
            Data::Mixed(from, to) => {
                self.sql(&format!("{}; {LOG_AS_OLD}", MIXED_TABLE.replace(from, to)));
                let values = MIXED_VALUES.replace(from, to);
                (0..self.scaled(BIG_COPIES)).for_each(|_| self.insert("t", &values, SEED_ROWS));
            }
            Data::Uuids => {
                self.sql("CREATE TABLE t (id CHAR(32) PRIMARY KEY, n INT)");
                // The keys are evenly spread, and ascend because that is the fastest order to insert.
                let step = u32::MAX / (self.scaled(BIG_COPIES) * SEED_ROWS);
                let values = format!("CONCAT(LOWER(LPAD(HEX($id * {step}), 8, '0')), LEFT(digest, 24)), $id");
                (0..self.scaled(BIG_COPIES)).for_each(|_| self.insert("t", &values, SEED_ROWS));
            }
            Data::Huge | Data::HugeLogged => {
                self.sql(
                    "CREATE TABLE t (id BIGINT PRIMARY KEY, part CHAR(32), note TEXT AS (REPEAT(part, 62)) VIRTUAL)",
                );
                if data == Data::HugeLogged {
                    self.sql(LOG_AS_OLD);
                }
                (0..self.scaled(5250)).for_each(|_| self.insert("t (id, part)", "$id, digest", SEED_ROWS));
            }
        }
        self.sql("ANALYZE LOCAL TABLE t");
    }

    /// Inserts rows in one transaction. `values` may use the seed's columns, and `$id` for an ascending number.
    fn insert(&mut self, into: &str, values: &str, rows: u32) {
        let values = values.replace("$id", &format!("({} + i)", self.rows));
        self.sql(&format!("INSERT INTO {into} SELECT {values} FROM seed.t WHERE i <= {rows}"));
        self.rows += rows;
    }

    fn insert_big(&mut self, rows: u32) {
        self.insert("t", BIG_VALUES, rows);
    }

    pub(crate) fn truncate(&mut self) {
        self.sql("TRUNCATE t");
        self.rows = 0;
    }

    /// Writes the rows of [`Data::Big`].
    pub(crate) fn write_burst(&mut self) {
        (0..self.scaled(BIG_COPIES)).for_each(|_| self.insert_big(SEED_ROWS));
    }

    /// Writes such rows for 30 seconds.
    pub(crate) fn write_steadily(&mut self, rows_per_second: u32) {
        const TRANSACTIONS_PER_SECOND: u32 = 50;
        let began = Instant::now();
        for done in 0..self.scaled(30 * TRANSACTIONS_PER_SECOND) {
            let due = Duration::from_secs(1) * done / TRANSACTIONS_PER_SECOND;
            std::thread::sleep(due.saturating_sub(began.elapsed()));
            self.insert_big(rows_per_second / TRANSACTIONS_PER_SECOND);
        }
    }
}
