//! Records a situation with the binary of a release, and restores it for a test.

use std::path::{Path, PathBuf};

use millstream_tests::doris::{Profile, SimOptions};
use millstream_tests::engine::Home;
use millstream_tests::object_store::Store;
use millstream_tests::rig::Rig;
use millstream_tests::server::Server;

use super::{source, stored};

/// How a fixture is recorded and restored.
pub(super) struct Recipe {
    /// The directory below `tests/fixtures/released`.
    pub(super) name: &'static str,
    /// The simulated Doris.
    pub(super) doris: Profile,
    /// The statements that create and fill the tables of the database `rel`.
    pub(super) tables: &'static str,
    /// Changes the default configuration.
    pub(super) configure: fn(&mut Rig),
    /// Runs the release up to the moment of the kill, and leaves it running.
    pub(super) run: fn(&mut Rig, Option<&Store>),
    /// Repeats the source statements of `run`.
    pub(super) repeat: fn(&Rig),
}

impl Recipe {
    fn fixture(&self, store: Option<&Store>) -> PathBuf {
        let form = if store.is_some() { "object-store" } else { "directory" };
        stored::fixture(&format!("released/{}/{form}", self.name))
    }

    fn set_up(&self, store: Option<&Store>) -> Option<(Server, Rig)> {
        let server = source::start()?;
        let mut rig = Rig::create_with(&server, "rel", self.tables, SimOptions::profile(self.doris))?;
        stored::configure(&mut rig, store);
        (self.configure)(&mut rig);
        Some((server, rig))
    }

    /// Records the state directory and the object store, unless their fixtures exist.
    pub(super) fn record_missing(&self, binary: &Path) {
        for store in [None, Some(&Store::start())] {
            self.record_if_missing(binary, store);
        }
    }

    pub(super) fn record_if_missing(&self, binary: &Path, store: Option<&Store>) {
        if self.fixture(store).exists() {
            return;
        }

        let (server, mut rig) = self.set_up(store).expect("a MySQL server");
        rig.home = Home::new().unwrap().program(binary);
        rig.sim().start_journal();
        (self.run)(&mut rig, store);
        rig.kill();
        stored::save(&self.fixture(store), &rig, store);
        stored::save_binlog(&self.fixture(store), &server);
    }

    /// Restores the source, Doris and the state as they were at the kill.
    pub(super) fn restore(&self, store: Option<&Store>) -> Option<(Server, Rig)> {
        let (server, rig) = self.set_up(store)?;
        (self.repeat)(&rig);
        stored::restore_binlog(&self.fixture(store), &server);
        stored::restore(&self.fixture(store), &rig, store);
        Some((server, rig))
    }
}
