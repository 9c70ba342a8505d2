//! A file with only connections and tables. It has no routes, so each table has one upsert target in the database `rel`.

use millstream_tests::doris::Profile;
use millstream_tests::object_store::Store;
use millstream_tests::rig::Rig;
use millstream_tests::server::Server;

use super::tables;
use crate::upgrading::recipe::Recipe;

pub(super) const RECIPE: Recipe =
    Recipe { name: "5be92715/minimal", doris: Profile::V3_1, tables: tables::create!(), configure, run, repeat };

fn configure(rig: &mut Rig) {
    tables::remove_test_settings(rig);
    rig.edits.push((format!("flush = {}", rig.flush), String::new()));
    rig.upserts = false;
    rig.appends = false;

    rig.up = "rel".to_owned();
    let privileges = "SELECT_PRIV, LOAD_PRIV, CREATE_PRIV, ALTER_PRIV, DROP_PRIV";
    rig.sql(&format!("GRANT {privileges} ON internal.rel.* TO '{}'", rig.cluster.user)).unwrap();
}

fn run(rig: &mut Rig, _: Option<&Store>) {
    rig.go_live();
    tables::prepare(rig);

    rig.source_sql(&format!("BEGIN; {}; COMMIT", tables::LAST_ORDERS));
    rig.until("the refused commit", || rig.sim().knobs_fired() > 0);
}

fn repeat(rig: &Rig) {
    tables::repeat(rig);
    rig.source_sql(&format!("BEGIN; {}; COMMIT", tables::LAST_ORDERS));
}

fn continues_exactly(store: Option<&Store>) {
    let Some((_server, rig)) = tables::restore(RECIPE, store) else { return };
    tables::assert_continues(&rig);
    let mut targets = rig.sim().tables("rel");
    targets.retain(|table| !table.starts_with("ms_"));
    assert_eq!(targets, ["big", "drifted", "narrowed", "orders", "pay_slip", "yearly"]);

    rig.launch();
    tables::assert_remembers(&rig);
}

#[test]
fn a_state_directory_continues_exactly() {
    continues_exactly(None);
}

#[test]
fn a_state_in_an_object_store_continues_exactly() {
    continues_exactly(Some(&Store::start()));
}

/// Earlier builds kept the number of differing keys only with the results of verification.
#[test]
fn a_counted_difference_becomes_a_gap() {
    let Some((_server, rig)) = tables::restore(RECIPE, None) else { return };
    let results = r#"{"once":null,"continuous":null,"proofs":{"rel.yearly":{"rel.yearly":
        {"mode":"upsert","proved_since":1700000000,"rows":20,"differing":5,"repairs":0}}}}"#;
    std::fs::write(rig.home.path().join("state/verify.json"), results).unwrap();

    rig.run().expect(1, &["rel.yearly"]);
    rig.expect("status --exit-code rel.yearly", 3, "differs from the source in 5 keys");
}

/// Runs the restored pipeline without `drops`, and then with it.
fn choose(drops: &str) -> Option<(Server, Rig)> {
    let (server, mut rig) = tables::restore(RECIPE, None)?;
    rig.expect("check", 0, "the source does not have: rel.narrowed, rel.yearly. `status` exits with 3");
    rig.launch();
    rig.source_sql("ALTER TABLE yearly ADD m INT; DELETE FROM yearly WHERE id = 11");
    rig.catch_up(&["yearly", "narrowed"]);
    rig.expect("status --exit-code", 3, "queries count them: rel.narrowed, rel.yearly");
    assert_eq!(tables::rows(&rig, "id", "yearly"), "1, 2");

    rig.tail += &format!("[schema]\ndrops = '{drops}'\n");
    rig.launch();
    rig.until("the dated table", || rig.columns("narrowed") == "id n");
    rig.until("the rows to leave", || {
        let marked = tables::rows(&rig, "id", "yearly WHERE _ms_deleted_at IS NOT NULL");
        marked == tables::rows(&rig, "id", "yearly")
    });
    rig.catch_up(&["yearly", "narrowed"]);

    let dated = rig.old_tables(&rig.up, "narrowed");
    assert_eq!(Vec::from_iter(dated.iter().map(|table| tables::rows(&rig, "*", table))), ["1 kept, 2 NULL"]);
    assert!(!rig.status_text().contains("schema.drops"));
    Some((server, rig))
}

#[test]
fn kept_data_moves_only_when_the_file_says_so() {
    let Some((_server, rig)) = choose("move") else { return };
    assert_eq!(["yearly", "yearly_ms_dropped"].map(|table| tables::rows(&rig, "id", table)), ["", "1, 2"]);
}

#[test]
fn kept_rows_are_marked_only_when_the_file_says_so() {
    let Some((_server, rig)) = choose("keep") else { return };
    assert_eq!(["yearly", "yearly_ms_dropped"].map(|table| tables::rows(&rig, "id", table)), ["1, 2", ""]);
}
