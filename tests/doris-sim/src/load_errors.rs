//! The BE's error messages for rows that it cannot write.

use crate::Release;
use crate::reply::{object, quoted};
use crate::row::Values;
use crate::table::{DELETE_SIGN, Schema, VERSION_COL};
use crate::types::ColType;

pub(crate) const NO_PARTITION: &str = "no partition for this tuple";

/// The reason for filtering a row that has no partition. It quotes every value.
pub(crate) fn no_partition(schema: &Schema, row: &[u8]) -> String {
    let mut members = Vec::new();
    for (column, value) in schema.columns.iter().zip(Values(row)) {
        let ty = match column.ty {
            ColType::Char(_) | ColType::Varchar(_) | ColType::String => "String".to_owned(),
            other => other.base_name().to_uppercase(),
        };
        let ty = if column.nullable { format!("Nullable({ty})") } else { ty };
        members.push((format!("{}({ty})", column.name), String::from_utf8_lossy(value.unwrap_or(b"NULL"))));
        if column.name == DELETE_SIGN {
            members.push((format!("{VERSION_COL}(BIGINT)"), "0".into()));
        }
    }
    format!("{NO_PARTITION}. tuple=[{}]", object(members.iter().map(|(name, value)| (name.as_str(), quoted(value)))))
}

/// The tablet writer's error with this code.
pub(crate) fn write_failed(release: Release, txn: i64, code: i32, max_versions: u64) -> String {
    let error = if code == -235 && release >= Release::V4_0 {
        format!(
            "[E-235]failed to init rowset builder. version count: {}, exceed limit: {max_versions}, tablet: 10{txn}. \
             Please reduce the frequency of loading data or adjust the max_tablet_version_num or \
             time_series_max_tablet_version_num in be.conf to a larger value.",
            max_versions.saturating_add(1)
        )
    } else {
        code.to_string()
    };
    format!("tablet writer write failed, tablet_id=10{txn}, txn_id={txn}, err={error}")
}
