//! The converters and transforms of a task.

use std::ops::Range;
use std::sync::Arc;

use mainstem_plugin::{
    BadRecord, Caller, ConvertError, Converter, Datum, Error, Header, InvalidOption, Part,
    Predicate, Record, Transform,
};

use super::letters::Rejection;
use super::outbox::{Encoded, Outbox};
use crate::plan::{Chosen, Plan, ROUTER, Step};

/// Why a record didn't pass.
pub(super) enum Failure {
    Rejected(Rejection),
    /// It isn't the record's fault, as when the registry is down.
    Interrupted(Error),
}

impl From<Rejection> for Failure {
    fn from(rejection: Rejection) -> Self {
        Self::Rejected(rejection)
    }
}

/// A plugin, and the names that a dead letter gives it.
struct Stage<T: ?Sized> {
    plugin: Box<T>,
    name: &'static str,
    class: &'static str,
}

impl<T: ?Sized> Stage<T> {
    fn new(name: &'static str, chosen: &Chosen<T>) -> Result<Self, InvalidOption> {
        Ok(Self {
            plugin: chosen.build()?,
            name,
            class: chosen.plugin.class,
        })
    }

    fn rejects(&self, cause: BadRecord) -> Rejection {
        Rejection {
            stage: self.name,
            class: self.class,
            cause,
        }
    }
}

impl Stage<dyn Converter> {
    async fn convert<T>(
        &mut self,
        mut call: impl FnMut(&mut dyn Converter) -> Result<T, ConvertError>,
    ) -> Result<T, Failure> {
        loop {
            match call(self.plugin.as_mut()) {
                Ok(converted) => return Ok(converted),
                Err(ConvertError::Bad(cause)) => return Err(self.rejects(cause).into()),
                Err(ConvertError::Unresolved) => {
                    self.plugin.resolve().await.map_err(Failure::Interrupted)?;
                }
            }
        }
    }

    async fn decode(&mut self, topic: &str, bytes: Option<&[u8]>) -> Result<Datum, Failure> {
        self.convert(|converter| converter.decode(topic, bytes))
            .await
    }

    /// Decodes the key or the value of `record`.
    async fn decode_part(
        &mut self,
        topic: &str,
        bytes: Option<&[u8]>,
        record: &mainstem_client::Record,
    ) -> Result<Datum, Failure> {
        let header = |wanted: &str| {
            let mut headers = record.headers.iter();
            headers.rfind(|(name, _)| name == wanted)?.1.as_deref()
        };
        self.convert(|converter| converter.decode_with_headers(topic, bytes, &header))
            .await
    }

    async fn encode(
        &mut self,
        topic: &str,
        datum: &Datum,
        out: &mut Vec<u8>,
    ) -> Result<Option<Range<usize>>, Failure> {
        let start = out.len();
        let is_some = self
            .convert(|converter| {
                converter
                    .encode(topic, datum, out)
                    .inspect_err(|_| out.truncate(start))
            })
            .await?;
        Ok(is_some.then_some(start..out.len()))
    }
}

/// `None` if a transform has dropped the record.
pub(super) type Transformed = Result<Option<Record>, Rejection>;

/// A transform, and when it applies.
pub(super) struct Conditional {
    transform: Stage<dyn Transform>,
    predicate: Option<Box<dyn Predicate>>,
    is_negated: bool,
}

impl Conditional {
    pub(super) fn applies_to(&self, record: &Record) -> bool {
        let predicate = self.predicate.as_ref();
        predicate.is_none_or(|predicate| predicate.test(record) != self.is_negated)
    }

    pub(super) fn caller(&mut self) -> Option<&mut dyn Caller> {
        self.transform.plugin.caller()
    }

    pub(super) fn rejects(&self, cause: BadRecord) -> Rejection {
        self.transform.rejects(cause)
    }

    pub(super) fn apply(&mut self, record: Record) -> Transformed {
        if !self.applies_to(&record) {
            return Ok(Some(record));
        }
        self.transform
            .plugin
            .apply(record)
            .map_err(|cause| self.rejects(cause))
    }
}

/// The converters and transforms of a task.
pub(super) struct Stages {
    key: Stage<dyn Converter>,
    value: Stage<dyn Converter>,
    header: Stage<dyn Converter>,
    pub(super) transforms: Vec<Conditional>,
}

impl Stages {
    pub(super) fn new(plan: &Plan) -> Result<Self, Error> {
        let conditional = |step: &Step| {
            let predicate = step.predicate.as_ref().map(Chosen::build).transpose()?;
            Ok(Conditional {
                transform: Stage::new("TRANSFORMATION", &step.transform)?,
                predicate,
                is_negated: step.is_negated,
            })
        };
        Ok(Self {
            key: Stage::new("KEY_CONVERTER", &plan.key)?,
            value: Stage::new("VALUE_CONVERTER", &plan.value)?,
            header: Stage::new("HEADER_CONVERTER", &plan.header)?,
            transforms: plan
                .transforms
                .iter()
                .map(conditional)
                .collect::<Result<_, InvalidOption>>()?,
        })
    }

    /// Decodes only the key or the value, to see whether its converter fits.
    pub(super) async fn decode(
        &mut self,
        part: Part,
        stored: &mainstem_client::Record,
    ) -> Result<Datum, Failure> {
        let (stage, bytes) = match part {
            Part::Key => (&mut self.key, &stored.key),
            Part::Value => (&mut self.value, &stored.value),
        };
        stage
            .decode_part(&stored.topic, bytes.as_deref(), stored)
            .await
    }

    /// Applies all transforms. One that calls a service only checks the record: see [`super::calling`].
    pub(super) fn transform(&mut self, mut record: Record) -> Transformed {
        for transform in &mut self.transforms {
            match transform.apply(record)? {
                Some(changed) => record = changed,
                None => return Ok(None),
            }
        }
        Ok(Some(record))
    }

    pub(super) fn caller(&mut self, transform: usize) -> Option<&mut dyn Caller> {
        self.transforms[transform].caller()
    }

    /// The topic that the routers of a source choose for a topic.
    pub(super) fn route(&mut self, mut topic: Arc<str>) -> Arc<str> {
        for Conditional { transform, .. } in &mut self.transforms {
            let record = Record {
                topic: topic.clone(),
                ..Record::default()
            };
            if transform.class == ROUTER
                && let Ok(Some(routed)) = transform.plugin.apply(record)
            {
                topic = routed.topic;
            }
        }
        topic
    }

    /// The key and the value of a record that is transformed already.
    pub(super) async fn encode(
        &mut self,
        record: &Record,
    ) -> Result<[Option<Vec<u8>>; 2], Failure> {
        let (mut key, mut value) = (Vec::new(), Vec::new());
        Ok([
            self.key
                .encode(&record.topic, &record.key, &mut key)
                .await?
                .map(|_| key),
            self.value
                .encode(&record.topic, &record.value, &mut value)
                .await?
                .map(|_| value),
        ])
    }

    /// Prepares a record for a sink. `None` if a transform drops it.
    pub(super) async fn read(
        &mut self,
        topic: &Arc<str>,
        stored: &mainstem_client::Record,
    ) -> Result<Option<Record>, Failure> {
        let record = self.decode_record(topic, stored).await?;
        Ok(self.transform(record)?)
    }

    /// The same without the transforms.
    pub(super) async fn decode_record(
        &mut self,
        topic: &Arc<str>,
        stored: &mainstem_client::Record,
    ) -> Result<Record, Failure> {
        let mut record = Record {
            topic: topic.clone(),
            partition: Some(stored.partition),
            offset: Some(stored.offset),
            timestamp: (stored.timestamp >= 0).then_some(stored.timestamp),
            key: self
                .key
                .decode_part(topic, stored.key.as_deref(), stored)
                .await?,
            value: self
                .value
                .decode_part(topic, stored.value.as_deref(), stored)
                .await?,
            ..Record::default()
        };
        for (name, value) in &stored.headers {
            let value = self.header.decode(topic, value.as_deref()).await?;
            record.headers.push(Header {
                name: String::from_utf8_lossy(name).into_owned(),
                value,
            });
        }
        Ok(record)
    }

    /// Adds a transformed record of a source to the outbox. False if a transform has dropped it.
    pub(super) async fn write(
        &mut self,
        record: Transformed,
        outbox: &mut Outbox,
    ) -> Result<bool, Failure> {
        let Some(record) = record? else {
            return Ok(false);
        };
        let (topic, out) = (&*record.topic, &mut outbox.bytes);
        let mut encoded = Encoded {
            partition: record.partition,
            timestamp: record.timestamp,
            key: self.key.encode(topic, &record.key, out).await?,
            value: self.value.encode(topic, &record.value, out).await?,
            headers: Vec::new(),
        };
        for header in &record.headers {
            let value = self
                .header
                .encode(topic, &header.value, &mut outbox.bytes)
                .await?;
            encoded
                .headers
                .push((outbox.store(header.name.as_bytes()), value));
        }
        outbox.push(topic, encoded);
        Ok(true)
    }
}
