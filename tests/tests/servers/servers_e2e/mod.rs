//! The engine on every server: a snapshot under writers, the stream, kills, recovery, and commits that the log has before
//! anybody sees them; each change exactly once.

mod exact;
mod races;
mod stops;
