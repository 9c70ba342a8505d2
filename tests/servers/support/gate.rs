//! A proxy that stalls a binlog stream after a chosen transaction, so that a replay stops at a known position.

use std::io;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex};

use millstream_tests::rig::Rig;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Notify;

const XID_EVENT: u8 = 16;

#[derive(Clone, Default)]
pub(crate) struct Gate(Arc<Mutex<Vec<String>>>, Arc<Notify>);

impl Gate {
    /// Routes the pipeline's source connections through this proxy.
    pub(crate) fn insert(rig: &mut Rig) -> Self {
        let (gate, port) = (Self::default(), rig.server.port());
        let listener = rig.runtime.block_on(TcpListener::bind("127.0.0.1:0")).unwrap();
        rig.edits.push((format!("127.0.0.1:{port}"), listener.local_addr().unwrap().to_string()));
        let shared = gate.clone();
        rig.runtime.spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                tokio::spawn(shared.clone().serve(client, port));
            }
        });
        gate
    }

    /// Writes a transaction to `b`, and waits until it is replicated. The next binlog stream that rereads the
    /// transaction stalls after it.
    pub(crate) fn stall_replay_here(&self, rig: &Rig) {
        static NEXT_ID: AtomicU32 = AtomicU32::new(1_000_000);
        let id = NEXT_ID.fetch_add(1, Ordering::Relaxed);
        let marker = format!("marker {id}");
        rig.source_sql(&format!("INSERT INTO b (id, v) VALUES ({id}, '{marker}')"));
        rig.catch_up(&["b"]);
        self.stall_after(marker);
    }

    /// Stalls the next binlog stream that reads a transaction containing `marker`, right after that transaction.
    pub(crate) fn stall_after(&self, marker: String) {
        self.0.lock().unwrap().push(marker);
    }

    pub(crate) fn remove_stalls(&self) {
        self.0.lock().unwrap().clear();
    }

    /// Closes the connection of the stream that is stalled, or stalls next.
    pub(crate) fn cut_stalled(&self) {
        self.1.notify_one();
    }

    /// The number of stalls that no stream has reached yet.
    pub(crate) fn remaining(&self) -> usize {
        self.0.lock().unwrap().len()
    }

    async fn serve(self, mut client: TcpStream, port: u16) -> io::Result<()> {
        let mut server = TcpStream::connect(("127.0.0.1", port)).await?;
        client.set_nodelay(true)?;
        server.set_nodelay(true)?;
        let ((mut from_client, to_client), (from_server, mut to_server)) = (client.split(), server.split());
        tokio::select! {
            copied = tokio::io::copy(&mut from_client, &mut to_server) => copied.map(drop),
            ended = self.forward(BufReader::new(from_server), to_client) => ended,
        }
    }

    async fn forward(&self, mut from: impl AsyncRead + Unpin, mut to: impl AsyncWrite + Unpin) -> io::Result<()> {
        let mut is_marked = false;
        loop {
            let header = from.read_u32_le().await?;
            let mut payload = vec![0; (header & 0xff_ffff) as usize];
            from.read_exact(&mut payload).await?;
            to.write_all(&[&header.to_le_bytes()[..], &payload].concat()).await?;
            let is_here = |marker: &mut String| memchr::memmem::find(&payload, marker.as_bytes()).is_some();
            is_marked |= self.0.lock().unwrap().extract_if(.., is_here).count() > 0;
            // An event's type follows the OK byte and the timestamp.
            if is_marked && payload.get(5) == Some(&XID_EVENT) {
                self.1.notified().await;
                return Ok(());
            }
        }
    }
}
