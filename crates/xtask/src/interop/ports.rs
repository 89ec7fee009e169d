//! Chooses ports for servers. They lie below the ports of outgoing connections, so that none of those takes the port of a killed server.

use std::hash::{BuildHasher, RandomState};
use std::net::TcpListener;
use std::ops::Range;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicUsize, Ordering};

use anyhow::{Context, Result};

const PORTS: Range<u16> = 10_000..32_000;

/// A port that is free now, and differs from the earlier ones.
pub fn free_port() -> Result<u16> {
    // A random start keeps two runs on one machine apart.
    static TURN: LazyLock<AtomicUsize> = LazyLock::new(|| {
        let [low, high, ..] = RandomState::new().hash_one(()).to_le_bytes();
        AtomicUsize::new(u16::from_le_bytes([low, high]).into())
    });
    let next = || {
        PORTS
            .clone()
            .nth(TURN.fetch_add(1, Ordering::Relaxed) % PORTS.len())
    };
    let mut candidates = std::iter::from_fn(next).take(PORTS.len());
    let free = candidates.find(|port| TcpListener::bind(("127.0.0.1", *port)).is_ok());
    free.context("no port is free")
}
