//! Tests the oracle: it must find damage that is injected into correct targets, and tolerate only the differences that
//! `Leeway` allows.

use millstream_tests::doris::Damage;
use millstream_tests::wait;

use super::cell::{Combination, DORIS_DATABASE};
use super::oracle::{self, Leeway};
use super::run::Run;
use super::settle::Goal;
use super::table::Step::{AfterStart, BeforeStart};
use super::{kept, lists, start_server};

/// The kind of target, the rows to damage, the damage, the allowed differences, and the oracle's expected message.
type Case = (&'static str, &'static str, Damage, fn(&mut Leeway), Option<&'static str>);

/// The damage to inject. Row 7 is written before the pipeline starts. The next step writes row 107 and changes rows 1
/// to 5.
fn cases() -> Vec<Case> {
    let (wrong, copy) = (
        || Damage::alter("a", "-1"),
        |pairs: &[(&str, &str)]| Damage::Add {
            set: pairs.iter().map(|(column, value)| (column.to_string(), Some(value.to_string()))).collect(),
        },
    );
    let extra = || copy(&[("id", "70"), ("uid", "70")]);
    let none: fn(&mut Leeway) = |_| ();
    vec![
        ("plain", "uid = 7", Damage::Lose, none, Some("uid 7 is missing")),
        ("plain", "uid = 7", Damage::Double, none, Some("uid 7 is there 2 times")),
        ("plain", "uid = 7", wrong(), none, Some("uid 7: a is")),
        ("plain", "uid = 7", extra(), none, Some("uid 70 is only in the target")),
        ("filter", "uid = 7", copy(&[("id", "2"), ("uid", "2")]), none, Some("uid 2 is only in the target")),
        ("mask", "uid = 7", Damage::alter("phone", "13855500007"), none, Some("uid 7: phone is")),
        ("partitioned", "uid = 1", Damage::add("day", "2026-02-13"), none, Some("uid 1 is there 2 times")),
        ("keep_deleted", "uid = 7", Damage::alter("_ms_deleted_at", "2026-01-01 00:00:00"), none, Some("7 is missing")),
        ("cascade", "uid = 7", copy(&[("id", "6"), ("uid", "6")]), none, Some("uid 6 is only in the target")),
        ("shard", "uid = 7 AND _ms_shard LIKE '%sibling'", Damage::Lose, none, Some("sibling: uid 7 is missing")),
        ("shard", "uid = 7 LIMIT 1", Damage::add("_ms_shard", "old"), none, Some("unknown shard")),
        ("history", "uid = 4 AND _ms_op = 'd'", Damage::Lose, none, Some("uid 4 is only in the target")),
        ("history", "uid = 1 AND _ms_op = 'u'", Damage::Lose, none, Some("uid 1: b is")),
        ("history", "uid = 107", Damage::Double, none, Some("uid 107 is repeated")),
        ("keyless", "uid = 1 AND _ms_op = 'c'", Damage::Lose, none, Some("uid 1 is missing")),
        ("keep_deleted", "uid = 4", Damage::Lose, none, Some("a kept row is lost: uid 4")),
        ("history", "uid = 4", Damage::Lose, none, Some("a kept row is lost: uid 4")),
        ("plain", "uid = 7", Damage::Lose, |it| it.may_lack(BeforeStart), None),
        ("plain", "uid = 107", Damage::Lose, |it| it.may_lack(BeforeStart), Some("uid 107 is missing")),
        ("plain", "uid = 7", wrong(), |it| it.may_lack(AfterStart), Some("uid 7: a is")),
        ("plain", "uid = 7", extra(), |it| it.may_keep(BeforeStart), None),
        ("plain", "uid = 107", extra(), |it| it.may_keep(BeforeStart), Some("uid 70 is only in the target")),
    ]
}

#[test]
fn the_oracle_finds_planted_damage() {
    let Some(server) = start_server() else { return };
    let (cases, all) = (cases(), Combination::all());
    let of_kind =
        |kind| *all.iter().find(|it| lists::matches(&format!("live/add_index/{kind}"), &it.to_string())).unwrap();
    let combinations = Vec::from_iter(cases.iter().map(|(kind, ..)| of_kind(kind)));
    let Some(mut run) = Run::new(&server, None, &combinations, wait::TIMEOUT) else { return };
    run.start_first().unwrap();
    run.settle(Goal::Equal).unwrap();
    run.write(AfterStart);
    run.settle(Goal::Equal).unwrap();
    run.pipeline.stop().unwrap();

    for (cell, (kind, rows, damage, grant, finding)) in run.cells.iter_mut().zip(cases) {
        assert_eq!(cell.failure, None);
        grant(&mut cell.subject().leeway);
        let (doris, targets) = (run.rig.sim(), cell.targets());
        let kept = kept::rows(doris, cell);
        doris.damage(DORIS_DATABASE, &targets[0].name, rows, &damage).unwrap();
        let found = targets.iter().find_map(|target| {
            oracle::difference(doris, cell, target, &oracle::expected(&mut run.source, cell, target, "+00:00"))
        });
        let found = found.or_else(|| kept::loss(doris, cell, &kept));
        let is_right =
            finding.map_or_else(|| found.is_none(), |text| found.as_ref().is_some_and(|found| found.contains(text)));
        assert!(is_right, "{damage:?} where {rows} in a {kind} target: expected {finding:?}, got {found:?}");
    }
}
