//! Subscribes to MQTT topics. The server's session is the position, so the offset only names it.
//!
//! Invariants:
//! - A message is acknowledged only after its record is durable.
//! - A session gets subscriptions only after the offset names it. Otherwise nobody could end it, and it would take shared messages for days.

use std::sync::Arc;

use futures::FutureExt;
use mainstem_plugin::{
    Batch, Config, Connector, Context, Datum, Direction, Error, Extras, Guarantee, Header, Kind,
    Pending, Record, Schema, Source, SourceOffset, Trial, Tried, Value,
};
use rumqttc::PacketType;
use rumqttc::v5::mqttbytes::QoS;
use rumqttc::v5::mqttbytes::v5::{
    Filter, Packet, PubAck, PubComp, PubRec, Publish, RetainForwardRule, Subscribe,
    SubscribeReasonCode, Unsubscribe,
};
use serde_json::Map;

use super::config;
use super::error::MqttError;
use super::limits::{BATCH_BYTES, BATCH_RECORDS_MAX, POLL_WAIT, RELEASE_TIME};
use super::link::{Link, Session};
use super::wire::Incoming;

pub static SOURCE: Connector = Connector {
    class: "io.confluent.connect.mqtt.MqttSourceConnector",
    alias: "mqtt-source",
    readme: include_str!("source.md"),
    options: config::SOURCE_OPTIONS,
    check: config::check_source,
    tasks_max: |_| 1,
    local_path: |_| None,
    guarantee: |_| Guarantee::AtLeastOnce,
    trial: Some(Trial {
        scope: "The trial covers the login and the filters, in a session of its own. It transforms the messages that arrive at once.",
        run: |context, _| Box::pin(trial(context)),
    }),
    direction: Direction::Source(|context, offsets| Box::pin(start(context, offsets))),
};

pub(crate) const EXTRAS: Extras = Extras {
    release: Some(|context, offsets| Box::pin(release(context, offsets))),
    ..Extras::NONE
};

const CLIENT_ID: &str = "client.id";
const FILTERS: &str = "topics";
const WARNING: &str = "warning";
const LOSSY: &str = "an outage loses messages; set mqtt.qos=1 and mqtt.clean.session.enabled=false";
const DOWNGRADED: &str = "the MQTT server grants only QoS 0, so an outage loses messages";
const SESSION_LOST: &str = "the MQTT server has lost the session, and with it the messages since the last connection; \
    turn on its persistence or raise mqtt.session.expiry.seconds";
const SESSION_REPLACED: &str =
    "mqtt.client.id has changed, so the messages that waited in the previous session are lost";
const ACCEPT: &str =
    "to accept this, stop the connector and set its offset without the field \"warning\"";

#[derive(Debug, thiserror::Error)]
#[error(
    "the MQTT session {client_id} stays until it expires, and takes its share of shared subscriptions: {cause}. To end it, connect once with that client id and a clean session"
)]
struct SessionLeft {
    client_id: String,
    cause: Error,
}

struct Subscriber {
    link: Link,
    client_id: String,
    filters: Vec<String>,
    topic: Arc<str>,
    key_schema: Arc<Schema>,
    value_schema: Arc<Schema>,
    /// What to send after the next commit, in order.
    deferred: Vec<Packet>,
    /// An offset to commit before anything else happens.
    announcement: Option<SourceOffset>,
    is_subscribed: bool,
    /// What the options or the server's rules cause.
    risk: Option<&'static str>,
    /// What has happened. The offset keeps it until the user removes it.
    incident: Option<String>,
}

async fn start(context: Context, offsets: Vec<SourceOffset>) -> Result<Box<dyn Source>, Error> {
    let config = &context.config;
    let stored = |name| offsets.first()?.offset.get(name)?.as_str();
    let mut session = Session::temporary();
    if let Some(id) = config
        .get("mqtt.client.id")
        .filter(|id| !id.is_empty())
        .or(stored(CLIENT_ID))
    {
        session.client_id = id.to_owned();
    }
    let is_clean = config.boolean("mqtt.clean.session.enabled");
    session.expiry_seconds = (!is_clean).then(|| config.number("mqtt.session.expiry.seconds"));
    let is_lossy = is_clean || config.text("mqtt.qos") == "0";
    let mut link = Link::open(&context, &session).await?;
    let incident = match stored(CLIENT_ID) {
        Some(old) if old != session.client_id => match end_session(&context, old).await {
            Ok(()) => (!is_lossy).then(|| SESSION_REPLACED.to_owned()),
            Err(left) => Some(format!("{SESSION_REPLACED}; {left}")),
        },
        Some(_) if !is_lossy && !link.has_session => Some(SESSION_LOST.to_owned()),
        _ => None,
    };
    if let Some(incident) = &incident {
        tracing::warn!(connector = context.connector, "{incident}");
    }
    let filters = config.list("mqtt.topics");
    let removed = stored(FILTERS)
        .unwrap_or_default()
        .split_terminator(',')
        .filter(|it| !filters.contains(it));
    let removed = Vec::from_iter(removed.map(str::to_owned));
    if !removed.is_empty() {
        link.queue(Packet::Unsubscribe(Unsubscribe {
            pkid: 2,
            filters: removed,
            properties: None,
        }));
    }
    let mut source = Subscriber::new(config, link, session, &filters);
    source.risk = is_lossy.then_some(LOSSY);
    source.incident = incident.or_else(|| stored(WARNING).map(str::to_owned));
    source.announcement = Some(source.offset(stored(FILTERS).unwrap_or_default()));
    Ok(Box::new(source))
}

async fn release(context: Context, offsets: Vec<SourceOffset>) -> Result<(), Error> {
    for stored in &offsets {
        if let Some(id) = stored.offset.get(CLIENT_ID).and_then(|id| id.as_str()) {
            end_session(&context, id).await.map_err(Error::retry)?;
        }
    }
    Ok(())
}

/// A clean start discards the session, and the new one ends with its connection.
async fn end_session(context: &Context, client_id: &str) -> Result<(), SessionLeft> {
    let session = Session {
        client_id: client_id.to_owned(),
        expiry_seconds: None,
    };
    let cause = match tokio::time::timeout(RELEASE_TIME, Link::open(context, &session)).await {
        Ok(Ok(_)) => return Ok(()),
        Ok(Err(cause)) => cause,
        Err(_) => Error::retry("the MQTT server doesn't respond"),
    };
    Err(SessionLeft {
        client_id: session.client_id,
        cause,
    })
}

async fn trial(context: Context) -> Result<Tried, Error> {
    let session = Session::temporary();
    let link = Link::open(&context, &session).await?;
    // A member of a shared subscription would take messages from the others.
    let filters = context
        .config
        .list("mqtt.topics")
        .into_iter()
        .map(|filter| {
            let shared = filter
                .strip_prefix("$share/")
                .and_then(|rest| rest.split_once('/'));
            shared.map_or(filter, |(_, plain)| plain)
        });
    let mut source = Subscriber::new(&context.config, link, session, &Vec::from_iter(filters));
    source.committed().await?;
    // The first batch ends with the response to the subscription.
    let mut records = source.poll().await?.records;
    // MQTT doesn't mark the last retained message, and a poll ends at the first gap between two.
    tokio::time::sleep(POLL_WAIT).await;
    records.extend(source.poll().await?.records);
    Ok(Tried {
        records,
        ..Tried::default()
    })
}

impl Source for Subscriber {
    fn poll(&mut self) -> Pending<'_, Batch> {
        Box::pin(async {
            self.gather()
                .await
                .map_err(|cause| cause.at(&self.link.address))
        })
    }

    fn committed(&mut self) -> Pending<'_, ()> {
        Box::pin(async {
            for packet in self.deferred.drain(..) {
                self.link.queue(packet);
            }
            self.link
                .flush()
                .await
                .map_err(|cause| cause.at(&self.link.address))
        })
    }

    fn warning(&self) -> Option<String> {
        let incident = self.incident.as_ref().map(|it| format!("{it}; {ACCEPT}"));
        let all = incident.into_iter().chain(self.risk.map(str::to_owned));
        all.reduce(|all, next| format!("{all}; {next}"))
    }
}

impl Subscriber {
    /// The first commit subscribes. It does so even in a continued session, because a crash can leave one without its subscriptions.
    fn new(config: &Config, link: Link, session: Session, filters: &[&str]) -> Self {
        // QoS 2 can't prevent a duplicate between the commit and the acknowledgement, so it would only cost time.
        let qos = config::qos(config.number::<u8>("mqtt.qos").min(1));
        let filter = |path: &&str| Filter {
            retain_forward_rule: RetainForwardRule::OnNewSubscribe,
            ..Filter::new(*path, qos)
        };
        let subscribe = Packet::Subscribe(Subscribe {
            pkid: 1,
            filters: filters.iter().map(filter).collect(),
            properties: None,
        });
        Self {
            link,
            client_id: session.client_id,
            filters: filters.iter().copied().map(str::to_owned).collect(),
            topic: config.text("kafka.topic").into(),
            key_schema: Schema::new(Kind::String).into(),
            value_schema: Schema::new(Kind::Bytes).into(),
            deferred: vec![subscribe],
            announcement: None,
            is_subscribed: false,
            risk: None,
            incident: None,
        }
    }

    async fn gather(&mut self) -> Result<Batch, MqttError> {
        if let Some(offset) = self.announcement.take() {
            return Ok(Batch {
                offsets: vec![offset],
                ..Batch::default()
            });
        }
        let is_idle = self.link.is_idle();
        if is_idle {
            self.link.queue_ping();
            self.link.flush().await?;
        }
        let mut next = if is_idle || !self.is_subscribed {
            Some(self.link.response().await)
        } else if self.deferred.is_empty() {
            tokio::time::timeout(POLL_WAIT, self.link.receive())
                .await
                .ok()
        } else {
            // The server may be waiting for the commit.
            self.link.receive().now_or_never()
        };
        let (mut batch, mut bytes) = (Batch::default(), 0);
        while let Some(packet) = next {
            match packet? {
                Incoming::Message(message) => {
                    bytes += message.size();
                    batch.records.push(self.accept(*message)?);
                }
                // The batch ends here, so that a bad record can't keep new filters out of the offsets.
                Incoming::Subscribed(codes) if codes.len() == self.filters.len() => {
                    batch.offsets.push(self.confirm(codes)?);
                    break;
                }
                Incoming::Ack(ack) if ack.kind == PacketType::PubRel => {
                    self.deferred
                        .push(Packet::PubComp(PubComp::new(ack.id, None)));
                }
                Incoming::Pong | Incoming::Unsubscribed => {}
                _ => return Err(MqttError::Unexpected),
            }
            if batch.records.len() >= BATCH_RECORDS_MAX || bytes >= BATCH_BYTES {
                batch.has_more = true;
                break;
            }
            next = self.link.receive().now_or_never();
        }
        Ok(batch)
    }

    fn confirm(&mut self, codes: Vec<SubscribeReasonCode>) -> Result<SourceOffset, MqttError> {
        for (filter, code) in self.filters.iter().zip(codes) {
            match code {
                SubscribeReasonCode::Success(QoS::AtMostOnce) => {
                    self.risk = self.risk.or(Some(DOWNGRADED));
                }
                SubscribeReasonCode::Success(_) => {}
                code => {
                    return Err(MqttError::Subscription {
                        filter: filter.clone(),
                        code,
                    });
                }
            }
        }
        self.is_subscribed = true;
        Ok(self.offset(&self.filters.join(",")))
    }

    fn offset(&self, filters: &str) -> SourceOffset {
        let mut offset = Map::from_iter([
            (CLIENT_ID.into(), self.client_id.clone().into()),
            (FILTERS.into(), filters.into()),
        ]);
        if let Some(incident) = &self.incident {
            offset.insert(WARNING.into(), incident.as_str().into());
        }
        SourceOffset {
            partition: Map::from_iter([("session".into(), 0.into())]),
            offset,
        }
    }

    fn accept(&mut self, message: Publish) -> Result<Record, MqttError> {
        match message.qos {
            QoS::AtMostOnce => {}
            QoS::AtLeastOnce => self
                .deferred
                .push(Packet::PubAck(PubAck::new(message.pkid, None))),
            // The session is from another client, which has subscribed with QoS 2.
            QoS::ExactlyOnce => self
                .deferred
                .push(Packet::PubRec(PubRec::new(message.pkid, None))),
        }
        let key =
            str::from_utf8(&message.topic).map_err(|cause| MqttError::Malformed(cause.into()))?;
        Ok(Record {
            topic: self.topic.clone(),
            key: Datum::new(self.key_schema.clone(), key.into()),
            value: Datum::new(
                self.value_schema.clone(),
                Value::Bytes(message.payload.to_vec()),
            ),
            headers: headers(message),
            ..Record::default()
        })
    }
}

fn headers(message: Publish) -> Vec<Header> {
    let properties = message.properties.unwrap_or_default();
    let own = [
        ("mqtt.message.id", Some(Value::Int(message.pkid.into()))),
        ("mqtt.qos", Some(Value::Int(message.qos as i64))),
        ("mqtt.retained", Some(Value::Boolean(message.retain))),
        ("mqtt.duplicate", Some(Value::Boolean(message.dup))),
        (
            "mqtt.content.type",
            properties.content_type.map(Value::String),
        ),
        (
            "mqtt.response.topic",
            properties.response_topic.map(Value::String),
        ),
        (
            "mqtt.correlation.data",
            properties
                .correlation_data
                .map(|data| Value::Bytes(data.into())),
        ),
    ];
    let own = own
        .into_iter()
        .filter_map(|(name, value)| Some((name.to_owned(), value?)));
    let users = properties
        .user_properties
        .into_iter()
        .map(|(name, text)| (name, Value::String(text)));
    // Readers take the last header of a name, so a device can't override ours.
    users
        .chain(own)
        .map(|(name, value)| Header {
            name,
            value: Datum::schemaless(value),
        })
        .collect()
}
