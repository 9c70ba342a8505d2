//! States that release e0ccb8b7 left when it was killed. Each module has the recipe and the tests for one situation.

mod bulk;
mod layout;
mod rebuild;
mod replay;

use std::path::{Path, PathBuf};

use millstream_tests::engine::Home;
use millstream_tests::object_store::Store;
use millstream_tests::rig::Rig;
use millstream_tests::server::Server;

use super::{source, stored};

/// How a fixture is recorded and restored.
struct Recipe {
    name: &'static str,
    /// The statements that create and fill the tables of the database `rel`.
    tables: &'static str,
    /// Changes the default configuration.
    configure: fn(&mut Rig),
    /// Runs the release up to the moment of the kill, and leaves it running.
    run: fn(&mut Rig, Option<&Store>),
    /// Repeats the source statements of `run`.
    repeat: fn(&Rig),
}

impl Recipe {
    fn fixture(&self, store: Option<&Store>) -> PathBuf {
        let form = if store.is_some() { "object-store" } else { "directory" };
        stored::fixture(&format!("released/e0ccb8b7/{}/{form}", self.name))
    }

    fn set_up(&self, store: Option<&Store>) -> Option<(Server, Rig)> {
        let server = source::start()?;
        let mut rig = Rig::create(&server, "rel", self.tables)?;
        stored::configure(&mut rig, store);
        (self.configure)(&mut rig);
        Some((server, rig))
    }

    fn record(&self, binary: &Path, store: Option<&Store>) {
        let (server, mut rig) = self.set_up(store).expect("a MySQL server");
        rig.home = Home::new().unwrap().program(binary);
        rig.sim().start_journal();
        (self.run)(&mut rig, store);
        rig.kill();
        stored::save(&self.fixture(store), &rig, store);
        stored::save_binlog(&self.fixture(store), &server);
    }

    /// Restores the source, Doris and the state as they were at the kill.
    fn restore(&self, store: Option<&Store>) -> Option<(Server, Rig)> {
        let (server, rig) = self.set_up(store)?;
        (self.repeat)(&rig);
        stored::restore_binlog(&self.fixture(store), &server);
        stored::restore(&self.fixture(store), &rig, store);
        Some((server, rig))
    }
}

/// Records the fixtures that do not exist yet.
pub(super) fn write_fixtures(binary: &Path) {
    for recipe in [replay::RECIPE, rebuild::RECIPE, layout::RECIPE, bulk::RECIPE] {
        for store in [None, Some(&Store::start())] {
            if !recipe.fixture(store).exists() {
                recipe.record(binary, store);
            }
        }
    }
}
