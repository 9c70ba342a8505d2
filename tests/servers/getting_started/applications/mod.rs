//! The databases of real applications: tables without a key or without transactions, another tool's targets, and `init`.

mod engines;
mod init;
mod keys;
mod nightly;
mod replace;

use millstream_tests::engine::Output;
use millstream_tests::rig::Rig;

/// Runs a command, and expects its exit code and these words in its output.
#[track_caller]
fn expect(rig: &Rig, args: &[&str], code: i32, words: &[&str]) -> Output {
    rig.command(args).expect(code, words)
}

/// Grants the replication user LOCK TABLES on the test database.
fn grant_locks(rig: &Rig) {
    rig.source_sql(&format!("GRANT LOCK TABLES ON {}.* TO 'repl'@'%'", rig.database));
}

const VERIFY: &[&str] = &["run", "--until", "current", "--verify"];
