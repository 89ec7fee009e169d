//! Runs plain lookups by key. A series of them needs no request to the cluster, except once in [`LOOKUP_CHECK`].

use std::sync::Arc;
use std::time::Instant;

use datafusion::sql::sqlparser::ast;
use mainstem_access::Operation;
use mainstem_exec::index::Index;
use mainstem_exec::plain_lookup::{Constant, PlainLookup};
use mainstem_exec::result::Rows;
use mainstem_exec::snapshot::TopicEnd;
use mainstem_syntax::error::SqlError;

use super::Session;
use crate::catalog::permission::require_topic;
use crate::limits::LOOKUP_CHECK;

/// An index that had all committed records, of a name that still had this definition.
pub(super) struct Checked {
    at: Instant,
    index: Arc<Index>,
    cut: TopicEnd,
    warnings: Vec<String>,
}

impl Session {
    /// `None` if the query needs the planner.
    pub(super) async fn look_up(&mut self, query: &ast::Query) -> Result<Option<Rows>, SqlError> {
        // An index has only committed rows.
        let has_index = self.has_caches && !self.has_uncommitted_writes();
        let Some(lookup) = PlainLookup::of(query).filter(|_| has_index) else {
            return Ok(None);
        };
        if self.fresh(&lookup).is_none() {
            let Some(checked) = Box::pin(self.check_index(&lookup)).await? else {
                return Ok(None);
            };
            self.checked.insert(lookup.table.clone(), checked);
        }
        self.read_index(&self.checked[&lookup.table], &lookup, &[])
    }

    /// Runs a lookup without its statement, if that needs no request. Otherwise it returns `None`, and the caller runs the statement.
    pub fn look_up_again(
        &self,
        lookup: &PlainLookup,
        parameters: &[Constant],
    ) -> Result<Option<Rows>, SqlError> {
        match self.fresh(lookup) {
            Some(checked) => self.read_index(checked, lookup, parameters),
            None => Ok(None),
        }
    }

    fn fresh(&self, lookup: &PlainLookup) -> Option<&Checked> {
        let checked = self.checked.get(&lookup.table);
        checked.filter(|it| !self.waits && it.at.elapsed() < LOOKUP_CHECK)
    }

    fn read_index(
        &self,
        checked: &Checked,
        lookup: &PlainLookup,
        parameters: &[Constant],
    ) -> Result<Option<Rows>, SqlError> {
        require_topic(&self.rights, Operation::Read, &checked.index.schema().topic)?;
        Ok(lookup.run(
            (&checked.index, &checked.cut),
            parameters,
            &checked.warnings,
        ))
    }

    async fn check_index(&mut self, lookup: &PlainLookup) -> Result<Option<Checked>, SqlError> {
        let (at, catalog) = (Instant::now(), self.catalog().await?);
        let topics = catalog.topics();
        let Some(schema) = topics
            .get(&lookup.table)
            .filter(|it| lookup.key(it, &[]).is_some())
        else {
            return Ok(None);
        };
        let mut warnings = self.begin_reading(&catalog, &[&lookup.table]).await?;
        let snapshot = self.snapshot(&catalog, &[&lookup.table]).await?;
        warnings.extend(snapshot.as_ref().and_then(|it| it.warning.clone()));
        if let Some(snapshot) = &snapshot {
            warnings.extend(
                self.source_warnings((&catalog, &[&lookup.table]), snapshot)
                    .await?,
            );
        }
        warnings.extend(
            self.column_warnings(&catalog, &[&lookup.table], None)
                .await?,
        );
        let cut = snapshot.and_then(|it| it.cut(&schema.topic).cloned());
        let Some(cut) = cut.filter(|it| !it.has_beyond()) else {
            return Ok(None);
        };
        let cluster = self.connected().await?.cluster.clone();
        let index = Index::current(&cluster, (schema, &cut), (&self.options, &self.rights)).await?;
        let is_whole = self.pin(&catalog, &[&lookup.table]).await?.is_some();
        Ok(index.ok().filter(|_| is_whole).map(|index| Checked {
            at,
            index,
            cut,
            warnings,
        }))
    }
}
