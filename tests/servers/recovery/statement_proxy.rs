//! A proxy for the MySQL protocol that holds or fails one kind of statement. It works for the source and for Doris.

use std::collections::BTreeSet;
use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::{Arc, Condvar, Mutex};

const COM_QUERY: u8 = 0x03;
const COM_STMT_PREPARE: u8 = 0x16;

pub(super) const EVERY_KIND: &str = "*";

#[derive(Default)]
struct State {
    /// The name of the affected table.
    table: String,
    seen: BTreeSet<String>,
    /// The affected kind, and whether its statements hang.
    fault: Option<(String, bool)>,
    hits: u32,
    abandoned_logins: u32,
}

#[derive(Clone, Default)]
pub(super) struct StatementProxy(Arc<(Mutex<State>, Condvar)>);

/// A statement without its numbers and random names, if it names `table`.
fn kind(statement: &str, table: &str) -> Option<String> {
    let hex = String::from_iter(table.bytes().map(|byte| format!("{byte:02x}")));
    let statement = statement.to_lowercase().replace(&hex, table);
    // A query for many tables is of the same kind as the one for a single table.
    let statement = statement.split("union all").find(|part| part.contains(table))?;
    let words = statement.split(|c: char| !c.is_alphanumeric() && c != '_');
    let words = words.filter(|word| !word.is_empty() && !word.contains(table) && !word.contains(char::is_numeric));

    (!table.is_empty()).then(|| Vec::from_iter(words.take(12)).join(" "))
}

impl StatementProxy {
    /// Returns a port that leads to `port`.
    pub(super) fn listen(&self, port: u16) -> u16 {
        let (listener, proxy) = (TcpListener::bind("127.0.0.1:0").unwrap(), self.clone());
        let own = listener.local_addr().unwrap().port();
        std::thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let (Ok(server), proxy) = (TcpStream::connect(("127.0.0.1", port)), proxy.clone()) else { continue };
                std::thread::spawn(move || {
                    std::thread::scope(|scope| {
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
        own
    }

    fn forward(&self, mut client: &TcpStream, mut server: &TcpStream) -> io::Result<()> {
        client.set_nodelay(true).and_then(|()| server.set_nodelay(true))?;
        if !matches!(client.peek(&mut [0]), Ok(1)) {
            self.0.0.lock().unwrap().abandoned_logins += 1;
        }
        loop {
            let mut packet = vec![0; 4];
            client.read_exact(&mut packet)?;
            packet.resize(4 + u32::from_le_bytes([packet[0], packet[1], packet[2], 0]) as usize, 0);
            client.read_exact(&mut packet[4..])?;
            if let [_, _, _, 0, COM_QUERY | COM_STMT_PREPARE, text @ ..] = &*packet
                && self.fails(&String::from_utf8_lossy(text))
            {
                let error = b"\xff\x51\x04#HY000an error of a future version";
                client.write_all(&[&[u8::try_from(error.len()).unwrap(), 0, 0, 1], &error[..]].concat())?;
            } else {
                server.write_all(&packet)?;
            }
        }
    }

    /// A statement that hangs fails when the fault ends.
    fn fails(&self, statement: &str) -> bool {
        let mut state = self.0.0.lock().unwrap();
        let Some(kind) = kind(statement, &state.table) else { return false };
        state.seen.insert(kind.clone());
        let Some(fault) = state.fault.clone().filter(|(affected, _)| *affected == kind || affected == EVERY_KIND)
        else {
            return false;
        };
        state.hits += 1;
        drop(self.0.1.wait_while(state, |state| fault.1 && state.fault.as_ref() == Some(&fault)));
        true
    }

    /// Replaces the table and the fault. Returns the kinds of statements that have named the previous table.
    pub(super) fn watch(&self, table: &str, fault: Option<(String, bool)>) -> BTreeSet<String> {
        let next = State { table: table.to_owned(), fault, ..State::default() };
        let previous = std::mem::replace(&mut *self.0.0.lock().unwrap(), next);
        self.0.1.notify_all();
        previous.seen
    }

    pub(super) fn abandoned_logins(&self) -> u32 {
        self.0.0.lock().unwrap().abandoned_logins
    }

    pub(super) fn was_hit(&self) -> bool {
        self.0.0.lock().unwrap().hits > 0
    }
}
