//! One subset of the cells for each condition, without known failures. Each should fit one pipeline.
//!
//! Add a slice only after it has passed repeatedly on a busy machine.

fn run(pattern: &str) {
    super::run_batches(&super::plan(pattern, false));
}

#[test]
fn live() {
    run(
        "live/add_default,widen_key,rename_inputs,truncate,swap/plain,history,shard,filter+mask,keep_deleted+partitioned,mask+mirror",
    );
}

#[test]
fn migrated_without_a_scan() {
    run("live/add_expression,cast/plain,history,filter+mask,keep_deleted+partitioned,mirror,atomic");
}

#[test]
fn erased_and_repaired() {
    run("live,rebuilding/erase,repair_range/plain,history,shard,filter+mask,keep_deleted+partitioned,mirror,atomic");
}

#[test]
fn copied() {
    run("live,stopped,purged/copy/mask,filter+mask,mask+shard");
}

#[test]
fn purged_with_a_lookalike() {
    run("purged/undo_remove_table,rename/plain,filter+mask");
}

#[test]
fn mirror_with_cascades() {
    run("live,rebuilding,quarantined/add_column,truncate,resync_rebuild/cascade+mirror");
}

#[test]
fn scanned_in_bulk() {
    run("live/add_column,truncate,swap,resync_rebuild/keyless+bulk,mirror+bulk,myisam+bulk");
}

#[test(long)]
fn snapshot() {
    run("snapshot/add_column,retype,swap_columns,drop_create,rename/plain,history,shard,filter+mask,myisam");
}

#[test]
fn rebuilding() {
    run(
        "rebuilding/widen,reuse_dropped_name,other_key,truncate,resync_truncate/plain,history,shard,filter+mask,partitioned,mirror",
    );
}

#[test]
fn quarantined() {
    run(
        "quarantined/add_generated,rename_column,drop_column,swap,resync_sweep/plain,history,shard,filter+mask,keep_deleted,mirror",
    );
}

#[test(long)]
fn stopped() {
    run(
        "stopped/add_default,reuse_renamed_name,drop_partition_follow,migration,rename/plain,keyless,shard,filter+mask,partitioned",
    );
}

#[test(long)]
fn unselected_partitions() {
    run("live,rebuilding,stopped/drop_partition_unselected/plain,history,shard,filter+mask,partitioned,atomic");
}

#[test(long)]
fn skipped() {
    run("skipped/add_index,add_column,drop_create,truncate,swap/plain,history,shard,filter+mask");
}

/// The gap must not make the filtered table look like a new copy of the masked one.
#[test(long)]
fn similar_tables_after_a_gap() {
    run("autorebuild,purged/add_index/history+filter,history+mask");
}

#[test(long)]
fn purged() {
    run("purged/add_column,retype,drop_create,truncate,swap/plain,history,shard,filter+mask,myisam+taken_over");
}

#[test(long)]
fn corrected() {
    run("corrected/add_column,widen,retype,truncate,rename/plain,history,shard,filter+mask,keep_deleted");
}

#[test(long)]
fn rejected() {
    run("rejected/add_index,add_column,rename_column,swap/bulk,history+bulk,shard+bulk");
}

#[test(long)]
fn throttled() {
    run("throttled/resync_layout,add_target,toggle_mask/bad_value,history+bad_value,shard+bad_value");
}

#[test(long)]
fn autorebuild() {
    run("autorebuild/add_column,retype,truncate,swap/minimal,shard+minimal,mask+minimal");
}

#[test]
fn parked() {
    run(
        "parked/add_column,widen_key,truncate,swap,resync_rebuild/plain,history,shard,filter+mask,keep_deleted,cascade+mirror",
    );
}

#[test]
fn unanswered() {
    run("unanswered/add_column,truncate,swap,resync_rebuild/plain,history,shard,keep_deleted,mirror");
}

#[test]
fn second_event() {
    run(
        "resynced/add_column,widen_key,truncate,drop_partition,resync_rebuild/init,history+init,keep_deleted+init,keyless+init,shard+init",
    );
}

#[test]
fn lost_state() {
    run("resynced/lose_state/keep_deleted,history,mask,history+shard,keep_deleted+shard,keyless+shard,taken_over");
}

#[test]
fn restored() {
    run("live,stopped/doris_restore/plain,history,shard,keep_deleted+partitioned");
}

#[test(long)]
fn replaced_column() {
    run("live,stopped/doris_replace_column/plain,history,shard,filter+mask,keep_deleted,mirror");
}

#[test]
fn switched_over() {
    run("rebuilding,quarantined/switchover/plain,history,shard,filter+mask,keep_deleted,mirror");
}

#[test]
fn undone() {
    run("live/undo_remove_table,undo_rename_target/plain,history,shard,history+shard,filter+mask,keep_deleted");
}
