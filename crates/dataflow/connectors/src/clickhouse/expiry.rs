//! Finds out whether a table's TTL may have removed rows that its topics still have. Then a missing row is no proof of a loss.

use std::collections::BTreeSet;

use mainstem_plugin::Error;

use super::client::{Client, quote};
use super::encode::nanoseconds;
use super::kind::Kind;
use super::table::{Cells, Table};

pub(super) struct Expiry {
    /// The columns that the TTL depends on.
    columns: BTreeSet<usize>,
    /// The earliest time in them so far, in seconds since 1970.
    oldest: Option<i64>,
}

impl Expiry {
    /// `None` if the table keeps its rows.
    pub(super) fn of(table: &Table) -> Option<Self> {
        let expiries = table.expiries();
        (!expiries.is_empty()).then(|| Self {
            columns: table.columns_in(&expiries.join(", ")),
            oldest: None,
        })
    }

    /// `timestamp` is that of the row's record, in milliseconds.
    pub(super) fn note(&mut self, table: &Table, cells: &Cells, timestamp: Option<i64>) {
        // The server fills the others, from another time of the row or from its clock.
        let has_all = self.columns.iter().all(|at| cells.columns.contains(at));
        let own = cells
            .iter()
            .filter(|(at, _)| !has_all || self.columns.contains(at));
        let times =
            own.filter_map(|(at, bytes)| nanoseconds(table.columns[at].kind.as_ref()?, bytes));
        let times = times.map(|it| (it / 1_000_000_000) as i64);
        let written = (!has_all).then(|| timestamp.unwrap_or(0) / 1000);
        self.oldest = times.chain(written).chain(self.oldest).min();
    }

    /// The server computes the TTL of the oldest row. A TTL that depends on more than times counts as passed.
    pub(super) async fn has_passed(&self, client: &Client, table: &Table) -> Result<bool, Error> {
        let columns = self.columns.iter().map(|at| &table.columns[*at]);
        let is_time = |name: &str| {
            matches!(
                Kind::parse(name),
                Some(Kind::Date | Kind::Date32 | Kind::DateTime | Kind::DateTime64(_))
            )
        };
        if !columns.clone().all(|it| is_time(&it.type_name)) {
            return Ok(true);
        }
        let Some(oldest) = self.oldest else {
            return Ok(false);
        };
        let values = columns.map(|it| {
            format!(
                "CAST(toDateTime64({}, 0) AS {}) AS {}",
                oldest.max(0),
                it.type_name,
                quote(&it.name)
            )
        });
        let query = format!(
            "SELECT ({}) <= now() AS mainstem_passed FROM (SELECT {})",
            table.expiries().join(") <= now() OR ("),
            Vec::from_iter(values).join(", ")
        );
        let rows = client.rows(&query).await?;
        Ok(rows.first().is_none_or(|it| it["mainstem_passed"] != 0))
    }
}
