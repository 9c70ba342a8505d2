//! The databases of real applications: tables without a key or without transactions, another tool's targets, and `init`.

mod engines;
mod init;
mod keys;
mod replace;

use millstream_tests::engine::Output;
use millstream_tests::rig::PATIENCE;

use crate::schema_changes::bed::{Bed, assert_says};

/// Runs a command, and expects its exit code and these words in its output.
#[track_caller]
fn expect(bed: &Bed<'_>, args: &[&str], code: i32, words: &[&str]) -> Output {
    let output = bed.rig.home.finish(Some(&bed.rig.config()), args, PATIENCE);
    let text = format!("{}{}", output.stdout, output.stderr);
    assert_eq!(output.exit.code, code, "{text}");
    assert_says(&text, words);
    output
}

/// Grants the replication user LOCK TABLES on the test database.
fn grant_locks(bed: &Bed<'_>) {
    bed.sql(&format!("GRANT LOCK TABLES ON {}.* TO 'repl'@'%'", bed.database));
}

const VERIFY: &[&str] = &["run", "--until", "current", "--verify"];
