//! Turns events into committed changes, and keeps the position after the last change that was taken.
//!
//! The binlog also holds rows that never commit: those of a prepared XA transaction, and those before `ROLLBACK` or `ROLLBACK TO` in a
//! transaction that used a table without transactions. So rows wait here for the end of their transaction, unless it is too large.
//!
//! Invariant: a new `Transactions` at any `position` yields exactly the changes that the old one had left.

use std::collections::VecDeque;
use std::sync::Arc;

use super::binlog::{Begin, Event, Place, Rows, Statement};
use super::error::{CaptureError, Loss, Result};
use super::limits::{HELD_BYTES_MAX, PREPARED_BYTES_MAX};
use super::position::{Partial, Point, Position};
use super::savepoints::Savepoints;

#[derive(Debug)]
pub enum Work {
    Rows(Rows),
    Statement(Statement),
    /// The topics may now differ from the tables, for this reason.
    Gap(&'static str),
}

#[derive(Debug)]
pub struct Step {
    pub work: Work,
    pub place: Place,
    /// So many bytes of the rows are in the topics already.
    pub done: usize,
}

/// What the changes of a transaction have in common.
#[derive(Default)]
pub struct Label {
    pub gtid: Option<String>,
    pub commit_micros: Option<i64>,
    pub thread: Option<u32>,
}

#[derive(Default)]
struct Open {
    begin: Begin,
    held: Vec<Step>,
    held_bytes: usize,
    /// How many steps left before the end, because the transaction is large.
    released: usize,
    savepoints: Savepoints,
    xid: Option<Vec<u8>>,
}

struct Prepared {
    start: Point,
    transaction: Open,
}

pub struct Transactions {
    position: Position,
    /// Where the stream is, while it reads the part before `position` again for prepared transactions.
    replay: Option<Point>,
    pub label: Label,
    open: Option<Open>,
    prepared: Vec<Prepared>,
    ready: VecDeque<Step>,
    /// The bytes of this transaction that were taken or skipped.
    taken: u64,
    /// A transaction and its end. The position moves there once `ready` is empty.
    ended: Option<(Begin, u64)>,
}

impl Transactions {
    /// The events must begin at `position.start()`.
    pub fn new(position: Position) -> Self {
        Self {
            replay: position.prepared.clone(),
            position,
            label: Label::default(),
            open: None,
            prepared: Vec::new(),
            ready: VecDeque::new(),
            taken: 0,
            ended: None,
        }
    }

    pub fn position(&self) -> &Position {
        &self.position
    }

    pub fn accept(&mut self, event: Event, place: Place) -> Result<()> {
        debug_assert!(
            self.ready.is_empty() && self.ended.is_none(),
            "`next_step` has returned `None`"
        );
        match event {
            Event::File { name, pos } => return self.enter(name, pos, place),
            Event::Begin(_) if self.open.is_some() => {
                return Err(CaptureError::Garbled("a transaction has no end"));
            }
            Event::Begin(begin) => {
                self.label = Label {
                    gtid: begin.gtid.as_ref().map(ToString::to_string),
                    commit_micros: begin.commit_micros,
                    thread: None,
                };
                self.open = Some(Open {
                    begin,
                    ..Open::default()
                });
            }
            Event::Preamble => {
                let point = self.point();
                point.pos = point.pos.max(place.end);
                self.replay
                    .take_if(|at| at.has_reached(&self.position.point));
            }
            Event::Rows(rows) => self.hold(Work::Rows(rows), place),
            Event::Statement(statement) => self.statement(statement, place),
            Event::Commit => self.commit(place),
            Event::Prepare => {
                let transaction = self.open.take().unwrap_or_default();
                self.ended = Some((transaction.begin.clone(), place.end));
                let start = self.point().clone();
                self.prepared.push(Prepared { start, transaction });
            }
            Event::Incident => {
                self.hold(
                    Work::Gap("the server reported that its binlog lacks changes"),
                    place,
                );
                self.commit(place);
            }
        }
        self.limit_memory()
    }

    /// The next change. The position is after it.
    pub fn next_step(&mut self) -> Option<Step> {
        if self.replay.is_some() {
            self.ready.clear();
        }
        while let Some(mut step) = self.ready.pop_front() {
            let before = self.taken;
            self.taken += match &step.work {
                Work::Rows(rows) => rows.images.len() as u64,
                _ => 1,
            };
            let gtid = &self.label.gtid;
            let partial = self
                .position
                .partial
                .as_ref()
                .filter(|partial| partial.gtid == *gtid);
            let done = partial.map_or(0, |partial| partial.bytes);
            if self.taken > done {
                step.done = done.saturating_sub(before) as usize;
                // After a failover, other transactions may precede the interrupted one.
                if partial.is_some() || self.position.partial.is_none() {
                    self.position.partial = Some(Partial {
                        gtid: gtid.clone(),
                        bytes: self.taken,
                    });
                }
                return Some(step);
            }
        }
        if let Some((begin, end)) = self.ended.take() {
            self.advance(&begin, end);
        }
        None
    }

    /// False while the position doesn't describe what was taken: in a transaction that has overtaken an interrupted one.
    pub fn can_pause(&self) -> bool {
        self.taken == 0
            || self
                .position
                .partial
                .as_ref()
                .is_none_or(|partial| partial.gtid == self.label.gtid)
    }

    fn point(&mut self) -> &mut Point {
        self.replay.as_mut().unwrap_or(&mut self.position.point)
    }

    fn advance(&mut self, begin: &Begin, end: u64) {
        self.taken = 0;
        let point = self.point();
        point.pos = end;
        if let (Some(gtids), Some(gtid)) = (&mut point.gtids, &begin.gtid) {
            gtids.add(gtid);
        }
        if self.replay.is_none() {
            self.position
                .partial
                .take_if(|partial| partial.gtid == self.label.gtid);
            self.position.prepared = self.prepared.first().map(|oldest| oldest.start.clone());
        }
        self.replay
            .take_if(|at| at.has_reached(&self.position.point));
    }

    fn enter(&mut self, file: Arc<str>, pos: u64, place: Place) -> Result<()> {
        let created = u64::from(place.unix_seconds);
        if self.position.shows_reset(&file, created) {
            return Err(Loss::Reset(file).into());
        }
        // A transaction never spans files. The server crashed while it logged this one.
        if let Some(open) = self.open.take() {
            self.ready
                .extend((open.released > 0).then(|| Step::new(Work::Gap(ROLLED_BACK), place)));
            self.ended = Some((Begin::default(), pos));
        }
        let point = self.point();
        if point.file != file {
            (point.file, point.pos) = (file, pos);
        }
        self.replay
            .take_if(|at| at.has_reached(&self.position.point));
        if self.replay.is_none() {
            self.position.file_created = Some(created);
        }
        Ok(())
    }

    /// The server writes the statements that control transactions itself, so their spelling is fixed.
    fn statement(&mut self, statement: Statement, place: Place) {
        let single = || Open {
            begin: Begin {
                is_single: true,
                ..Begin::default()
            },
            ..Open::default()
        };
        let open = self.open.get_or_insert_with(single);
        let text = statement.text.as_slice();
        let after = |words: &str| text.strip_prefix(words.as_bytes());
        if text == b"BEGIN" {
            open.begin.is_single = false;
            self.label.thread = Some(statement.thread);
        } else if text == b"COMMIT" {
            self.commit(place);
        } else if text == b"ROLLBACK" {
            open.roll_back(0, place);
            self.commit(place);
        } else if let Some(name) = after("SAVEPOINT ") {
            open.savepoints.add(name, open.released + open.held.len());
            open.held_bytes += size_of::<Step>();
        } else if let Some(name) = after("ROLLBACK TO ") {
            let found = open.savepoints.find(name);
            open.roll_back(found.steps, place);
            if !found.is_certain {
                self.hold(Work::Gap(UNCLEAR_SAVEPOINT), place);
            }
        } else if let Some(xid) = after("XA START ").or(after("XA END ")) {
            (open.begin.is_single, open.begin.is_xa) = (false, true);
            open.xid = Some(xid.to_vec());
        } else if let Some(xid) = after("XA COMMIT ") {
            match self.take_prepared(xid) {
                Some(transaction) => self.ready.extend(transaction.held),
                None => self.hold(
                    Work::Gap(
                        "an XA transaction was prepared before the snapshot and committed after it",
                    ),
                    place,
                ),
            }
            self.commit(place);
        } else if let Some(xid) = after("XA ROLLBACK ") {
            self.take_prepared(xid);
            self.commit(place);
        } else {
            // That is how MySQL logs `CREATE TABLE ... SELECT`. The rows follow.
            open.begin.is_single &=
                !(text.starts_with(b"CREATE TABLE") && text.ends_with(b" START TRANSACTION"));
            let is_last = open.begin.is_single;
            self.hold(
                Work::Statement(Statement {
                    is_in_transaction: !is_last,
                    ..statement
                }),
                place,
            );
            if is_last {
                self.commit(place);
            }
        }
    }

    fn take_prepared(&mut self, xid: &[u8]) -> Option<Open> {
        let index = self
            .prepared
            .iter()
            .position(|one| one.transaction.xid.as_deref() == Some(xid))?;
        Some(self.prepared.remove(index).transaction)
    }

    fn hold(&mut self, work: Work, place: Place) {
        let open = self.open.get_or_insert_default();
        open.held_bytes += size_of::<Step>()
            + match &work {
                Work::Rows(rows) => rows.images.len(),
                Work::Statement(statement) => statement.text.len(),
                Work::Gap(_) => 0,
            };
        open.held.push(Step::new(work, place));
    }

    fn commit(&mut self, place: Place) {
        let open = self.open.take().unwrap_or_default();
        self.ready.extend(open.held);
        self.ended = Some((open.begin, place.end));
    }

    fn limit_memory(&mut self) -> Result<()> {
        let Some(open) = &mut self.open else {
            return Ok(());
        };
        if open.begin.is_xa {
            let others: usize = self
                .prepared
                .iter()
                .map(|one| one.transaction.held_bytes)
                .sum();
            if open.held_bytes + others > PREPARED_BYTES_MAX {
                return Err(CaptureError::PreparedTooLarge);
            }
        } else if open.held_bytes > HELD_BYTES_MAX {
            open.released += open.held.len();
            open.held_bytes = 0;
            open.savepoints.clear();
            self.ready.extend(open.held.drain(..));
        }
        Ok(())
    }
}

const UNCLEAR_SAVEPOINT: &str =
    "a rollback named a savepoint that the connector can't tell from another";
const ROLLED_BACK: &str = "the server logged a large transaction and then rolled back rows of it";

impl Open {
    /// Keeps the first `steps` steps.
    fn roll_back(&mut self, steps: usize, place: Place) {
        let undone = self
            .held
            .split_off(steps.saturating_sub(self.released).min(self.held.len()));
        self.held.extend(
            undone
                .into_iter()
                .filter(|step| !matches!(step.work, Work::Rows(_))),
        );
        if steps < self.released {
            self.held.push(Step::new(Work::Gap(ROLLED_BACK), place));
        }
    }
}

impl Step {
    fn new(work: Work, place: Place) -> Self {
        Self {
            work,
            place,
            done: 0,
        }
    }
}
