//! The sockets of clients, so that any thread can end them.
//!
//! A write to a hanging disk blocks its core, and the connections of that core can't close themselves. Their clients would wait for a minute.

use std::collections::HashMap;
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::os::fd::{AsRawFd, BorrowedFd, RawFd};
use std::sync::{Arc, Mutex};

use mainstem_stdx::lock;
use socket2::SockRef;

/// It keeps numbers, because a copy of each descriptor would halve the number of connections.
#[derive(Debug, Default)]
pub(crate) struct Sockets(Mutex<HashMap<RawFd, SocketAddr>>);

/// A socket is listed until this is dropped.
#[derive(Debug)]
pub(crate) struct Listed(Arc<Sockets>, RawFd, SocketAddr);

impl Sockets {
    pub(crate) fn list(self: &Arc<Self>, socket: &TcpStream, peer: SocketAddr) -> Listed {
        lock(&self.0).insert(socket.as_raw_fd(), peer);
        Listed(self.clone(), socket.as_raw_fd(), peer)
    }

    #[allow(unsafe_code, reason = "the owners of the sockets can't run")]
    pub(crate) fn shut_down(&self) {
        for (number, peer) in lock(&self.0).drain() {
            // SAFETY: a socket closes a moment before it leaves the list, so the number may be stale. Then it has no peer or another
            // one, and is left alone. Nothing here reads, writes or closes it.
            let borrowed = unsafe { BorrowedFd::borrow_raw(number) };
            let socket = SockRef::from(&borrowed);
            if socket.peer_addr().ok().and_then(|it| it.as_socket()) == Some(peer) {
                let _ = socket.shutdown(Shutdown::Both);
            }
        }
    }
}

impl Drop for Listed {
    fn drop(&mut self) {
        let Self(sockets, number, peer) = self;
        let mut all = lock(&sockets.0);
        // A newer connection may have the number by now.
        if all.get(number) == Some(peer) {
            all.remove(number);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn only_listed_sockets_are_shut_down() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let sockets = Arc::<Sockets>::default();
        let connect = || {
            let client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
            let (socket, peer) = listener.accept().unwrap();
            (client, sockets.list(&socket, peer), socket)
        };
        let (mut dismissed, _listed, _socket) = connect();
        let (mut spared, listed, mut socket) = connect();
        drop(listed);
        sockets.shut_down();
        socket.write_all(b"a").unwrap();
        assert_eq!(dismissed.read(&mut [0]).unwrap(), 0);
        assert_eq!(spared.read(&mut [0]).unwrap(), 1);
    }
}
