//! Fails each SQL statement of each operation once with an unknown error, before and after the statement takes effect.
//! The operation must end as it does without a failure. The short variant tries a sample; `.ci/long statements` tries all.

use millstream_test_runner::is_long;
use millstream_tests::doris::{Fault, Knob};
use millstream_tests::rig::{Rig, report};

use super::{default_cluster, fixture};

/// An operation to test: source statements or a command that the next run applies. If `sql` is empty, the first startup
/// is tested.
#[derive(Clone, Copy, Default)]
struct Operation {
    sink: &'static str,
    /// Whether the tables are `shard_1` and `shard_2` instead of `t` and `other`.
    has_shards: bool,
    sql: &'static str,
    command: &'static [&'static str],
}

/// Strips the random suffix from an internal table's name.
fn stable(name: &str) -> &str {
    ["ms_mark_", "ms_stage_", "ms_new_", "ms_empty_"]
        .into_iter()
        .find(|prefix| name.starts_with(prefix))
        .unwrap_or(name)
}

/// The tables in Doris, with the column types and rows of the targets and the states of the claims.
fn contents(rig: &Rig) -> Vec<String> {
    let select = |sql: String| {
        let mut rows = rig.sim().sql(&sql).unwrap();
        rows.sort();
        format!("{rows:?}")
    };
    let describe = |name: &String| match format!("{}.{name}", rig.up) {
        table if name == "ms_claims" => select(format!("SELECT `target` FROM {table} WHERE `state` = 'pending'")),
        _ if name.starts_with("ms_") => stable(name).to_owned(),
        table => format!("{name} {} {}", select(format!("DESC {table}")), select(format!("SELECT id, v FROM {table}"))),
    };
    rig.sim().tables(&rig.up).iter().map(describe).collect()
}

struct Outcome {
    contents: Vec<String>,
    snapshot_rows: u64,
    statements: Vec<String>,
    log: String,
}

impl Operation {
    fn run(self, fault: Option<Fault>) -> Option<Outcome> {
        let database = millstream_tests::server::database();
        let tables: &[&str] = if self.has_shards { &["shard_1", "shard_2"] } else { &["t", "other"] };
        let rig = fixture(database, tables, &self.sink.replace("DB", database), default_cluster())?;
        if !self.sql.is_empty() {
            rig.run_well();
            rig.source_sql(self.sql);
        }
        if !self.command.is_empty() {
            rig.succeeds(self.command);
        }
        let sim = rig.sim();
        sim.take_statements();
        fault.into_iter().for_each(|fault| sim.set(Knob::once(fault)));
        let output = rig.run_well();
        let snapshot_rows = report(&output)["snapshot_rows"].as_u64().unwrap();
        rig.source_sql(&format!("DROP DATABASE {database}"));
        Some(Outcome { contents: contents(&rig), snapshot_rows, statements: sim.take_statements(), log: output.stderr })
    }

    fn survives_each_failure(self) {
        let Some(expected) = self.run(None) else { return };
        let is_write = |sql: &String| {
            ["CREATE", "ALTER", "DROP", "TRUNCATE", "INSERT", "DELETE", "COMMIT"]
                .iter()
                .any(|verb| sql.starts_with(verb))
        };
        let cases = (0..)
            .zip(&expected.statements)
            .flat_map(|(skip, sql)| [(skip, false)].into_iter().chain(is_write(sql).then_some((skip, true))));
        // The operation's SQL statements come after those that every start runs.
        let (step, most) = if is_long() { (1, usize::MAX) } else { (5, 4) };
        for (skip, applied) in cases.collect::<Vec<_>>().into_iter().rev().step_by(step).take(most) {
            let message = "an error of a future version".to_owned();
            let found = self.run(Some(Fault::NthStatementFails { skip, message, applied })).unwrap();
            let case = format!("{:?}, applied: {applied}\n{}", found.statements.get(skip as usize), found.log);
            assert_eq!(found.contents, expected.contents, "{case}");
            // A restart reads an uncommitted chunk again.
            assert!(
                found.snapshot_rows <= expected.snapshot_rows * (1 + u64::from(found.log.contains("restarting"))),
                "{case}"
            );
            for words in ["quarantined", "using TRUNCATE", "cannot keep", "cannot claim", "stay in Doris"] {
                assert_eq!(found.log.contains(words), expected.log.contains(words), "{case}");
            }
        }
    }
}

fn change(sql: &'static str) -> Operation {
    Operation { sql, ..Operation::default() }
}

const UNLOGGED_DELETE: &str = "SET sql_log_bin = 0; DELETE FROM t WHERE id = 1";
const FOLLOW_DROPS: &str = "[schema]\ndrops = \"follow\"";

#[test]
fn first_start_survives_each_failure() {
    Operation::default().survives_each_failure();
}

#[test]
fn first_start_with_shards_survives_each_failure() {
    Operation { has_shards: true, ..Operation::default() }.survives_each_failure();
}

#[test]
fn new_table_survives_each_failure() {
    change("CREATE TABLE fresh LIKE t; INSERT INTO fresh SELECT * FROM t").survives_each_failure();
}

#[test]
fn truncate_survives_each_failure() {
    change("TRUNCATE t; INSERT INTO t VALUES (3, 3, 3)").survives_each_failure();
}

#[test]
fn truncate_with_keep_deleted_survives_each_failure() {
    Operation { sink: "[[table]]\nmatch = \"*.t\"\nkeep_deleted = \"true\"", ..change("TRUNCATE t") }
        .survives_each_failure();
}

#[test]
fn column_changes_survive_each_failure() {
    Operation {
        sink: FOLLOW_DROPS,
        ..change("ALTER TABLE t ADD x INT, DROP w, MODIFY v BIGINT; ALTER TABLE other CHANGE w y INT")
    }
    .survives_each_failure();
}

#[test]
fn rebuild_survives_each_failure() {
    change("SET sql_mode = ''; ALTER TABLE t MODIFY id BIGINT").survives_each_failure();
}

#[test]
fn cast_survives_each_failure() {
    change("ALTER TABLE t MODIFY id BIGINT").survives_each_failure();
}

#[test]
fn drop_table_survives_each_failure() {
    Operation { sink: FOLLOW_DROPS, ..change("DROP TABLE t") }.survives_each_failure();
}

#[test]
fn resync_with_sweep_survives_each_failure() {
    Operation { command: &["resync", "--sweep", "*.t"], ..change(UNLOGGED_DELETE) }.survives_each_failure();
}

#[test]
fn resync_with_truncate_survives_each_failure() {
    Operation { command: &["resync", "--truncate", "*.t"], ..change(UNLOGGED_DELETE) }.survives_each_failure();
}

#[test]
fn shard_changes_survive_each_failure() {
    Operation {
        has_shards: true,
        sink: FOLLOW_DROPS,
        ..change("DROP TABLE shard_2; TRUNCATE shard_1; ALTER TABLE shard_1 ADD x INT")
    }
    .survives_each_failure();
}

#[test]
fn atomic_commit_survives_each_failure() {
    Operation { sink: "[[database]]\nname = \"up_DB\"\natomic = true", ..change("UPDATE t SET v = 0") }
        .survives_each_failure();
}
