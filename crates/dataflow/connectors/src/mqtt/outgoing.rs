//! The messages of the sink, from their records to their acknowledgements. No I/O.

use std::collections::{BTreeMap, VecDeque};

use mainstem_plugin::{BadRecord, Config, Datum, InvalidOption, Origin, Record};
use percent_encoding::percent_encode_byte;
use rumqttc::PacketType;
use rumqttc::v5::mqttbytes::QoS;
use rumqttc::v5::mqttbytes::v5::{Packet, PubRel, Publish};

use super::config;
use super::error::MqttError;
use super::limits::{
    COMMIT_ROUND_TRIPS, IN_FLIGHT_MAX, IN_FLIGHT_V3, PACKET_BYTES_MAX, STRIKES_MAX, TEXT_BYTES_MAX,
};
use super::wire::Ack;
use crate::template::{KEY, Template};
use crate::text;

// Reason codes of MQTT 5, section 2.4.
const FIRST_FAILURE: u8 = 0x80;
const UNSPECIFIED: u8 = 0x80;
const IMPLEMENTATION_SPECIFIC: u8 = 0x83;
const NOT_AUTHORIZED: u8 = 0x87;
const TOPIC_INVALID: u8 = 0x90;
const TOO_LARGE: u8 = 0x95;
const PAYLOAD_INVALID: u8 = 0x99;

struct Message {
    origin: Origin,
    publish: Publish,
    /// The connections that have failed while it was in flight. After the first, it travels alone.
    strikes: u8,
}

pub struct Outgoing {
    template: Template,
    is_key_the_topic: bool,
    pub qos: QoS,
    pub retains: bool,
    pub packet_bytes_max: usize,
    pub in_flight_max: u16,
    queued: VecDeque<Message>,
    /// By packet id, with the packet that is due next.
    in_flight: BTreeMap<u16, (Message, PacketType)>,
    last_id: u16,
    pub refused: Vec<(Origin, BadRecord)>,
}

impl Outgoing {
    pub fn new(config: &Config) -> Result<Self, InvalidOption> {
        let template = Template::new(config, "mqtt.topic")?;
        check_topic(&template.fill("a", "a"))
            .map_err(|cause| InvalidOption::new("mqtt.topic", cause.cause))?;
        Ok(Self {
            template,
            is_key_the_topic: config.text("mqtt.topic") == KEY,
            qos: config::qos(config.number("mqtt.qos")),
            retains: config.boolean("mqtt.retained.enabled"),
            packet_bytes_max: PACKET_BYTES_MAX,
            in_flight_max: IN_FLIGHT_V3,
            queued: VecDeque::new(),
            in_flight: BTreeMap::new(),
            last_id: 0,
            refused: Vec::new(),
        })
    }

    pub fn put(&mut self, origin: Origin, record: Record) -> Result<(), BadRecord> {
        let topic = self.template.fill(&record.topic, &self.key(record.key)?);
        check_topic(&topic)?;
        let payload = match record.value.value {
            value if value.is_null() => Vec::new(),
            value => text::of_value(record.value.schema.as_deref(), value)?,
        };
        // The size includes the id only if there is one.
        let message = Publish {
            retain: self.retains,
            pkid: 1,
            ..Publish::new(topic, self.qos, payload, None)
        };
        let (bytes, limit) = (message.size(), self.packet_bytes_max);
        if bytes > limit {
            return Err(BadRecord::new(format!(
                "the message is too large: it has {bytes} bytes, and the limit for this MQTT server is {limit}"
            )));
        }
        self.queued.push_back(Message {
            origin,
            publish: message,
            strikes: 0,
        });
        Ok(())
    }

    fn key(&self, key: Datum) -> Result<String, BadRecord> {
        if !self.template.has_key() {
            return Ok(String::new());
        }
        let key = String::from_utf8(text::of_key(key)?)
            .map_err(|_| BadRecord::new("the key isn't UTF-8, so it can't be in an MQTT topic"))?;
        let mut level = String::with_capacity(key.len());
        for character in key.chars() {
            match character {
                '$' if self.is_key_the_topic && level.is_empty() => {
                    return Err(BadRecord::new(
                        "the key starts with $, and such MQTT topics control the server",
                    ));
                }
                '/' | '+' | '#' | '$' | '%' | ..' ' if !self.is_key_the_topic => {
                    level.push_str(percent_encode_byte(character as u8));
                }
                _ => level.push(character),
            }
        }
        Ok(level)
    }

    /// The next message, if the server has room for it.
    pub fn take(&mut self) -> Option<Packet> {
        let id = self.last_id.checked_add(1).unwrap_or(1);
        let (due, room) = match self.qos {
            // A server limits only the messages that it acknowledges.
            QoS::AtMostOnce => (PacketType::PingResp, IN_FLIGHT_MAX),
            QoS::AtLeastOnce => (PacketType::PubAck, self.in_flight_max),
            QoS::ExactlyOnce => (PacketType::PubRec, self.in_flight_max),
        };
        // Suspects are at the front of the queue, so one in flight is the only message there.
        let mut sent = self.in_flight.values();
        if sent.next().is_some_and(|(message, _)| message.strikes > 0)
            || self.in_flight.len() >= usize::from(room)
            || self.in_flight.contains_key(&id)
        {
            return None;
        }
        let message = self.queued.pop_front()?;
        let publish = Publish {
            pkid: id,
            ..message.publish.clone()
        };
        self.last_id = id;
        self.in_flight.insert(id, (message, due));
        Some(Packet::Publish(publish))
    }

    /// QoS 0 has no acknowledgements, but a pong shows that the server has read everything before the ping.
    pub fn confirm_all(&mut self) {
        self.in_flight.clear();
    }

    /// Queues the messages in flight again, after a failure that one of them may have caused. Refuses one that has caused it too often.
    pub fn interrupt(&mut self, cause: &MqttError) {
        let mut sent = Vec::from_iter(std::mem::take(&mut self.in_flight));
        // The newest first. Ids wrap around.
        sent.sort_by_key(|(id, _)| self.last_id.wrapping_sub(*id));
        for (_, (mut message, _)) in sent {
            message.strikes += 1;
            if message.strikes < STRIKES_MAX {
                self.queued.push_front(message);
                continue;
            }
            let symptom = match cause {
                MqttError::Io(_) | MqttError::Closed => "has closed the connection".to_owned(),
                cause => cause.to_string(),
            };
            let cause = format!(
                "the MQTT server {symptom}, each of the {STRIKES_MAX} times that it got this message; check its log, its limits for topics and sizes, and the user's permissions"
            );
            self.refused.push((message.origin, BadRecord::new(cause)));
        }
    }

    pub fn is_congested(&self) -> bool {
        self.queued.len() >= COMMIT_ROUND_TRIPS * usize::from(self.in_flight_max)
    }

    pub fn is_empty(&self) -> bool {
        self.queued.is_empty() && self.in_flight.is_empty()
    }

    /// Returns the packet that QoS 2 needs next.
    pub fn acknowledge(&mut self, ack: Ack) -> Result<Option<Packet>, MqttError> {
        let found = self
            .in_flight
            .remove(&ack.id)
            .filter(|(.., due)| *due == ack.kind);
        let (message, due) = found.ok_or(MqttError::Unexpected)?;
        let name = || String::from_utf8_lossy(&message.publish.topic).into_owned();
        let cause = match ack.reason {
            ..FIRST_FAILURE if ack.kind == PacketType::PubRec => {
                self.in_flight
                    .insert(ack.id, (message, PacketType::PubComp));
                return Ok(Some(Packet::PubRel(PubRel::new(ack.id, None))));
            }
            ..FIRST_FAILURE => return Ok(None),
            NOT_AUTHORIZED => return Err(MqttError::Forbidden { topic: name() }),
            // Only another attempt shows whether this lasts.
            UNSPECIFIED | IMPLEMENTATION_SPECIFIC => {
                self.in_flight.insert(ack.id, (message, due));
                return Err(MqttError::Unexplained(ack.reason));
            }
            TOPIC_INVALID => "its topic is invalid",
            TOO_LARGE => "it is too large",
            PAYLOAD_INVALID => "its payload is invalid",
            code => {
                return Err(MqttError::Busy {
                    topic: name(),
                    code,
                });
            }
        };
        self.refused.push((
            message.origin,
            BadRecord::new(format!("the MQTT server refuses the message: {cause}")),
        ));
        Ok(None)
    }
}

fn check_topic(topic: &str) -> Result<(), BadRecord> {
    match !topic.is_empty() && config::is_text(topic) && rumqttc::valid_topic(topic) {
        true => Ok(()),
        false => Err(BadRecord::new(format!(
            "an MQTT topic has 1 to {TEXT_BYTES_MAX} bytes, and no +, # or control character"
        ))),
    }
}
