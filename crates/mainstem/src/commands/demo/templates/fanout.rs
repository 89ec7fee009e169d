//! The demo of `microservice-fanout`. The relay repeats a batch, one service crashes and one is slow. Each must still handle every event once.

mod outbox;
mod service;

use std::collections::BTreeMap;

use mainstem_client::{ClientError, Cluster, Deliveries, NewRecord, Producer, ProducerOptions};
use mainstem_pipeline::{Template, Vars};
use mainstem_protocol::Str;
use serde::Deserialize;

use super::{Deployment, Scenario, announce, scratch};
use crate::cli::{DemoOptions, Global};
use crate::commands::demo::events::Checksum;
use crate::commands::demo::reconcile::{Line, committed, failed};
use crate::commands::demo::screen::number;
use crate::failure::Failure;
use outbox::OrderService;
use service::{Behaviour, Service};

const TOPIC: &str = "raw.sales.orders";
const FUNNEL: &str = "serving.sales.order-funnel";

struct Fanout {
    cluster: Cluster,
    producer: Producer,
    orders: OrderService,
    services: [Service; 3],
    /// Records in the topic, including copies.
    published: u64,
    /// The relay crashes once, after this many records.
    relay_crash: Option<u64>,
}

#[derive(Deserialize)]
struct FunnelRow {
    event_type: String,
    orders: u64,
    amount: i64,
}

pub(crate) async fn run(global: &Global, options: &DemoOptions) -> Result<(), Failure> {
    if options.postgres.is_some() {
        return Err(Failure::usage(
            "this demo keeps its outbox in SQLite",
            "remove --postgres",
        ));
    }
    let dir = scratch(global, options)?;
    let template = Template::MICROSERVICE_FANOUT;
    let mut deployment = Deployment::start(template, &Vars::new(), &dir, options).await?;
    let cluster = &deployment.cluster;
    let events = options.rate.saturating_mul(options.seconds);
    let services = [
        ("billing", Behaviour::Steady),
        ("shipping", Behaviour::crashing(events / 2, options.seconds)),
        (
            "email",
            Behaviour::slower_than(options.rate, options.seconds),
        ),
    ];
    let mut fanout = Fanout {
        cluster: cluster.clone(),
        producer: Producer::new(cluster, ProducerOptions::default()),
        orders: OrderService::open(&dir.path.join("orders.db"), options.seed).map_err(failed)?,
        services: services.map(|(group, behaviour)| Service::start(cluster, group, behaviour)),
        published: 0,
        relay_crash: Some(events / 4),
    };
    deployment.play(&mut fanout, options).await
}

impl Fanout {
    /// Sends the rows of the outbox. Returns the id of the last one once the node has acknowledged all.
    async fn publish(&mut self) -> Result<Option<i64>, Failure> {
        let rows = self.orders.outbox().map_err(failed)?;
        let (topic, mut deliveries) = (Str::from(TOPIC), Deliveries::default());
        for row in &rows {
            let key = row.order_id.to_string();
            let record = NewRecord::new(&topic, Some(key.as_bytes()), Some(row.payload.as_bytes()));
            deliveries.push(
                self.producer
                    .send(record)
                    .await
                    .map_err(ClientError::from)?,
            );
            self.published += 1;
        }
        deliveries.settle().await.map_err(ClientError::from)?;
        Ok(rows.last().map(|row| row.id))
    }

    /// The latest orders and amount of each event type in the view.
    async fn funnel(&self) -> Result<BTreeMap<String, (u64, i64)>, Failure> {
        let mut latest = BTreeMap::new();
        for record in committed(&self.cluster, FUNNEL).await? {
            let row: FunnelRow =
                serde_json::from_slice(&record.value.unwrap_or_default()).map_err(failed)?;
            latest.insert(row.event_type, (row.orders, row.amount));
        }
        Ok(latest)
    }
}

impl Scenario for Fanout {
    async fn advance(&mut self, events: u64) -> Result<(), Failure> {
        self.orders.work_until(events).map_err(failed)?;
        while let Some(last) = self.publish().await? {
            match self.relay_crash.take_if(|after| self.published >= *after) {
                Some(_) => announce(
                    "the relay stops before it deletes a batch from the outbox, so it sends the batch again",
                ),
                None => self.orders.delete_through(last).map_err(failed)?,
            }
        }
        Ok(())
    }

    fn status(&self) -> String {
        let services = self
            .services
            .iter()
            .map(|service| service.status(self.published));
        let services: Vec<String> = services.collect();
        format!(
            "outbox {} → {}",
            number(self.orders.events.count),
            services.join(" · ")
        )
    }

    fn is_drained(&self) -> bool {
        self.services
            .iter()
            .all(|service| service.lag(self.published) == 0)
    }

    async fn compare(&self) -> Result<Vec<Line>, Failure> {
        let handled = |service: &Service| {
            let name = format!("{}: each event once, in order", service.group);
            Line::new(&name, self.orders.events, service.handled())
        };
        let mut lines: Vec<Line> = self.services.iter().map(handled).collect();
        let [sent, found] = [&self.orders.funnel, &self.funnel().await?]
            .map(|funnel| Checksum::of(funnel.iter().map(|row| format!("{row:?}"))));
        lines.push(Line::new("totals in the view order_funnel", sent, found));
        Ok(lines)
    }
}
