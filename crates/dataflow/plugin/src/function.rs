//! Functions that a service computes. SQL and transforms call them, and the runtime commits their answers with the positions.

use crate::{BadRecord, Context, Pending, Record};

/// One row for a function.
#[derive(Clone, Debug)]
pub struct Call {
    /// Where the row is from. With the row, it gives a key that is the same after a crash.
    pub origin: String,
    /// The arguments, as a JSON object.
    pub row: String,
    /// The result as JSON, or why the service refuses the row.
    pub answer: Option<Result<String, BadRecord>>,
}

impl Call {
    pub fn new(origin: String, row: String) -> Self {
        Self {
            origin,
            row,
            answer: None,
        }
    }
}

/// A connection to the service of a function.
pub trait Function: Send {
    /// How many calls keep the service busy for a moment. The runtime commits after about that many.
    fn round(&self) -> usize;

    /// The most calls of one day in UTC. The runtime counts them, because the count must outlast a crash.
    fn calls_per_day(&self) -> Option<u64>;

    /// False if it answers the call without the service.
    fn sends(&self, _call: &Call) -> bool {
        true
    }

    /// Answers the calls that have no answer. After an error, those that it has answered keep theirs.
    fn call<'a>(&'a self, calls: &'a mut [Call]) -> Pending<'a, ()>;
}

/// A transform that adds the result of a function to each record. The runtime gathers the calls of many records.
pub trait Caller {
    /// Sends nothing.
    fn connect(&self, context: Context) -> Pending<'static, Box<dyn Function>>;

    /// See [`Call::row`]. `None` if the record passes unchanged.
    fn row(&self, record: &mut Record) -> Result<Option<String>, BadRecord>;

    /// `result` is JSON.
    fn complete(&mut self, record: &mut Record, result: &str) -> Result<(), BadRecord>;
}
