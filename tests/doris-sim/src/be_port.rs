//! A BE's listening port, which can be closed and opened again.

use crate::lock;
use crate::socket::{Listener, Socket};
use std::io;
use std::net::SocketAddr;
use std::sync::Mutex;
use std::task::{Poll, Waker};
use std::time::Duration;
use tokio::net::TcpSocket;
use tokio::runtime::Handle;

pub(crate) struct BePort {
    address: SocketAddr,
    /// Tests may open the port from a thread that has no runtime.
    runtime: Handle,
    state: Mutex<State>,
}

struct State {
    listener: Option<Listener>,
    /// Keeps the address bound while the port is closed, so that other tests cannot use it.
    reserved: Option<TcpSocket>,
    waker: Waker,
}

impl BePort {
    pub(crate) fn new((address, listener): (SocketAddr, Listener)) -> Self {
        let state = State { listener: Some(listener), reserved: None, waker: Waker::noop().clone() };
        Self { address, runtime: Handle::current(), state: Mutex::new(state) }
    }

    pub(crate) fn poll_accept(&self, cx: &mut std::task::Context<'_>) -> Poll<io::Result<Socket>> {
        let mut state = lock(&self.state);
        state.waker.clone_from(cx.waker());
        state.listener.as_mut().map_or(Poll::Pending, |listener| listener.poll_accept(cx))
    }

    pub(crate) fn close(&self) {
        let mut state = lock(&self.state);
        if matches!(state.listener, Some(Listener::Port(_))) {
            state.listener = None;
            state.reserved = Some(self.reserve().expect("the port of a stopped BE can be bound"));
        }
    }

    pub(crate) fn open(&self) {
        let mut state = lock(&self.state);
        if let Some(socket) = state.reserved.take() {
            let _runtime = self.runtime.enter();
            state.listener = Some(Listener::Port(socket.listen(1024).expect("the port of a stopped BE is free")));
            state.waker.wake_by_ref();
        }
    }

    fn reserve(&self) -> io::Result<TcpSocket> {
        let socket = if self.address.is_ipv6() { TcpSocket::new_v6()? } else { TcpSocket::new_v4()? };
        socket.set_reuseaddr(true)?;
        // Retry, because a child process may hold a copy of the old listener between fork and exec.
        for _ in 0..500 {
            if socket.bind(self.address).is_ok() {
                return Ok(socket);
            }
            std::thread::sleep(Duration::from_millis(10));
        }
        socket.bind(self.address).map(|()| socket)
    }
}
