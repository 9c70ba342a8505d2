//! The runs of the full set. They name every setting, so that a new one cannot change what they cover.

use super::run::{self, Plan};
use super::settings::CHOICES;
use super::trace::{BULK_LOADS, EARLY_FLUSHES, MIRROR_LOADS, SWITCHOVERS};
use super::{number, pairs};

/// The default delivery, format and schema policy, with bulk loads, random parking and recoveries by an operator.
const OPERATED: &str = "config=random,source=mariadb-10.11,image=FULL,compress=OFF,zone=+08:00,doris=4.0,decoupled=no,\
    be=redirected,state=file,password=command,keyless=mirror,interval=1s,delivery=exactly-once,format=auto,\
    compression=gzip,drops=keep,memory=128MiB,threads=8,load=64KiB,bulk=64KiB,concurrency=2,chunk=50,rate=0,\
    bad_values=setting,retry=1s,max_delay=60s,on_purged=rebuild,verify=2s,parking=3,switchovers=no";

/// The settings from `delivery` on are keys that `init` omits, so they have no effect.
const INIT: &str = "config=init,source=mysql-9.6,image=FULL,compress=OFF,zone=+08:00,doris=4.0,decoupled=no,\
    be=redirected,parking=off,state=file,password=file,keyless=mirror,interval=auto,bad_values=null,retry=1s,verify=2s,\
    switchovers=yes,delivery=exactly-once,format=auto,compression=none,drops=move,memory=128MiB,threads=2,load=64MiB,\
    bulk=0,concurrency=default,chunk=50,rate=0,max_delay=60s,on_purged=stop";

fn assert_passes(seed: u64, settings: &'static str, reaches: &'static [&'static str]) {
    for (name, _) in CHOICES {
        assert!(pairs(settings).any(|(named, _)| named == *name), "this run needs a value for {name}");
    }

    let seed = number("CHAOS_SEED").unwrap_or(seed);
    let rounds = number("CHAOS_ROUNDS").unwrap_or(3);
    if let Err(failure) = run::run(&Plan { seed, rounds, settings, reaches }) {
        panic!("{failure}");
    }
}

#[test]
fn with_an_operator_every_target_is_equal_or_named() {
    assert_passes(11, OPERATED, &[MIRROR_LOADS, BULK_LOADS]);
}

#[test]
fn with_the_settings_of_init_no_upsert_target_or_mirror_needs_a_person() {
    assert_passes(12, INIT, &[MIRROR_LOADS, EARLY_FLUSHES, SWITCHOVERS]);
}
