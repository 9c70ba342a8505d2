//! A proxy for the source that records round trips. It can fail a command, or mishandle pipelined ones.

use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread;

use millstream_tests::rig::Rig;

/// What happens to commands that arrive before the previous one was answered.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Pipelined {
    #[default]
    Forward,
    Disconnect,
    Drop,
}

#[derive(Default)]
pub(super) struct State {
    pub(super) pipelined: Pipelined,
    /// Whether the first pipelined commands of each connection are forwarded anyway.
    pub(super) passes_setup: bool,
    /// For each connection, the commands of each round trip.
    pub(super) connections: Vec<Vec<Vec<String>>>,
    /// Each fails one command: the one at this index, in a round trip that starts with this text.
    pub(super) faults: Vec<(&'static str, usize)>,
}

#[derive(Clone, Default)]
pub(super) struct CommandProxy(Arc<Mutex<State>>);

/// The text of a command that has a response.
fn command(packet: &[u8]) -> Option<String> {
    match &packet[3..] {
        [0, 0x03, text @ ..] => Some(String::from_utf8_lossy(text).into_owned()),
        [0, 0x16, text @ ..] => Some(format!("PREPARE {}", String::from_utf8_lossy(text))),
        [0, 0x17, ..] => Some("EXECUTE".to_owned()),
        _ => None,
    }
}

/// Reads the packets that the client has sent together.
fn read_packets(mut client: &TcpStream) -> io::Result<Vec<Vec<u8>>> {
    let (mut buffer, mut packets) = (vec![0; 1 << 16], Vec::new());
    let length = client.read(&mut buffer)?;
    let mut input = buffer[..length].chain(client);
    while packets.is_empty() || !input.get_ref().0.is_empty() {
        let mut packet = vec![0; 4];
        input.read_exact(&mut packet)?;
        packet.resize(4 + u32::from_le_bytes([packet[0], packet[1], packet[2], 0]) as usize, 0);
        input.read_exact(&mut packet[4..])?;
        packets.push(packet);
    }
    Ok(packets)
}

impl CommandProxy {
    pub(super) fn add_to(rig: &mut Rig) -> Self {
        // Without TLS, a login to MySQL needs the server's login cache.
        rig.succeeds(&["check"]);
        let (listener, this, port) = (TcpListener::bind("127.0.0.1:0").unwrap(), Self::default(), rig.server.port());
        let own = listener.local_addr().unwrap().port();
        rig.source_url = rig.source_url.replace(&format!(":{port}"), &format!(":{own}"));
        rig.source += "\nssl_mode = 'disabled'";
        let proxy = this.clone();
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let (Ok(server), proxy) = (TcpStream::connect(("127.0.0.1", port)), proxy.clone()) else { continue };
                thread::spawn(move || {
                    thread::scope(|scope| {
                        scope.spawn(|| {
                            io::copy(&mut &server, &mut &client).ok();
                            client.shutdown(Shutdown::Both).ok();
                        });
                        proxy.forward(&client, &server).ok();
                        server.shutdown(Shutdown::Both).ok();
                    });
                });
            }
        });
        this
    }

    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap()
    }

    fn forward(&self, client: &TcpStream, mut server: &TcpStream) -> io::Result<()> {
        client.set_nodelay(true).and_then(|()| server.set_nodelay(true))?;
        let connection = {
            let connections = &mut self.state().connections;
            connections.push(Vec::new());
            connections.len() - 1
        };
        loop {
            let (packets, mut trip, mut output) = (read_packets(client)?, Vec::new(), Vec::new());
            let mut state = self.state();
            let is_setup = state.passes_setup && state.connections[connection].iter().all(|trip| trip.len() == 1);
            let pipelined = if is_setup { Pipelined::Forward } else { state.pipelined };
            for mut packet in packets {
                if let Some(text) = command(&packet) {
                    match pipelined {
                        Pipelined::Disconnect if !trip.is_empty() => return Ok(()),
                        Pipelined::Drop if !trip.is_empty() => continue,
                        _ => trip.push(text),
                    }
                    let is_due = |(first, at): &mut (&str, usize)| trip[0].starts_with(*first) && *at + 1 == trip.len();
                    if !trip.iter().any(|text| text == "FAIL") && state.faults.pop_if(is_due).is_some() {
                        // The server's overflow error keeps its place among the responses.
                        packet = b"\x0e\0\0\0\x03SELECT ~0 + 1".to_vec();
                        "FAIL".clone_into(trip.last_mut().unwrap());
                    }
                }
                output.extend(packet);
            }
            state.connections[connection].extend((!trip.is_empty()).then_some(trip));
            drop(state);
            server.write_all(&output)?;
        }
    }
}
