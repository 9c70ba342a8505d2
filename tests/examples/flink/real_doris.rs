//! Measures what each step costs a real Doris. Progress is read from the BE's metrics, because queries would add to its
//! CPU time.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};
use millstream_tests::guard::{DirGuard, Guarded};
use millstream_tests::lab::measure::processor_time;
use millstream_tests::lab::traffic::Traffic;
use millstream_tests::rig::Rig;
use millstream_tests::server::Server;

use crate::programs::Program;
use crate::{Args, LIMIT, workload};

pub(crate) const COSTS: [&str; 4] = ["FE CPU µs per row", "BE CPU µs per row", "bytes per row", "loads"];
/// How long a step continues after its last load, so that the commit and some compaction are counted.
const TAIL: Duration = Duration::from_secs(8);

struct Meter {
    pids: [u32; 2],
    /// The BE's HTTP address.
    backend: String,
}

impl Meter {
    /// The CPU microseconds of the FE and the BE, and the bytes, loads and rows that the BE has received.
    fn read(&self) -> Result<[f64; 5]> {
        let (mut socket, mut text) = (TcpStream::connect(&self.backend)?, String::new());
        socket.write_all(b"GET /metrics HTTP/1.0\r\n\r\n")?;
        socket.read_to_string(&mut text)?;
        let metric = |name: &'static str| {
            text.lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok()).context(name)
        };
        let cpu =
            |pid| processor_time(pid).map(|time| time.as_secs_f64() * 1e6).context("--doris-pids: no such process");
        Ok([
            cpu(self.pids[0])?,
            cpu(self.pids[1])?,
            metric(r#"doris_be_stream_load{type="receive_bytes"}"#)?,
            metric("doris_be_streaming_load_requests_total")?,
            metric(r#"doris_be_stream_load{type="load_rows"}"#)?,
        ])
    }
}

/// The [`COSTS`] of each step of one run. They include what Doris uses while idle.
pub(crate) fn measure(args: &Args, server: &Server, program: Program, pids: [u32; 2]) -> Result<Vec<f64>> {
    let rig = Rig::new(server, &[]);
    let doris = &rig.cluster;
    ensure!(doris.is_real(), "--doris-pids needs MILLSTREAM_DORIS_FE");
    let (columns, backends) = rig.sql("SHOW BACKENDS")?;
    let [backend] = &backends[..] else { bail!("the cluster must have exactly one BE") };
    let field = |name: &'static str| {
        columns.iter().position(|column| column == name).and_then(|at| backend[at].clone()).context(name)
    };
    let meter = Meter { pids, backend: format!("{}:{}", field("Host")?, field("HttpPort")?) };
    rig.sql("CREATE DATABASE side").context("if a failed run left the database `side` in Doris, drop it")?;

    let mut traffic = Traffic::create(server, "side", args.rows * 2)?;
    workload::fill(server, args.rows);
    let dir = DirGuard::temp()?;
    let finish = |process: &mut Guarded, before: [f64; 5], changes: f64| {
        let begin = Instant::now();
        while meter.read()?[4] < before[4] + changes {
            if process.wait(Duration::from_secs(2))?.is_some() || begin.elapsed() > LIMIT {
                bail!("failed while waiting for loads:\n{}", fs::read_to_string(dir.path().join("err"))?);
            }
        }
        sleep(TAIL);
        let after = meter.read()?;
        let select = "SELECT * FROM side.t ORDER BY id";
        let expected = server.sql(select).into_iter().map(|row| Vec::from_iter(row.into_iter().map(Some)));
        ensure!(expected.eq(rig.sql(select)?.1), "the target differs from the source");
        let [fe, be, bytes, loads] = core::array::from_fn(|at| after[at] - before[at]);
        Ok([fe / changes, be / changes, bytes / changes, loads])
    };

    let command = program(args, server, [&doris.fe_url, &doris.sql_addr, &doris.user, &doris.password], dir.path())?;
    let before = meter.read()?;
    let mut process = Guarded::spawn(&command, &dir.path().join("out"), &dir.path().join("err"))?;
    let snapshot = finish(&mut process, before, args.rows.into())?;

    process.signal("STOP")?;
    let (transactions, before) = (workload::backlog(server, args.rows), meter.read()?);
    process.signal("CONT")?;
    let backlog = finish(&mut process, before, (transactions * 10).into())?;

    let before = meter.read()?;
    let live = finish(&mut process, before, traffic.steady(1000, args.seconds)?.len() as f64)?;
    process.kill()?;
    rig.sql("DROP DATABASE side FORCE")?;
    Ok([snapshot, backlog, live].concat())
}
