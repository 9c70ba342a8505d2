//! Runs nginx from conda-forge as a real HTTP proxy.

use std::net::TcpStream;
use std::process::Command;
use std::time::{Duration, Instant};

use super::{PortLease, StartError, conda};
use crate::guard::{DirGuard, Guarded};

/// A single nginx process.
#[derive(Debug)]
pub struct Nginx {
    _process: Guarded,
    ports: [PortLease; 2],
    _dir: DirGuard,
}

impl Nginx {
    /// Starts it. `http` gets two free addresses, and returns the content of the `http` block, which must use the first.
    pub fn start(http: impl FnOnce([String; 2]) -> String) -> Result<Self, StartError> {
        let root = conda::root(&["nginx"]).map_err(|error| error.with_hint("this needs nginx"))?;
        let (dir, ports) = (DirGuard::temp()?, [PortLease::take()?, PortLease::take()?]);
        let paths =
            ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map(|it| format!("{it}_temp_path temp;")).concat();
        // The `user` applies only to root, for which the default group may not exist.
        let main = "daemon off; master_process off; user root; pid pid; error_log stderr; events {}";
        let http = http(addresses(&ports));
        std::fs::write(dir.path().join("conf"), format!("{main} http {{ access_log off; {paths}\n{http}\n}}"))?;
        let (mut nginx, log) = (Command::new(root.join("sbin/nginx")), dir.path().join("log"));
        nginx.arg("-p").arg(dir.path()).args(["-e", "stderr", "-c", "conf"]);
        let (this, began) = (Self { _process: Guarded::spawn(&nginx, &log, &log)?, ports, _dir: dir }, Instant::now());
        while TcpStream::connect(&this.addresses()[0]).is_err() {
            if began.elapsed() > Duration::from_secs(30) {
                return Err(StartError::failed(format!("nginx does not listen:\n{}", std::fs::read_to_string(log)?)));
            }
            std::thread::sleep(Duration::from_millis(20));
        }
        Ok(this)
    }

    /// Its two addresses, as `host:port`.
    pub fn addresses(&self) -> [String; 2] {
        addresses(&self.ports)
    }
}

fn addresses(ports: &[PortLease; 2]) -> [String; 2] {
    ports.each_ref().map(|lease| format!("127.0.0.1:{}", lease.port()))
}
