//! Packets as bytes. The connectors use the packets of MQTT 5, and this file translates them for 3.1.1.

use bytes::BytesMut;
use rumqttc::mqttbytes::v4 as v3;
use rumqttc::v5::mqttbytes::QoS;
use rumqttc::v5::mqttbytes::v5::{
    ConnAck, ConnAckProperties, ConnectReturnCode, Packet, Publish, SubscribeReasonCode,
};
use rumqttc::{FixedHeader, PacketType};

use super::config::qos;
use super::error::MqttError;
use super::limits::PACKET_BYTES_MAX;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Version {
    V3,
    V5,
}

/// A packet from the server.
#[derive(Debug)]
pub enum Incoming {
    Connected {
        has_session: bool,
        limits: Option<Box<ConnAckProperties>>,
    },
    Message(Box<Publish>),
    Ack(Ack),
    Subscribed(Vec<SubscribeReasonCode>),
    Unsubscribed,
    Pong,
}

/// PUBACK, PUBREC, PUBREL or PUBCOMP.
#[derive(Clone, Copy, Debug)]
pub struct Ack {
    pub kind: PacketType,
    pub id: u16,
    pub reason: u8,
}

impl Version {
    /// Takes a packet from the buffer, if it has a whole one.
    pub fn read(self, buffer: &mut BytesMut) -> Result<Option<Incoming>, MqttError> {
        let header: FixedHeader = match rumqttc::check(buffer.iter(), PACKET_BYTES_MAX) {
            Err(rumqttc::Error::InsufficientBytes(_)) => return Ok(None),
            Err(rumqttc::Error::PayloadSizeLimitExceeded(bytes)) => {
                return Err(MqttError::TooLarge(bytes));
            }
            header => header.map_err(malformed)?,
        };
        let mut frame = buffer.split_to(header.frame_length());
        let length_bytes = 1 + frame[1..].iter().take_while(|byte| **byte >= 0x80).count();
        // The library rejects two things that Mosquitto sends: "packet too large" in an ack, and a DISCONNECT without properties.
        let incoming = match (
            header.packet_type().map_err(malformed)?,
            &frame[1 + length_bytes..],
        ) {
            (
                kind @ (PacketType::PubAck
                | PacketType::PubRec
                | PacketType::PubRel
                | PacketType::PubComp),
                [high, low, rest @ ..],
            ) => {
                let (id, reason) = (
                    u16::from_be_bytes([*high, *low]),
                    rest.first().copied().unwrap_or(0),
                );
                Incoming::Ack(Ack { kind, id, reason })
            }
            (PacketType::Disconnect, body) => {
                let reason = body.first().copied().unwrap_or(0).try_into();
                return Err(reason.map_or(MqttError::Closed, MqttError::Disconnected));
            }
            // A server that lacks our version responds in its own.
            (PacketType::ConnAck, [0, 0x01 | 0x84, ..]) => return Err(MqttError::Version),
            (PacketType::ConnAck, [0, 0x04 | 0x05 | 0x86 | 0x87, ..]) => {
                return Err(MqttError::Login);
            }
            (PacketType::PingResp, []) => Incoming::Pong,
            (PacketType::UnsubAck, _) => Incoming::Unsubscribed,
            _ if self == Self::V5 => from_v5(Packet::read(&mut frame, None).map_err(malformed)?)?,
            _ => from_v3(v3::Packet::read(&mut frame, PACKET_BYTES_MAX).map_err(malformed)?)?,
        };
        Ok(Some(incoming))
    }

    pub fn write(self, packet: Packet, out: &mut BytesMut) {
        let is_written = match self {
            Self::V5 => packet.write(out, None).is_ok(),
            Self::V3 => to_v3(packet).write(out, usize::MAX).is_ok(),
        };
        assert!(is_written, "a packet has an id and a checked size");
    }
}

fn malformed(cause: impl std::error::Error + Send + Sync + 'static) -> MqttError {
    MqttError::Malformed(cause.into())
}

fn from_v5(packet: Packet) -> Result<Incoming, MqttError> {
    match packet {
        Packet::ConnAck(ConnAck {
            code: ConnectReturnCode::Success,
            session_present,
            properties,
        }) => Ok(Incoming::Connected {
            has_session: session_present,
            limits: properties.map(Box::new),
        }),
        Packet::ConnAck(ack) => Err(MqttError::Connection(ack.code)),
        Packet::Publish(message) => Ok(Incoming::Message(message.into())),
        Packet::SubAck(ack) => Ok(Incoming::Subscribed(ack.return_codes)),
        _ => Err(MqttError::Unexpected),
    }
}

fn from_v3(packet: v3::Packet) -> Result<Incoming, MqttError> {
    match packet {
        v3::Packet::ConnAck(ack) => match ack.code {
            v3::ConnectReturnCode::Success => Ok(Incoming::Connected {
                has_session: ack.session_present,
                limits: None,
            }),
            v3::ConnectReturnCode::BadClientId => {
                Err(MqttError::Connection(ConnectReturnCode::BadClientId))
            }
            _ => Err(MqttError::Connection(ConnectReturnCode::ServiceUnavailable)),
        },
        v3::Packet::Publish(message) => Ok(Incoming::Message(Box::new(Publish {
            dup: message.dup,
            qos: qos(message.qos as u8),
            retain: message.retain,
            topic: message.topic.into(),
            pkid: message.pkid,
            payload: message.payload,
            properties: None,
        }))),
        v3::Packet::SubAck(ack) => {
            let codes = ack.return_codes.into_iter().map(|code| match code {
                v3::SubscribeReasonCode::Success(level) => {
                    SubscribeReasonCode::Success(qos(level as u8))
                }
                v3::SubscribeReasonCode::Failure => SubscribeReasonCode::Failure,
            });
            Ok(Incoming::Subscribed(codes.collect()))
        }
        _ => Err(MqttError::Unexpected),
    }
}

fn to_v3(packet: Packet) -> v3::Packet {
    let level = |qos: QoS| rumqttc::qos(qos as u8).expect("both versions have the same levels");
    match packet {
        Packet::Connect(connect, _, login) => v3::Packet::Connect(v3::Connect {
            keep_alive: connect.keep_alive,
            clean_session: connect.clean_start,
            login: login.map(|login| v3::Login::new(login.username, login.password)),
            ..v3::Connect::new(connect.client_id)
        }),
        Packet::Publish(message) => v3::Packet::Publish(v3::Publish {
            retain: message.retain,
            pkid: message.pkid,
            ..v3::Publish::from_bytes(
                String::from_utf8_lossy(&message.topic),
                level(message.qos),
                message.payload,
            )
        }),
        Packet::Subscribe(request) => {
            let filters = request
                .filters
                .into_iter()
                .map(|it| v3::SubscribeFilter::new(it.path, level(it.qos)));
            v3::Packet::Subscribe(v3::Subscribe {
                pkid: request.pkid,
                filters: filters.collect(),
            })
        }
        Packet::Unsubscribe(request) => v3::Packet::Unsubscribe(v3::Unsubscribe {
            pkid: request.pkid,
            topics: request.filters,
        }),
        Packet::PubAck(ack) => v3::Packet::PubAck(v3::PubAck::new(ack.pkid)),
        Packet::PubRec(ack) => v3::Packet::PubRec(v3::PubRec::new(ack.pkid)),
        Packet::PubComp(ack) => v3::Packet::PubComp(v3::PubComp::new(ack.pkid)),
        Packet::PubRel(release) => v3::Packet::PubRel(v3::PubRel::new(release.pkid)),
        Packet::PingReq(_) => v3::Packet::PingReq,
        _ => unreachable!("the connectors send no other packet"),
    }
}
