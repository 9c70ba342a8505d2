//! Which stores, objects and settings are accepted.

use millstream_tests::engine::Home;
use millstream_tests::server::{self, Seaweed, or_skip};

use crate::operations::standby::StandbyGroup;
use millstream_tests::object_store::Habit;

#[test]
fn real_store_with_broken_conditional_writes_is_rejected_and_its_fixed_version_works() {
    let Some(mut group) = StandbyGroup::open(server::database()) else { return };
    group.rig.sink = "delivery = \"label\"".to_owned();
    let Some(bad) = or_skip(Seaweed::start("4.09")) else { return };
    // In its first seconds SeaweedFS may leave racing writers without an answer for 15 s; the timeout grows with the
    // lease.
    (group.store.port, group.lease) = (bad.port(), "60s");
    for command in ["check", "run"] {
        group.machine().says(&[command], 2, "does not enforce conditional writes");
    }
    drop(bad);
    let Some(good) = or_skip(Seaweed::start("4.18")) else { return };
    group.store.port = good.port();
    group.machine().says(&["check"], 0, "verified in 16 concurrent tests");
    group.lease = "5s";
    let mut machine = group.machine();
    machine.start();
    group.flows();
    machine.engine().kill9().unwrap();
    group.rig.source_sql("UPDATE t SET v = v + 1");
    group.ends_exact(&group.machine());
    machine.config += "access_key = \"millstream\"\nsecret_key = \"wrong\"";
    machine.says(&["run"], 2, "403 SignatureDoesNotMatch; check the credentials");
}

#[test]
fn google_and_azure_use_their_own_conditional_writes() {
    let Some(group) = StandbyGroup::open(server::database()) else { return };
    let google = r#"secret_key = '{"private_key":"","private_key_id":"","client_email":"","disable_oauth":true}'"#;
    for (scheme, keys) in [("gs://", google), ("az://", "access_key = \"account\"\nsecret_key = \"a2V5\"")] {
        let mut machine = group.machine();
        machine.config = machine.config.replace("s3://", scheme) + keys;
        group.rig.source_sql("UPDATE t SET v = v + 1");
        group.ends_exact(&machine);
    }
}

#[test]
fn unusable_stores_and_settings_are_rejected() {
    let Some(group) = StandbyGroup::open(server::database()) else { return };
    let mut machine = group.machine();
    group.ends_exact(&machine);
    assert!(!group.store.inside().objects.keys().any(|path| path.contains("check")));
    let config = machine.config.clone();
    for (from, to, words) in [
        ("s3://states", "s3://others", "create the bucket"),
        ("s3://", "s3://key:store-secret@", "state.url: must be of the form"),
        ("endpoint = \"http://", "endpoint = \"", "state.endpoint: must be of the form"),
        ("url = \"s3:", "# ", "state.lease: is only valid with state.url"),
        ("\"rig\"", "\"other\"", "belongs to pipeline \"rig\""),
        ("[sink]", "[sink]\ndelivery = \"at-least-once\"", "cannot be used with state.url"),
    ] {
        machine.config = config.replace(from, to);
        machine.says(&["check"], 2, words);
        machine.says(&["run"], 2, words);
    }
    machine.config = config;
    group.store.inside().habit = Habit::IgnoresConditions;
    machine.says(&["run"], 2, "does not enforce conditional writes");
    group.store.inside().habit = Habit::Denies;
    assert!(!machine.says(&["run"], 2, "check the credentials").contains("Credential="));
    group.store.inside().habit = Habit::Good;
    for (body, words) in
        [(r#"{"version":"9.1.0","oldest_version":"9.0.0"}"#, "only 9.0.0 or later may take over"), ("", "damaged")]
    {
        group.store.inside().objects.insert("/states/shop/state".to_owned(), (1, body.into()));
        machine.says(&["run"], 2, words);
    }
    machine.store.refuse();
    machine.config.insert_str(0, "connect_timeout = \"1s\"");
    machine.says(&["run", "--until", "current"], 1, "is unreachable");
    machine.home =
        Home::new().unwrap().env("AWS_ACCESS_KEY_ID", "").env("AWS_SECRET_ACCESS_KEY", "").env("AWS_ROLE_ARN", "");
    machine.says(&["check"], 2, "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY");
}
