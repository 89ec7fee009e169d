//! The threads that block on the disk: the housekeeper, the journal's, and the threads that sync and compact partitions.

use std::io;
use std::thread::JoinHandle;

use super::parts::{compactor, housekeeper};
use crate::data_dir::housekeeping::Chores;
use crate::data_dir::journal::JournalThreads;
use crate::node::Node;
use crate::replica::sync;
use crate::runtime::threads::spawn;

#[derive(Debug)]
pub(super) struct DiskThreads {
    housekeeper: JoinHandle<()>,
    sync: Vec<JoinHandle<()>>,
    journal: Option<JournalThreads>,
    /// `None` if `log.cleaner.enable` is false.
    compactor: Option<JoinHandle<()>>,
}

impl DiskThreads {
    pub(super) fn start(node: &Node, chores: Chores) -> io::Result<Self> {
        let sync = sync::start(&node.sync)?;
        let (housekeeper, properties) = (housekeeper(node), node.config.properties.clone());
        let housekeeper = spawn("housekeeper", move || {
            housekeeper.run(&properties, &chores);
        })?;
        let compactor = match node.config.properties.flag("log.cleaner.enable") {
            true => {
                let compactor = compactor(node);
                Some(spawn("compactor-0", move || compactor.run())?)
            }
            false => None,
        };
        let journal = (node.sync.journal.clone())
            .map(|it| JournalThreads::start(it, &node.partitions, &node.sync, &node.space));
        Ok(Self {
            housekeeper,
            sync,
            journal: journal.transpose()?,
            compactor,
        })
    }

    /// Ends the threads after their work in progress.
    pub(super) fn stop(self, node: &Node) {
        node.housekeeping.stop();
        node.compaction.pace.stop();
        if let Some(compactor) = self.compactor {
            let _ = compactor.join();
        }
        let _ = self.housekeeper.join();
        if let Some(journal) = self.journal {
            journal.stop();
        }
        node.sync.stop();
        for thread in self.sync {
            let _ = thread.join();
        }
    }
}
