//! Producers that keep writing while a test changes the cluster.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicI32, Ordering};

use mainstem_protocol::frame::decode_response_header;
use mainstem_protocol::messages::ProduceResponse;
use mainstem_protocol::{ApiKey, Decoder, Message};

use super::replication::{TOPIC, await_equal_logs, await_isr, visible, with_topic};
use super::{Nodes, until};
use crate::wire::{Wire, code, produce_request, request_bytes, sequenced};

/// Sends batches of one producer in order, each until it is acknowledged. Nodes may die meanwhile.
fn produce_until(stop: &AtomicBool, addresses: &[SocketAddr], producer_id: i64, next: &AtomicI32) {
    let attempt = |address, request: &[u8]| {
        let mut wire = Wire::try_at(address)?;
        wire.send(request);
        let (_, mut body) =
            decode_response_header(ApiKey::Produce, 9, Decoder::new(wire.frame()?)).unwrap();
        let response = ProduceResponse::decode(&mut body, 9).unwrap();
        let code = code(&response.responses[0].partition_responses[0]);
        assert!(!code.is_error() || code.is_retriable(), "{code}");
        (!code.is_error()).then_some(())
    };
    while !stop.load(Ordering::Acquire) {
        let records = sequenced(producer_id, 0, next.load(Ordering::Acquire));
        let request = request_bytes(9, &produce_request(TOPIC, records));
        until("an acknowledgement", || {
            addresses.iter().find_map(|it| attempt(*it, &request))
        });
        next.fetch_add(1, Ordering::AcqRel);
    }
}

struct Stop<'a>(&'a AtomicBool);

impl Drop for Stop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Release);
    }
}

/// Runs `change`, which gets a function that waits for more acknowledgements. Afterwards, every live node must have each batch once.
pub(super) fn under_load(nodes: &mut Nodes, change: impl FnOnce(&mut Nodes, &dyn Fn())) {
    let addresses = [1, 2, 3, 4].map(|id| nodes.address(id));
    let (stop, acknowledged) = (AtomicBool::new(false), [0; 4].map(AtomicI32::new));
    let progress = || {
        for count in &acknowledged {
            let goal = count.load(Ordering::Acquire) + 5;
            until("more acknowledgements", || {
                (count.load(Ordering::Acquire) >= goal).then_some(())
            });
        }
    };
    std::thread::scope(|scope| {
        let stop = Stop(&stop);
        for (producer_id, next) in (0..).zip(&acknowledged) {
            let (stop, addresses) = (stop.0, &addresses);
            scope.spawn(move || produce_until(stop, addresses, producer_id, next));
        }
        progress();
        change(nodes, &progress);
        progress();
    });
    await_isr(nodes, nodes.live().len());
    let log = await_equal_logs(nodes);
    for (producer_id, count) in (0..).zip(acknowledged) {
        let own = log.iter().filter(|it| it.producer_id == producer_id);
        assert!(
            own.map(|it| it.base_sequence).eq(0..count.into_inner()),
            "producer {producer_id}"
        );
    }
    until("all records", || {
        let leader = await_isr(nodes, nodes.live().len());
        (visible(nodes, leader) == log).then_some(())
    });
}

#[test]
fn replicas_are_equal_batch_for_batch_after_leaders_die_under_load() {
    under_load(&mut with_topic(&[1, 2, 3]), |nodes, progress| {
        for round in 0..4 {
            let leader = await_isr(nodes, 3);
            progress();
            match round {
                3 => nodes.stop(leader),
                _ => nodes.kill(leader),
            }
            progress();
            nodes.restart(&[leader]);
        }
    });
}
