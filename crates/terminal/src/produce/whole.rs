//! Sends files whole or not at all. A pipe may never end, so its records count one by one.

use mainstem_client::load::TopicLoad;
use mainstem_client::{ClientError, Cluster, NewRecord, ProducerOptions};

use super::Sender;
use crate::error::TerminalError;
use crate::input::InputRecord;

/// The records of files, on their way.
#[derive(Default)]
pub(super) struct WholeInput {
    /// `None` while the records fit into one batch. That is stored whole without a transaction, and so without a marker in the topic.
    load: Option<TopicLoad>,
    waiting: Vec<InputRecord>,
    waiting_bytes: usize,
    records: u64,
}

/// What a record needs in a batch, besides its key, value and headers.
const RECORD_OVERHEAD_BYTES: usize = 32;

/// Whether a load of these records needs no transaction.
pub fn fits_one_batch(
    records: &[NewRecord<'_>],
    partitions: i32,
    options: &ProducerOptions,
) -> bool {
    partitions == 1 && batch_bytes(records) <= options.batch_bytes / 2
}

fn batch_bytes(records: &[NewRecord<'_>]) -> usize {
    let bytes = records.iter().map(|record| {
        let headers = record
            .headers
            .iter()
            .map(|(name, value)| name.len() + value.map_or(0, <[u8]>::len) + 10);
        let parts = [record.key, record.value]
            .into_iter()
            .flatten()
            .map(<[u8]>::len);
        RECORD_OVERHEAD_BYTES + parts.chain(headers).sum::<usize>()
    });
    bytes.sum()
}

impl WholeInput {
    /// Saves the topic's rows, before the caller empties it.
    pub(super) async fn replace(
        &mut self,
        cluster: &Cluster,
        topic: &str,
        options: ProducerOptions,
    ) -> Result<(), ClientError> {
        self.load = Some(TopicLoad::replace(cluster, topic, options).await?);
        Ok(())
    }
}

impl Sender<'_> {
    /// From now on, the records count only with [`Self::commit`]. Call it before the first one. Without acknowledgements, nothing is certain.
    pub fn send_whole(&mut self) {
        self.has_files = true;
        self.whole = self.producer_options().idempotent.then(WholeInput::default);
    }

    pub(super) async fn add_to_whole(
        &mut self,
        records: Vec<InputRecord>,
    ) -> Result<(), ClientError> {
        let options = self.producer_options();
        let Some(whole) = &mut self.whole else {
            return Ok(());
        };
        whole.records += records.len() as u64;
        if whole.load.is_none() {
            let own_headers = self.outgoing.own_headers(&records);
            whole.waiting_bytes += batch_bytes(&self.outgoing.records(&records, &own_headers));
        }
        whole.waiting.extend(records);
        let has_one_partition = self.partitions == Some(1) || self.options.partition.is_some();
        if whole.load.is_none()
            && (whole.waiting_bytes > options.batch_bytes / 2
                || (!has_one_partition && whole.records > 1))
        {
            whole.load = Some(TopicLoad::begin(&self.cluster, &self.options.topic, options).await?);
        }
        self.flush_whole().await
    }

    async fn flush_whole(&mut self) -> Result<(), ClientError> {
        let Some(WholeInput {
            load: Some(load),
            waiting,
            ..
        }) = &mut self.whole
        else {
            return Ok(());
        };
        let records = std::mem::take(waiting);
        let own_headers = self.outgoing.own_headers(&records);
        load.append(&self.outgoing.records(&records, &own_headers))
            .await
    }

    /// Stores the records of files, and returns their number. `None` for other input.
    pub async fn commit(&mut self) -> Result<Option<u64>, TerminalError> {
        let options = self.producer_options();
        let Some(whole) = &mut self.whole else {
            return Ok(None);
        };
        whole
            .load
            .get_or_insert_with(|| TopicLoad::plain(&self.cluster, &self.options.topic, options));
        let records = whole.records;
        let stored = async {
            self.flush_whole().await?;
            match self.whole.as_mut().and_then(|it| it.load.as_mut()) {
                Some(load) => load.commit().await,
                None => Ok(()),
            }
        };
        match stored.await {
            Ok(()) => Ok(Some(records)),
            Err(error) => Err(self.failure(error)),
        }
    }

    /// Drops the records of files after an error. Returns what the topic has now. `None` for other input.
    pub async fn abort(&mut self) -> Option<&'static str> {
        let whole = self.whole.take()?;
        let Some(load) = whole.load else {
            return Some("no record was sent");
        };
        if !load.is_atomic()
            && (whole.waiting_bytes > self.producer_options().batch_bytes / 2
                || self.options.replace)
        {
            return Some("some records may be stored; read the topic before you send them again");
        }
        Some(match (load.abort().await, self.options.replace) {
            (Ok(()), false) => "no record was stored",
            (Ok(()), true) => "the topic has its old records",
            (Err(_), _) => {
                "the topic has either all of the records or none; read it before you send them again"
            }
        })
    }
}
