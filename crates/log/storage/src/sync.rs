//! Makes appended batches durable, without holding the log's lock while the disk works.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::disk::{Disk, is_disk_full};
use crate::leader_epochs;
use crate::log::Log;
use crate::unsynced::Unsynced;

/// What to sync so that everything below [`Self::covers`] is on stable storage.
#[derive(Debug)]
#[must_use = "a ticket that is not synced makes nothing durable"]
pub struct SyncTicket {
    covers: i64,
    /// Those of the log when the ticket was taken.
    truncations: u64,
    unsynced: Arc<Unsynced>,
    disk: Arc<dyn Disk>,
    dir: Arc<Path>,
    /// The lines of the leader epoch file, if they must be written.
    epochs: Option<Vec<String>>,
    /// True if the disk was too full to write the leader epochs. The next ticket has them again.
    lacks_epochs: AtomicBool,
}

impl SyncTicket {
    /// The log end when the ticket was taken.
    pub fn covers(&self) -> i64 {
        self.covers
    }

    /// Bytes that this sync makes durable.
    pub fn bytes(&self) -> u64 {
        self.unsynced.bytes()
    }

    /// Syncs the files first, then the directories.
    ///
    /// A full disk may delay the leader epochs. Until they are written, recovery finds them in the batches.
    pub fn sync(&self) -> io::Result<()> {
        self.unsynced.sync_files()?;
        if let Some(lines) = &self.epochs {
            match leader_epochs::store(&*self.disk, &self.dir, lines) {
                Err(error) if is_disk_full(&error) => {
                    self.lacks_epochs.store(true, Ordering::Relaxed);
                }
                stored => stored?,
            }
        }
        self.unsynced.sync_names(&*self.disk, &self.dir)
    }
}

impl Log {
    /// True if something besides the bytes of the active segment waits for a sync: names, closed segments or leader epochs.
    pub fn has_unsynced_files(&self) -> bool {
        self.segments.unsynced().has_files() || self.epochs.is_unsaved()
    }

    /// Appended bytes that no ticket has taken yet.
    pub fn unsynced_bytes(&self) -> u64 {
        self.segments.unsynced().bytes()
    }

    /// False if the log was truncated or restarted after the ticket was taken. That did the ticket's work. Don't sync such a ticket:
    /// it would store stale leader epochs.
    pub fn is_current(&self, ticket: &SyncTicket) -> bool {
        ticket.truncations == self.truncations()
    }

    /// Takes a ticket for everything appended so far.
    pub fn sync_ticket(&mut self) -> SyncTicket {
        let unsynced = Arc::new(self.segments.take_unsynced());
        self.taken.retain(|taken| taken.strong_count() > 0);
        self.taken.push(Arc::downgrade(&unsynced));
        SyncTicket {
            covers: self.log_end(),
            truncations: self.truncations(),
            unsynced,
            disk: self.disk.clone(),
            dir: self.dir.clone(),
            epochs: self.epochs.take_unsaved(),
            lacks_epochs: AtomicBool::new(false),
        }
    }

    /// Records that a ticket was synced, and returns the durable end.
    pub fn on_synced(&mut self, ticket: &SyncTicket) -> i64 {
        if ticket.lacks_epochs.load(Ordering::Relaxed) {
            self.epochs.note_unsaved();
        }
        if self.is_current(ticket) {
            self.durable_end = self.durable_end.max(ticket.covers);
        }
        self.durable_end
    }
}
