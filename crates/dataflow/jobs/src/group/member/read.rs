//! How a member reads the records of its turn: from the group's cache, or else from the log.

use std::sync::Arc;

use mainstem_client::Record;
use mainstem_stdx::{CollectMap, lock};

use super::Member;
use crate::group::cache::Chunk;
use crate::intake::size;
use crate::limits::IDLE_WAIT;
use crate::log::{Log, LogError};

impl<L: Log> Member<'_, L> {
    /// Appends the next records of the turn, and returns their memory. Cancel-safe.
    ///
    /// From the cache, it takes about `bytes`. It takes up to twice as much if that is all, because an epoch should be one step.
    pub(crate) async fn read(
        &mut self,
        bytes: usize,
        records: &mut Arc<Vec<Record>>,
    ) -> Result<usize, LogError> {
        match self.read_cache(bytes, records)? {
            Some(added) => Ok(added),
            None => self.read_log(Arc::make_mut(records)).await,
        }
    }

    /// `None` if the cache has none of the records.
    fn read_cache(
        &mut self,
        bytes: usize,
        records: &mut Arc<Vec<Record>>,
    ) -> Result<Option<usize>, LogError> {
        let reading = self.reading.as_ref().expect("it has joined");
        let chunks = self.change(|board| {
            let mut chunks = Vec::new();
            for (place, range) in reading.unread() {
                let found = board.cache.find(place, range.clone());
                chunks.extend(found.map(|it| (place.clone(), range.clone(), it.clone())));
            }
            // In the order of their arrival, no partition gets far ahead of the others.
            chunks.sort_by_key(|(.., chunk)| chunk.serial);
            if chunks.iter().map(|(.., it)| it.bytes).sum::<usize>() > 2 * bytes {
                let mut taken = 0;
                chunks.retain(|(.., it)| {
                    taken += it.bytes;
                    taken - it.bytes < bytes
                });
            }
            for (place, range, chunk) in &chunks {
                if board.schedule.count_readers(&place.0) == 1 {
                    board
                        .cache
                        .drop_before(place, chunk.range.end.min(range.end));
                }
            }
            chunks
        })?;
        if chunks.is_empty() {
            return Ok(None);
        }
        let (reading, mut added) = (self.reading.as_mut().expect("it has joined"), 0);
        let mut parts = Vec::new();
        for (place, range, chunk) in chunks {
            reading.advance(&place, chunk.range.end.min(range.end), chunk.epoch);
            added += chunk.bytes_in(&range);
            parts.push((chunk, range));
        }
        match records.is_empty() {
            true => *records = lock(&self.group.0.batches).merge(parts),
            false => Chunk::copy_all(parts, Arc::make_mut(records)),
        }
        Ok(Some(added))
    }

    async fn read_log(&mut self, records: &mut Vec<Record>) -> Result<usize, LogError> {
        let (Some(reading), Some(turn)) = (&mut self.reading, &mut self.turn) else {
            return Ok(0);
        };
        let wanted = reading
            .unread()
            .map(|(place, range)| (place.clone(), range.start));
        let wanted = wanted.collect_map();
        turn.reads_log = true;
        self.own.assign(&reading.topics, &wanted);
        let mut more = self.own.poll(IDLE_WAIT).await?;
        let epochs = self.own.epochs();
        for (place, next) in self.own.positions() {
            let end = reading.goal[place];
            if *next > end {
                more.retain(|it| it.offset < end || it.partition != place.1 || it.topic != place.0);
            }
            if *next > wanted[place] {
                reading.advance(place, end.min(*next), epochs.get(place).copied());
            }
        }
        let added = more.iter().map(size).sum();
        match records.is_empty() {
            true => *records = more,
            false => records.append(&mut more),
        }
        Ok(added)
    }

    /// Call it once the turn has nothing left to read. Compaction may have removed records that only later ones replace.
    pub(crate) async fn check_gaps(&mut self) -> Result<(), LogError> {
        let (Some(reading), Some(turn)) = (&self.reading, &mut self.turn) else {
            return Ok(());
        };
        let places = self
            .own
            .gaps()
            .keys()
            .filter(|it| reading.goal.contains_key(it));
        let places = Vec::from_iter(places.cloned());
        if !places.is_empty() {
            let mut ends = self.own.stable_ends(&places).await?;
            ends.retain(|place, end| *end > reading.goal[place]);
            turn.least = Some(ends).filter(|it| !it.is_empty());
        }
        Ok(())
    }
}
