//! Finds the columns that the records of an inferred source need.
//!
//! While such a source is replaced, a new version of a view fails at a record that needs wider columns in any of its inputs. So the inputs of a
//! join must widen in one replacement, or each would wait for the other.

use std::collections::BTreeMap;

use mainstem_client::{Cluster, Record};
use mainstem_exec::reader::TopicReader;
use mainstem_rows::guess::rounded;
use mainstem_rows::schema::TopicSchema;
use mainstem_syntax::error::SqlError;
use mainstem_syntax::statement::Statement;
use mainstem_views::decode::{RowDecoder, SchemaWidening, guessed_row, widen};
use mainstem_views::registry::sql_error;

use super::Session;
use super::declared::unplaced;
use crate::catalog::definitions::{Catalog, Definition};
use crate::define::proposal::for_rows;
use crate::define::rebuild::{self, Readers, Statements, Step};

/// The inferred sources that the rebuilt views also read. Those that need wider columns have a new statement.
#[derive(Default)]
pub(super) struct OtherInputs(BTreeMap<String, Option<(Statement, String)>>);

impl OtherInputs {
    pub(super) fn outgrown(&self) -> impl Iterator<Item = &str> {
        self.statements().map(|(name, _)| name)
    }

    fn statements(&self) -> impl Iterator<Item = (&str, (&Statement, &str))> {
        let all = self.0.iter();
        all.filter_map(|(name, new)| new.as_ref().map(|it| (&**name, (&it.0, &*it.1))))
    }

    /// [`rebuild::plan`] for the root and the outgrown inputs.
    pub(super) fn plan(
        &self,
        root: (&str, (&Statement, &str)),
        all: &Catalog,
        readers: Readers,
    ) -> Result<(Vec<Step>, Catalog), SqlError> {
        let roots = Vec::from_iter([root.0].into_iter().chain(self.outgrown()));
        let statements = Statements::from_iter(self.statements().chain([root]));
        let (mut steps, after) = rebuild::plan(&roots, &statements, all, readers)?;
        for step in steps
            .iter_mut()
            .filter(|it| roots[1..].contains(&&*it.name))
        {
            step.new.follow(&step.old);
        }
        Ok((steps, after))
    }
}

impl Session {
    /// Reads the inputs of the steps that `others` lacks. Returns true if one of them needs wider columns, so that the steps must be planned again.
    pub(super) async fn find_outgrown(
        &mut self,
        others: &mut OtherInputs,
        steps: &[Step],
        all: &Catalog,
    ) -> Result<bool, SqlError> {
        let (cluster, mut is_found) = (self.connected().await?.cluster.clone(), false);
        let views = (steps.iter()).filter(|it| it.query.is_some() && steps[0].old.is_inferred());
        for name in views.flat_map(|it| &it.new.reads) {
            let is_known = others.0.contains_key(name) || steps.iter().any(|it| it.name == *name);
            let old = all.get(name).filter(|it| it.is_inferred() && !is_known);
            let Some((old, narrow)) = old.and_then(|it| Some((it, it.schema.as_ref()?))) else {
                continue;
            };
            let mut wide = self.first_misfit(&cluster, narrow).await?;
            if let Some(rows) = &mut wide {
                cover(&cluster, rows, narrow).await?;
                is_found = true;
            }
            (others.0).insert(name.clone(), wide.map(|rows| statement_for(old, &rows)));
        }
        Ok(is_found)
    }

    /// The columns for the first record at which a job would stop. A wider schema alone stops none, while its values fit.
    async fn first_misfit(
        &self,
        cluster: &Cluster,
        narrow: &TopicSchema,
    ) -> Result<Option<TopicSchema>, SqlError> {
        if cluster.find_topic(&narrow.topic).await?.is_none() {
            return Ok(None);
        }
        let (mut decoder, found) = (RowDecoder::new(narrow.clone()), SchemaWidening::default());
        decoder.outgrowth = Some(found.clone());
        let mut reader = TopicReader::begin(cluster.clone(), &[&narrow.topic]).await?;
        while !reader.has_caught_up() && found.get().is_none() {
            let (records, registry) = (reader.poll().await?, self.registry());
            decoder
                .prepare(&registry, &records)
                .await
                .map_err(sql_error)?;
            // The jobs report the records that are invalid for other reasons.
            records.iter().for_each(|record| _ = decoder.push(record));
            _ = decoder.finish();
        }
        Ok(found.get().map(|(_, wide)| wide.clone()))
    }
}

/// The statement that gives an inferred source these rows, and its text.
pub(super) fn statement_for(old: &Definition, rows: &TopicSchema) -> (Statement, String) {
    let text = match rows.format.schema_type() {
        // The statement for a format of the registry has no columns.
        Some(_) => old.statement.clone(),
        None => for_rows(rows),
    };
    let (name, schema) = (unplaced(&rows.topic), rows.clone());
    let text = text.trim_end_matches(';').to_owned();
    (Statement::CreateTopic { name, schema }, text)
}

/// Widens the columns for all records of the topic, so that one replacement is enough.
pub(super) async fn cover(
    cluster: &Cluster,
    rows: &mut TopicSchema,
    narrow: &TopicSchema,
) -> Result<(), SqlError> {
    each_record(cluster, narrow, &mut |record| {
        _ = widen(rows, &record.borrowed());
    })
    .await?;
    // A pass of its own, because the last record can decide a type.
    let mut found = None;
    let mut look = |record: &Record| {
        found = found.or_else(|| {
            rounded(
                narrow,
                rows,
                guessed_row(narrow.format, &record.borrowed())?.0,
            )
        });
    };
    each_record(cluster, narrow, &mut look).await?;
    match found {
        Some(column) => Err(SqlError::new(format!(
            "{column} of {} has integers that a DOUBLE would round",
            narrow.topic
        ))),
        None => Ok(()),
    }
}

async fn each_record(
    cluster: &Cluster,
    source: &TopicSchema,
    visit: &mut (dyn FnMut(&Record) + Send),
) -> Result<(), SqlError> {
    let mut reader = TopicReader::begin(cluster.clone(), &[&source.topic]).await?;
    while !reader.has_caught_up() {
        reader.poll().await?.iter().for_each(&mut *visit);
    }
    Ok(())
}
