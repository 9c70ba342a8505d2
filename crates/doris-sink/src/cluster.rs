//! Version-dependent behaviour of a Doris cluster, derived from its version string without any I/O.

use std::borrow::Cow;

use crate::columns;
use crate::merged::NO_ORDINAL;
use crate::table::{Source, TargetTable, quote_name};
use crate::types::RefusedColumn;

/// A cluster's version and mode, parsed from `version_comment`. The default is an unknown version, which is generally
/// treated as a recent one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct Cluster {
    release: Option<(u16, u16, u16)>,
    cloud: bool,
}

/// The default maximum length of a STRING value in bytes: (up to Doris 3.1, since 4.0).
const STRINGS: (u32, u32) = (1 << 20, 10 << 20);

/// The maximum length of a name in UTF-16 code units: (database or table, column).
const LONGEST: (usize, usize) = (64, 256);

fn length(name: &str) -> usize {
    name.encode_utf16().count()
}

/// Whether `name` starts with a letter and has only letters, digits, `-` and `_`.
fn is_plain(name: &str) -> bool {
    name.starts_with(char::is_alphabetic)
        && name.chars().all(|c| c.is_alphabetic() || c.is_ascii_digit() || "-_".contains(c))
}

impl Cluster {
    /// Reads a text such as `Doris version doris-3.0.6-rc01-6b1e24b` or `doris version doris-4.0.1-… (Cloud Mode)`.
    #[must_use]
    pub fn of(version_comment: &str) -> Self {
        let text = version_comment.to_ascii_lowercase();
        let from = text.find("doris-").and_then(|at| text.get(at.saturating_add(6)..)).unwrap_or(&text);
        let from = from.find(|c: char| c.is_ascii_digit()).and_then(|at| from.get(at..)).unwrap_or_default();
        let mut numbers = from.split(|c: char| !c.is_ascii_digit()).map(|n| n.parse::<u16>().ok());
        let release = match (numbers.next().flatten(), numbers.next().flatten(), numbers.next().flatten()) {
            // Builds of Doris' main branch report version 0.0.0.
            (Some(major @ 1..), Some(minor), patch) => Some((major, minor, patch.unwrap_or(0))),
            _ => None,
        };
        Self { release, cloud: text.contains("cloud mode") }
    }

    /// Like [`of`](Self::of), corrected by whether the FE has the variable `enable_strict_cast`, which Doris 4.0 added.
    /// Vendors have their own version numbers: 4.0 and 4.1 of VeloDB Cloud are Doris 3.0 and 3.1.
    pub(crate) fn probed(version_comment: &str, has_strict_cast: bool) -> Self {
        let stated = Self::of(version_comment);
        let release = match (stated.release, has_strict_cast) {
            (Some((4.., minor, patch)), false) => Some((3, minor.min(1), patch)),
            (None, false) => Some((3, 1, 0)),
            (Some((..4, ..)), true) if !version_comment.contains("doris-") => Some((4, 0, 0)),
            (release, _) => release,
        };
        Self { release, ..stated }
    }

    /// Whether the cluster is known to run in compute-storage decoupled mode.
    #[must_use]
    pub const fn is_cloud(self) -> bool {
        self.cloud
    }

    /// Whether the version is known to be older than `major`.`minor`.
    #[must_use]
    pub fn is_before(self, major: u16, minor: u16) -> bool {
        self.release.is_some_and(|release| release < (major, minor, 0))
    }

    /// Whether the function of an automatic range partitioning is written without brackets around it, as in 2.1.0.
    pub(crate) fn has_bare_partition_function(self) -> bool {
        self.release.is_some_and(|release| release <= (2, 1, 0))
    }

    /// Whether this is an early 2.1 release, which has known bugs in loads into automatic partitions.
    #[must_use]
    pub fn has_partition_bugs(self) -> bool {
        self.release.is_some_and(|release| release < (2, 1, 5))
    }

    /// Whether a BE can crash when an INSERT shuffles its rows by tablet and creates a partition. Doris fixed this in
    /// November 2024 (apache/doris#44102); the versions here are the first ones of 2025.
    pub(crate) fn crashes_in_tablet_shuffle(self) -> bool {
        self.release.is_some_and(|release| release < (2, 1, 8) || ((3, 0, 0)..(3, 0, 4)).contains(&release))
    }

    /// The default maximum length of a STRING value on this cluster's BEs, in bytes. For an unknown version, it is the
    /// lower limit that applies before 4.0.
    #[must_use]
    pub fn string_limit(self) -> u32 {
        if self.release.is_none() || self.is_before(4, 0) { STRINGS.0 } else { STRINGS.1 }
    }

    /// The database, table and column names of `table` that this cluster rejects or cannot load into, each with a
    /// suggested fix.
    #[must_use]
    pub fn refused_names(self, table: &TargetTable) -> Vec<RefusedColumn> {
        let non_ascii = needs_unicode(table);
        let columns =
            table.columns.iter().filter(|column| matches!(column.source, Source::Column(n) if n != NO_ORDINAL));

        let columns = columns.filter_map(|column| self.refused_column(&column.name, non_ascii));
        self.invalid_qualified_name(&table.database, &table.table).chain(columns).collect()
    }

    /// The version as (major, minor, patch), if it is known.
    #[must_use]
    pub const fn release(self) -> Option<(u16, u16, u16)> {
        self.release
    }

    /// A cluster with the result of [`release`](Self::release).
    #[must_use]
    pub const fn of_release(release: Option<(u16, u16, u16)>) -> Self {
        Self { release, cloud: false }
    }

    /// Whether a database can have this name.
    #[must_use]
    pub fn accepts_database(self, name: &str) -> bool {
        self.refused_database(name).is_none()
    }

    /// Whether a table can have this name, now and after an upgrade.
    #[must_use]
    pub fn accepts_table(self, name: &str) -> bool {
        [self, Self::default()].iter().all(|cluster| cluster.refused_table(name).is_none())
    }

    /// Whether a column can have this name, now and after an upgrade.
    #[must_use]
    pub fn accepts_column(self, name: &str) -> bool {
        [self, Self::default()].iter().all(|cluster| cluster.bad_column(name, !name.is_ascii()).is_none())
    }

    /// Validates a database name and a table name.
    pub(crate) fn invalid_qualified_name<'n>(
        self,
        database: &'n str,
        table: &'n str,
    ) -> impl Iterator<Item = RefusedColumn> + 'n {
        let names =
            [("database", database, self.refused_database(database)), ("table", table, self.refused_table(table))];
        names.into_iter().filter_map(move |(what, name, reason)| {
            Some(RefusedColumn {
                column: format!("{database}.{table}"),
                reason: format!("'{name}' is not a valid Doris {what} name: {}", reason?).into(),
                hint: "choose another target name with a [[route]]",
            })
        })
    }

    /// Validates a column name. `non_ascii` is whether the table has non-ASCII names. Those need
    /// `enable_unicode_name_support`, which makes some versions reject other names.
    pub(crate) fn refused_column(self, name: &str, non_ascii: bool) -> Option<RefusedColumn> {
        Some(RefusedColumn {
            column: name.to_owned(),
            reason: self.bad_column(name, non_ascii)?.into(),
            hint: "give the column another name with \"rename\" in a [[table]] section, or exclude it",
        })
    }

    fn refused_database(self, name: &str) -> Option<&'static str> {
        (!is_plain(name) || length(name) > LONGEST.0).then_some(
            "it must start with a letter, contain only letters, digits, - and _, and have at most 64 \
                 characters",
        )
    }

    fn refused_table(self, name: &str) -> Option<&'static str> {
        if name.is_empty() || length(name) > LONGEST.0 {
            Some("it must have 1 to 64 characters")
        } else if name.chars().any(char::is_control) {
            Some("it contains a control character, such as a tab or a line break")
        } else if self.is_before(4, 0) {
            (!is_plain(name))
                .then_some("before Doris 4.0, it must start with a letter and contain only letters, digits, - and _")
        } else if matches!(name, "." | "..") {
            Some("Stream Load does not support the names . and ..")
        } else if name.contains(['/', '\\', '%', '$']) {
            Some("Stream Load does not support names that contain /, \\, % or $")
        } else if name.ends_with(char::is_whitespace) || name.contains("_#TEMP#_") {
            Some("it must not end with whitespace or contain _#TEMP#_")
        } else {
            None
        }
    }

    fn bad_column(self, name: &str, non_ascii: bool) -> Option<&'static str> {
        let lower = name.to_ascii_lowercase();
        // millstream itself adds such columns to the source's: for `keep_deleted`, for mirrors and for repeated times.
        let is_own = ["_ms_deleted_at", crate::load_clock::LOADED_AT, crate::table::ROW_ID].contains(&name)
            || name.starts_with("_ms_fold");
        if lower.starts_with("_ms_") && !is_own || lower.starts_with("__doris_") {
            return Some("names that start with _ms_ or __DORIS_ are reserved for millstream and Doris");
        }
        if name.is_empty() || length(name) > LONGEST.1 {
            return Some("Doris column names must have 1 to 256 characters");
        }
        if name.chars().any(|c| c.is_control() && c != '\t') {
            return Some("the name contains a control character, which cannot be sent in a Stream Load header");
        }
        if !self.is_before(4, 0) {
            let parts = name.split('.').any(str::is_empty);
            return if name.ends_with(char::is_whitespace) {
                Some("Doris does not allow a column name that ends with whitespace")
            } else {
                parts.then_some(
                    "Doris cannot load a column whose name starts or ends with a dot, or contains two consecutive \
                     dots",
                )
            };
        }
        if name.starts_with("mv_") || name.starts_with("mva_") {
            return Some("before Doris 4.0, names that start with mv_ or mva_ are reserved for materialized views");
        }
        // Before Doris 3.0.6, `enable_unicode_name_support` also makes some otherwise valid names invalid.
        let strict = non_ascii && self.release.is_some_and(|release| release < (3, 0, 6));
        let letter = |c: char| c.is_ascii_alphanumeric() || "_@".contains(c) || !c.is_ascii() && c.is_alphabetic();
        let angle = |c: char| self.release.is_some_and(|release| release < (2, 1, 4)) && "<>".contains(c);
        let first = |c: char| letter(c) || !strict && (c.is_ascii_whitespace() || c == '/') || angle(c);
        let rest = |c: char| {
            letter(c)
                || ".+,-/?#$%^&*".contains(c)
                || !strict && (c.is_ascii_whitespace() || "\":".contains(c))
                || angle(c)
        };
        let taken = name.starts_with(first) && name.chars().skip(1).all(rest);
        (!taken).then_some("the name contains characters that Doris does not allow in column names before version 4.0")
    }

    /// Adapts dotted column names in the `columns` header to this cluster.
    ///
    /// Since 4.0, each part must be quoted separately, or the column's values are lost. Earlier versions need one
    /// identifier. `whole` forces that form, after separate parts have caused a syntax error.
    pub(crate) fn columns(self, header: &str, whole: bool) -> Cow<'_, str> {
        if whole || self.is_before(3, 1) || !header.contains('.') {
            return Cow::Borrowed(header);
        }
        let parts = |name: &str| name.split('.').map(quote_name).collect::<Vec<_>>().join(".");
        columns::respelled(header, parts).map_or(Cow::Borrowed(header), Cow::Owned)
    }
}

/// Whether a table has a name that needs `enable_unicode_name_support`. Any account can enable that for its session.
pub(crate) fn needs_unicode(table: &TargetTable) -> bool {
    !table.table.is_ascii() || table.columns.iter().any(|column| !column.name.is_ascii())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::table::{Mode, TargetColumn};
    use crate::types::DorisType;

    fn named(version: &str) -> Cluster {
        Cluster::of(&format!("Doris version doris-{version}-Unknown"))
    }

    #[test]
    fn versions_are_read() {
        for (text, release, cloud) in [
            ("Doris version doris-3.0.6-rc01-6b1e24b", Some((3, 0, 6)), false),
            ("doris version doris-4.0.1-Unknown (Cloud Mode)", Some((4, 0, 1)), true),
            ("Doris version doris-2.1.8 (simulated)", Some((2, 1, 8)), false),
            ("doris version doris-0.0.0-trunk", None, false),
            ("Doris version trunk", None, false),
            ("", None, false),
        ] {
            assert_eq!(Cluster::of(text), Cluster { release, cloud }, "{text}");
        }
        assert!(
            named("3.0.9").is_before(3, 1) && !named("3.1.0").is_before(3, 1) && !Cluster::default().is_before(9, 0)
        );
        assert_eq!(["2.1.0", "3.1.2", "4.0.1"].map(|v| named(v).string_limit() >> 20), [1, 1, 10]);
        assert_eq!(Cluster::default().string_limit(), STRINGS.0);
    }

    #[test]
    fn a_probe_corrects_the_version_of_a_vendor() {
        for (text, has_strict_cast, release) in [
            ("SelectDB Cloud version 4.0.5", false, (3, 0, 5)),
            ("SelectDB Cloud version 4.1.2", false, (3, 1, 2)),
            ("SelectDB Cloud version 5.0.1", true, (5, 0, 1)),
            ("Warehouse 1.2.3", true, (4, 0, 0)),
            ("Warehouse", false, (3, 1, 0)),
            ("Doris version doris-2.1.10", false, (2, 1, 10)),
        ] {
            assert_eq!(Cluster::probed(text, has_strict_cast).release, Some(release), "{text}");
        }
    }

    #[test]
    fn dotted_column_names_are_quoted_per_version() {
        let header = "`id`,`a.b`,`x,``y`,`_ms_seq`";
        let parts = "`id`,`a`.`b`,`x,``y`,`_ms_seq`";
        for (version, want) in [("2.1.0", header), ("3.0.3", header), ("3.1.0", parts), ("4.0.1", parts)] {
            assert_eq!(named(version).columns(header, false), want, "{version}");
            assert_eq!(named(version).columns(header, true), header, "{version}");
        }
        for given in ["`id`,`b`", "id, a.b", "`a.b`,x=`a.b`+1"] {
            assert_eq!(named("4.0.1").columns(given, false), given);
        }
    }

    fn table(database: &str, name: &str, columns: &[&str]) -> TargetTable {
        let column = |(i, name): (usize, &&str)| TargetColumn {
            name: (*name).to_owned(),
            doris_type: DorisType::Int,
            nullable: true,
            source: Source::Column(i),
        };
        TargetTable {
            database: database.into(),
            table: name.into(),
            mode: Mode::Upsert,
            columns: columns.iter().enumerate().map(column).collect(),
            key_columns: 1,
            staged: false,
        }
    }

    /// Names that FEs of 2.1, 3.0 and 4.0 accepted (`true`), and names that they rejected or could not load into.
    #[test]
    fn names_are_validated_per_version() {
        let taken = |version: &str, table: &TargetTable| named(version).refused_names(table).is_empty();
        let long = ["x".repeat(64), "x".repeat(65), "é".repeat(64), "x".repeat(256), "x".repeat(257)];
        #[rustfmt::skip]
        let tables = [
            ("größe", true, true), ("日本", true, true), ("select", true, true), ("a-b", true, true), ("Case", true, true),
            (&*long[0], true, true), (&*long[2], true, true), (&*long[1], false, false),
            ("a.b", false, true), ("a b", false, true), ("1st", false, true), ("123", false, true), ("_x", false, true),
            ("a@b", false, true), ("a:b", false, true), ("a+b", false, true),
            ("a/b", false, false), ("%", false, false), ("a$b", false, false), ("", false, false), ("..", false, false),
        ];
        for (name, before, now) in tables {
            let table = table("ods", name, &["id"]);
            assert_eq!(["2.1.0", "3.0.3", "4.0.1"].map(|v| taken(v, &table)), [before, before, now], "{name}");
        }
        for (name, ok) in [
            ("größe", true),
            ("a-b", true),
            ("Ods", true),
            ("a.b", false),
            ("a b", false),
            ("1x", false),
            (&*long[1], false),
        ] {
            let table = table(name, "t", &["id"]);
            assert_eq!(["2.1.0", "3.0.3", "4.0.1"].map(|v| taken(v, &table)), [ok; 3], "{name}");
        }
        #[rustfmt::skip]
        let columns = [
            ("größe", [true; 3]), ("日本", [true; 3]), ("a.b", [true; 3]), ("a b", [true; 3]), ("x,y", [true; 3]), ("1st", [true; 3]),
            ("12", [true; 3]), ("a-b", [true; 3]), ("_x", [true; 3]), ("@at", [true; 3]), ("q\"q", [true; 3]), ("a/b", [true; 3]),
            ("a?b", [true; 3]), ("a\tb", [true; 3]), (&*long[3], [true; 3]), (&*long[4], [false; 3]),
            ("ti`ck", [false, false, true]), ("=eq", [false, false, true]), ("a=b", [false, false, true]), ("%", [false, false, true]),
            ("(p)", [false, false, true]), ("$d", [false, false, true]), ("#h", [false, false, true]), ("it's", [false, false, true]),
            ("back\\slash", [false, false, true]), ("emoji😀", [false, false, true]), (":c", [false, false, true]),
            ("a|b", [false, false, true]), ("id2;x", [false, false, true]), ("a<b>", [true, false, true]), ("trail ", [true, true, false]),
            ("mv_a", [false, false, true]), ("__DORIS_X", [false; 3]), ("_MS_seq", [false; 3]), ("a\nb", [false; 3]), (".a", [false, false, false]),
        ];
        for (name, want) in columns {
            assert_eq!(
                ["2.1.0", "3.0.3", "4.0.1"].map(|v| taken(v, &table("ods", "t", &["id", name]))),
                want,
                "{name}"
            );
        }
        assert_eq!(["2.1.3", "2.1.4"].map(|v| taken(v, &table("ods", "t", &["a>b"]))), [true, false]);
        // The Unicode setting applies to all names in the statement.
        assert!(
            !taken("3.0.3", &table("ods", "t", &["größe", "a b"]))
                && taken("3.1.0", &table("ods", "t", &["größe", "a b"]))
        );
        let refused = named("3.0.3").refused_names(&table("o.ds", "a b", &["x;y"]));
        let text: Vec<String> = refused.iter().map(ToString::to_string).collect();
        assert_eq!(text.len(), 3, "{text:?}");
        assert!(
            text[0].contains("'o.ds' is not a valid Doris database name") && text[1].contains("[[route]]"),
            "{text:?}"
        );
    }

    #[test]
    fn an_invalid_table_name_is_reported_with_its_own_cause() {
        let cluster = Cluster { release: None, cloud: false };
        assert!(cluster.refused_table("a\nb").unwrap().contains("control character"));
    }
}
