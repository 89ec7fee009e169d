//! A segment's `.log` file, with its tail if it has one. Reads and syncs can't tell the difference.
//!
//! Invariants:
//! - The file holds a prefix of the appended bytes. While it has a tail, zeros may fill its last page.
//! - A tail takes only bytes whose disk space is reserved.
//! - A byte leaves the memory only after its write has returned. So no reader meets a direct write.
//! - Only a sync begins a tail. An append holds `writing` only if it ends one.

use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::{Arc, Mutex};

use mainstem_stdx::lock;

use super::buffer::Buffer;
use super::places::Applicant;
use super::trust::Trust;
use crate::batch::scan::{read_exact, to_u64, to_usize};
use crate::disk::{DirectFile, Disk, DiskFile, PAGE_BYTES, SystemFile};
use crate::limits::TAIL_WRITE_BLOCKS;

#[derive(Debug)]
pub(crate) struct SegmentFile {
    file: Arc<dyn DiskFile>,
    /// Held while a tail begins, is written, or ends. Lock it before `state`.
    writing: Mutex<()>,
    /// Never held during a direct write.
    state: Mutex<State>,
    trust: Mutex<Trust>,
}

#[derive(Debug, Default)]
struct State {
    /// Set while the log wants a tail.
    applicant: Option<Applicant>,
    tail: Option<Box<Tail>>,
}

#[derive(Debug)]
struct Tail {
    buffer: Buffer,
    direct: Arc<dyn DirectFile>,
    /// The first position that may have skipped the page cache.
    began_at: u64,
    /// The end of the whole pages that the file has.
    written: u64,
    reserved: u64,
    /// False once a reader has missed the memory. It would go on missing it, so the page cache gets the later bytes.
    is_direct: bool,
}

impl SegmentFile {
    pub(crate) fn open(disk: &dyn Disk, path: &Path, create: bool) -> io::Result<Arc<Self>> {
        Ok(Arc::new(Self {
            file: disk.open(path, create)?,
            writing: Mutex::new(()),
            state: Mutex::default(),
            trust: Mutex::default(),
        }))
    }

    /// True if this process has written or checked these bytes since [`Self::distrust`].
    pub(crate) fn trusts(&self, bytes: &Range<u64>) -> bool {
        lock(&self.trust).covers(bytes)
    }

    /// Records that these bytes were checked.
    pub(crate) fn trust(&self, bytes: Range<u64>) {
        lock(&self.trust).add(bytes);
    }

    /// Makes the next reader check the bytes before the position `end`.
    pub(crate) fn distrust(&self, end: u64) {
        lock(&self.trust).clear(end);
    }

    /// Makes the next sync begin a tail, or end it.
    pub(crate) fn want_tail(&self, applicant: Option<Applicant>) {
        lock(&self.state).applicant = applicant;
    }

    /// Appends to the tail if there is one. Returns true if that is short of room. Then it ends with the next sync, or has ended.
    pub(crate) fn append(&self, offset: u64, head: &[u8], rest: &[u8]) -> io::Result<bool> {
        let mut state = lock(&self.state);
        let Some(tail) = &mut state.tail else {
            return self.file.write_at(offset, head, rest).map(|()| false);
        };
        let end = offset + to_u64(head.len() + rest.len());
        if offset == tail.buffer.end() && end <= tail.reserved && tail.buffer.push(head, rest) {
            let place = &tail.buffer.place;
            let is_short =
                place.is_short() || tail.reserved - end < place.options().reserved_bytes / 4;
            state.applicant.take_if(|_| is_short);
            return Ok(is_short);
        }
        drop(state);
        self.write_at(offset, head, rest).map(|()| true)
    }

    /// Moves the tail to the page cache. No other begins before [`Self::want_tail`].
    pub(crate) fn end_tail(&self) -> io::Result<()> {
        self.want_tail(None);
        if lock(&self.state).tail.is_none() {
            return Ok(());
        }
        let _alone = lock(&self.writing);
        self.drain(&mut lock(&self.state))
    }

    /// Readers find the bytes from this position on in memory, and maybe only there.
    pub(crate) fn tail_start(&self) -> u64 {
        let state = lock(&self.state);
        state.tail.as_ref().map_or(u64::MAX, |it| it.buffer.start())
    }

    /// Records where a client reads.
    pub(crate) fn note_reader(&self, position: u64) {
        if let Some(tail) = &mut lock(&self.state).tail {
            tail.is_direct &= !(tail.began_at..tail.buffer.start()).contains(&position);
        }
    }

    /// After an error the tail stays, for readers and for another try.
    fn drain(&self, state: &mut State) -> io::Result<()> {
        if let Some(tail) = &state.tail {
            let mut position = tail.written;
            while position < tail.buffer.end() {
                let bytes = tail.buffer.bytes_at(position);
                self.file.write_at(position, bytes, &[])?;
                position += to_u64(bytes.len());
            }
            tail.direct.cut(position)?;
        }
        state.tail = None;
        Ok(())
    }

    /// Gives the file all bytes that were appended so far.
    fn write_tail(&self) -> io::Result<()> {
        let mut state = lock(&self.state);
        let Some(tail) = &mut state.tail else {
            return Ok(());
        };
        let pages_end = tail.buffer.seal();
        let last_page = tail.buffer.padded_rest();
        while let Some(tail) = &state.tail {
            // An append may wait for a tail that ends, so the rest takes the quickest way.
            let is_direct = tail.is_direct && state.applicant.is_some();
            let (position, direct) = (tail.written, is_direct.then(|| tail.direct.clone()));
            let sealed = Vec::from_iter(
                tail.buffer
                    .sealed(position..pages_end)
                    .take(TAIL_WRITE_BLOCKS),
            );
            drop(state);
            let mut pieces = Vec::from_iter(sealed.iter().map(|it| &**it));
            let written = position + to_u64(pieces.iter().map(|it| it.len()).sum());
            if written == pages_end && !last_page.is_empty() {
                pieces.push(&last_page);
            }
            match direct {
                Some(direct) => direct.write_at(position, &pieces)?,
                None => self.write_cached(position, &pieces)?,
            }
            drop(sealed);
            state = lock(&self.state);
            if let Some(tail) = &mut state.tail {
                tail.on_written(written);
            }
            if written == pages_end {
                break;
            }
        }
        match state.applicant {
            Some(_) => Ok(()),
            None => self.drain(&mut state),
        }
    }

    fn write_cached(&self, mut position: u64, pieces: &[&[u8]]) -> io::Result<()> {
        for piece in pieces {
            self.file.write_at(position, piece, &[])?;
            position += to_u64(piece.len());
        }
        Ok(())
    }

    /// Begins a tail, or reserves more space for it. The log works without, so a failure is no error.
    fn prepare_tail(&self) -> Option<()> {
        let state = lock(&self.state);
        let applicant = state.applicant.clone()?;
        let Some(tail) = &state.tail else {
            drop(state);
            return self.begin_tail(applicant);
        };
        let ahead = applicant.tails.options.reserved_bytes;
        let lacking = tail.reserved..tail.buffer.end() + ahead;
        let direct = (lacking.start + ahead / 4 <= lacking.end).then(|| tail.direct.clone())?;
        drop(state);
        direct.reserve(lacking.clone()).ok()?;
        lock(&self.state).tail.as_mut()?.reserved = lacking.end;
        Some(())
    }

    fn begin_tail(&self, applicant: Applicant) -> Option<()> {
        let (place, direct) = (applicant.take_place()?, self.file.open_direct()?);
        // Appends wait, so that the length holds. The file system would make them wait for the reservation anyway.
        let mut state = lock(&self.state);
        state.applicant.as_ref()?;
        let end = self.file.length().ok()?;
        let start = end - end % to_u64(PAGE_BYTES);
        let reserved = end + place.options().reserved_bytes;
        let mut buffer = Buffer::new(place, start);
        let last_page = read_exact(&*self.file, start, to_usize(end - start)).ok()?;
        if buffer.push(&last_page, &[]) && direct.reserve(end..reserved).is_ok() {
            state.tail = Some(Box::new(Tail {
                buffer,
                direct,
                began_at: start,
                written: start,
                reserved,
                is_direct: true,
            }));
        }
        Some(())
    }
}

impl Tail {
    fn on_written(&mut self, end: u64) {
        self.written = end;
        let kept = match self.is_direct {
            true => self.buffer.place.cache_bytes(),
            false => 0,
        };
        self.buffer.drop_before(self.written.saturating_sub(kept));
    }
}

impl DiskFile for SegmentFile {
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        let mut bytes = Vec::new();
        self.read_to(offset, buffer.len(), &mut bytes)?;
        io::Read::read(&mut bytes.as_slice(), buffer)
    }

    fn read_to(&self, offset: u64, length: usize, buffer: &mut Vec<u8>) -> io::Result<()> {
        buffer.reserve_exact(length);
        let (mut position, end) = (offset, offset + to_u64(length));
        while position < end {
            let (held, state) = (buffer.len(), lock(&self.state));
            match state.tail.as_ref().map(|tail| &tail.buffer) {
                Some(tail) if tail.start() <= position => {
                    let bytes = tail.bytes_at(position);
                    let wanted = bytes.get(..to_usize(end - position));
                    buffer.extend_from_slice(wanted.unwrap_or(bytes));
                }
                tail => {
                    let upto = tail.map_or(end, |it| end.min(it.start()));
                    drop(state);
                    (self.file).read_to(position, to_usize(upto - position), buffer)?;
                }
            }
            match buffer.len() - held {
                0 => break,
                read => position += to_u64(read),
            }
        }
        Ok(())
    }

    fn is_cached(&self, offset: u64, length: usize) -> bool {
        match to_usize(self.tail_start().saturating_sub(offset)) {
            0 => true,
            in_file => self.file.is_cached(offset, length.min(in_file)),
        }
    }

    fn system_file(&self) -> io::Result<Option<SystemFile>> {
        self.file.system_file()
    }

    fn write_at(&self, offset: u64, head: &[u8], tail: &[u8]) -> io::Result<()> {
        self.end_tail()?;
        self.file.write_at(offset, head, tail)
    }

    fn length(&self) -> io::Result<u64> {
        let end = lock(&self.state).tail.as_ref().map(|it| it.buffer.end());
        end.map_or_else(|| self.file.length(), Ok)
    }

    fn modified_ms(&self) -> io::Result<i64> {
        self.file.modified_ms()
    }

    fn set_length(&self, length: u64) -> io::Result<()> {
        self.end_tail()?;
        self.file.set_length(length)
    }

    fn sync(&self) -> io::Result<()> {
        let alone = lock(&self.writing);
        self.write_tail()?;
        self.prepare_tail();
        drop(alone);
        self.file.sync()
    }

    fn set_modified_ms(&self, modified_ms: i64) -> io::Result<()> {
        self.file.set_modified_ms(modified_ms)
    }

    fn rename(&self, disk: &dyn Disk, from: &Path, to: &Path) -> io::Result<()> {
        self.file.rename(disk, from, to)
    }

    fn retire(&self) {
        let _alone = lock(&self.writing);
        *lock(&self.state) = State::default();
        self.file.retire();
    }
}
