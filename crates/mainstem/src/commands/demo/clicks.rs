//! Generates clicks on a fast clock, and records the expected results.
//!
//! Clicks are a little out of order. Some are copies, a few are late, and some minutes have a spike of errors.

use std::collections::BTreeMap;

use mainstem_client::when::rfc3339;
use mainstem_stdx::SeededRng;
use serde_json::json;

use super::events::{Checksum, Event};

const TOPIC: &str = "raw.web.clicks";
/// As in the template.
pub(super) const PARTITIONS: i32 = 3;
const MINUTE_MS: i64 = 60_000;
/// Even the shortest run has a spike, and the history to find it.
const MINUTES_MIN: i64 = 12;
const FIRST_SPIKE: i64 = 7;
/// More than the view looks back, so that one spike doesn't hide the next.
const MINUTES_BETWEEN_SPIKES: i64 = 20;
/// Fewer than the view needs for a spike.
const USUAL_ERRORS_MAX: u64 = 4;
/// Less than the delay of the watermark.
const DISORDER_MS: u32 = 8_000;
const LATE_BY_MS: i64 = 3 * MINUTE_MS;
const PAGES: [&str; 4] = ["/", "/search", "/cart", "/checkout"];

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Minute {
    pub(super) clicks: u64,
    pub(super) errors: u64,
}

/// Minutes by their start, in milliseconds.
pub(super) type Minutes = BTreeMap<i64, Minute>;

#[derive(Debug)]
pub(super) struct Clicks {
    rng: SeededRng,
    start_ms: i64,
    end_ms: i64,
    clock_ms: i64,
    last_id: u64,
    pub(super) minutes: Minutes,
    pub(super) late: Checksum,
}

impl Clicks {
    /// Clicks for so many minutes before now.
    pub(super) fn new(seed: u64, minutes: u64, now_ms: i64) -> Self {
        // The closing click must not be in the future, or it would move no watermark.
        let end_ms = (now_ms - MINUTE_MS / 2) / MINUTE_MS * MINUTE_MS;
        let minutes = minutes
            .cast_signed()
            .min(end_ms / MINUTE_MS)
            .max(MINUTES_MIN);
        let start_ms = end_ms - minutes * MINUTE_MS;
        Self {
            rng: SeededRng::new(seed),
            start_ms,
            end_ms,
            clock_ms: start_ms,
            last_id: 0,
            minutes: Minutes::new(),
            late: Checksum::default(),
        }
    }

    /// The clicks until a share of the time has passed.
    pub(super) fn until(&mut self, share: f64) -> Vec<Event> {
        let until_ms = self.start_ms + ((self.end_ms - self.start_ms) as f64 * share) as i64;
        let mut events = Vec::new();
        while self.clock_ms < until_ms {
            let is_late = self.clock_ms > self.start_ms + LATE_BY_MS && self.rng.is_one_in(150);
            let event = if is_late {
                self.late_click()
            } else {
                self.timely_click()
            };
            if !is_late && self.rng.is_one_in(50) {
                events.push(event.clone());
            }
            events.push(event);
            // The traffic rises and falls.
            let wave = ((self.clock_ms - self.start_ms) as f64 / 180_000.0).sin();
            self.clock_ms += 1 + i64::from(self.rng.below((1_000.0 - 400.0 * wave) as u32));
        }
        events
    }

    /// A click in the next minute. The last minute closes once every partition has one.
    pub(super) fn closing_click(&mut self) -> Event {
        self.click(self.end_ms + MINUTE_MS / 2, false)
    }

    /// The minutes that got a spike of errors.
    pub(super) fn spikes(&self) -> Minutes {
        let mut minutes = self.minutes.clone();
        minutes.retain(|start_ms, _| self.has_spike(*start_ms));
        minutes
    }

    fn has_spike(&self, at_ms: i64) -> bool {
        (at_ms - self.start_ms) / MINUTE_MS % MINUTES_BETWEEN_SPIKES == FIRST_SPIKE
    }

    fn timely_click(&mut self) -> Event {
        let at_ms = self
            .start_ms
            .max(self.clock_ms - i64::from(self.rng.below(DISORDER_MS)));
        let has_spike = self.has_spike(at_ms);
        let minute = self.minutes.entry(at_ms - at_ms % MINUTE_MS).or_default();
        let fails = match has_spike {
            true => minute.clicks.is_multiple_of(3),
            false => minute.errors < USUAL_ERRORS_MAX && self.rng.is_one_in(70),
        };
        minute.clicks += 1;
        minute.errors += u64::from(fails);
        self.click(at_ms, fails)
    }

    fn late_click(&mut self) -> Event {
        let event = self.click(self.clock_ms - LATE_BY_MS, false);
        self.late.add(event.value.as_bytes());
        event
    }

    fn click(&mut self, at_ms: i64, fails: bool) -> Event {
        self.last_id += 1;
        let user_id = self.rng.below(10_000);
        let value = json!({
            "event_id": format!("click-{}", self.last_id),
            "event_time": rfc3339(at_ms),
            "source": "demo-shop",
            "schema_version": 1,
            "user_id": user_id,
            "page": PAGES[self.rng.bits() as usize % PAGES.len()],
            "status": if fails { 503 } else { 200 },
        });
        Event::new(TOPIC, user_id.into(), value.to_string())
    }
}
