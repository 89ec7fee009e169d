//! Writes documents to Elasticsearch or OpenSearch, with one bulk request in flight per task.

mod action;
mod bulk;
mod client;
mod config;
mod error;
mod index;
mod limits;
mod name;

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::time::Duration;

use mainstem_plugin::{
    BadRecord, Commit, Config, Connector, Direction, Error, Extras, Guarantee, Origin, Pending,
    Position, Record, Sink, Trial, Tried,
};
use mainstem_stdx::Backoff;
use reqwest::Method;

use action::Encoder;
use bulk::Bulk;
use client::Client;
use config::TopicSwitch;
use error::SearchError;
use index::Index;
use limits::{BACKOFF_MAX, INDEXES_MAX};

pub static CONNECTOR: Connector = Connector {
    class: "io.confluent.connect.elasticsearch.ElasticsearchSinkConnector",
    alias: "elasticsearch-sink",
    readme: include_str!("elasticsearch/README.md"),
    options: config::OPTIONS,
    check: config::check,
    tasks_max: |_| usize::MAX,
    local_path: |_| None,
    guarantee: |_| Guarantee::EffectivelyOnce,
    trial: Some(Trial {
        scope: "The trial builds the documents. It doesn't contact the server.",
        run: |context, sample| {
            Box::pin(async move {
                let mut sink = start(context.config)?;
                Ok(Tried::putting(sample, |origin, record| {
                    sink.put(origin, record)
                }))
            })
        },
    }),
    direction: Direction::Sink(|context| Box::pin(async { start(context.config) })),
};

pub(crate) const EXTRAS: Extras = Extras {
    // A redrive must not drop the letters of a topic whose records all become documents.
    row_key: |config, topic| {
        let ignores_key = match topic {
            Some(topic) => TopicSwitch::new(config, "key.ignore").is_on(topic),
            None => config.boolean("key.ignore") || !config.list("topic.key.ignore").is_empty(),
        };
        (!ignores_key).then(Vec::new)
    },
    ..Extras::NONE
};

struct SearchSink {
    client: Client,
    encoder: Encoder,
    bulk: Bulk,
    ignores_schema: TopicSwitch,
    /// By the name of the topic after the transforms.
    indexes: BTreeMap<Arc<str>, Index>,
    config: Config,
}

fn start(config: Config) -> Result<Box<dyn Sink>, Error> {
    Ok(Box::new(SearchSink {
        client: Client::new(&config)?,
        encoder: Encoder::new(&config),
        bulk: Bulk::new(&config),
        ignores_schema: TopicSwitch::new(&config, "schema.ignore"),
        indexes: BTreeMap::new(),
        config,
    }))
}

impl Sink for SearchSink {
    fn put(&mut self, origin: Origin, record: Record) -> Result<(), BadRecord> {
        match self.enqueue(origin, record) {
            Err(_) if self.config.boolean("drop.invalid.message") => {
                self.bulk.dropped += 1;
                Ok(())
            }
            result => result,
        }
    }

    fn is_due(&self, since: Duration) -> bool {
        self.bulk.is_full() || since.as_millis() >= self.config.number("linger.ms")
    }

    fn commit<'a>(&'a mut self, _: &'a [Position]) -> Pending<'a, Commit> {
        Box::pin(async {
            self.prepare().await?;
            if self.indexes.len() > INDEXES_MAX {
                self.indexes.clear();
            }
            self.flush().await?;
            self.follow_aliases().await?;
            let rejected = std::mem::take(&mut self.bulk.rejected);
            match self.config.text("behavior.on.malformed.documents") {
                "fail" if !rejected.is_empty() => return Ok(Commit::Refused(rejected)),
                "warn" => {
                    for (Origin { partition, offset }, cause) in &rejected {
                        let (topic, partition) = (&*partition.topic, partition.index);
                        tracing::warn!(topic, partition, offset, "dropped a document: {cause}");
                    }
                }
                _ => {}
            }
            self.bulk.dropped += rejected.len();
            Ok(Commit::Stored)
        })
    }

    fn take_dropped(&mut self) -> usize {
        std::mem::take(&mut self.bulk.dropped)
    }

    fn warning(&self) -> Option<String> {
        let of_indexes = || self.indexes.values().find_map(Index::warning);
        self.bulk.warning().or_else(of_indexes)
    }

    fn existing_rows<'a>(&'a mut self, topic: &'a str) -> Pending<'a, Option<String>> {
        Box::pin(async move {
            // Without keys, a record has the same id each time, and the index has the id of its topic.
            if !self.encoder.uses_keys(topic) {
                return Ok(None);
            }
            let name = config::index_of(&self.config, topic).map_err(Error::fatal)?;
            // The count lacks the newest documents until a refresh. A user without the right to that gets the older count.
            let _ = self.client.get(&format!("{name}/_refresh")).await;
            let has_documents = match self.client.get(&format!("{name}/_count")).await {
                Err(SearchError::Status { status: 404, .. }) => false,
                counted => counted?["count"].as_u64() != Some(0),
            };
            Ok(has_documents.then(|| format!("the index {name}")))
        })
    }
}

impl SearchSink {
    fn enqueue(&mut self, origin: Origin, record: Record) -> Result<(), BadRecord> {
        let topic = &record.topic;
        let index = match self.indexes.entry(topic.clone()) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => entry.insert(Index {
                name: config::index_of(&self.config, topic)?,
                uses_keys: self.encoder.uses_keys(topic),
                ..Index::default()
            }),
        };
        let source = &origin.partition;
        if self.encoder.uses_offsets(topic) && !index.topic_ids.contains_key(&source.topic) {
            index
                .topic_ids
                .insert(source.topic.clone(), source.topic_id.clone());
            index.is_prepared = false;
        }
        if index.schema.is_none()
            && record.value.schema.is_some()
            && !self.ignores_schema.is_on(topic)
        {
            index.schema.clone_from(&record.value.schema);
            index.is_prepared = false;
        }
        match self.encoder.encode(index.name.clone(), origin, record)? {
            Some(action) => self.bulk.queue.push_back(action),
            None => self.bulk.dropped += 1,
        }
        Ok(())
    }

    async fn prepare(&mut self) -> Result<(), SearchError> {
        for index in self.indexes.values_mut().filter(|index| !index.is_prepared) {
            index.prepare(&mut self.client).await?;
        }
        Ok(())
    }

    /// Prepares the indexes again if a write reached an unknown one, as after a rollover.
    async fn follow_aliases(&mut self) -> Result<(), SearchError> {
        let reached = std::mem::take(&mut self.bulk.aliased);
        let is_known = |name| {
            self.indexes
                .values()
                .any(|index| index.members.contains(name))
        };
        if reached.iter().all(is_known) {
            return Ok(());
        }
        for index in self.indexes.values_mut() {
            index.is_prepared = false;
        }
        self.prepare().await
    }

    async fn flush(&mut self) -> Result<(), SearchError> {
        let first_pause = Duration::from_millis(self.config.number("retry.backoff.ms"));
        let (mut backoff, mut retries) = (Backoff::new(first_pause, BACKOFF_MAX), 0u32);
        while let Some(body) = self.bulk.request() {
            let queued = self.bulk.queue.len();
            let response = self
                .client
                .send(Method::POST, bulk::PATH, body.into())
                .await;
            let result = response.and_then(|response| self.bulk.apply(&response));
            if self.bulk.queue.len() < queued {
                retries = 0;
                backoff.reset();
            }
            match result {
                Err(cause)
                    if cause.is_transient() && retries < self.config.number("max.retries") =>
                {
                    retries += 1;
                    tokio::time::sleep(backoff.next(RandomState::new().hash_one(()))).await;
                }
                other => other?,
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
