//! A map that its owner can compute again, so that losing it costs only time. It is in memory while it is small, and on disk otherwise.
//!
//! After a crash, it has the entries that it had at some earlier time.

use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;

use mainstem_access::own_names::PREFIX;
use xxhash_rust::xxh3::xxh3_128;

use super::{Disk, DiskError, StateSpace};
use crate::limits::LOCAL_MAP_MEMORY;
use crate::state::packed::PackedMap;
use crate::state::small::SmallBytes;

/// A map of bytes in bounded memory.
#[derive(Debug)]
pub struct LocalMap {
    space: Arc<StateSpace>,
    directory: String,
    label: Vec<u8>,
    /// Empty once there is a disk.
    memory: PackedMap,
    disk: Option<Disk>,
    is_temporary: bool,
}

impl LocalMap {
    /// Continues with the owner's files, if they have the same `label`. Without a space, the files are temporary.
    pub fn open(space: Option<&Arc<StateSpace>>, owner: &str, label: &[u8]) -> Self {
        let is_temporary = space.is_none();
        let name = match is_temporary {
            true => name(&RandomState::new().hash_one(owner).to_be_bytes()),
            false => name(owner.as_bytes()),
        };
        let space = space
            .cloned()
            .unwrap_or_else(|| Self::space(std::env::temp_dir(), None));
        let directory = format!("{PREFIX}{name}.state");
        let stored = space
            .path(&directory)
            .exists()
            .then(|| Disk::open(space.lock(&directory)?));
        let mut disk = stored.and_then(Result::ok);
        if let Some(mut other) = disk.take_if(|it| it.label().as_deref() != Some(label)) {
            other.discard();
        }
        Self {
            space,
            directory,
            label: label.to_vec(),
            memory: PackedMap::default(),
            disk,
            is_temporary,
        }
    }

    /// A space for such maps alone. `bytes` limits their files together.
    pub fn space(directory: std::path::PathBuf, bytes: Option<u64>) -> Arc<StateSpace> {
        StateSpace::new(directory, 16 * LOCAL_MAP_MEMORY as u64, bytes)
    }

    /// Deletes the files of a map that isn't open.
    pub fn delete(space: &Arc<StateSpace>, owner: &str) {
        space.sweep(|found, _| found == name(owner.as_bytes()));
    }

    pub fn get(&mut self, key: &[u8]) -> Result<Option<Vec<u8>>, DiskError> {
        let key = SmallBytes::new(key);
        let Some(disk) = &mut self.disk else {
            return Ok(self.memory.get(&key).map(<[u8]>::to_vec));
        };
        let value = disk.get(&key).map(<[u8]>::to_vec);
        disk.check().map(|()| value)
    }

    /// `None` removes the key.
    pub fn set(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<(), DiskError> {
        let key = SmallBytes::new(key);
        match &mut self.disk {
            Some(disk) => disk.set(&key, value),
            None => self.memory.set(&key, value),
        }
        match self
            .disk
            .as_ref()
            .map_or(self.memory.memory(), Disk::memory)
        {
            bytes if bytes >= LOCAL_MAP_MEMORY => self.write(bytes),
            _ => Ok(()),
        }
    }

    fn write(&mut self, bytes: usize) -> Result<(), DiskError> {
        self.space.check_room(bytes as u64)?;
        let disk = match &mut self.disk {
            Some(disk) => disk.write(&self.label).map(|()| disk)?,
            None => {
                let (directory, entries) = (
                    self.space.lock(&self.directory)?,
                    std::mem::take(&mut self.memory),
                );
                self.disk
                    .insert(Disk::create(directory, &entries, &self.label)?)
            }
        };
        if self.is_temporary {
            disk.discard();
        }
        disk.measure();
        Ok(())
    }
}

/// An owner can have any name, but a directory can't.
fn name(owner: &[u8]) -> String {
    format!("{:032x}", xxh3_128(owner))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_map_continues_after_a_restart_unless_its_label_has_changed() {
        let directory = tempfile::tempdir().unwrap();
        let space = LocalMap::space(directory.path().into(), None);
        let open = |label: &[u8]| LocalMap::open(Some(&space), "a/b", label);
        let fill = || {
            let mut map = open(b"1");
            for key in 0..40 {
                map.set(&[key], Some(&vec![key; LOCAL_MAP_MEMORY / 16]))
                    .unwrap();
                assert!(
                    map.disk.as_ref().map_or(map.memory.memory(), Disk::memory) < LOCAL_MAP_MEMORY
                );
            }
            map.set(&[1], None).unwrap();
            assert_eq!(
                [0, 1, 39].map(|key| map.get(&[key]).unwrap().map(|it| it[0])),
                [Some(0), None, Some(39)]
            );
        };
        fill();
        assert!(open(b"1").get(&[2]).unwrap().is_some());
        assert_eq!(open(b"2").get(&[2]).unwrap(), None);
        fill();
        LocalMap::delete(&space, "a/b");
        assert_eq!(directory.path().read_dir().unwrap().count(), 0);
    }
}
