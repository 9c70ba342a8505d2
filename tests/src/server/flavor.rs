//! The server versions that tests run against, and their capabilities.

use std::fmt;

use millstream_test_runner::{Set, current_test, is_long};

use super::StartError;

/// A server product and version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Flavor {
    /// MySQL 9.6, from conda-forge, or a later installed version.
    Mysql9,
    /// MySQL 5.6, from an npm package.
    Mysql56,
    /// MySQL 5.7.20, from conda-forge.
    Mysql57,
    /// MySQL 8.0.19, from conda-forge: an early 8.0.
    Mysql8019,
    /// MySQL 8.0.33, from conda-forge: a late 8.0.
    Mysql8033,
    /// MySQL 8.4 LTS, from conda-forge.
    Mysql84,
    /// MariaDB 10.5, from Debian's suite `bullseye`.
    Mariadb105,
    /// MariaDB 10.11, from Debian's suite `bookworm`.
    Mariadb1011,
    /// MariaDB 11.8, from Debian's suite `trixie`.
    Mariadb118,
}

impl Flavor {
    /// Every server, MySQL first.
    pub const ALL: [Self; 9] = [
        Self::Mysql9,
        Self::Mysql56,
        Self::Mysql57,
        Self::Mysql8019,
        Self::Mysql8033,
        Self::Mysql84,
        Self::Mariadb105,
        Self::Mariadb1011,
        Self::Mariadb118,
    ];

    /// Whether this run of the tests uses the flavor. Older versions need `MILLSTREAM_OLDER_SERVERS` or `MILLSTREAM_LONG`,
    /// unless the main server is one.
    pub fn is_selected(self) -> bool {
        matches!(self, Self::Mysql84 | Self::Mariadb118) || self.repeats_tests()
    }

    /// Whether this run uses the flavor even for tests that are the same on every version of its product.
    pub fn repeats_tests(self) -> bool {
        matches!(self, Self::Mysql9 | Self::Mariadb1011)
            || is_long()
            || std::env::var_os("MILLSTREAM_OLDER_SERVERS").is_some()
            || self == super::any()
    }

    /// This flavor if it [repeats tests](Self::repeats_tests). Otherwise, the current test is reported as skipped.
    pub fn for_repetition(self) -> Option<Self> {
        let skipped = StartError::NotSelected(format!("`.ci/long older` repeats this test on {self}"));
        super::or_skip(if self.repeats_tests() { Ok(self) } else { Err(skipped) })
    }

    /// The flavors that [this run uses](Self::is_selected).
    pub fn selected() -> impl Iterator<Item = Self> {
        Self::ALL.into_iter().filter(|flavor| flavor.is_selected())
    }

    /// Checks that the current test may use this flavor. Panics if a quick test would download a third server.
    pub(super) fn admit(self) -> Result<(), StartError> {
        let Some(test) = current_test() else { return Ok(()) };
        assert!(
            test.set != Some(Set::Quick)
                || is_long()
                || [super::any(), Self::Mysql9, Self::Mariadb1011].contains(&self),
            "a quick test may use only the main server and MariaDB 10.11, not {self}"
        );
        // Most users run MySQL 8.0, so the torture test always includes it.
        let is_tortured = self == Self::Mysql8033 && test.path.contains("exactly_once::torture::");
        if self.is_selected() || is_tortured {
            Ok(())
        } else {
            Err(StartError::NotSelected(format!("`.ci/long older` tests {self}")))
        }
    }

    /// A name such as `mysql-8.4`, for messages and for names of databases and files (with `-`).
    pub fn name(self) -> &'static str {
        match self {
            Self::Mysql9 => "mysql-9.6",
            Self::Mysql56 => "mysql-5.6",
            Self::Mysql57 => "mysql-5.7",
            Self::Mysql8019 => "mysql-8.0.19",
            Self::Mysql8033 => "mysql-8.0.33",
            Self::Mysql84 => "mysql-8.4",
            Self::Mariadb105 => "mariadb-10.5",
            Self::Mariadb1011 => "mariadb-10.11",
            Self::Mariadb118 => "mariadb-11.8",
        }
    }

    /// The newest flavor that is not newer than the server with this output of `mysqld --version`.
    pub(super) fn detect(output: &str) -> Option<Self> {
        let version = output.split_once(" Ver ")?.1.split_whitespace().next()?;
        let mut numbers = version.split(['.', '-']).map(|number| number.parse::<u8>().ok());
        let (release, patch) = ((numbers.next()??, numbers.next()??), numbers.next()??);
        // `Mysql8033` covers 8.0.30 and later, because that release changed the redo log settings.
        let first = |flavor: &Self| (flavor.version(), if *flavor == Self::Mysql8033 { 30 } else { 0 });
        let family = Self::ALL.into_iter().filter(|flavor| flavor.is_mariadb() == version.contains("MariaDB"));
        family.filter(|flavor| first(flavor) <= (release, patch)).max_by_key(first)
    }

    /// Major and minor version. An installed server of this flavor may be newer.
    pub fn version(self) -> (u8, u8) {
        match self {
            Self::Mysql9 => (9, 6),
            Self::Mysql56 => (5, 6),
            Self::Mysql57 => (5, 7),
            Self::Mysql8019 | Self::Mysql8033 => (8, 0),
            Self::Mysql84 => (8, 4),
            Self::Mariadb105 => (10, 5),
            Self::Mariadb1011 => (10, 11),
            Self::Mariadb118 => (11, 8),
        }
    }

    /// Whether this is any version of MariaDB.
    pub fn is_mariadb(self) -> bool {
        matches!(self, Self::Mariadb105 | Self::Mariadb1011 | Self::Mariadb118)
    }

    /// Whether this is any version of MySQL.
    pub fn is_mysql(self) -> bool {
        !self.is_mariadb()
    }

    /// Whether this is MySQL `version` or later.
    pub fn is_mysql_since(self, version: (u8, u8)) -> bool {
        self.is_mysql() && self.version() >= version
    }

    /// Whether it has MySQL GTIDs: `gtid_mode`, `@@gtid_executed` and `COM_BINLOG_DUMP_GTID`. MariaDB has its own
    /// GTIDs, which are always on.
    pub fn has_gtid_mode(self) -> bool {
        self.is_mysql()
    }

    /// Whether it has `binlog_row_metadata`, which describes columns in `TABLE_MAP` events.
    pub fn has_row_metadata(self) -> bool {
        self.is_mariadb() || self.is_mysql_since((8, 0))
    }

    /// Whether it supports tagged GTIDs (MySQL 8.3 and later).
    pub fn has_tagged_gtids(self) -> bool {
        self.is_mysql_since((8, 3))
    }

    /// Whether it has a native JSON type (MariaDB's is a LONGTEXT).
    pub fn has_json_type(self) -> bool {
        self.is_mysql_since((5, 7))
    }

    /// Whether it supports TLS 1.2 or later.
    ///
    /// MySQL 8.0 and later generate certificates at initialization, MariaDB 11.8 generates one at each start, and older
    /// MariaDB uses the test fixtures. MySQL 5.6 and 5.7 are built with yaSSL, which supports at most TLS 1.1.
    pub fn has_tls(self) -> bool {
        self.is_mariadb() || self.is_mysql_since((8, 0))
    }

    /// Whether it authenticates its certificate with the user's password (MariaDB 11.4 and later).
    pub fn proves_certificate(self) -> bool {
        self == Self::Mariadb118
    }

    /// Whether the package includes `mysql` and `mysqlbinlog`.
    pub fn has_client_programs(self) -> bool {
        self.is_mysql_since((5, 7))
    }

    /// The authentication plugin of the users `repl` and `admin`.
    pub fn default_plugin(self) -> &'static str {
        if self.is_mysql_since((8, 0)) { "caching_sha2_password" } else { "mysql_native_password" }
    }

    /// The statement that returns the current binlog position, in the columns `File` and `Position`.
    pub fn position_statement(self) -> &'static str {
        if self.is_mysql_since((8, 4)) { "SHOW BINARY LOG STATUS" } else { "SHOW MASTER STATUS" }
    }

    /// The statement that empties the binlog.
    pub fn reset_statement(self) -> &'static str {
        if self.is_mysql_since((8, 4)) { "RESET BINARY LOGS AND GTIDS" } else { "RESET MASTER" }
    }

    /// The words for source and replica in the names of semi-sync plugins and variables.
    pub fn semi_sync_words(self) -> (&'static str, &'static str) {
        if self.is_mysql_since((8, 4)) { ("source", "replica") } else { ("master", "slave") }
    }

    /// Its index in [`Self::ALL`].
    pub(super) fn index(self) -> usize {
        Self::ALL.iter().position(|flavor| *flavor == self).unwrap_or(0)
    }
}

impl fmt::Display for Flavor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_different_and_all_are_listed() {
        for (index, flavor) in Flavor::ALL.into_iter().enumerate() {
            assert_eq!(flavor.index(), index);
            let (major, minor) = flavor.version();
            let family = if flavor.is_mariadb() { "mariadb" } else { "mysql" };
            let short = format!("{family}-{major}.{minor}");
            let patch = flavor.name().strip_prefix(&short);
            assert!(patch.is_some_and(|patch| patch.is_empty() || patch.starts_with('.')), "{flavor} is no {short}");
            assert_eq!(Flavor::ALL.iter().filter(|other| other.name() == flavor.name()).count(), 1);
        }
    }

    #[test]
    fn installed_servers_get_the_nearest_older_flavor() {
        for (version, flavor) in [
            ("9.7.4-1", Some(Flavor::Mysql9)),
            ("9.3.0", Some(Flavor::Mysql84)),
            ("8.0.43-0ubuntu0.24.04.2", Some(Flavor::Mysql8033)),
            ("8.0.28", Some(Flavor::Mysql8019)),
            ("10.6.22-MariaDB-0ubuntu0.22.04.1", Some(Flavor::Mariadb105)),
            ("12.0.2-MariaDB", Some(Flavor::Mariadb118)),
            ("10.3.39-MariaDB", None),
            ("unknown", None),
        ] {
            assert_eq!(
                Flavor::detect(&format!("/usr/sbin/mysqld  Ver {version} for Linux on x86_64")),
                flavor,
                "{version}"
            );
        }
    }
}
