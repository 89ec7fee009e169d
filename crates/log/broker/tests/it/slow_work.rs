//! Work that waits for the disk, or takes long, doesn't hold up other connections.

use std::io;
use std::path::Path;
use std::sync::{Arc, Condvar, Mutex, OnceLock};
use std::thread::ThreadId;

use bytes::Bytes;
use mainstem_broker::{NodeConfig, start};
use mainstem_protocol::batch::{BatchBuilder, BatchOptions};
use mainstem_protocol::compress::Codec;
use mainstem_protocol::messages::MetadataRequest;
use mainstem_protocol::{ErrorCode, Str};

use super::hooked_disk::{Access, HookedDisk, Hooks};
use super::metrics::commit;
use super::serving::{fetch_request, fetched};
use super::wire::{Wire, batch, code, config, node, produce, request_bytes, topic};

/// Makes reads of some files wait until it opens.
#[derive(Debug, Default)]
struct Gate {
    state: Mutex<GateState>,
    changed: Condvar,
    starter: OnceLock<ThreadId>,
}

#[derive(Debug, Default)]
struct GateState {
    /// Part of the paths whose reads wait.
    closed_for: Option<&'static str>,
    waiting: usize,
}

impl Gate {
    fn is_closed_for(&self, path: &Path) -> bool {
        let closed_for = self.state.lock().unwrap().closed_for;
        closed_for.is_some_and(|part| path.to_string_lossy().contains(part))
    }

    fn pass(&self, path: &Path) {
        // The test's own thread opens the logs at startup, with helpers that have no name. Don't block them.
        let thread = std::thread::current();
        let is_starter = self.starter.get() == Some(&thread.id());
        if is_starter || thread.name().is_none() || !self.is_closed_for(path) {
            return;
        }
        let mut state = self.state.lock().unwrap();
        state.waiting += 1;
        self.changed.notify_all();
        let is_closed = |state: &mut GateState| state.closed_for.is_some();
        drop(self.changed.wait_while(state, is_closed).unwrap());
    }

    fn close(&self, part: &'static str) {
        self.state.lock().unwrap().closed_for = Some(part);
    }

    fn open(&self) {
        self.state.lock().unwrap().closed_for = None;
        self.changed.notify_all();
    }

    fn wait_for_reader(&self) {
        let state = self.state.lock().unwrap();
        let nobody = |state: &mut GateState| state.waiting == 0;
        drop(self.changed.wait_while(state, nobody).unwrap());
    }
}

impl Hooks for Gate {
    fn before(&self, access: Access, path: &Path) -> io::Result<()> {
        if access == Access::Read {
            self.pass(path);
        }
        Ok(())
    }

    fn is_cached(&self, path: &Path) -> bool {
        !self.is_closed_for(path)
    }
}

fn gated(dir: &Path, gate: &Arc<Gate>) -> NodeConfig {
    gate.starter.get_or_init(|| std::thread::current().id());
    NodeConfig {
        disk: Some(Arc::new(HookedDisk(gate.clone()))),
        ..config(dir, &[])
    }
}

#[test]
fn connections_are_accepted_while_groups_load() {
    let dir = tempfile::tempdir().unwrap();
    let before = node(dir.path());
    let mut wire = Wire::to(&before);
    topic(&mut wire, "orders");
    commit(&mut wire, 0);
    before.stop().unwrap();
    let gate = Arc::new(Gate::default());
    gate.close("__consumer_offsets");
    let node = start(gated(dir.path(), &gate)).unwrap();
    gate.wait_for_reader();
    let mut wire = Wire::to(&node);
    assert!(!topic(&mut wire, "orders").brokers.is_empty());
    gate.open();
    commit(&mut wire, 0);
    node.stop().unwrap();
}

#[test]
fn a_read_from_a_slow_disk_delays_no_other_connection() {
    let dir = tempfile::tempdir().unwrap();
    let gate = Arc::new(Gate::default());
    let node = start(gated(dir.path(), &gate)).unwrap();
    let mut reader = Wire::to(&node);
    topic(&mut reader, "orders");
    assert_eq!(
        code(&produce(&mut reader, "orders", batch(b"cold"))),
        ErrorCode::None
    );
    gate.close("orders-0");
    let fetch = fetch_request(0, 0);
    reader.send(&request_bytes(12, &fetch));
    gate.wait_for_reader();
    // Connections are distributed over the cores, so some of these share the reader's core.
    for _ in 0..2 * std::thread::available_parallelism().unwrap().get() {
        let answer = Wire::to(&node).ask(9, &MetadataRequest::default());
        assert!(!answer.brokers.is_empty());
    }
    gate.open();
    let (error, _, records) = fetched(&reader.answer(12, &fetch));
    assert_eq!(error, ErrorCode::None);
    assert!(records.ends_with(b"cold\0"));
    node.stop().unwrap();
}

#[test]
fn large_payloads_are_validated_like_small_ones() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(dir.path());
    let mut wire = Wire::to(&node);
    topic(&mut wire, "orders");
    // The first batch unpacks to more than a core processes itself. The second is already large when it arrives.
    let noise: Vec<u8> = (0..200_000_u32)
        .map(|at| at.wrapping_mul(2_654_435_761).to_be_bytes()[1])
        .collect();
    for value in [vec![b'x'; 4_000_000], noise] {
        let mut builder = BatchBuilder::new(BatchOptions {
            codec: Codec::Zstd,
            ..BatchOptions::default()
        });
        builder.append(-1, None, Some(&value), &[]);
        let whole = builder.build().unwrap();
        assert_eq!(
            code(&produce(&mut wire, "orders", whole.clone())),
            ErrorCode::None
        );
        // Two records according to the header, but one in the payload.
        let broken = forged(&whole, &[(23, 1), (57, 2)]);
        let refused = produce(&mut wire, "orders", broken);
        assert_eq!(code(&refused), ErrorCode::InvalidRecord);
        assert!(
            refused
                .error_message
                .is_some_and(|said: Str| said.contains("record 1"))
        );
    }
    node.stop().unwrap();
}

/// Changes int32 fields of a batch's header and fixes the checksum.
pub(crate) fn forged(batch: &Bytes, fields: &[(usize, i32)]) -> Bytes {
    let mut forged = batch.to_vec();
    for (at, value) in fields {
        forged[*at..at + 4].copy_from_slice(&value.to_be_bytes());
    }
    let crc = crc32c::crc32c(&forged[21..]);
    forged[17..21].copy_from_slice(&crc.to_be_bytes());
    Bytes::from(forged)
}
