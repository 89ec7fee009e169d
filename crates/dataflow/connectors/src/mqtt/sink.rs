//! Publishes records to an MQTT server.
//!
//! Invariant: a commit ends only after the server has confirmed each message.

use mainstem_plugin::{
    BadRecord, Commit, Connector, Context, Direction, Error, Guarantee, Origin, Pending, Position,
    Record, Sink, Trial, Tried,
};
use rumqttc::v5::mqttbytes::QoS;

use super::config;
use super::error::MqttError;
use super::limits::{IN_FLIGHT_MAX, PACKET_BYTES_MAX, RECONNECT_PAUSE};
use super::link::{Link, Session};
use super::outgoing::Outgoing;
use super::wire::{Incoming, Version};

pub static SINK: Connector = Connector {
    class: "io.confluent.connect.mqtt.MqttSinkConnector",
    alias: "mqtt-sink",
    readme: include_str!("sink.md"),
    options: config::SINK_OPTIONS,
    check: |config| Outgoing::new(config).and(config::check_connection(config)),
    tasks_max: |_| usize::MAX,
    local_path: |_| None,
    guarantee: |_| Guarantee::AtLeastOnce,
    trial: Some(Trial {
        scope: "The trial covers the login, and the topics and sizes of the messages. It publishes nothing.",
        run: |context, sample| {
            Box::pin(async move {
                let mut outgoing = Outgoing::new(&context.config)?;
                connect(&context, &Session::temporary(), &mut outgoing).await?;
                Ok(Tried::putting(sample, |origin, record| {
                    outgoing.put(origin, record)
                }))
            })
        },
    }),
    direction: Direction::Sink(|context| Box::pin(start(context))),
};

struct Publisher {
    context: Context,
    session: Session,
    link: Link,
    outgoing: Outgoing,
}

async fn start(context: Context) -> Result<Box<dyn Sink>, Error> {
    let mut session = Session::temporary();
    match (context.config.text("mqtt.client.id"), context.task) {
        ("", _) => {}
        (id, 0) => session.client_id = id.to_owned(),
        (id, task) => session.client_id = format!("{id}-{task}"),
    }
    let mut outgoing = Outgoing::new(&context.config)?;
    let link = connect(&context, &session, &mut outgoing).await?;
    Ok(Box::new(Publisher {
        context,
        session,
        link,
        outgoing,
    }))
}

/// Connects, and adopts the limits of the server.
async fn connect(
    context: &Context,
    session: &Session,
    outgoing: &mut Outgoing,
) -> Result<Link, Error> {
    let link = Link::open(context, session).await?;
    if link
        .limit(|it| it.max_qos)
        .is_some_and(|highest| highest < outgoing.qos as u8)
    {
        return Err(MqttError::Unsupported("mqtt.qos").at(&link.address));
    }
    if outgoing.retains && link.limit(|it| it.retain_available) == Some(0) {
        return Err(MqttError::Unsupported("mqtt.retained.enabled").at(&link.address));
    }
    if link.version == Version::V5 {
        outgoing.in_flight_max = link
            .limit(|it| it.receive_max)
            .unwrap_or(u16::MAX)
            .clamp(1, IN_FLIGHT_MAX);
        outgoing.packet_bytes_max =
            PACKET_BYTES_MAX.min(link.limit(|it| it.max_packet_size).unwrap_or(u32::MAX) as usize);
    }
    Ok(link)
}

impl Sink for Publisher {
    fn put(&mut self, origin: Origin, record: Record) -> Result<(), BadRecord> {
        self.outgoing.put(origin, record)
    }

    fn is_congested(&self) -> bool {
        self.outgoing.is_congested()
    }

    fn commit<'a>(&'a mut self, _: &'a [Position]) -> Pending<'a, Commit> {
        Box::pin(async {
            // An idle sink doesn't run, so it can't ping.
            if self.link.is_idle() {
                self.link = connect(&self.context, &self.session, &mut self.outgoing).await?;
            }
            // A new start of the task would repeat the acknowledged messages, and then meet the same refusal.
            while let Err(cause) = self.publish().await {
                if !cause.may_be_refusal() {
                    return Err(cause.at(&self.link.address));
                }
                self.outgoing.interrupt(&cause);
                tokio::time::sleep(RECONNECT_PAUSE).await;
                self.link = connect(&self.context, &self.session, &mut self.outgoing).await?;
            }
            Ok(match std::mem::take(&mut self.outgoing.refused) {
                refused if refused.is_empty() => Commit::Stored,
                refused => Commit::Refused(refused),
            })
        })
    }

    fn warning(&self) -> Option<String> {
        let is_blind = self.link.version == Version::V3 || self.outgoing.qos == QoS::AtMostOnce;
        is_blind.then(|| "the MQTT server can drop a message without notice; it reports that only with MQTT 5 and mqtt.qos=1 or 2".to_owned())
    }
}

impl Publisher {
    async fn publish(&mut self) -> Result<(), MqttError> {
        while !self.outgoing.is_empty() {
            while let Some(message) = self.outgoing.take() {
                self.link.queue(message);
            }
            let is_pinging = self.outgoing.qos == QoS::AtMostOnce;
            if is_pinging {
                self.link.queue_ping();
            }
            match self.link.response().await? {
                Incoming::Pong if is_pinging => self.outgoing.confirm_all(),
                Incoming::Ack(ack) => {
                    if let Some(release) = self.outgoing.acknowledge(ack)? {
                        self.link.queue(release);
                    }
                }
                _ => return Err(MqttError::Unexpected),
            }
        }
        Ok(())
    }
}
