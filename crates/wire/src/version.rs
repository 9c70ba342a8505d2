use core::fmt;

use crate::flags::CapabilityFlags;

/// MySQL or MariaDB. The two diverged after 5.5 and differ in statements, GTIDs and binlog events.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Flavor {
    /// MySQL and its derivatives (Percona Server, Aurora).
    MySql,
    /// MariaDB.
    MariaDb,
}

/// A parsed server version. Compare it with [`is_at_least`](Self::is_at_least), which also checks the flavor.
///
/// ```
/// use millstream_wire::{Flavor, ServerVersion};
///
/// let version = ServerVersion::parse("5.5.5-10.11.18-MariaDB-log");
/// assert_eq!((version.flavor, version.major, version.minor, version.patch), (Flavor::MariaDb, 10, 11, 18));
/// assert!(ServerVersion::parse("8.0.36-28").is_at_least(Flavor::MySql, (8, 0, 22)));
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct ServerVersion {
    /// MySQL or MariaDB.
    pub flavor: Flavor,
    /// The major version, or 0 if the string has none.
    pub major: u16,
    /// The minor version.
    pub minor: u16,
    /// The patch version.
    pub patch: u16,
}

/// The version prefix of MariaDB 10.0 to 10.11. It exists because MySQL replicas considered "10" older than "5"
/// (`RPL_VERSION_HACK` in MariaDB's `include/mysql_com.h`).
const MARIADB_PREFIX: &str = "5.5.5-";

impl ServerVersion {
    /// Parses a version string from the greeting or from `SELECT VERSION()`. Never fails: a part that is not a number
    /// becomes 0.
    ///
    /// A MariaDB build with a custom name can be recognized only by the capabilities in its greeting. See
    /// [`from_greeting`](Self::from_greeting).
    #[must_use]
    pub fn parse(text: &str) -> Self {
        let named = text.to_ascii_lowercase().contains("mariadb");
        match text.strip_prefix(MARIADB_PREFIX) {
            // The suffix of a real MySQL 5.5.5 is not a second version number.
            Some(rest) if named || rest.starts_with("10.") => Self::numbers(Flavor::MariaDb, rest),
            _ if named => Self::numbers(Flavor::MariaDb, text),
            _ => Self::numbers(Flavor::MySql, text),
        }
    }

    /// Parses the version in a greeting. Also detects MariaDB by the missing LONG_PASSWORD capability, which MySQL and
    /// its derivatives always set.
    #[must_use]
    pub fn from_greeting(text: &str, capabilities: CapabilityFlags) -> Self {
        let version = Self::parse(text);
        if capabilities.contains(CapabilityFlags::LONG_PASSWORD) || version.major < 10 {
            version
        } else {
            Self { flavor: Flavor::MariaDb, ..version }
        }
    }

    fn numbers(flavor: Flavor, text: &str) -> Self {
        let mut numbers = text.split(['.', '-', '_', '+', ' ']).map(|n| n.parse().unwrap_or(0));
        let mut next = || numbers.next().unwrap_or(0);
        Self { flavor, major: next(), minor: next(), patch: next() }
    }

    /// Whether the server is MariaDB.
    #[must_use]
    pub const fn is_mariadb(self) -> bool {
        matches!(self.flavor, Flavor::MariaDb)
    }

    /// Whether the server has this flavor and at least this version.
    #[must_use]
    pub fn is_at_least(self, flavor: Flavor, version: (u16, u16, u16)) -> bool {
        self.flavor == flavor && (self.major, self.minor, self.patch) >= version
    }
}

impl fmt::Display for ServerVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = match self.flavor {
            Flavor::MySql => "MySQL",
            Flavor::MariaDb => "MariaDB",
        };
        write!(f, "{name} {}.{}.{}", self.major, self.minor, self.patch)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_as_servers_write_them() {
        for (text, want) in [
            ("9.7.4", "MySQL 9.7.4"),
            ("5.6.24-log", "MySQL 5.6.24"),
            ("8.0.36-28", "MySQL 8.0.36"),
            ("8.0.44-0ubuntu0.24.04.1", "MySQL 8.0.44"),
            ("8.0.mysql_aurora.3.05.2", "MySQL 8.0.0"),
            ("5.7.12", "MySQL 5.7.12"),
            ("5.5.5", "MySQL 5.5.5"),
            ("5.5.5-m3", "MySQL 5.5.5"),
            ("5.5.5-10.11.18-MariaDB-log", "MariaDB 10.11.18"),
            ("5.5.5-10.5.23-MariaDB-0+deb11u1-log", "MariaDB 10.5.23"),
            ("5.5.5-10.6.17-custom", "MariaDB 10.6.17"),
            ("11.8.9-MariaDB-ubu2404", "MariaDB 11.8.9"),
            ("10.4.34-mariadb", "MariaDB 10.4.34"),
            ("", "MySQL 0.0.0"),
            ("99999999.1", "MySQL 0.1.0"),
        ] {
            assert_eq!(ServerVersion::parse(text).to_string(), want, "{text}");
        }
    }

    #[test]
    fn a_renamed_mariadb_shows_in_its_capabilities() {
        let mariadb = CapabilityFlags::PROTOCOL_41;
        let mysql = mariadb | CapabilityFlags::LONG_PASSWORD;
        assert!(ServerVersion::from_greeting("11.8.9-acme", mariadb).is_mariadb());
        assert!(!ServerVersion::from_greeting("11.8.9-acme", mysql).is_mariadb());
        assert!(!ServerVersion::from_greeting("8.0.36", mariadb).is_mariadb());
        assert!(ServerVersion::from_greeting("11.8.9-MariaDB", mysql).is_mariadb());
    }

    #[test]
    fn flavors_do_not_compare() {
        let maria = ServerVersion::parse("11.8.9-MariaDB");
        assert!(!maria.is_at_least(Flavor::MySql, (8, 0, 0)) && maria.is_at_least(Flavor::MariaDb, (10, 5, 2)));
        assert!(!ServerVersion::parse("8.0.21").is_at_least(Flavor::MySql, (8, 0, 22)));
        assert!(ServerVersion::parse("8.1.0").is_at_least(Flavor::MySql, (8, 0, 22)));
    }
}
