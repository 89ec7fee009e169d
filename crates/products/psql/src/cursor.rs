//! Parses `DECLARE`, `FETCH` and `MOVE`.

use crate::error::{PsqlError, Result};
use crate::words::{ParseQuery, Words};

#[derive(Clone)]
pub(crate) struct Declare<Q> {
    pub(crate) name: String,
    pub(crate) is_binary: bool,
    /// True if it outlasts its transaction.
    pub(crate) is_held: bool,
    pub(crate) query: Q,
}

#[derive(Clone)]
pub(crate) struct Fetch {
    pub(crate) name: String,
    pub(crate) count: usize,
    /// True if the rows are only skipped.
    pub(crate) is_move: bool,
}

impl<Q> Declare<Q> {
    /// Continues after `DECLARE`.
    pub(crate) fn parse(mut words: Words<'_>, parse: ParseQuery<Q>) -> Result<Self> {
        let (name, mut is_binary) = (words.name()?, false);
        while !words.take("cursor") {
            is_binary |= words.is("binary");
            let options = ["binary", "insensitive", "asensitive", "no", "scroll"];
            if !options.iter().any(|it| words.take(it)) {
                return Err(words.unexpected("CURSOR"));
            }
        }
        let is_held = words.take("with");
        if is_held || words.take("without") {
            words.expect("HOLD")?;
        }
        words.expect("FOR")?;
        let query = parse(&mut words)?;
        words.end()?;
        Ok(Self {
            name,
            is_binary,
            is_held,
            query,
        })
    }
}

impl Fetch {
    /// Continues after `FETCH` or `MOVE`.
    pub(crate) fn parse(mut words: Words<'_>, is_move: bool) -> Result<Self> {
        let others = [
            "backward", "prior", "first", "last", "absolute", "relative", "-",
        ];
        let _ = words.take("next") || words.take("forward");
        if others.iter().any(|it| words.is(it)) {
            return Err(PsqlError::Backward);
        }
        let count = words
            .take("all")
            .then_some(usize::MAX)
            .or_else(|| words.number());
        let _ = words.take("from") || words.take("in");
        let name = words.name()?;
        words.end()?;
        Ok(Self {
            name,
            count: count.unwrap_or(1),
            is_move,
        })
    }
}
