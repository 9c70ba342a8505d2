//! How many replicas a table has, and on which BEs. Does no I/O.

use core::fmt;

use crate::table::escaped;

const COUNT: &str = "replication_num";
const ALLOCATION: &str = "replication_allocation";

/// The replica setting of a table. It is displayed as an entry of `PROPERTIES`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Replication {
    /// This many replicas on BEs with the default resource tag.
    Count(u16),
    /// Replicas by resource tag, such as `tag.location.a: 2, tag.location.b: 1`.
    Allocation(String),
}

impl From<u16> for Replication {
    fn from(count: u16) -> Self {
        Self::Count(count)
    }
}

impl Replication {
    /// The setting among these table or database properties, if there is one.
    #[must_use]
    pub fn of(properties: &[(String, String)]) -> Option<Self> {
        Self::find(|name| properties.iter().find(|(key, _)| key == name).map(|(_, value)| value.as_str()))
    }

    /// The setting in the output of SHOW CREATE TABLE or SHOW CREATE DATABASE.
    pub(crate) fn in_statement(sql: &str) -> Option<Self> {
        let (_, properties) = sql.rsplit_once("\nPROPERTIES")?;
        Self::find(|name| properties.split_once(&format!("\"{name}\" = \""))?.1.split('"').next())
    }

    fn find<'p>(property: impl Fn(&str) -> Option<&'p str>) -> Option<Self> {
        let allocation = property(ALLOCATION).filter(|text| !text.is_empty());
        let count = || property(COUNT)?.trim().parse().ok().map(Self::Count);
        allocation.map(|text| Self::Allocation(text.to_owned())).or_else(count)
    }

    /// The number of replicas in all tags.
    #[must_use]
    pub fn total(&self) -> u16 {
        match self {
            Self::Count(count) => *count,
            Self::Allocation(text) => {
                let counts = text.split(',').filter_map(|tag| tag.rsplit(':').next()?.trim().parse().ok());
                counts.fold(0, u16::saturating_add)
            }
        }
    }

    /// The name and the value of the table property.
    #[must_use]
    pub fn property(&self) -> (String, String) {
        match self {
            Self::Count(count) => (COUNT.to_owned(), count.to_string()),
            Self::Allocation(text) => (ALLOCATION.to_owned(), text.clone()),
        }
    }
}

impl fmt::Display for Replication {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (key, value) = self.property();
        write!(f, "{} = {}", escaped(&key), escaped(&value))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_setting_is_read_from_a_statement() {
        for (properties, total) in [
            (r#""replication_allocation" = "tag.location.a: 2, tag.location.b:1""#, Some(3)),
            ("\"replication_allocation\" = \"\",\n\"replication_num\" = \"2\"", Some(2)),
            (r#""dynamic_partition.replication_num" = "2""#, None),
        ] {
            let found = Replication::in_statement(&format!("CREATE DATABASE `d`\nPROPERTIES (\n{properties}\n)"));
            assert_eq!(found.as_ref().map(Replication::total), total, "{properties}");
        }
    }
}
