//! A journal of everything that changed the cluster. Replaying it on a new simulator restores tables, rows, labels and open
//! transactions, so a test can continue where an older release of millstream stopped.

use std::collections::BTreeMap;
use std::io::{self, Read as _, Write as _};
use std::net::TcpStream;

use base64::Engine as _;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::http1::Head;
use crate::{DorisSim, Shared, lock};

/// Connection and authentication headers, which the journal does not record.
const TRANSPORT_HEADERS: [&str; 6] =
    ["authorization", "connection", "content-length", "expect", "host", "transfer-encoding"];

/// One successful change of the cluster.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(untagged)]
pub enum JournalEntry {
    /// A statement that changes tables or rows.
    Statement {
        /// Its text.
        sql: String,
        /// The ID of the table that it created. Failed statements use up IDs too, and partition IDs depend on this one.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        table_id: Option<i64>,
    },
    /// A Stream Load, or the commit or abort of one.
    Request {
        /// The path on the BE.
        path: String,
        /// The headers that describe the load.
        headers: BTreeMap<String, String>,
        /// The ID of the transaction that a load began.
        txn: Option<i64>,
        /// The rows.
        body: String,
    },
}

/// The body and the reply of the current request on a connection.
#[derive(Default)]
pub(crate) struct Exchange {
    pub(crate) body: Vec<u8>,
    pub(crate) reply: Vec<u8>,
}

/// The parsed reply, if it reports success. The field is `Status` for a load, and `status` for a commit or abort.
fn success(reply: &[u8]) -> Option<Value> {
    let reply: Value = serde_json::from_slice(reply).ok()?;
    (reply["Status"] == "Success" || reply["status"] == "Success").then_some(reply)
}

impl Shared {
    pub(crate) fn is_journaling(&self) -> bool {
        lock(&self.journal).is_some()
    }

    pub(crate) fn journal_statement(&self, sql: &str) {
        let table_id = sql.starts_with("CREATE TABLE").then(|| lock(&self.world).next_id);
        if let Some(journal) = &mut *lock(&self.journal) {
            let verb = sql.split_whitespace().next().unwrap_or_default().to_uppercase();
            if ["CREATE", "ALTER", "DROP", "TRUNCATE", "INSERT", "DELETE"].contains(&verb.as_str()) {
                journal.push(JournalEntry::Statement { sql: sql.to_owned(), table_id });
            }
        }
    }

    pub(crate) fn journal_request(&self, head: &Head, exchange: Exchange) {
        if let (Some(journal), Some(reply)) = (&mut *lock(&self.journal), success(&exchange.reply)) {
            let headers = head.headers.iter().map(|(name, value)| (name.to_lowercase(), value.clone()));
            journal.push(JournalEntry::Request {
                path: head.path.clone(),
                headers: headers.filter(|(name, _)| !TRANSPORT_HEADERS.contains(&name.as_str())).collect(),
                txn: reply["TxnId"].as_i64(),
                body: String::from_utf8(exchange.body).expect("only loads in UTF-8 can be journaled"),
            });
        }
    }
}

impl DorisSim {
    /// Starts to record statements and Stream Loads. SQL transactions (atomic databases) cannot be replayed.
    pub fn start_journal(&self) {
        *lock(&self.shared.journal) = Some(Vec::new());
    }

    /// What was recorded since [`Self::start_journal`], in order.
    pub fn journal(&self) -> Vec<JournalEntry> {
        lock(&self.shared.journal).clone().unwrap_or_default()
    }

    /// Applies a journal; loads get their recorded transaction IDs. It blocks, so the simulator must run on another thread.
    pub fn replay(&self, journal: &[JournalEntry]) -> io::Result<()> {
        // Number the transactions of SQL statements above the recorded load IDs, so that the two cannot collide.
        let ids =
            journal.iter().filter_map(|entry| if let JournalEntry::Request { txn, .. } = entry { *txn } else { None });
        let mut next_txn = ids.max().unwrap_or(0) + 1;
        self.next_transaction(next_txn);
        for entry in journal {
            match entry {
                JournalEntry::Statement { sql, table_id } => {
                    if let Some(id) = table_id {
                        let mut world = lock(&self.shared.world);
                        world.next_id = world.next_id.max(id - 1);
                    }
                    self.sql(sql).map_err(io::Error::other)?;
                }
                JournalEntry::Request { path, headers, txn, body } => {
                    next_txn = lock(&self.shared.world).last_txn + 1;
                    if let Some(txn) = *txn {
                        self.next_transaction(txn);
                    }
                    let reply = self.put(path, headers, body)?;
                    if success(reply.as_bytes()).is_none_or(|reply| reply["TxnId"].as_i64() != *txn) {
                        return Err(io::Error::other(format!("replaying {path} with {headers:?}: {reply}")));
                    }
                    self.next_transaction(next_txn);
                }
            }
        }
        Ok(())
    }

    /// Sends a request to the first BE and returns the body of the reply.
    fn put(&self, path: &str, headers: &BTreeMap<String, String>, body: &str) -> io::Result<String> {
        let login = base64::engine::general_purpose::STANDARD.encode(format!("{}:{}", self.user(), self.password()));
        let headers: String = headers.iter().map(|(name, value)| format!("{name}: {value}\r\n")).collect();
        let request = format!(
            "PUT {path} HTTP/1.1\r\nHost: be\r\nAuthorization: Basic {login}\r\nConnection: close\r\n\
             Content-Length: {}\r\n{headers}\r\n{body}",
            body.len()
        );
        let mut stream = TcpStream::connect(self.be_addrs()[0])?;
        stream.write_all(request.as_bytes())?;
        let mut reply = String::new();
        stream.read_to_string(&mut reply)?;
        Ok(reply.split_once("\r\n\r\n").unwrap_or_default().1.to_owned())
    }
}
