//! The messages of the sink, from their records to their acknowledgements. No I/O.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use mainstem_plugin::{BadRecord, Config, Datum, Origin, Problem, Record};
use percent_encoding::percent_encode_byte;
use rumqttc::PacketType;
use rumqttc::v5::mqttbytes::QoS;
use rumqttc::v5::mqttbytes::v5::{Packet, PubRel, Publish};

use super::config;
use super::error::MqttError;
use super::limits::{COMMIT_ROUND_TRIPS, IN_FLIGHT_V3, PACKET_BYTES_MAX, TEXT_BYTES_MAX};
use super::wire::Ack;
use crate::template::{KEY, Template};
use crate::text;

// Reason codes of MQTT 5, section 2.4.
const FIRST_FAILURE: u8 = 0x80;
const NOT_AUTHORIZED: u8 = 0x87;
const TOPIC_INVALID: u8 = 0x90;
const TOO_LARGE: u8 = 0x95;
const PAYLOAD_INVALID: u8 = 0x99;

pub struct Outgoing {
    template: Template,
    is_key_the_topic: bool,
    pub qos: QoS,
    pub retains: bool,
    pub packet_bytes_max: usize,
    pub in_flight_max: u16,
    queued: VecDeque<(Origin, Publish)>,
    /// By packet id, with the topic and the packet that is due next.
    in_flight: BTreeMap<u16, (Origin, Bytes, PacketType)>,
    last_id: u16,
    pub refused: Vec<(Origin, BadRecord)>,
}

impl Outgoing {
    pub fn new(config: &Config) -> Result<Self, Problem> {
        let template = Template::new(config, "mqtt.topic")?;
        check_topic(&template.fill("a", "a"))
            .map_err(|cause| Problem::new("mqtt.topic", cause.0))?;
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
            return Err(BadRecord(format!(
                "the message is too large: it has {bytes} bytes, and the limit for this MQTT server is {limit}"
            )));
        }
        self.queued.push_back((origin, message));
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
        if self.in_flight.len() >= usize::from(self.in_flight_max)
            || self.in_flight.contains_key(&id)
        {
            return None;
        }
        let (origin, message) = self.queued.pop_front()?;
        let due = match self.qos {
            QoS::AtMostOnce => return Some(Packet::Publish(message)),
            QoS::AtLeastOnce => PacketType::PubAck,
            QoS::ExactlyOnce => PacketType::PubRec,
        };
        self.last_id = id;
        self.in_flight
            .insert(id, (origin, message.topic.clone(), due));
        Some(Packet::Publish(Publish {
            pkid: id,
            ..message
        }))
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
        let (origin, topic, _) = found.ok_or(MqttError::Unexpected)?;
        let name = || String::from_utf8_lossy(&topic).into_owned();
        let cause = match ack.reason {
            ..FIRST_FAILURE if ack.kind == PacketType::PubRec => {
                self.in_flight
                    .insert(ack.id, (origin, topic, PacketType::PubComp));
                return Ok(Some(Packet::PubRel(PubRel::new(ack.id, None))));
            }
            ..FIRST_FAILURE => return Ok(None),
            NOT_AUTHORIZED => return Err(MqttError::Forbidden { topic: name() }),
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
            origin,
            BadRecord(format!("the MQTT server refuses the message: {cause}")),
        ));
        Ok(None)
    }
}

fn check_topic(topic: &str) -> Result<(), BadRecord> {
    match !topic.is_empty() && config::is_text(topic) && rumqttc::valid_topic(topic) {
        true => Ok(()),
        false => Err(BadRecord(format!(
            "an MQTT topic has 1 to {TEXT_BYTES_MAX} bytes, and no +, # or control character"
        ))),
    }
}
