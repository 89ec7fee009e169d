//! `/connectors/{name}/redrive` puts the dead letters of a sink back. Its progress is in the topic of offsets.

use axum::body::Bytes;
use mainstem_access::{Grant, Operation, Resource};
use mainstem_client::{Cluster, OffsetSpec};
use mainstem_jobs::redrive::{Mailbox, Marks, Owner, Progress, Redriven, redrive};
use mainstem_plugin::SourceOffset;
use mainstem_protocol::Str;
use mainstem_web::{Json, Path};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{Call, Reply, find, kind, plan};
use crate::error::RequestError;
use crate::plan::Plan;
use crate::redrives::Ticket;
use crate::topics::Follower;
use crate::topics::offsets::{Object, Offsets};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Bounds {
    until: Option<Marks>,
}

pub(super) async fn progress(call: Call, Path(name): Path<String>) -> Reply<Json<Value>> {
    let next = match open(&call, &name).await? {
        Some((_, stored, _)) => stored.read().await?,
        None => Marks::new(),
    };
    Ok(Json(json!({ "next": next })))
}

pub(super) async fn run(call: Call, Path(name): Path<String>, body: Bytes) -> Reply<Json<Value>> {
    let bounds: Bounds = serde_json::from_slice(if body.is_empty() { b"{}" } else { &body })
        .map_err(|_| RequestError::Body(r#"The body must be empty, or like {"until":{"0":9}}"#))?;
    let mut done = Redriven::default();
    if let Some((mut mailbox, stored, plan)) = open(&call, &name).await? {
        permit(&call, &plan, &mut mailbox)?;
        let ticket = charge_caller(&call, &stored, &mut mailbox).await?;
        call.audit("connector.redrive", &name);
        if let Some(until) = &bounds.until {
            mailbox.end_at(until);
        }
        let interrupted = RequestError::Interrupted(stored.topic.to_string());
        // The task goes on if the client disconnects.
        let task = tokio::spawn(async move {
            let _ticket = ticket;
            redrive(&mailbox, Owner::Connector(&name), &stored).await
        });
        done = task.await.unwrap_or(Err(interrupted))?;
    }
    Ok(Json(
        json!({ "records": done.records, "skipped": done.skipped }),
    ))
}

/// Connects as the caller, whose ACLs and quotas then apply. The node lends it the rights to store the progress.
async fn charge_caller(
    call: &Call,
    stored: &Stored,
    mailbox: &mut Mailbox,
) -> Reply<Option<Ticket>> {
    let Some(caller) = call.rights.caller() else {
        return Ok(None);
    };
    let ticket = call.service.redrives.admit(&caller.principal)?;
    let own = [
        Resource::topic(&stored.topic),
        Resource::transactional_id(&stored.name),
    ];
    let grants = own.map(|resource| Grant::new(Operation::All, resource));
    let options = call
        .service
        .options
        .cluster
        .working_for(&call.rights, grants.into());
    mailbox.charge_to(Cluster::connect(options).await?);
    Ok(Some(ticket))
}

/// Names a missing right before anything moves. A forged letter reaches no other topic than the sink's, and never the granted one.
fn permit(call: &Call, plan: &Plan, mailbox: &mut Mailbox) -> Reply<()> {
    let (rights, Some(letters)) = (&call.rights, plan.dead_letters()) else {
        return Ok(());
    };
    if rights.caller().is_none() {
        return Ok(());
    }
    rights.require(Operation::Read, Resource::topic(&letters))?;
    let is_origin = |topic: &str| {
        plan.reads(topic)
            && !call.service.names.contains(topic)
            && rights.allows(Operation::Describe, Resource::topic(topic))
    };
    let mut origins = mailbox.limit_origins(is_origin);
    Ok(origins.try_for_each(|topic| rights.require(Operation::Write, Resource::topic(topic)))?)
}

/// `None` before the first dead letter.
async fn open(call: &Call, connector: &str) -> Reply<Option<(Mailbox, Stored, Plan)>> {
    let (topics, definition) = find(call, connector).await?;
    let is_sink = kind(&call.service, &definition.properties) == "sink";
    let plan = plan(&call.service, &definition.properties)?;
    let letters = plan.dead_letters().filter(|_| is_sink);
    let letters = letters.ok_or_else(|| RequestError::NoLetters(connector.to_owned()))?;
    let Some(mailbox) = Mailbox::open(&topics.cluster, &letters).await? else {
        return Ok(None);
    };
    // Not the connector's own name: a reset of its offsets must not bring old letters back.
    let name = format!("{}-{connector}-redrive", topics.names.group);
    let topic = topics.names.offsets.clone();
    let stored = Stored {
        offsets: Follower::open(&topics.cluster, &topic, Offsets::new(&name)).await?,
        letters_id: mailbox.topic_id.clone(),
        name,
        topic,
    };
    Ok(Some((mailbox, stored, plan)))
}

struct Stored {
    name: String,
    topic: Str,
    letters_id: String,
    offsets: Follower<Offsets>,
}

impl Stored {
    fn key(&self, partition: i32) -> Object {
        Object::from_iter([
            ("topic_id".to_owned(), self.letters_id.as_str().into()),
            ("partition".to_owned(), partition.into()),
        ])
    }
}

impl Progress for Stored {
    type Error = RequestError;

    fn transactional_id(&self) -> &str {
        &self.name
    }

    fn topic(&self) -> &Str {
        &self.topic
    }

    async fn read(&self) -> Reply<Marks> {
        self.offsets.reach(OffsetSpec::Latest).await?;
        self.offsets.read(Offsets::check_readable)?;
        let mark = |stored: &SourceOffset| {
            let partition = stored
                .partition
                .get("partition")?
                .as_i64()?
                .try_into()
                .ok()?;
            (stored.partition == self.key(partition))
                .then_some((partition, stored.offset.get("next")?.as_i64()?))
        };
        Ok(self
            .offsets
            .read(Offsets::all)
            .iter()
            .filter_map(mark)
            .collect())
    }

    fn entry(&self, partition: i32, next: i64) -> (String, String) {
        let offset = Object::from_iter([("next".to_owned(), next.into())]);
        let entry = self
            .offsets
            .read(|stored| stored.entry(&self.key(partition), Some(offset)));
        (entry.key, entry.value.unwrap_or_default())
    }
}
