//! Tests the clean stop of a node whose logs share their syncs.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use mainstem_broker::{NodeConfig, start};

use crate::hooked_disk::{Access, HookedDisk, Hooks};
use crate::wire::{Wire, batch, config, produce, topic};

#[derive(Debug)]
struct Counter {
    snapshot_syncs: AtomicUsize,
    /// So many syncs of the whole file system succeed.
    shared_left: AtomicUsize,
}

impl Hooks for Counter {
    fn before(&self, access: Access, path: &Path) -> io::Result<()> {
        let is_counted = access == Access::Sync && path.to_string_lossy().contains(".snapshot");
        self.snapshot_syncs
            .fetch_add(is_counted.into(), Ordering::Relaxed);
        Ok(())
    }

    fn sync_everything(&self) -> io::Result<()> {
        let order = Ordering::Relaxed;
        let taken = self
            .shared_left
            .try_update(order, order, |it| it.checked_sub(1));
        taken.map(drop).map_err(|_| io::Error::other("it failed"))
    }
}

#[test]
fn a_stop_is_clean_only_if_its_syncs_succeed() {
    let dir = tempfile::tempdir().unwrap();
    let mut must_be_clean = false;
    // The shared syncs that succeed, whether each log syncs its snapshot, and whether the stop is clean.
    let stops = [
        (9, false, true),
        (2, false, false),
        (0, true, true),
        (9, false, true),
    ];
    for (offset, (shared, is_single, is_clean)) in (0..).zip(stops) {
        let counter = Arc::new(Counter {
            snapshot_syncs: 0.into(),
            shared_left: usize::MAX.into(),
        });
        let node = start(NodeConfig {
            disk: Some(Arc::new(HookedDisk(counter.clone()))),
            ..config(dir.path(), &["num.partitions=1001"])
        })
        .unwrap();
        assert_eq!(node.report.was_clean, must_be_clean, "{offset}");
        let mut wire = Wire::to(&node);
        topic(&mut wire, "orders");
        assert_eq!(
            produce(&mut wire, "orders", batch(b"a")).base_offset,
            offset
        );
        drop(wire);
        counter.shared_left.store(shared, Ordering::Relaxed);
        node.stop().unwrap();
        let syncs = counter.snapshot_syncs.load(Ordering::Relaxed);
        assert_eq!(syncs > 1000, is_single, "{offset}: {syncs}");
        must_be_clean = is_clean;
    }
}
