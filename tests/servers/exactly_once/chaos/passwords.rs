//! The password files of a pipeline, and their rotation.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;

use millstream_tests::rig::Rig;
use millstream_tests::server::Server;

pub(crate) struct Passwords {
    pub(crate) source_file: PathBuf,
    pub(crate) sink_file: PathBuf,
    rotations: u32,
}

impl Passwords {
    /// Gives both accounts new passwords.
    pub(crate) fn new(server: &Server, rig: &Rig) -> Self {
        let [source_file, sink_file] = ["source.password", "sink.password"].map(|name| rig.home.path().join(name));
        let passwords = Self { source_file, sink_file, rotations: 0 };
        assert!(passwords.set_on_servers(server, rig), "the passwords cannot be set");
        passwords.write_files();
        passwords
    }

    fn of(&self, account: &str) -> String {
        format!("{account}:password@{}", self.rotations)
    }

    /// Changes the passwords on the servers, so logins are denied until [`write_files`](Self::write_files). Returns
    /// whether both servers have confirmed the change.
    pub(crate) fn rotate(&mut self, server: &Server, rig: &Rig) -> bool {
        self.rotations += 1;
        self.set_on_servers(server, rig)
    }

    /// Sets the current passwords on the source and on Doris. Returns whether both have confirmed the change.
    pub(crate) fn set_on_servers(&self, server: &Server, rig: &Rig) -> bool {
        let source = server.try_sql(&format!("ALTER USER repl@'%' IDENTIFIED BY '{}'", self.of("source")));
        let sink = rig.sim().sql(&format!("SET PASSWORD FOR '{}' = PASSWORD('{}')", rig.cluster.user, self.of("sink")));
        source.is_ok() && sink.is_ok()
    }

    pub(crate) fn write_files(&self) {
        for (file, account) in [(&self.source_file, "source"), (&self.sink_file, "sink")] {
            let new = file.with_extension("new");
            fs::write(&new, self.of(account)).unwrap();
            fs::set_permissions(&new, fs::Permissions::from_mode(0o600)).unwrap();
            fs::rename(new, file).unwrap();
        }
    }
}

/// The source's URL without a password, with a host for each port.
pub(crate) fn source_url(ports: impl IntoIterator<Item = u16>) -> String {
    let hosts = Vec::from_iter(ports.into_iter().map(|port| format!("127.0.0.1:{port}")));
    format!("mysql://repl@{}", hosts.join(","))
}
