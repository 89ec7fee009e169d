//! Reduces a report in OTLP to the few figures that show a slow client. So every client costs the same memory, whatever it sends.

use mainstem_protocol::ErrorCode;
use mainstem_protocol::compress::{Codec, CompressError, decompress};
use prost::Message;

const PREFIX: &str = "org.apache.kafka.";
const MS_PER_SECOND: f64 = 1_000.0;

/// A family of `/metrics`.
pub(super) struct Figure {
    pub(super) name: &'static str,
    pub(super) help: &'static str,
    /// The gauges of clients that it comes from, without [`PREFIX`]. The highest of their points counts.
    sources: &'static [&'static str],
    divisor: f64,
}

#[rustfmt::skip]
pub(super) const FIGURES: [Figure; 8] = [
    Figure {
        name: "mainstem_telemetry_produce_seconds", help: "Average time of a producer's requests.",
        sources: &["producer.request.latency.avg", "producer.node.request.latency.avg"], divisor: MS_PER_SECOND,
    },
    Figure {
        name: "mainstem_telemetry_queue_seconds", help: "Average time that records wait in a producer before it sends them.",
        sources: &["producer.record.queue.time.avg"], divisor: MS_PER_SECOND,
    },
    Figure {
        name: "mainstem_telemetry_throttle_seconds", help: "Average time for which quotas delay a client's requests.",
        sources: &["producer.produce.throttle.time.avg", "consumer.fetch.manager.fetch.throttle.time.avg", "consumer.share.fetch.manager.fetch.throttle.time.avg"], divisor: MS_PER_SECOND,
    },
    Figure {
        name: "mainstem_telemetry_fetch_seconds", help: "Average time of a consumer's fetches, with their wait for records.",
        sources: &["consumer.fetch.manager.fetch.latency.avg", "consumer.share.fetch.manager.fetch.latency.avg"], divisor: MS_PER_SECOND,
    },
    Figure {
        name: "mainstem_telemetry_commit_seconds", help: "Average time of a consumer's offset commits.",
        sources: &["consumer.coordinator.commit.latency.avg"], divisor: MS_PER_SECOND,
    },
    Figure {
        name: "mainstem_telemetry_rebalance_seconds", help: "Time of a consumer's longest recent rebalance.",
        sources: &["consumer.coordinator.rebalance.latency.max"], divisor: MS_PER_SECOND,
    },
    Figure {
        name: "mainstem_telemetry_poll_interval_seconds", help: "Longest recent time between two polls of a consumer.",
        sources: &["consumer.time.between.poll.max", "consumer.share.time.between.poll.max"], divisor: MS_PER_SECOND,
    },
    Figure {
        name: "mainstem_telemetry_poll_idle_ratio", help: "How much of an average round of its loop a consumer waits in poll. If it lags and this is near 0, its own code is the bottleneck.",
        sources: &["consumer.poll.idle.ratio.avg", "consumer.share.poll.idle.ratio.avg"], divisor: 1.0,
    },
];

/// The metrics of clients that a node keeps. It accepts and drops all others.
pub fn kept_client_metrics() -> impl Iterator<Item = String> {
    let sources = FIGURES.iter().flat_map(|figure| figure.sources);
    sources.map(|name| format!("{PREFIX}{name}"))
}

/// A value for each of [`FIGURES`].
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Figures(pub(super) [Option<f64>; FIGURES.len()]);

impl Figures {
    pub(crate) fn decode(
        compression: i8,
        bytes: &[u8],
        bytes_max: usize,
    ) -> Result<Self, ErrorCode> {
        let codec = u8::try_from(compression).ok().and_then(Codec::from_bits);
        let codec = codec.ok_or(ErrorCode::UnsupportedCompressionType)?;
        let mut figures = Self::default();
        if bytes.is_empty() {
            return Ok(figures);
        }
        if bytes.len() > bytes_max {
            return Err(ErrorCode::TelemetryTooLarge);
        }
        let plain = decompress(codec, bytes, bytes_max).map_err(|error| match error {
            CompressError::TooLarge { .. } => ErrorCode::TelemetryTooLarge,
            CompressError::Corrupt { .. } => ErrorCode::InvalidRecord,
        })?;
        let data = MetricsData::decode(plain.as_slice()).map_err(|_| ErrorCode::InvalidRecord)?;
        for metric in &data.resources.scopes.metrics {
            figures.add(metric);
        }
        Ok(figures)
    }

    #[allow(clippy::cast_precision_loss, reason = "times are far below 2^53")]
    fn add(&mut self, metric: &Metric) {
        let name = metric.name.strip_prefix(PREFIX).unwrap_or_default();
        let mut all = FIGURES.iter().zip(&mut self.0);
        let Some((figure, highest)) = all.find(|it| it.0.sources.contains(&name)) else {
            return;
        };
        let points = metric.gauge.points.iter();
        let values = points.filter_map(|point| point.double.or(point.int.map(|int| int as f64)));
        // Java reports NaN for an average of nothing.
        let values = values.filter(|value| value.is_finite() && *value >= 0.0);
        *highest = values
            .map(|value| value / figure.divisor)
            .chain(*highest)
            .reduce(f64::max);
    }
}

/// The part of OpenTelemetry's `metrics.proto` that has gauges. Resources and scopes are lists there. Protobuf merges a list that is read as one
/// message, so all metrics end up together.
#[derive(Message)]
struct MetricsData {
    #[prost(message, required, tag = "1")]
    resources: ResourceMetrics,
}

#[derive(Message)]
struct ResourceMetrics {
    #[prost(message, required, tag = "2")]
    scopes: ScopeMetrics,
}

#[derive(Message)]
struct ScopeMetrics {
    #[prost(message, repeated, tag = "2")]
    metrics: Vec<Metric>,
}

#[derive(Message)]
struct Metric {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(message, required, tag = "5")]
    gauge: Gauge,
}

#[derive(Message)]
struct Gauge {
    #[prost(message, repeated, tag = "1")]
    points: Vec<Point>,
}

#[derive(Message)]
struct Point {
    #[prost(double, optional, tag = "4")]
    double: Option<f64>,
    #[prost(sfixed64, optional, tag = "6")]
    int: Option<i64>,
}
