//! The latest report of each client. Clients choose their ids, so the table limits their number and their length.

use std::collections::BTreeMap;
use std::sync::Mutex;

use mainstem_protocol::{ErrorCode, Uuid};
use mainstem_stdx::lock;

use super::figures::{FIGURES, Figures};
use super::subscriptions::{ClientInstance, shortened};
use crate::limits::{TELEMETRY_CLIENTS_MAX, TELEMETRY_KEPT_MS_MIN};
use crate::observe::metrics::Text;

#[derive(Clone, Debug)]
struct Report {
    client: ClientInstance,
    figures: Figures,
    at_ms: i64,
    interval_ms: i32,
}

impl Report {
    fn is_current(&self, now_ms: i64) -> bool {
        now_ms - self.at_ms < (3 * i64::from(self.interval_ms)).max(TELEMETRY_KEPT_MS_MIN)
    }
}

#[derive(Debug, Default)]
pub(crate) struct Reports(Mutex<BTreeMap<Uuid, Report>>);

impl Reports {
    /// Replaces the report of a client. `decode` runs only for a report that is due and has room, and without the lock.
    pub(crate) fn store(
        &self,
        mut client: ClientInstance,
        interval_ms: i32,
        at_ms: i64,
        decode: impl FnOnce() -> Result<Figures, ErrorCode>,
    ) -> Result<(), ErrorCode> {
        self.admit(&client, interval_ms, at_ms)?;
        client.client_id = shortened(&client.client_id);
        let report = Report {
            client,
            figures: decode()?,
            at_ms,
            interval_ms,
        };
        lock(&self.0).insert(report.client.id, report);
        Ok(())
    }

    /// Drops the report of a client that closes.
    pub(crate) fn remove(&self, client: &ClientInstance) {
        let mut reports = lock(&self.0);
        let last = reports.get(&client.id);
        if last.is_some_and(|last| last.client.caller.principal == client.caller.principal) {
            reports.remove(&client.id);
        }
    }

    fn admit(
        &self,
        client: &ClientInstance,
        interval_ms: i32,
        now_ms: i64,
    ) -> Result<(), ErrorCode> {
        let mut reports = lock(&self.0);
        if reports.len() >= TELEMETRY_CLIENTS_MAX {
            reports.retain(|_, report| report.is_current(now_ms));
        }
        let is_admitted = match reports.get(&client.id) {
            Some(last) if last.client.caller.principal != client.caller.principal => {
                return Err(ErrorCode::InvalidRequest);
            }
            // Jitter can shorten an interval to its half.
            Some(last) => now_ms - last.at_ms >= i64::from(interval_ms / 2),
            None => reports.len() < TELEMETRY_CLIENTS_MAX,
        };
        is_admitted
            .then_some(())
            .ok_or(ErrorCode::ThrottlingQuotaExceeded)
    }

    pub(crate) fn write_metrics(&self, text: &mut Text, now_ms: i64) {
        let rows: Vec<_> = {
            let mut reports = lock(&self.0);
            reports.retain(|_, report| report.is_current(now_ms));
            reports
                .iter()
                .map(|(id, report)| (id.to_string(), report.clone()))
                .collect()
        };
        let info = "mainstem_telemetry_client_info";
        text.family(
            info,
            "gauge",
            "1 for each client that reports its metrics to this node.",
        );
        for (id, Report { client, .. }) in &rows {
            let (software, address) =
                (client.software.join(" "), client.caller.address.to_string());
            let labels = [
                ("client_id", client.client_id.as_str()),
                ("instance_id", id),
                ("software", &software),
                ("address", &address),
            ];
            text.sample(info, &labels, 1);
        }
        for (at, figure) in FIGURES.iter().enumerate() {
            text.family(figure.name, "gauge", figure.help);
            for (id, report) in &rows {
                if let Some(value) = report.figures.0[at] {
                    let labels = [
                        ("client_id", report.client.client_id.as_str()),
                        ("instance_id", id),
                    ];
                    text.sample(figure.name, &labels, value);
                }
            }
        }
    }
}
