//! The stages between a connector and the log: converters, transforms and predicates.

use crate::Pending;
use crate::data::Datum;
use crate::error::{BadRecord, InvalidOption};
use crate::function::Caller;
use crate::options::{Config, OptionDef};
use crate::record::Record;

/// The part of a record that a stage works on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    Key,
    Value,
}

/// A class of converter, transform or predicate.
pub struct Plugin<T: ?Sized> {
    /// The name of the Java class that users know, without `$Key` or `$Value`.
    pub class: &'static str,
    /// One sentence for the docs.
    pub summary: &'static str,
    /// True if users add `$Key` or `$Value` to the class.
    pub has_parts: bool,
    pub options: &'static [OptionDef],
    /// Does no I/O, so validation calls it, too.
    pub new: fn(&Config, Part) -> Result<Box<T>, InvalidOption>,
}

/// True if Kafka Connect accepts a name for a class. `a.b.FileSinkConnector` is also called `FileSinkConnector` and `FileSink`.
pub fn is_called(class: &str, name: &str) -> bool {
    let simple = class.rsplit('.').next().unwrap_or(class);
    let short = simple
        .strip_suffix("Connector")
        .or(simple.strip_suffix("Converter"));
    name == class || name == simple || Some(name) == short
}

/// Why a converter has no result.
#[derive(Debug, PartialEq, Eq)]
pub enum ConvertError {
    Bad(BadRecord),
    /// It needs something from the schema registry. Call [`Converter::resolve`], then try again.
    Unresolved,
}

impl From<BadRecord> for ConvertError {
    fn from(cause: BadRecord) -> Self {
        Self::Bad(cause)
    }
}

/// Turns keys or values into bytes, and back.
pub trait Converter {
    fn decode(&mut self, topic: &str, bytes: Option<&[u8]>) -> Result<Datum, ConvertError>;

    /// Decodes the key or value of a record. `header` finds the record's headers by name, because one of them can have the schema id.
    fn decode_with_headers<'a>(
        &mut self,
        topic: &str,
        bytes: Option<&[u8]>,
        _header: &dyn Fn(&str) -> Option<&'a [u8]>,
    ) -> Result<Datum, ConvertError> {
        self.decode(topic, bytes)
    }

    /// Appends the bytes to `out`. Returns false for null. After an error, the caller removes what was appended.
    fn encode(
        &mut self,
        topic: &str,
        datum: &Datum,
        out: &mut Vec<u8>,
    ) -> Result<bool, ConvertError>;

    /// Fetches what the last call lacked. If the registry refuses, this succeeds, and the next try reports a bad record.
    fn resolve(&mut self) -> Pending<'_, ()> {
        Box::pin(async { Ok(()) })
    }
}

/// Changes one record at a time. The result depends only on the record, so a task can repeat it after a crash.
pub trait Transform {
    /// `None` drops the record.
    fn apply(&mut self, record: Record) -> Result<Option<Record>, BadRecord>;

    /// Set if a service decides the result. A task then uses that instead of [`Self::apply`], which only serves a trial.
    fn caller(&mut self) -> Option<&mut dyn Caller> {
        None
    }
}

/// Decides whether a transform applies to a record.
pub trait Predicate {
    fn test(&self, record: &Record) -> bool;
}
