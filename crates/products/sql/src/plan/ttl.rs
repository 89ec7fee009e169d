//! `state.ttl` in a plan: gives each row of a stream a time by which it expires, even if the query selects none.
//!
//! The time travels in the ticket. That of a source leads to its record, and that of a stage's row holds the time itself.

use datafusion::arrow::datatypes::DataType;
use datafusion::logical_expr::{Expr, cast, lit};
use mainstem_syntax::error::SqlError;
use mainstem_views::stage::{Tickets, Ttl};

use super::fragment::{Column, Fragment};
use super::known::computed;
use super::time::TICKET;
use super::walk::Walker;

/// Adds the option to the remedies of a refusal.
pub(super) fn suggest_ttl(error: SqlError) -> SqlError {
    let option = "bound the state of the view: WITH (state.ttl = '30 days')";
    match error.hint.clone() {
        Some(other) => error.hint(format!("{other}; or {option}")),
        None => error.hint(option),
    }
}

impl Column {
    /// A ticket that holds a time. See [`Ttl::trail`].
    pub(super) fn stamp(&mut self, trail: i64) {
        (self.is_ticket, self.stamp_trail) = (true, Some(trail));
    }
}

impl Fragment {
    /// The ticket, unless the rows have a bound and never expire.
    pub(super) fn expiry_ticket(&self) -> Option<usize> {
        self.ticket().filter(|_| !self.growth.is_bounded)
    }

    /// See [`Ttl::trail`]. `None` if some rows would never expire, though they have no bound.
    pub(super) fn expiry_trail(&self) -> Option<i64> {
        if self.growth.is_bounded {
            return Some(0);
        }
        let ticket = &self.columns[self.ticket()?];
        ticket.stamp_trail.or(ticket.is_null_free.then_some(0))
    }
}

impl Walker {
    /// Gives the rows of closed windows and other stages a ticket with their event time.
    pub(super) fn stamped(&self, input: Fragment) -> Result<Fragment, SqlError> {
        let times = input
            .columns
            .iter()
            .enumerate()
            .filter_map(|(at, column)| Some((column.time?.trail, at)));
        let is_needed = self.ttl.is_some() && !input.growth.is_bounded && input.ticket().is_none();
        let Some((trail, time)) = times.min().filter(|_| is_needed) else {
            return Ok(input);
        };
        let (mut columns, last) = (input.visible(), input.columns.len());
        columns
            .push((cast(input.column(time), DataType::Int64) + lit(Tickets::STAMP)).alias(TICKET));
        let mut stamped = input.select(columns)?;
        stamped.columns[last].stamp(trail.max(0));
        Ok(stamped)
    }

    /// Saves the event time from a projection that would drop it.
    pub(super) fn keep_time(&self, input: Fragment, next: &[Expr]) -> Result<Fragment, SqlError> {
        let is_time = |expr: &Expr| {
            computed(input.plan.schema(), &input, expr)
                .trail()
                .is_some()
        };
        match self.ttl.is_none() || next.iter().any(is_time) {
            true => Ok(input),
            false => self.stamped(input),
        }
    }

    /// Prepares the input of a stage whose rows expire.
    pub(super) fn expiring(&self, input: Fragment) -> Result<(Fragment, Ttl), SqlError> {
        let input = self.stamped(input)?;
        let trail = input.expiry_trail().ok_or_else(|| self.timeless())?;
        Ok((
            input,
            Ttl {
                length: self.ttl.unwrap_or(0),
                trail,
            },
        ))
    }

    fn timeless(&self) -> SqlError {
        let mut topics = self
            .relations
            .iter()
            .filter(|it| !it.topic_columns.is_empty());
        match topics.find(|it| !it.growth.is_bounded && it.times.is_empty()) {
            Some(source) => SqlError::new(format!("state.ttl is measured in event time, and SOURCE {} has none", source.name))
                .hint("declare it with a WATERMARK; for the timestamps of its records: WATERMARK FOR _time AS _time; if it is a view, repeat its query here, in WITH"),
            None => SqlError::new("state.ttl is measured in event time, and these rows have lost theirs")
                .hint("a FULL JOIN with a time bound has none: use a LEFT JOIN, and select the time of its left side"),
        }
    }
}
