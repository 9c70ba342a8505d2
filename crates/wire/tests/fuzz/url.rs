//! Connection URLs. This target needs the feature `client`, so `mod.rs` does not include it.

use millstream_wire::{ConnectOptions, Password};

/// Uses the input as a whole URL, as an unencoded part of a password, and as percent-encoded parts.
pub(crate) fn run(data: &[u8]) {
    let text = String::from_utf8_lossy(data);
    drop(ConnectOptions::from_url(&text));

    // `Debug` output that does not depend on the secret cannot reveal it.
    let shown = |secret| format!("{:?}", ConnectOptions::from_url(&format!("mysql://u:{text}{secret}@db/shop")));
    assert_eq!(shown("xxx"), shown("yyy"));

    let name = format!("n{}", text.replace('\0', ""));
    let (encoded, password) = (encode(name.as_bytes()), encode(data));
    let parsed = ConnectOptions::from_url(&format!("mysql://{encoded}:{password}@db/{encoded}")).unwrap();
    let built = ConnectOptions::tcp("db", 3306).user(&name).password(Password::new(data)).database(&name);
    assert_eq!(format!("{parsed:?}"), format!("{built:?}"));
}

fn encode(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("%{byte:02x}")).collect()
}
