//! Subscribes to MQTT topics. The server's session is the position, so the offset only names it.
//!
//! Invariant: a message is acknowledged only after its record is durable.

use std::sync::Arc;

use futures::FutureExt;
use mainstem_plugin::{
    Batch, Config, Connector, Context, Datum, Direction, Error, Guarantee, Header, Kind, Pending,
    Record, Schema, Source, SourceOffset, Trial, Tried, Value,
};
use rumqttc::v5::mqttbytes::QoS;
use rumqttc::v5::mqttbytes::v5::{
    Filter, Packet, PubAck, Publish, RetainForwardRule, Subscribe, SubscribeReasonCode, Unsubscribe,
};
use serde_json::Map;

use super::config;
use super::error::MqttError;
use super::limits::{BATCH_BYTES, BATCH_RECORDS_MAX, POLL_WAIT};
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
    far_end: None,
    replaces_by_key: |_| false,
    direction: Direction::Source(|context, offsets| Box::pin(start(context, offsets))),
};

const CLIENT_ID: &str = "client.id";
const FILTERS: &str = "topics";
const LOSSY: &str = "an outage loses messages; set mqtt.qos=1 and mqtt.clean.session.enabled=false";
const DOWNGRADED: &str = "the MQTT server grants only QoS 0, so an outage loses messages";
const SESSION_LOST: &str = "the MQTT server has lost the session, and with it the messages since the last connection; \
    turn on its persistence or raise mqtt.session.expiry.seconds, and restart the task to accept this";

struct Subscriber {
    link: Link,
    client_id: String,
    filters: Vec<String>,
    topic: Arc<str>,
    key_schema: Arc<Schema>,
    value_schema: Arc<Schema>,
    /// The ids of the messages since the last commit, in order.
    unacknowledged: Vec<u16>,
    is_subscribed: bool,
    warning: Option<&'static str>,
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
    let mut link = Link::open(&context, &session).await?;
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
    if is_clean || config.text("mqtt.qos") == "0" {
        source.warning = Some(LOSSY);
    } else if stored(CLIENT_ID).is_some() && !source.link.has_session {
        tracing::warn!(connector = context.connector, "{SESSION_LOST}");
        source.warning = Some(SESSION_LOST);
    }
    source
        .link
        .flush()
        .await
        .map_err(|cause| cause.at(&source.link.address))?;
    Ok(Box::new(source))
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
    // The first batch ends with the response to the subscription.
    let mut records = source.poll().await?.records;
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
            for id in self.unacknowledged.drain(..) {
                self.link.queue(Packet::PubAck(PubAck::new(id, None)));
            }
            self.link
                .flush()
                .await
                .map_err(|cause| cause.at(&self.link.address))
        })
    }

    fn warning(&self) -> Option<String> {
        self.warning.map(str::to_owned)
    }
}

impl Subscriber {
    /// Subscribes even in a continued session, because a crash can leave one without its subscriptions.
    fn new(config: &Config, mut link: Link, session: Session, filters: &[&str]) -> Self {
        // QoS 2 can't prevent a duplicate between the commit and the acknowledgement, so it would only cost time.
        let qos = config::qos(config.number::<u8>("mqtt.qos").min(1));
        let filter = |path: &&str| Filter {
            retain_forward_rule: RetainForwardRule::OnNewSubscribe,
            ..Filter::new(*path, qos)
        };
        link.queue(Packet::Subscribe(Subscribe {
            pkid: 1,
            filters: filters.iter().map(filter).collect(),
            properties: None,
        }));
        Self {
            link,
            client_id: session.client_id,
            filters: filters.iter().copied().map(str::to_owned).collect(),
            topic: config.text("kafka.topic").into(),
            key_schema: Schema::new(Kind::String).into(),
            value_schema: Schema::new(Kind::Bytes).into(),
            unacknowledged: Vec::new(),
            is_subscribed: false,
            warning: None,
        }
    }

    async fn gather(&mut self) -> Result<Batch, MqttError> {
        let is_idle = self.link.is_idle();
        if is_idle {
            self.link.queue_ping();
            self.link.flush().await?;
        }
        let mut next = if is_idle || !self.is_subscribed {
            Some(self.link.response().await)
        } else if self.unacknowledged.is_empty() {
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
                // The batch ends here, so that a bad record can't keep a new session out of the offsets.
                Incoming::Subscribed(codes) if codes.len() == self.filters.len() => {
                    batch.offsets.push(self.confirm(codes)?);
                    break;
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
                    self.warning = self.warning.or(Some(DOWNGRADED));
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
        Ok(SourceOffset {
            partition: Map::from_iter([("session".into(), 0.into())]),
            offset: Map::from_iter([
                (CLIENT_ID.into(), self.client_id.clone().into()),
                (FILTERS.into(), self.filters.join(",").into()),
            ]),
        })
    }

    fn accept(&mut self, message: Publish) -> Result<Record, MqttError> {
        match message.qos {
            QoS::AtMostOnce => {}
            QoS::AtLeastOnce => self.unacknowledged.push(message.pkid),
            QoS::ExactlyOnce => return Err(MqttError::Unexpected),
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
