//! A broker's connection to the node that it takes for the controller. It has one request in flight.

use bytes::Bytes;
use mainstem_protocol::frame::{decode_response_header, encode_request};
use mainstem_protocol::{Decoder, Message, Request};
use mainstem_quorum::limits::CONTROL_CALL;

use crate::schedule::{Host, Packet, Schedule};
use crate::stop::Stop;

#[derive(Debug)]
pub(crate) struct Line {
    client: Host,
    server: Host,
    pub(crate) connection: u64,
    correlation_id: i32,
    /// When the request in flight was sent.
    pub(crate) sent_ms: Option<i64>,
}

impl Line {
    pub(crate) fn new(client: Host, server: Host, schedule: &mut Schedule) -> Self {
        Self {
            client,
            server,
            connection: schedule.connect(client),
            correlation_id: 0,
            sent_ms: None,
        }
    }

    /// True if a request may be sent. A line that has timed out, or leads to another node than `server`, reconnects first.
    pub(crate) fn is_free(&mut self, server: Host, schedule: &mut Schedule) -> bool {
        if self.is_late(schedule) || self.server != server {
            self.reset(server, schedule);
        }
        self.sent_ms.is_none()
    }

    /// Closes the connection, and opens another one.
    pub(crate) fn reset(&mut self, server: Host, schedule: &mut Schedule) {
        self.close(schedule);
        *self = Self::new(self.client, server, schedule);
    }

    pub(crate) fn is_late(&self, schedule: &Schedule) -> bool {
        (self.sent_ms).is_some_and(|it| schedule.now_ms - it >= CONTROL_CALL.as_millis() as i64)
    }

    pub(crate) fn close(&self, schedule: &mut Schedule) {
        schedule.send(self.client, self.server, Packet::Closed(self.connection));
    }

    pub(crate) fn send(&mut self, packet: Packet, schedule: &mut Schedule) {
        self.sent_ms = Some(schedule.now_ms);
        schedule.send(self.client, self.server, packet);
    }

    pub(crate) fn call<R: Request>(&mut self, request: &R, schedule: &mut Schedule) {
        self.correlation_id += 1;
        let frame = encode_request(R::MAX_VERSION, self.correlation_id, None, request);
        let frame = frame
            .expect("the simulation's requests are valid")
            .to_bytes();
        self.send(Packet::Request(self.connection, frame.slice(4..)), schedule);
    }

    /// Frees the line. Returns false if nothing was in flight.
    pub(crate) fn finish(&mut self) -> bool {
        self.sent_ms.take().is_some()
    }

    /// `None` for a response that is repeated or late.
    pub(crate) fn response<R: Request>(
        &mut self,
        frame: &Bytes,
    ) -> Result<Option<R::Response>, Stop> {
        let header = decode_response_header(R::KEY, R::MAX_VERSION, Decoder::new(frame.slice(4..)));
        let (correlation_id, mut body) = header.map_err(Stop::violation)?;
        if correlation_id != self.correlation_id || !self.finish() {
            return Ok(None);
        }
        let response = R::Response::decode(&mut body, R::MAX_VERSION);
        response.map(Some).map_err(Stop::violation)
    }
}
