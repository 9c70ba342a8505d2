//! A rolling update that changes the shape settings.

use millstream_tests::rig::PATIENCE;

use super::Site;

#[test]
fn a_standby_with_outdated_shape_settings_exits() {
    let Some(mut site) = Site::open("sb_shapes") else { return };
    site.rig.appends = false;
    let mut old = site.machine();
    old.start();
    site.flows();
    site.rig.top = "[[table]]\nmatch = \"sb_shapes.t\"\nfilter = \"v > 0\"".to_owned();
    let mut new = site.machine();
    new.start();
    new.becomes("waiting", "standby");

    // The old process is frozen, so it is still there when the new one has taken over.
    old.engine().signal("STOP").unwrap();
    site.flows();
    old.engine().signal("CONT").unwrap();
    let output = old.engine.take().unwrap().finish(PATIENCE);
    assert!(output.exit.code == 2 && output.stderr.contains("configuration is out of date"), "{}", output.stderr);
    site.flows();
    new.stop();
}
