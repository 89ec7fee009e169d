//! A client that never pauses gives the other connections of its core a turn.

use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::thread::ThreadId;

use mainstem_broker::{NodeConfig, start};
use mainstem_protocol::{ErrorCode, Request};

use super::hooked_disk::{Access, HookedDisk, Hooks};
use super::serving::{fetch_request, fetched};
use super::wire::{Wire, batch, code, config, produce, produce_request, request_bytes, topic};

const REQUESTS: usize = 100;
/// Four of these batches fill a turn.
const VALUE: &[u8] = &[0; 256 * 1024];

/// Notes which thread uses the log of which topic. In the middle of the work on `orders`, other clients send a record each to `small`.
#[derive(Debug, Default)]
struct Turns {
    /// The thread of each read or write, and whether the topic was `orders`.
    uses: Mutex<Vec<(ThreadId, bool)>>,
    others: Mutex<Vec<Wire>>,
}

impl Turns {
    const OTHERS_AFTER: usize = 8;
}

impl Hooks for Turns {
    fn before(&self, access: Access, path: &Path) -> io::Result<()> {
        let is_in = |folder| path.ends_with(format!("{folder}/{:020}.log", 0));
        if matches!(access, Access::Read | Access::Write) && (is_in("orders-0") || is_in("small-0"))
        {
            let mut uses = self.uses.lock().unwrap();
            uses.push((std::thread::current().id(), is_in("orders-0")));
            if uses.len() == Self::OTHERS_AFTER {
                for other in self.others.lock().unwrap().iter_mut() {
                    other.send(&request_bytes(9, &produce_request("small", batch(b"x"))));
                }
            }
        }
        Ok(())
    }
}

/// Sends a request many times at once, and counts how many of them are served while the other clients wait.
fn check<R: Request>(version: i16, request: &R, is_served: fn(&R::Response) -> bool) {
    let (dir, turns) = (tempfile::tempdir().unwrap(), Arc::new(Turns::default()));
    let node = start(NodeConfig {
        disk: Some(Arc::new(HookedDisk(turns.clone()))),
        ..config(dir.path(), &["durability=page-cache"])
    })
    .unwrap();
    let mut bulk = Wire::to(&node);
    topic(&mut bulk, "orders");
    produce(&mut bulk, "orders", batch(VALUE));
    let others = (0..2 * std::thread::available_parallelism().unwrap().get()).map(|_| {
        let mut other = Wire::to(&node);
        topic(&mut other, "small");
        other
    });
    let others = others.collect();
    turns.uses.lock().unwrap().clear();
    *turns.others.lock().unwrap() = others;
    bulk.send(&request_bytes(version, request).repeat(REQUESTS));
    for _ in 0..REQUESTS {
        assert!(is_served(&bulk.answer(version, request)));
    }
    let uses = turns.uses.lock().unwrap().clone();
    node.stop().unwrap();
    let uses_of_a_request = uses.iter().filter(|(_, is_bulk)| *is_bulk).count() / REQUESTS;
    let (earlier, later) = uses.split_at(Turns::OTHERS_AFTER);
    let core = earlier.last().unwrap().0;
    let on_core = later.iter().filter(|(thread, _)| *thread == core);
    let waited = on_core.take_while(|(_, is_bulk)| *is_bulk).count() / uses_of_a_request;
    assert!(waited <= 12, "the others waited for {waited} requests");
}

#[test]
fn a_producer_gives_way() {
    check(9, &produce_request("orders", batch(VALUE)), |response| {
        code(&response.responses[0].partition_responses[0]) == ErrorCode::None
    });
}

#[test]
fn a_consumer_gives_way() {
    check(12, &fetch_request(0, 0), |response| {
        fetched(response).2.len() > VALUE.len()
    });
}
