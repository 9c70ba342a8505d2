//! Runs SeaweedFS from conda-forge as a real S3-compatible object store, with one filer (its metadata server).

use std::process::Command;
use std::time::{Duration, Instant};

use super::{PortLease, StartError, conda};
use crate::guard::{DirGuard, Guarded};

/// A SeaweedFS server that has the bucket `states` and checks request signatures.
#[derive(Debug)]
pub struct Seaweed {
    _process: Guarded,
    ports: Vec<PortLease>,
    _dir: DirGuard,
}

impl Seaweed {
    /// The access key and the secret key.
    pub const KEYS: (&str, &str) = ("millstream", "store-secret");

    /// Starts the given version.
    pub fn start(version: &str) -> Result<Self, StartError> {
        let root = conda::root(&[&format!("seaweedfs={version}"), "curl"])
            .map_err(|error| error.with_hint("this needs SeaweedFS"))?;
        let (dir, (key, secret)) = (DirGuard::temp()?, Self::KEYS);
        let identity = serde_json::json!({ "name": key, "credentials": [{ "accessKey": key, "secretKey": secret }], "actions": ["Admin"] });
        std::fs::write(dir.path().join("s3.json"), serde_json::json!({ "identities": [identity] }).to_string())?;
        let mut weed = Command::new(root.join("bin/weed"));
        weed.current_dir(dir.path()).env("TMPDIR", dir.path());
        weed.args(
            "server -dir=. -ip=127.0.0.1 -ip.bind=127.0.0.1 -s3 -s3.config=s3.json -s3.port.iceberg=0".split(' '),
        );
        weed.args("-master.telemetry=false -master.peers=none -master.volumeSizeLimitMB=64 -volume.max=32".split(' '));
        let mut ports = Vec::new();
        for flag in ["s3", "master", "volume", "filer"]
            .into_iter()
            .flat_map(|part| ["port", "port.grpc"].map(|port| format!("-{part}.{port}")))
        {
            let port = PortLease::take()?;
            weed.arg(format!("{flag}={}", port.port()));
            ports.push(port);
        }
        let log = dir.path().join("log");
        let store = Self { _process: Guarded::spawn(&weed, &log, &log)?, ports, _dir: dir };
        let put = |path: &str, body: &str| {
            let mut curl = Command::new(root.join("bin/curl"));
            curl.args([
                "-sf",
                "-m",
                "10",
                "--noproxy",
                "*",
                "--aws-sigv4",
                "aws:amz:us-east-1:s3",
                "-u",
                &format!("{key}:{secret}"),
                "-X",
                "PUT",
                "-d",
                body,
            ]);
            curl.args(["-H", "If-None-Match: *"]);
            curl.arg(format!("http://127.0.0.1:{}/{path}", store.port()))
                .output()
                .is_ok_and(|output| output.status.success())
        };
        let began = Instant::now();
        while !put(&format!("states/{}", began.elapsed().as_millis()), "x") {
            if began.elapsed() > Duration::from_secs(120) {
                return Err(StartError::failed(format!(
                    "SeaweedFS takes no object:\n{}",
                    std::fs::read_to_string(log)?
                )));
            }
            put("states", "");
            std::thread::sleep(Duration::from_millis(200));
        }
        Ok(store)
    }

    /// The S3 port on 127.0.0.1.
    pub fn port(&self) -> u16 {
        self.ports[0].port()
    }
}
