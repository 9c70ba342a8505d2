//! Exactly-once delivery on every server version, with concurrent writers, kills, and commits that are logged before
//! they are visible.

mod exact;
mod races;
mod stops;
