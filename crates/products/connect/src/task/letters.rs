//! What happens to a bad record: the task fails, or the record becomes a dead letter with Kafka Connect's headers.

use mainstem_client::Record;
use mainstem_plugin::BadRecord;
use mainstem_protocol::dead_letter::queue::NOT_COPIED;
use mainstem_protocol::dead_letter::{
    CLASS, EXCEPTION, JOB, KIND, MESSAGE, OFFSET, PARTITION, STAGE, TASK, TOPIC,
};

use super::outbox::{Encoded, Outbox};
use super::{Task, TaskError, lock};

/// Why a record is bad, and where that was found.
pub(super) struct Rejection {
    pub(super) stage: &'static str,
    pub(super) class: &'static str,
    pub(super) cause: BadRecord,
}

impl Rejection {
    /// The error of a task that tolerates none. `place` is the partition and the offset, if the record was read from the log.
    pub(super) fn fatal(&self, topic: &str, place: Option<(i32, i64)>) -> TaskError {
        TaskError::Intolerable {
            record: describe(topic, place),
            cause: self.explain(),
        }
    }

    pub(super) fn explain(&self) -> String {
        let class = self.class.rsplit('.').next().unwrap_or_default();
        format!("{} ({}, {class})", self.cause, self.stage)
    }

    /// Counts a bad record, logs it, and adds its dead letter to the outbox, as far as the options ask for that.
    ///
    /// The record of a source has a negative offset.
    pub(super) fn tolerate(&self, task: &Task, record: &Record, outbox: &mut Outbox) {
        let options = &task.plan.errors;
        let place = (record.offset >= 0).then_some((record.partition, record.offset));
        lock(&task.notes).bad_records += 1;
        if options.boolean("errors.log.enable") {
            let value = record
                .value
                .as_deref()
                .filter(|_| options.boolean("errors.log.include.messages"));
            let value = value.map(|value| task.describe(&String::from_utf8_lossy(value)));
            tracing::warn!(task = %task.id, value, "{} can't be processed: {}", describe(&record.topic, place), task.describe(&self.explain()));
        }
        let Some(topic) = task.plan.dead_letters() else {
            return;
        };
        let mut headers = Vec::new();
        for (name, value) in &record.headers {
            headers.push((
                outbox.store(name),
                value.as_ref().map(|value| outbox.store(value)),
            ));
        }
        if options.boolean("errors.deadletterqueue.context.headers.enable") {
            for (name, value) in self.context(task, &record.topic, place) {
                headers.push((
                    outbox.store(name.as_bytes()),
                    Some(outbox.store(value.as_bytes())),
                ));
            }
        }
        let letter = Encoded {
            partition: None,
            timestamp: (record.timestamp >= 0).then_some(record.timestamp),
            key: record.key.as_ref().map(|key| outbox.store(key)),
            value: record.value.as_ref().map(|value| outbox.store(value)),
            headers,
        };
        outbox.push(&topic, letter);
    }

    fn context(
        &self,
        task: &Task,
        topic: &str,
        place: Option<(i32, i64)>,
    ) -> Vec<(&'static str, String)> {
        let mut context = vec![(TOPIC, topic.to_owned())];
        if let Some((partition, offset)) = place {
            context.extend([
                (PARTITION, partition.to_string()),
                (OFFSET, offset.to_string()),
            ]);
        }
        context.extend([
            (JOB, task.id.connector.clone()),
            (TASK, task.id.index.to_string()),
            (STAGE, self.stage.to_owned()),
            (CLASS, self.class.to_owned()),
            (
                EXCEPTION,
                "org.apache.kafka.connect.errors.DataException".to_owned(),
            ),
            (KIND, self.cause.kind.name().to_owned()),
            (MESSAGE, task.describe(&self.cause)),
        ]);
        context
    }
}

/// Replaces a letter that its topic refuses with one that has only the origin and the causes. Returns false if it is cut already, and so left out.
pub(super) fn cut(task: &Task, letter: &Record, cause: &str, outbox: &mut Outbox) -> bool {
    let cause = task.describe(&cause);
    if letter
        .headers
        .last()
        .is_some_and(|(name, _)| name == NOT_COPIED)
    {
        tracing::warn!(task = %task.id, "a dead letter is left out, because topic {} refuses it even without its record: {cause}", letter.topic);
        return false;
    }
    let last = |wanted: &str| {
        let mut headers = letter.headers.iter();
        headers.rfind(|(name, _)| name == wanted)?.1.as_deref()
    };
    // A redrive skips a letter without that header. It would put this one back as a tombstone.
    let partition = last(PARTITION).map(String::from_utf8_lossy);
    let place = partition.map(|index| format!("; the record is in partition {index}"));
    let note = format!(
        "the topic refuses the whole letter: {cause}{}",
        place.unwrap_or_default()
    );
    let kept = [TOPIC, OFFSET, JOB, TASK, STAGE, CLASS, KIND, MESSAGE].into_iter();
    let headers = kept
        .filter_map(|name| Some((name, last(name)?)))
        .chain([(NOT_COPIED, note.as_bytes())])
        .map(|(name, value)| (outbox.store(name.as_bytes()), Some(outbox.store(value))))
        .collect();
    let short = Encoded {
        partition: None,
        timestamp: None,
        key: None,
        value: None,
        headers,
    };
    outbox.push(&letter.topic, short);
    true
}

fn describe(topic: &str, place: Option<(i32, i64)>) -> String {
    match place {
        Some((partition, offset)) => {
            format!("the record at offset {offset} of {topic}-{partition}")
        }
        None => format!("a record for topic {topic}"),
    }
}
