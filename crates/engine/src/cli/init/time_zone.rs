//! Chooses `sink.time_zone` so that Doris shows the TIMESTAMP values that the source shows.

use millstream_doris_sink::Zone;
use millstream_wire::{Connection, Error};

use super::draft::{comment, string};
use crate::schema::catalog::CatalogTable;
use crate::sink::values::is_timestamp;

/// A server that uses the system's zone knows only its abbreviation, which is ambiguous. If its clocks change, these zones are tried.
const COMMON: [&str; 10] = [
    "Europe/London",
    "Europe/Berlin",
    "Europe/Athens",
    "America/New_York",
    "America/Chicago",
    "America/Denver",
    "America/Los_Angeles",
    "America/Halifax",
    "Australia/Sydney",
    "Pacific/Auckland",
];
const WEEK: i64 = 7 * 86_400;

/// The line for `[sink]`.
pub(super) async fn setting(connection: &mut Connection, tables: &[CatalogTable]) -> Result<String, Error> {
    connection.execute("SET SESSION time_zone = @@GLOBAL.time_zone").await?;
    let server = connection.query_all("SELECT @@GLOBAL.time_zone AS zone, UNIX_TIMESTAMP() AS now").await?;
    let now: i64 = server.text(0, "now").and_then(|now| now.parse().ok()).unwrap_or(0);
    let times = (0..53).map(|weeks: i64| now.saturating_sub(weeks.saturating_mul(WEEK)));
    let offset =
        |time| format!("SELECT {time} AS t, TIMESTAMPDIFF(SECOND, '1970-01-01', FROM_UNIXTIME({time})) - {time} AS o");
    let rows = connection.query_all(&times.map(offset).collect::<Vec<_>>().join(" UNION ALL ")).await?;
    let sample = |row| Some((rows.text(row, "t")?.parse().ok()?, rows.text(row, "o")?.parse().ok()?));
    let samples: Vec<(i64, i32)> = (0..rows.len()).filter_map(sample).collect();
    let is_key = |t: &CatalogTable| t.schema.key.iter().filter_map(|i| t.schema.columns.get(*i)).any(is_timestamp);
    let (zone, why) = choose(server.text(0, "zone").unwrap_or_default(), &samples, tables.iter().any(is_key));
    Ok(format!("time_zone = {}  {}", string(&zone), comment(why)))
}

/// `samples` has the server's offsets during the last year, each after its time.
fn choose(name: &str, samples: &[(i64, i32)], has_timestamp_key: bool) -> (String, &'static str) {
    let least = samples.iter().map(|(_, offset)| *offset).min().unwrap_or(0);
    let minutes = least.unsigned_abs() / 60;
    let standard = format!("{}{:02}:{:02}", if least < 0 { '-' } else { '+' }, minutes / 60, minutes % 60);
    let fitting = |name: &str| {
        name.parse::<Zone>().ok().filter(|zone| samples.iter().all(|(time, offset)| zone.offset(*time) == *offset))
    };
    // A key needs a zone whose clocks never go back.
    let named = |name: &str| fitting(name).filter(|zone| !has_timestamp_key || zone.standard_offset().is_none());
    if let Some(zone) = named(name).or_else(|| fitting(&standard)) {
        (zone.to_string(), "the source's; TIMESTAMP values are written in this zone")
    } else if let Some(zone) = COMMON.into_iter().find_map(named) {
        (zone.to_string(), "for TIMESTAMP values; it had the source's offsets last year, but check the name")
    } else if has_timestamp_key {
        (standard, "the source's standard time, without daylight saving time, because a key has a TIMESTAMP")
    } else {
        (standard, "the source's standard time; to get daylight saving time too, write the zone's name")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_zone_has_the_offsets_of_the_server() {
        // January and July 2026.
        let year = |winter: i32, summer: i32| [(1_768_000_000, winter * 1800), (1_783_000_000, summer * 1800)];
        for (name, samples, has_timestamp_key, zone) in [
            ("SYSTEM", year(0, 0), false, "UTC"),
            ("SYSTEM", year(16, 16), false, "+08:00"),
            ("-03:30", year(-7, -7), true, "-03:30"),
            ("Asia/Seoul", year(18, 18), false, "Asia/Seoul"),
            ("Asia/Seoul", year(18, 18), true, "+09:00"),
            ("SYSTEM", year(-12, -10), false, "America/Chicago"),
            ("Europe/Paris", year(2, 4), true, "+01:00"),
            ("SYSTEM", year(-7, -5), false, "-03:30"),
        ] {
            assert_eq!(choose(name, &samples, has_timestamp_key).0, zone);
        }
    }
}
