//! Servers that one test at a time has to itself. They are reused within a suite.

use std::cell::RefCell;
use std::sync::Mutex;

use super::{Server, ServerOptions, or_skip};

static IDLE: Mutex<Vec<&'static Server>> = Mutex::new(Vec::new());

/// Returns its server to the pool when the test's thread ends.
struct Lease(&'static Server);

impl Drop for Lease {
    fn drop(&mut self) {
        IDLE.lock().unwrap().push(self.0);
    }
}

/// Like [`shared`](super::shared), but no other test writes to the binlog meanwhile. A test that holds the stream at a
/// chosen point needs this, or the stream may stop inside another test's transaction.
pub fn exclusive() -> Option<&'static Server> {
    thread_local!(static LEASE: RefCell<Option<Lease>> = const { RefCell::new(None) });
    LEASE.with_borrow_mut(|lease| {
        if lease.is_none() {
            let idle = IDLE.lock().unwrap().pop();
            let start = || or_skip(Server::start(ServerOptions::new())).map(|server| &*Box::leak(Box::new(server)));
            *lease = idle.or_else(start).map(Lease);
        }
        lease.as_ref().map(|lease| lease.0)
    })
}
