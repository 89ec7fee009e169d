//! Where the offsets of a topic come from. A mirror has another id than its source, but a stored position means the same in both.

use std::collections::BTreeMap;

use futures::future::BoxFuture;
use mainstem_access::own_names::{
    LOG_VERSION_PROPERTY, ORIGIN_PROPERTY, is_pipeline_topic, purpose,
};
use mainstem_protocol::messages::DescribeConfigsRequest;
use mainstem_protocol::messages::describe_configs_request::DescribeConfigsResource;
use mainstem_protocol::messages::describe_configs_response::DescribeConfigsResourceResult;
use mainstem_protocol::{ErrorCode, Str};

use crate::admin::TOPIC;
use crate::cluster::retry;
use crate::error::RequestSubject;
use crate::{ClientError, Cluster, TopicDetail};

/// What Mainstem tells about a topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicOrigin {
    /// The topic's own id.
    pub id: String,
    /// The id of the first topic that had its offsets. It never changes.
    pub lineage: String,
    /// True until it is promoted.
    pub is_mirror: bool,
    /// The offset after the seal of each partition, if it was promoted.
    opened_at: BTreeMap<i32, i64>,
    /// A partition, offsets whose records a failover or a resync has dropped, and the first leader epoch after that.
    lost: Vec<[i64; 4]>,
}

impl TopicOrigin {
    /// The offsets of a partition below this one came from another cluster.
    pub fn copied_below(&self, partition: i32) -> i64 {
        match self.is_mirror {
            true => i64::MAX,
            false => self.opened_at.get(&partition).copied().unwrap_or(0),
        }
    }

    /// Where a reader must go back to, if it has read dropped records. It got to `next` in this leader epoch.
    pub fn lost_from(&self, partition: i32, next: i64, epoch: Option<i32>) -> Option<i64> {
        let has_read = |[index, from, to, before]: &&[i64; 4]| {
            *index == i64::from(partition)
                && (from + 1..=*to).contains(&next)
                && epoch.is_none_or(|it| i64::from(it) < *before)
        };
        self.lost.iter().filter(has_read).map(|it| it[1]).min()
    }

    fn parse(entries: &[DescribeConfigsResourceResult]) -> Option<Self> {
        let found = entries.iter().find(|it| it.name == ORIGIN_PROPERTY)?;
        let mut words = found.value.as_deref()?.split(' ');
        let opened_at = entries.iter().filter_map(|it| {
            let offset = it.value.as_deref()?.parse::<i64>().ok()?;
            Some((it.name.parse::<i32>().ok()?, offset))
        });
        let lost = entries.iter().filter_map(|it| {
            let words = it
                .name
                .strip_prefix("lost.")
                .into_iter()
                .chain(it.value.as_deref()?.split(' '));
            Vec::from_iter(words.map_while(|it| it.parse().ok()))
                .try_into()
                .ok()
        });
        Some(Self {
            lost: lost.collect(),
            id: words.next()?.to_owned(),
            lineage: words.next()?.to_owned(),
            is_mirror: words.next()? != "open",
            opened_at: opened_at.collect(),
        })
    }
}

fn request_for(topics: &[Str], property: &'static str) -> DescribeConfigsRequest {
    let resources = topics.iter().map(|name| DescribeConfigsResource {
        resource_type: TOPIC,
        resource_name: name.clone(),
        configuration_keys: Some(vec![Str::from_static(property)]),
    });
    DescribeConfigsRequest {
        resources: resources.collect(),
        ..DescribeConfigsRequest::default()
    }
}

impl Cluster {
    /// The version of each partition's log, by its index. While that stays the same, every offset keeps its record until the log start passes it.
    ///
    /// A partition has none if its leader doesn't tell one, or doesn't respond.
    pub fn log_versions<'a>(&'a self, topic: &'a TopicDetail) -> BoxFuture<'a, Vec<Option<Str>>> {
        Box::pin(async move {
            let (mut versions, mut asked) = (vec![None; topic.partitions.len()], Vec::new());
            for leader in topic.partitions.iter().map(|it| it.leader) {
                if asked.contains(&leader) {
                    continue;
                }
                asked.push(leader);
                let request = request_for(&[Str::from(&topic.name)], LOG_VERSION_PROPERTY);
                let Ok(response) = self.ask_broker(leader, request).await else {
                    continue;
                };
                for entry in response.results.iter().flat_map(|it| &it.configs) {
                    let index = entry.name.parse::<usize>().ok();
                    if let Some(version) = index.and_then(|it| versions.get_mut(it)) {
                        *version = entry.value.as_ref().map(Str::detached);
                    }
                }
            }
            versions
        })
    }

    /// The origins of these topics, in one request. Other systems tell none. The error is retriable if a broker lacks a topic.
    pub fn origins<'a>(
        &'a self,
        topics: &'a [Str],
    ) -> BoxFuture<'a, Result<BTreeMap<Str, TopicOrigin>, ClientError>> {
        Box::pin(async move {
            let request = request_for(topics, ORIGIN_PROPERTY);
            let mut origins = BTreeMap::new();
            for result in self.ask_any(request).await?.results {
                let (name, code) = (result.resource_name, result.error_code);
                let code = ErrorCode::from_code(code);
                if code.is_retriable() {
                    return Err(ClientError::refused(
                        RequestSubject::topic(&name),
                        code,
                        None,
                    ));
                }
                let origin = TopicOrigin::parse(&result.configs);
                origins.extend(origin.map(|it| (name.detached(), it)));
            }
            Ok(origins)
        })
    }

    /// True if the topic is a mirror that isn't promoted.
    pub fn is_mirror<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<bool, ClientError>> {
        Box::pin(retry(self.deadline(), move || async move {
            if purpose(name).is_some() || self.find_topic(name).await?.is_none() {
                return Ok(false);
            }
            let origins = self.origins(&[Str::from(name)]).await?;
            Ok(origins.values().any(|it| it.is_mirror))
        }))
    }

    /// Like [`Self::find_topic`], but with the id under which positions are stored. A mirror has that of its source.
    pub fn find_lineage<'a>(
        &'a self,
        name: &'a str,
    ) -> BoxFuture<'a, Result<Option<TopicDetail>, ClientError>> {
        Box::pin(retry(self.deadline(), move || async move {
            let mut topic = self.find_topic(name).await?;
            self.trace(topic.as_mut_slice()).await?;
            Ok(topic)
        }))
    }

    /// The same for many topics at once. Those that don't exist are left out.
    pub fn find_lineages<'a>(
        &'a self,
        names: &'a [Str],
    ) -> BoxFuture<'a, Result<Vec<TopicDetail>, ClientError>> {
        Box::pin(retry(self.deadline(), move || async move {
            if names.is_empty() {
                return Ok(Vec::new());
            }
            let mut topics = self.find_topics(names).await?;
            self.trace(&mut topics).await?;
            Ok(topics)
        }))
    }

    /// The same for [`Self::topics`].
    pub fn lineages(&self) -> BoxFuture<'_, Result<Vec<TopicDetail>, ClientError>> {
        Box::pin(retry(self.deadline(), move || async move {
            let mut topics = self.topics().await?;
            self.trace(&mut topics).await?;
            Ok(topics)
        }))
    }

    /// Replaces the ids. Each topic costs a request only once.
    async fn trace(&self, topics: &mut [TopicDetail]) -> Result<(), ClientError> {
        let mut unknown = Vec::new();
        // Only those can be mirrors.
        let may_be_copied = |name: &str| purpose(name).is_none() || is_pipeline_topic(name);
        for topic in topics.iter_mut().filter(|it| may_be_copied(&it.name)) {
            match self.known_lineages().get(&topic.name) {
                Some((id, lineage)) if *id == topic.id => topic.id.clone_from(lineage),
                _ => unknown.push(topic),
            }
        }
        if unknown.is_empty() {
            return Ok(());
        }
        let names = Vec::from_iter(unknown.iter().map(|it| Str::from(&it.name)));
        let mut origins = self.origins(&names).await?;
        for topic in unknown {
            let id = topic.id.clone();
            match origins.remove(topic.name.as_str()) {
                Some(origin) if origin.id == id => topic.id = origin.lineage,
                Some(_) => {
                    let (what, code) = (
                        RequestSubject::topic(&topic.name),
                        ErrorCode::UnknownTopicId,
                    );
                    return Err(ClientError::refused(what, code, None));
                }
                None => {}
            }
            self.known_lineages()
                .insert(topic.name.clone(), (id, topic.id.clone()));
        }
        Ok(())
    }
}
