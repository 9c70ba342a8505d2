//! Finds the binlog position for a `source.start` that is a time.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use humantime::format_rfc3339_seconds as utc;
use millstream_binlog::event::EventBody;
use millstream_binlog::{Position, PositionTracker};
use millstream_wire::ConnectOptions;

use crate::config::{Config, NameCase};
use crate::schema::ddl;
use crate::source::scan::{ScanError, dump, file_created, files};

/// The start of the first transaction that was committed at or after `time`; the inner error says why there is none.
/// Reads the binlog from that file to its end, because the tables' schemas come from the catalog and must not have
/// changed since.
pub(super) async fn position(
    config: &Config,
    connect: &ConnectOptions,
    (time, case): (SystemTime, NameCase),
) -> Result<Result<Position, String>, ScanError> {
    if time > SystemTime::now() {
        return Ok(Err(format!("{} is in the future", utc(time))));
    }
    let (wanted, server_id) = (time.duration_since(UNIX_EPOCH).unwrap_or_default(), config.source.server_id);
    let mut connection = crate::connect::connect(connect).await?;
    let (files, is_mariadb) = (files(&mut connection).await?, connection.version().is_mariadb());
    connection.close().await;
    let mut first = None;
    for end in files.iter().rev() {
        let created = u64::from(file_created(connect, server_id, &end.file).await?);
        first = Some((&end.file, created));
        if created < wanted.as_secs() {
            break;
        }
    }
    let Some((file, _)) = first.filter(|(_, created)| *created <= wanted.as_secs()) else {
        let oldest = first.and_then(|(_, created)| UNIX_EPOCH.checked_add(Duration::from_secs(created)));
        return Ok(Err(format!(
            "{} is before the source's oldest binlog, which begins at {}. Use a later time, or take a snapshot",
            utc(time),
            utc(oldest.unwrap_or(time))
        )));
    };
    let (mut stream, mut decoder) = dump(connect, server_id, file).await?;
    let (mut at, mut found, mut has_gtids) = (PositionTracker::new(Position::new(&**file, 4)), None, false);
    while let Some(raw) = stream.next().await? {
        let event = decoder.decode(&raw)?;
        at.follow(&event);
        let is_late = u64::from(event.header.timestamp) >= wanted.as_secs();
        has_gtids |= matches!(event.body, EventBody::Gtid(_) | EventBody::MariaGtid(_));
        let begins = match event.body {
            EventBody::Gtid(gtid) if gtid.immediate_commit_micros != 0 => {
                Duration::from_micros(gtid.immediate_commit_micros) >= wanted
            }
            EventBody::Gtid(_) | EventBody::MariaGtid(_) => is_late,
            EventBody::Query(query) => !has_gtids && is_late && query.sql != b"COMMIT",
            _ => false,
        };
        if begins && found.is_none() {
            let Position { file, offset } = at.position().clone();
            found = Some(Position { file, offset: offset.saturating_sub(event.header.length.into()) });
        }
        let (EventBody::Query(query), Some(_)) = (event.body, &found) else { continue };
        let statement = ddl::read(&ddl::statement_text(&query), query.status.sql_mode().unwrap_or(0), is_mariadb);
        // These leave the columns of an existing table as they are.
        if matches!(statement, ddl::Statement::Create { replace: false, .. } | ddl::Statement::Truncate(_)) {
            continue;
        }
        let database = String::from_utf8_lossy(query.schema);
        let mut changed = statement.changed_tables().into_iter().map(|table| table.in_database(&database));
        if let Some((database, table)) = changed.find(|(d, t)| config.source.tables.captures(d, t, case)) {
            let altered = UNIX_EPOCH.checked_add(Duration::from_secs(event.header.timestamp.into())).unwrap_or(time);
            return Ok(Err(format!(
                "{database}.{table} was altered, renamed or dropped at {}, so its earlier rows cannot be decoded. \
                 Use a later time, exclude the table, or take a snapshot",
                utc(altered)
            )));
        }
    }
    Ok(Ok(found.unwrap_or_else(|| at.position().clone())))
}
