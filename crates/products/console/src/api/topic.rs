//! One topic: its state and its records.

mod export;
mod file;
mod produce;
mod record;
mod search;
mod state;
mod tail;
mod volume;

use std::sync::Arc;

use axum::http::StatusCode;
use mainstem_access::Operation::{Describe, Read, Write};
use mainstem_client::{Isolation, TopicDetail, when};

use crate::console::UserConsole;
use crate::http::{ApiError, Need, Routes};
use crate::limits::{SCANS_MAX, TAILS_MAX};
use crate::record::Decoder;
use crate::scan::{Filter, Readers, Search, Source, Spans};
use crate::slots::Slots;

pub(super) fn routes(routes: Routes) -> Routes {
    file::routes(routes)
        .get(
            "/api/topics/{topic}",
            Need::Topic(Describe),
            "A topic with its partitions, readers and writers.",
            state::get,
        )
        .get(
            "/api/topics/{topic}/export/{format}",
            Need::Topic(Read),
            "All matches of a search, as the parts of a file. Disconnect to cancel.",
            export::get,
        )
        .get(
            "/api/topics/{topic}/schemas",
            Need::Topic(Describe),
            "The latest schemas of a topic's keys and values.",
            produce::schemas,
        )
        .get(
            "/api/topics/{topic}/messages",
            Need::Topic(Read),
            "Searches records. Disconnect to cancel.",
            search::get,
        )
        .post(
            "/api/topics/{topic}/messages",
            Need::Topic(Write),
            "Produces a record.",
            produce::post,
        )
        .get(
            "/api/topics/{topic}/messages/{partition}/{offset}",
            Need::Topic(Read),
            "One record.",
            record::get,
        )
        .get(
            "/api/topics/{topic}/messages/{partition}/{offset}/{part}",
            Need::Topic(Read),
            "Downloads a whole key, value or record.",
            record::download,
        )
        .get(
            "/api/topics/{topic}/tail",
            Need::Topic(Read),
            "Follows new records. A busy topic is sampled.",
            tail::get,
        )
        .get(
            "/api/topics/{topic}/volume",
            Need::Topic(Describe),
            "Counts offsets by time.",
            volume::get,
        )
        .with(Budget {
            readers: Arc::new(Readers::new()),
            scans: Slots::new(
                SCANS_MAX,
                "searches and downloads",
                "Cancel one, or try again when one has finished.",
            ),
            tails: Slots::new(
                TAILS_MAX,
                "live tails",
                "Stop one, or follow the topic with mainstem consume.",
            ),
        })
}

/// Bounds the reading of all topics together.
#[derive(Clone)]
struct Budget {
    readers: Arc<Readers>,
    scans: Slots,
    tails: Slots,
}

impl Budget {
    /// One partition of a topic, or all.
    async fn source(
        &self,
        console: &UserConsole,
        topic: &str,
        partition: Option<i32>,
        uncommitted: bool,
    ) -> Result<Source, ApiError> {
        if console.rights().caller().is_none() {
            refuse_secrets(topic, console.connect_configs())?;
        }
        Ok(Source {
            readers: self.readers.clone(),
            caller: console.rights().caller().cloned(),
            cluster: console.cluster().await?,
            topic: topic.into(),
            partitions: partitions(console, topic, partition).await?,
            isolation: if uncommitted {
                Isolation::ReadUncommitted
            } else {
                Isolation::ReadCommitted
            },
        })
    }
}

/// One partition of a topic, or all. Fails at once for an unknown topic or partition. The client would retry until its timeout.
async fn partitions(
    console: &UserConsole,
    name: &str,
    partition: Option<i32>,
) -> Result<Vec<i32>, ApiError> {
    let topic = console
        .cluster()
        .await?
        .find_topic(name)
        .await?
        .ok_or_else(|| no_such_topic(name))?;
    match partition {
        Some(index) if topic.partitions.iter().all(|it| it.index != index) => {
            let last = topic.partitions.len().saturating_sub(1);
            Err(
                ApiError::not_found(format!("Topic {name} has no partition {index}."))
                    .remedy(format!("Choose one from 0 to {last}.")),
            )
        }
        Some(index) => Ok(vec![index]),
        None => Ok(topic.partitions.iter().map(|it| it.index).collect()),
    }
}

/// Call it before a topic is changed or deleted.
pub(super) fn refuse_internal(console: &UserConsole, topic: &TopicDetail) -> Result<(), ApiError> {
    let name = topic.name.as_str();
    let connect = console
        .connect_configs()
        .and_then(|it| it.strip_suffix("configs"));
    let is_connects = matches!(
        connect.and_then(|it| name.strip_prefix(it)),
        Some("configs" | "offsets" | "status")
    );
    if topic.counts_as_internal() || is_connects {
        return Err(ApiError::conflict(format!(
            "The console doesn't change the internal topic {name}."
        ))
        .why("The cluster, SQL, Connect or the registry may store its state there.")
        .remedy("If you are sure, use: mainstem topic"));
    }
    Ok(())
}

/// Without logins, nothing else protects the topics with passwords.
/// A Connect in another process doesn't tell where it stores configurations, so the usual names count, too.
fn refuse_secrets(topic: &str, connect_configs: Option<&str>) -> Result<(), ApiError> {
    let words: Vec<_> = topic.split(['-', '_', '.']).collect();
    let is_usual =
        words.contains(&"connect") && matches!(words.last(), Some(&("config" | "configs")));
    let (why, instead) = if topic == mainstem_sql::DEFINITIONS {
        (
            "SQL stores its statements there, with their passwords.",
            "Use SHOW CREATE in SQL",
        )
    } else if is_usual || connect_configs == Some(topic) {
        (
            "Connect stores configurations there, with their secrets.",
            "Open Connectors",
        )
    } else {
        return Ok(());
    };
    let what = format!("The console doesn't show the records of {topic}.");
    Err(ApiError::new(StatusCode::FORBIDDEN, what)
        .why(why)
        .remedy(format!(
            "{instead}, or run: mainstem consume {topic} --from-beginning"
        )))
}

pub(super) fn no_such_topic(name: &str) -> ApiError {
    ApiError::not_found(format!("There is no topic {name}."))
        .remedy("List the topics: mainstem topic list")
}

fn decoder(console: &UserConsole) -> Decoder {
    Decoder::new(console.registry().ok())
}

fn new_search(
    console: &UserConsole,
    source: Source,
    key: Option<String>,
    filter: &str,
) -> Result<Search, ApiError> {
    let filter = Filter::new(key, filter).map_err(|error| {
        ApiError::bad_request(error).remedy(
            "Write words, 'quoted text', or conditions such as: status = PAID and amount > 10",
        )
    })?;
    console.audit_view(&source.topic);
    Ok(Search {
        source,
        decoder: decoder(console),
        filter,
    })
}

fn parse_time(text: Option<&str>) -> Result<Option<i64>, ApiError> {
    text.map(when::time)
        .transpose()
        .map_err(ApiError::bad_request)
}

fn parse_cursor(text: &str) -> Result<Spans, ApiError> {
    Spans::parse(text).ok_or_else(|| {
        ApiError::bad_request("The cursor is invalid.")
            .remedy("Pass it exactly as an earlier response returned it.")
    })
}
