//! Code that steers or inspects the engine for several topics. The fixture is [`millstream_tests::rig::Rig`].

pub(crate) mod gate;
pub(crate) mod health;
pub(crate) mod known_failure;
pub(crate) mod replication;
pub(crate) mod script;
pub(crate) mod stored;
