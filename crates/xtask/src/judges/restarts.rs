//! Lets a test program stop and start the nodes of its cluster.
//!
//! The program connects, sends a line such as `stop 2` or `start 2`, and reads `ok` once that is done.

use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};

use anyhow::{Context, Result, bail};

use crate::interop::System;

/// Serves requests while `tests` runs, which gets the address.
pub(super) fn during<T>(
    nodes: &mut [System],
    tests: impl FnOnce(SocketAddr) -> Result<T>,
) -> Result<T> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let address = listener.local_addr()?;
    std::thread::scope(|scope| {
        let server = scope.spawn(move || serve(&listener, nodes));
        let result = tests(address);
        // A connection without a request ends the server. It's refused if the server has failed.
        let _ = TcpStream::connect(address);
        server.join().ok().context("restarting nodes panicked")??;
        result
    })
}

fn serve(listener: &TcpListener, nodes: &mut [System]) -> Result<()> {
    loop {
        let (mut connection, _) = listener.accept()?;
        let Some(request) = BufReader::new(&connection).lines().next().transpose()? else {
            return Ok(());
        };
        let (verb, id) = request.split_once(' ').unwrap_or_default();
        let index = id.parse::<usize>().ok().and_then(|id| id.checked_sub(1));
        match (verb, index.and_then(|index| nodes.get_mut(index))) {
            ("stop", Some(node)) => node.terminate()?,
            ("start", Some(node)) => System::start_again(&mut [node])?,
            _ => bail!("invalid request: {request}"),
        }
        connection.write_all(b"ok\n")?;
    }
}
