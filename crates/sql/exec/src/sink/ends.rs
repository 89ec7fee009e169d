//! The ends of a sink to a database or to a lake on disk, for `reconcile`.

use mainstem_client::Record;
use mainstem_jobs::reconcile::{Ends, Flow};
use mainstem_plugin::{Error, Files, Keys, NO_REPAIR, Pending, Print, Prints, Unchecked};
use mainstem_protocol::Str;
use mainstem_registry::Registry;
use mainstem_sinks::TopicAudit;
use mainstem_views::decode::Decoder;

use super::{SinkJob, Target};
use crate::view_ends::Decoding;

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
    ) -> Pending<'a, Box<dyn Ends + 'a>> {
        Box::pin(async move {
            if let Target::Other(plan) = &self.target {
                return Err(Error::fatal(format!(
                    "the rows of this {} sink can't be read back",
                    plan.system.name()
                )));
            }
            let at = self.table_at(files).map_err(Error::fatal)?;
            let decoder = Decoder::new(self.rows());
            Ok(Box::new(SinkEnds {
                job: self,
                decoding: Decoding { decoder, registry },
                audit: TopicAudit::open(&at, &self.layout())
                    .await
                    .map_err(Error::fatal)?,
            }) as _)
        })
    }
}

impl Ends for SinkEnds<'_> {
    fn topics(&self) -> Vec<Str> {
        vec![Str::from(&self.job.from.topic)]
    }

    fn flow(&self) -> Flow {
        Flow::Out(mainstem_jobs::Job::new(&self.job.name, &[]).id())
    }

    fn read<'a>(&'a mut self, records: &'a [Record]) -> Pending<'a, Prints> {
        Box::pin(async move {
            let (changes, decoded) = self.decoding.decode(records).await?;
            let changes = self.job.visible(changes).map_err(Error::fatal)?;
            Ok(decoded.with(self.audit.expect(&changes).await.map_err(Error::fatal)?))
        })
    }

    fn scan(&mut self) -> Pending<'_, Option<Vec<Print>>> {
        Box::pin(async { self.audit.scan().await.map_err(Error::fatal) })
    }

    fn unchecked(&self) -> Unchecked {
        self.audit.unchecked()
    }

    fn rewrite<'a>(&'a mut self, history: Vec<Record>, keys: &'a Keys) -> Pending<'a, ()> {
        Box::pin(async move {
            let (changes, _) = self.decoding.decode(&history).await?;
            let changes = self.job.visible(changes).map_err(Error::fatal)?;
            let is_database = self
                .audit
                .rewrite(&changes, keys)
                .await
                .map_err(Error::fatal)?;
            is_database
                .then_some(())
                .ok_or_else(|| Error::fatal(NO_REPAIR))
        })
    }

    fn conclude(&mut self, commits: bool) -> Pending<'_, ()> {
        Box::pin(async move { self.audit.conclude(commits).await.map_err(Error::fatal) })
    }
}
