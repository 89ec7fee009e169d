//! Disks that a test can fill, break, slow down or hang.

use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Condvar, Mutex};
use std::time::Duration;

use mainstem_broker::NodeConfig;
use mainstem_broker::disk::{Disk, disk_full};

use super::Nodes;
use crate::hooked_disk::{Access, HookedDisk, Hooks};

/// What a node's disk does to the files below a folder.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Fault {
    Full,
    WritesHang,
    SyncsHang,
    SyncsFail,
    /// Each takes 0.7 s.
    SyncsCrawl,
    /// Only those of the files with this extension.
    SyncsHangOf(&'static str),
}

#[derive(Debug, Default)]
pub(super) struct Faults {
    active: Mutex<Vec<(&'static str, Fault)>>,
    healed: Condvar,
    pub(super) is_hanging: AtomicBool,
}

/// Ends a fault when it is dropped.
pub(super) struct Injected(Arc<Faults>, (&'static str, Fault));

impl Faults {
    pub(super) fn inject(self: &Arc<Self>, folder: &'static str, fault: Fault) -> Injected {
        self.active.lock().unwrap().push((folder, fault));
        Injected(self.clone(), (folder, fault))
    }
}

impl Drop for Injected {
    fn drop(&mut self) {
        self.0.active.lock().unwrap().retain(|it| *it != self.1);
        self.0.healed.notify_all();
    }
}

impl Hooks for Faults {
    fn before(&self, access: Access, path: &Path) -> io::Result<()> {
        let mut active = self.active.lock().unwrap();
        loop {
            let found = active
                .iter()
                .find(|it| path.iter().any(|part| part == it.0));
            match (found.map(|it| it.1), access) {
                (Some(Fault::SyncsHangOf(end)), _)
                    if path.extension().is_none_or(|it| it != end) =>
                {
                    return Ok(());
                }
                (Some(Fault::Full), Access::Write) => return Err(disk_full()),
                (Some(Fault::SyncsFail), Access::Sync) => {
                    return Err(io::Error::other("a bad sector"));
                }
                (Some(Fault::WritesHang), Access::Write)
                | (Some(Fault::SyncsHang | Fault::SyncsHangOf(_)), Access::Sync) => {
                    self.is_hanging.store(true, Ordering::Release);
                    active = self.healed.wait(active).unwrap();
                }
                (Some(Fault::SyncsCrawl), Access::Sync) => {
                    drop(self.healed.wait_timeout(active, Duration::from_millis(700)));
                    return Ok(());
                }
                _ => return Ok(()),
            }
        }
    }
}

pub(super) fn restart_on(nodes: &mut Nodes, disks: impl IntoIterator<Item = (i32, Arc<dyn Disk>)>) {
    let config = |(id, disk)| NodeConfig {
        disk: Some(disk),
        ..nodes.config(id)
    };
    let configs = disks.into_iter().map(config).collect();
    nodes.restart_with(configs);
}

/// Three nodes with faults that a test can turn on. They have no journal, so that a fault in one folder reaches each of its appends.
pub(super) fn start_faulty() -> (Nodes, [Arc<Faults>; 3]) {
    let (mut nodes, faults) = (
        Nodes::new(&["journal.bytes=0"]),
        [(); 3].map(|()| Arc::<Faults>::default()),
    );
    let disks = faults
        .iter()
        .map(|it| Arc::new(HookedDisk(it.clone())) as Arc<dyn Disk>);
    restart_on(&mut nodes, Nodes::IDS.into_iter().zip(disks));
    (nodes, faults)
}
