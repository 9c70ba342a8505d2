//! A rolling update that changes the shape settings.

use millstream_tests::rig::PATIENCE;
use millstream_tests::wait;

use super::StandbyGroup;

#[test]
fn a_standby_with_outdated_shape_settings_exits() {
    let Some(mut group) = StandbyGroup::open("sb_shapes") else { return };
    group.rig.appends = false;
    let mut old = group.machine();
    old.start();
    group.flows();
    group.rig.top = "[[table]]\nmatch = \"sb_shapes.t\"\nfilter = \"v > 0\"".to_owned();
    let mut new = group.machine();
    new.start();
    new.becomes("waiting", "standby");

    // Suspend the old process, so that it is still alive after the new one has taken over.
    old.engine().signal("STOP").unwrap();
    group.flows();
    old.engine().signal("CONT").unwrap();
    let output = old.engine.take().unwrap().finish(PATIENCE);
    assert!(output.exit.code == 2 && output.stderr.contains("configuration is out of date"), "{}", output.stderr);
    group.flows();
    new.stop();
}

#[test]
fn a_replaced_value_does_not_reach_the_object_store() {
    let Some(mut group) = StandbyGroup::open("sb_secret") else { return };
    group.rig.source_sql("ALTER TABLE t ADD phone VARCHAR(20); UPDATE t SET phone = 'S3CRET'");
    group.rig.top =
        "log_values = true\n[[table]]\nmatch = \"sb_secret.t\"\ncolumns.phone = \"mask(phone, 1, 0)\"".to_owned();
    // Label delivery saves each load in the object store until Doris has committed it.
    group.rig.sink = "delivery = \"label\"".to_owned();
    let mut machine = group.machine();
    machine.says(&["run", "--until", "current"], 0, "");
    group.rig.source_sql("UPDATE t SET phone = 'S3CRET 2' WHERE id = 1; DELETE FROM t WHERE id = 2");
    machine.start();
    wait::until("the changes", || group.rig.row_count("log_sb_secret", "t") == 4);
    machine.stop();
    // A state object is one line followed by compressed frames.
    let opened = |body: &Vec<u8>| {
        let (frames, mut text) = (body.splitn(2, |byte| *byte == b'\n').last().unwrap(), vec![0; 1 << 20]);
        let length = zstd::bulk::decompress_to_buffer(frames, &mut text).unwrap_or(0);
        text[..length].to_vec()
    };
    let written: Vec<u8> =
        group.store.inside().written.iter().flat_map(|body| [body.clone(), opened(body)].concat()).collect();
    let has = |text: &str| written.windows(text.len()).any(|bytes| bytes == text.as_bytes());
    assert!(has("S*******") && has("mask(") && !has("S3CRET"));
}
