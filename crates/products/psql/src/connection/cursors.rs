//! Cursors. They are portals, so `FETCH` also moves one of the extended protocol.

use datafusion::arrow::datatypes::SchemaRef;

use super::Connection;
use super::portal::{Life, Portal};
use crate::catalog::OpenCursor;
use crate::cursor::{Declare, Fetch};
use crate::error::{PsqlError, Result, check_limit};
use crate::limits::PORTALS_MAX;
use crate::request::Formats;
use crate::statement::Action;

impl Connection<'_> {
    pub(super) async fn declare(&mut self, cursor: Declare<Action>) -> Result<()> {
        if !cursor.is_held && self.transaction.is_none() {
            return Err(PsqlError::NeedsTransaction("a cursor without WITH HOLD"));
        }
        if self.portals.contains_key(&cursor.name) {
            return Err(PsqlError::CursorExists(cursor.name));
        }
        check_limit("open results", self.portals.len() + 1, PORTALS_MAX)?;
        let formats = if cursor.is_binary {
            Formats::binary()
        } else {
            Formats::default()
        };
        let mut portal = Portal::new(cursor.query, self.source.clone(), formats);
        portal.life = if cursor.is_held {
            Life::ToBeHeld
        } else {
            Life::Transaction
        };
        self.open_query(&mut portal).await?;
        if let Some(result) = portal.result.as_mut().filter(|it| !it.is_endless()) {
            // Its rows must be those of this moment.
            self.has_next(result).await?;
        }
        self.portals.insert(cursor.name, portal);
        Ok(())
    }

    /// The columns of a cursor, and their formats.
    pub(super) async fn cursor_columns(&mut self, name: &str) -> Result<(SchemaRef, Formats)> {
        let (name, mut portal) = self.take_portal(name)?;
        let columns = self.open_query(&mut portal).await?;
        let columns = columns.ok_or_else(|| PsqlError::NoPortal(name.clone()))?;
        let formats = portal.formats.clone();
        self.portals.insert(name, portal);
        Ok((columns, formats))
    }

    /// Sends or skips the next rows, and returns their number.
    pub(super) async fn fetch(
        &mut self,
        fetch: &Fetch,
        formats: &Formats,
        limit: usize,
    ) -> Result<usize> {
        self.cursor_columns(&fetch.name).await?;
        let (name, mut portal) = self.take_portal(&fetch.name)?;
        let result = portal.result.as_mut().expect("it has columns");
        let mut count = 0;
        while fetch.is_move && count < limit && self.has_next(result).await? {
            count += result.skip(limit - count);
        }
        if !fetch.is_move {
            count = self.send_rows(result, formats, limit).await?;
        }
        self.portals.insert(name, portal);
        Ok(count)
    }

    /// The rows of `pg_cursors`.
    pub(super) fn cursors(&self) -> Vec<OpenCursor> {
        let declared = self.portals.iter().filter(|it| it.1.life != Life::Result);
        let cursors = declared.map(|(name, portal)| OpenCursor {
            name: name.clone(),
            is_holdable: portal.life != Life::Transaction,
            is_binary: portal.formats.is_binary(0),
        });
        cursors.collect()
    }

    /// Closes the portals of a transaction that has ended.
    pub(super) fn end_portals(&mut self, commits: bool) {
        self.portals.retain(|_, portal| {
            if commits && portal.life == Life::ToBeHeld {
                portal.life = Life::Held;
            }
            portal.life == Life::Held
        });
    }
}
