//! The ends of a sink for `reconcile`: a database, a lake on disk, or what its connector can read back.

use std::sync::Arc;

use mainstem_client::Record;
use mainstem_jobs::reconcile::{Flow, ReconcileEnds};
use mainstem_plugin::{
    Context, Copied, Error, FarEnd, Files, Keys, Origin, Partition, Pending, RowFingerprint,
    RowFingerprints, SavedRows, TargetWriter, Unchecked, UndoCounts,
};
use mainstem_protocol::Str;
use mainstem_registry::Registry;
use mainstem_security::redact::Secrets;
use mainstem_sinks::{SinkError, TopicAudit};
use mainstem_views::decode::RowDecoder;

use super::plan::Plan;
use super::records::Records;
use super::{SinkJob, Target};
use crate::view_ends::{Decoded, Decoding};

struct SinkEnds<'a> {
    job: &'a SinkJob,
    decoding: Decoding,
    audit: TopicAudit,
}

impl SinkJob {
    pub fn ends<'a>(
        &'a self,
        registry: Registry,
        files: &'a Files,
    ) -> Pending<'a, Box<dyn ReconcileEnds + 'a>> {
        Box::pin(async move {
            if let Target::Other(plan) = &self.target {
                return ConnectorEnds::open(self, plan, registry, files).await;
            }
            let at = self.table_at(files).map_err(Error::fatal)?;
            let mut decoder = RowDecoder::new(self.rows());
            // A comparison finds out by itself whether a table's records come from several partitions.
            decoder.is_ordered = self.applies_truncates();
            Ok(Box::new(SinkEnds {
                job: self,
                decoding: Decoding { decoder, registry },
                audit: TopicAudit::open(&at, self.copy_job(String::new()), &self.layout())
                    .await
                    .map_err(classified)?,
            }) as _)
        })
    }
}

fn classified(error: SinkError) -> Error {
    match error.is_retriable() {
        true => Error::retry(error),
        false => Error::fatal(error),
    }
}

impl ReconcileEnds for SinkEnds<'_> {
    fn topics(&self) -> Vec<Str> {
        vec![Str::from(&self.job.from.topic)]
    }

    fn flow(&self) -> Flow {
        Flow::Out(mainstem_jobs::Job::new(&self.job.name, &[]).id())
    }

    fn read<'a>(&'a mut self, records: &'a [Record]) -> Pending<'a, RowFingerprints> {
        Box::pin(async move {
            let (changes, decoded) = self.decoding.decode(records).await?;
            let changes = self.job.visible(changes).map_err(Error::fatal)?;
            let mut prints = decoded.with(self.audit.expect(&changes).await.map_err(classified)?);
            for (at, print) in prints.iter_mut().filter(|it| it.1.is_err()) {
                if self
                    .decoding
                    .decoder
                    .empties_table(&records[*at].borrowed())
                    && let Some(truncate) = self.audit.truncate()
                {
                    *print = Ok(truncate);
                }
            }
            prints.sort_by_key(|it| it.0);
            Ok(prints)
        })
    }

    fn scan(&mut self) -> Pending<'_, Option<Vec<RowFingerprint>>> {
        Box::pin(async { self.audit.scan().await.map_err(classified) })
    }

    fn unchecked(&self) -> Unchecked {
        self.audit.unchecked()
    }

    fn rewrite<'a>(&'a mut self, history: Vec<Record>, keys: &'a Keys) -> Pending<'a, SavedRows> {
        Box::pin(async move {
            let (changes, _) = self.decoding.decode(&history).await?;
            let changes = self.job.visible(changes).map_err(Error::fatal)?;
            self.audit
                .rewrite(&changes, keys)
                .await
                .map_err(Error::fatal)
        })
    }

    fn writers(&mut self) -> Pending<'_, Option<Vec<TargetWriter>>> {
        Box::pin(async { self.audit.writers().await.map_err(Error::fatal) })
    }

    fn restore(&mut self, rows: SavedRows) -> Pending<'_, UndoCounts> {
        Box::pin(async { self.audit.restore(rows).await.map_err(Error::fatal) })
    }

    fn conclude(&mut self, commits: bool) -> Pending<'_, ()> {
        Box::pin(async move {
            self.audit
                .conclude(commits)
                .await
                .map_err(|error| match error {
                    SinkError::Conflict { .. } => Error::retry(error),
                    _ => Error::fatal(error),
                })
        })
    }
}

struct ConnectorEnds<'a> {
    job: &'a SinkJob,
    decoding: Decoding,
    records: Records,
    tables: Box<dyn Copied>,
    has_records: bool,
}

impl<'a> ConnectorEnds<'a> {
    async fn open(
        job: &'a SinkJob,
        plan: &Plan,
        registry: Registry,
        files: &Files,
    ) -> Result<Box<dyn ReconcileEnds + 'a>, Error> {
        let Some(FarEnd::Copied(open)) =
            mainstem_connectors::extras(plan.system.connector()).far_end
        else {
            let system = plan.system.name();
            return Err(Error::fatal(format!(
                "the rows of this {system} sink can't be read back"
            )));
        };
        let (id, decoder) = (
            mainstem_jobs::Job::new(&job.name, &[]).id(),
            RowDecoder::new(job.rows()),
        );
        let context = Context::single(&id, plan.resolve(files, &mut Secrets::default())?);
        Ok(Box::new(Self {
            job,
            decoding: Decoding { decoder, registry },
            records: Records::new(&plan.table, &job.from, plan.form, job.is_history),
            tables: open(Context {
                files: files.clone(),
                ..context
            })
            .await?,
            has_records: false,
        }))
    }

    async fn convert(
        &mut self,
        records: &[Record],
    ) -> Result<(Vec<(Origin, mainstem_plugin::Record)>, Decoded), Error> {
        let (changes, decoded) = self.decoding.decode(records).await?;
        let (topic, mut rows) = (Arc::<str>::from(&*self.job.from.topic), Vec::new());
        for (row, stored) in decoded.records.iter().map(|at| &records[*at]).enumerate() {
            let partition = Arc::new(Partition {
                topic: topic.clone(),
                topic_id: topic.clone(),
                index: stored.partition,
            });
            let origin = Origin {
                partition,
                offset: stored.offset,
            };
            rows.push((
                origin,
                self.records.record(&changes, row).map_err(Error::fatal)?,
            ));
        }
        Ok((rows, decoded))
    }
}

impl ReconcileEnds for ConnectorEnds<'_> {
    fn topics(&self) -> Vec<Str> {
        vec![Str::from(&self.job.from.topic)]
    }

    fn flow(&self) -> Flow {
        Flow::Out(mainstem_jobs::Job::new(&self.job.name, &[]).id())
    }

    fn read<'a>(&'a mut self, records: &'a [Record]) -> Pending<'a, RowFingerprints> {
        Box::pin(async move {
            let (rows, decoded) = self.convert(records).await?;
            self.has_records |= !rows.is_empty();
            let prints = self.tables.expect(rows).await?.into_iter();
            let prints = prints.map(|(row, print)| (decoded.records[row], print));
            Ok(decoded.refused.into_iter().chain(prints).collect())
        })
    }

    fn scan(&mut self) -> Pending<'_, Option<Vec<RowFingerprint>>> {
        self.tables.scan()
    }

    fn unchecked(&self) -> Unchecked {
        match self.has_records {
            true => self.tables.unchecked(),
            false => Unchecked::from([(self.job.table(), "its topic has no row".to_owned())]),
        }
    }

    fn rewrite<'a>(&'a mut self, history: Vec<Record>, keys: &'a Keys) -> Pending<'a, SavedRows> {
        Box::pin(async move {
            let (rows, _) = self.convert(&history).await?;
            self.tables.rewrite(rows, keys).await
        })
    }

    fn restore(&mut self, rows: SavedRows) -> Pending<'_, UndoCounts> {
        self.tables.restore(rows)
    }

    fn conclude(&mut self, commits: bool) -> Pending<'_, ()> {
        self.tables.conclude(commits)
    }
}
