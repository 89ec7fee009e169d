//! Tails in a running node.

use mainstem_broker::disk::{Disk, MemDisk};
use mainstem_protocol::ErrorCode;
use mainstem_protocol::batch::{BatchBuilder, BatchOptions};
use mainstem_protocol::messages::ProduceRequest;

use crate::administration::topics;
use crate::offsets::list_offset;
use crate::power_failure::node_on;
use crate::wire::{Wire, code, now_ms, produce_request};

#[test]
fn acknowledged_records_survive_a_kill_whatever_their_acks() {
    let mut builder = BatchBuilder::new(BatchOptions::default());
    builder.append(now_ms(), None, Some(&[7; 30_000]), &[]);
    let batch = builder.build().unwrap();
    for last_acks in [-1, 1] {
        let (dir, disk) = (tempfile::tempdir().unwrap(), MemDisk::new());
        let node = node_on(dir.path(), disk.clone(), &["journal.bytes=4194304"]);
        let (wire, mut count) = (&mut Wire::to(&node), 0);
        topics(wire, &[("orders", 1)]);
        let segment = dir.path().join("orders-0/00000000000000000000.log");
        let mut is_written = |acks| {
            assert!(count < 10_000, "the log never got a tail");
            let request = ProduceRequest {
                acks,
                ..produce_request("orders", batch.clone())
            };
            let response = wire.ask(9, &request);
            assert_eq!(
                code(&response.responses[0].partition_responses[0]),
                ErrorCode::None
            );
            count += 1;
            disk.open(&segment, false).unwrap().length().unwrap() == count * batch.len() as u64
        };
        while is_written(-1) {}
        assert!(is_written(last_acks) || last_acks == -1);
        let cut = disk.crash(0);
        node.abort();
        let node = node_on(dir.path(), if last_acks == 1 { disk } else { cut }, &[]);
        assert_eq!(
            list_offset(&mut Wire::to(&node), "orders", -1),
            count as i64
        );
        node.stop().unwrap();
    }
}
