//! Behaviour that differs between Doris releases, or depends on what users add to their tables. The replies follow
//! Doris' source code.

mod additions;
mod jobs;
mod replies;
mod versions;

use millstream_tests::doris::SimOptions;
use millstream_tests::rig::{Rig, plain};
use millstream_tests::server::{self, Flavor};

/// The tables `t` and `other`, with two rows each.
fn fixture(options: SimOptions) -> Option<Rig> {
    Rig::create_with(server::lease_of(Flavor::Mariadb1011)?, server::database(), &plain(&["t", "other"]), options)
}
