//! Runs plain look-ups by key. A series of them needs no request to the cluster, except once in [`LOOKUP_CHECK`].

use std::sync::Arc;
use std::time::Instant;

use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::sql::sqlparser::ast;
use mainstem_access::Operation;
use mainstem_exec::index::Index;
use mainstem_exec::result::Rows;
use mainstem_syntax::error::SqlError;

use super::Session;
use crate::catalog::permission::require_topic;
use crate::limits::LOOKUP_CHECK;
use crate::query::plain_lookup::PlainLookup;

/// An index that had all committed records, of a name that still had this definition.
pub(super) struct Checked {
    at: Instant,
    index: Arc<Index>,
    warnings: Vec<String>,
}

impl Session {
    /// `None` if the query needs the planner.
    pub(super) async fn look_up(&mut self, query: &ast::Query) -> Result<Option<Rows>, SqlError> {
        let Some(lookup) = PlainLookup::of(query).filter(|_| self.has_indexes) else {
            return Ok(None);
        };
        let is_fresh = |it: &Checked| !self.waits && it.at.elapsed() < LOOKUP_CHECK;
        if !self.checked.get(&lookup.table).is_some_and(is_fresh) {
            let Some(checked) = Box::pin(self.check_index(&lookup)).await? else {
                return Ok(None);
            };
            self.checked.insert(lookup.table.clone(), checked);
        }
        let Checked {
            index, warnings, ..
        } = &self.checked[&lookup.table];
        require_topic(&self.rights, Operation::Read, &index.schema().topic)?;
        Ok(lookup.run(index).map(|batch| {
            let batches =
                RecordBatchStreamAdapter::new(batch.schema(), futures::stream::iter([Ok(batch)]));
            Rows {
                warnings: warnings.clone(),
                ..Rows::new(Box::pin(batches), index.broken.clone())
            }
        }))
    }

    async fn check_index(&mut self, lookup: &PlainLookup<'_>) -> Result<Option<Checked>, SqlError> {
        let (at, catalog) = (Instant::now(), self.catalog().await?);
        let topics = catalog.topics();
        let Some(schema) = topics
            .get(&lookup.table)
            .filter(|it| lookup.key(it).is_some())
        else {
            return Ok(None);
        };
        let warnings = self.begin_reading(&catalog, &[&lookup.table]).await?;
        let cluster = self.connected().await?.cluster.clone();
        let index = Index::current(&cluster, schema, (&self.options, &self.rights)).await?;
        let is_whole = self.pin(&catalog, &[&lookup.table]).await?.is_some();
        Ok(index.ok().filter(|_| is_whole).map(|index| Checked {
            at,
            index,
            warnings,
        }))
    }
}
