//! Rates and percentiles from the difference of two pages. The node's uptime is the clock, so a slow scrape doesn't distort a rate.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::page::Page;
use super::reports::reports;
use crate::limits::SCRAPE_WINDOW_SECONDS;
use crate::model::{
    ApiLoad, ClientTraffic, ErrorCount, Latency, NodeHealth, QueueFigures, Throughput, TopicTraffic,
};

/// Earlier pages with their uptimes, the oldest first. They are at least half a window apart, so there are at most four.
#[derive(Debug, Default)]
pub(super) struct History {
    pages: VecDeque<(f64, Page)>,
    uptime: f64,
}

impl History {
    /// Compares a page with one that is about a window older. `None` if the page isn't a node's.
    pub(super) fn add(&mut self, page: Page) -> Option<NodeHealth> {
        let uptime = page
            .value("mainstem_uptime_seconds", &[])
            .filter(|it| *it > 0.0)?;
        if self.pages.is_empty() || uptime <= self.uptime {
            // Every counter was zero when the node started.
            self.pages = [(0.0, Page::default())].into();
        }
        self.uptime = uptime;
        // After a long gap, a short window is better than the average since then.
        while let (Some((first, _)), Some((second, _))) = (self.pages.front(), self.pages.get(1))
            && (uptime - second >= SCRAPE_WINDOW_SECONDS
                || second - first > 2.0 * SCRAPE_WINDOW_SECONDS)
        {
            self.pages.pop_front();
        }
        let (at, before) = self.pages.front()?;
        let health = Window {
            before,
            now: &page,
            seconds: uptime - at,
        }
        .health(uptime);
        if uptime - self.pages.back()?.0 >= SCRAPE_WINDOW_SECONDS / 2.0 {
            self.pages.push_back((uptime, page));
        }
        Some(health)
    }
}

struct Window<'a> {
    before: &'a Page,
    now: &'a Page,
    seconds: f64,
}

impl Window<'_> {
    fn health(&self, uptime_seconds: f64) -> NodeHealth {
        let (apis, errors) = (self.apis(), self.errors());
        let alarming = errors.iter().filter(|error| !error.is_routine);
        let gauge = |name| self.now.value(name, &[]);
        let cpu = "process_cpu_seconds_total";
        NodeHealth {
            window_seconds: self.seconds,
            uptime_seconds,
            // The `sum` of nothing is -0, which would be shown with its sign.
            requests_per_second: apis.iter().fold(0.0, |sum, api| sum + api.per_second),
            errors_per_second: alarming.fold(0.0, |sum, error| sum + error.per_second),
            apis,
            errors,
            sync: self.latency("mainstem_sync_seconds_bucket", &[]),
            end_to_end: self.latency("mainstem_end_to_end_seconds_bucket", &[]),
            memory_bytes: gauge("process_resident_memory_bytes"),
            cpu_cores: gauge(cpu).map(|_| self.rate(cpu, &[])),
            descriptors: gauge("process_open_fds"),
            descriptors_max: gauge("process_max_fds"),
            connections: gauge("mainstem_connections"),
            topics: self.topics(),
            clients: self.clients(),
            queues: self.queues(),
            reports: reports(self.now),
        }
    }

    /// A counter that has dropped began again at zero, for example with a new topic of the same name.
    fn rate(&self, name: &str, labels: &[String]) -> f64 {
        let now = self.now.value(name, labels).unwrap_or(0.0);
        let before = self
            .before
            .value(name, labels)
            .filter(|before| *before <= now);
        (now - before.unwrap_or(0.0)) / self.seconds
    }

    fn latency(&self, name: &str, wanted: &[String]) -> Option<Latency> {
        let buckets = self.now.series(name).filter_map(|(labels, _)| {
            let bound = labels.strip_prefix(wanted)?.first()?.parse().ok()?;
            Some((bound, self.rate(name, labels)))
        });
        let mut buckets: Vec<(f64, f64)> = buckets.collect();
        buckets.sort_by(|a, b| a.0.total_cmp(&b.0));
        Some(Latency {
            p50_seconds: quantile(&buckets, 0.5)?,
            p95_seconds: quantile(&buckets, 0.95)?,
            p99_seconds: quantile(&buckets, 0.99)?,
        })
    }

    fn apis(&self) -> Vec<ApiLoad> {
        let name = "mainstem_request_seconds_count";
        let apis = self.now.series(name).filter_map(|(labels, total)| {
            Some(ApiLoad {
                api: labels.first()?.clone(),
                per_second: self.rate(name, labels),
                total,
                latency: self.latency("mainstem_request_seconds_bucket", labels),
            })
        });
        let mut apis: Vec<_> = apis.collect();
        apis.sort_by(|a, b| b.total.total_cmp(&a.total));
        apis
    }

    fn errors(&self) -> Vec<ErrorCount> {
        let name = "mainstem_errors_total";
        let errors = self.now.series(name).filter_map(|(labels, total)| {
            let [api, code, routine] = labels else {
                return None;
            };
            Some(ErrorCount {
                api: api.clone(),
                code: code.clone(),
                per_second: self.rate(name, labels),
                total,
                is_routine: routine == "true",
            })
        });
        let mut errors: Vec<_> = errors.collect();
        errors.sort_by(|a, b| {
            a.is_routine
                .cmp(&b.is_routine)
                .then(b.total.total_cmp(&a.total))
        });
        errors
    }

    fn topics(&self) -> Vec<TopicTraffic> {
        let (appended, violations) = (
            "mainstem_topic_appended_bytes_total",
            "mainstem_contract_violations_total",
        );
        let topics = self.now.series(appended).filter_map(|(labels, _)| {
            Some(TopicTraffic {
                topic: labels.first()?.clone(),
                rates: Throughput {
                    records_in: self.rate("mainstem_topic_appended_records_total", labels),
                    bytes_in: self.rate(appended, labels),
                    records_out: self.rate("mainstem_topic_fetched_records_total", labels),
                    bytes_out: self.rate("mainstem_topic_fetched_bytes_total", labels),
                },
                violations_per_second: self.rate(violations, labels),
                violations: self.now.value(violations, labels).unwrap_or(0.0),
            })
        });
        topics.collect()
    }

    fn queues(&self) -> BTreeMap<(String, String), QueueFigures> {
        let redeliveries = "mainstem_share_redeliveries_total";
        let letters = "mainstem_share_dead_letters_total";
        let discarded = "mainstem_share_records_discarded_total";
        let series = self.now.series("mainstem_share_records_in_flight");
        let queues = series.filter_map(|(labels, in_flight)| {
            let value = |name| self.now.value(name, labels).unwrap_or(0.0);
            let figures = QueueFigures {
                in_flight,
                accepted: value("mainstem_share_records_acknowledged_total"),
                redeliveries: value(redeliveries),
                redelivery_rate: self.rate(redeliveries, labels),
                dead_letters: value(letters),
                waiting: value("mainstem_share_dead_letters_waiting"),
                discarded: value(discarded),
                failure_rate: self.rate(letters, labels) + self.rate(discarded, labels),
            };
            Some(((labels.first()?.clone(), labels.get(1)?.clone()), figures))
        });
        queues.collect()
    }

    fn clients(&self) -> Vec<ClientTraffic> {
        let (produced, fetched) = (
            "mainstem_client_produced_bytes_total",
            "mainstem_client_fetched_bytes_total",
        );
        let both = self.now.series(produced).chain(self.now.series(fetched));
        let pairs: BTreeSet<_> = both.map(|(labels, _)| labels).collect();
        let clients = pairs.into_iter().filter_map(|labels| {
            let [client_id, topic] = labels else {
                return None;
            };
            Some(ClientTraffic {
                client_id: client_id.clone(),
                topic: topic.clone(),
                writes: self.now.value(produced, labels).is_some(),
                reads: self.now.value(fetched, labels).is_some(),
                rates: Throughput {
                    records_in: self.rate("mainstem_client_produced_records_total", labels),
                    bytes_in: self.rate(produced, labels),
                    records_out: self.rate("mainstem_client_fetched_records_total", labels),
                    bytes_out: self.rate(fetched, labels),
                },
            })
        });
        clients.collect()
    }
}

/// Interpolates within a bucket, as Prometheus does. Each bucket has an upper bound and the count up to it. `None` if all are empty.
fn quantile(buckets: &[(f64, f64)], share: f64) -> Option<f64> {
    let rank = share * buckets.last().filter(|all| all.1 > 0.0)?.1;
    let (mut lower, mut below) = (0.0, 0.0);
    for &(upper, count) in buckets.iter().filter(|bucket| bucket.0.is_finite()) {
        if count >= rank {
            return Some(lower + (upper - lower) * (rank - below) / (count - below));
        }
        (lower, below) = (upper, count);
    }
    Some(lower)
}
