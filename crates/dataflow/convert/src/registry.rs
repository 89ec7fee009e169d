//! What the Avro, JSON Schema and Protobuf converters share: the wire header, subjects, and caches of ids.
//!
//! Invariant: `encode` and `decode` never wait. After a cache miss they return `Unresolved`, and
//! `resolve` makes the request. An outage or a wrong password never counts as a bad record.

mod expansion;
mod options;
#[cfg(test)]
pub mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use mainstem_plugin::{
    BadRecord, Config, ConvertError, Converter, Datum, Error, InvalidOption, Kind, Part, Pending,
    Schema, Value,
};
use mainstem_schema::SchemaType;
use mainstem_schema::client::{ClientError, RegistryClient};
use mainstem_schema::wire::{self, SchemaId};

use crate::SchemaCache;
use crate::limits::{CACHE_ENTRIES_MAX, READERS_MAX, REFUSAL_LIFETIME};
pub use expansion::Expansion;
use options::SubjectStrategy;
pub use options::{SHARED_OPTIONS, with_shared_options};

/// Maps between Connect's data and one schema language. It does no I/O.
pub trait Format: 'static {
    const TYPE: SchemaType;
    /// What the format prepares once for each Connect schema.
    type Writer;
    /// What the format prepares once for each schema id.
    type Reader;

    fn writer(&self, schema: &Arc<Schema>) -> Result<Derived<Self::Writer>, BadRecord>;

    /// Appends the payload of a value that isn't null.
    fn write(
        &self,
        writer: &Self::Writer,
        value: &Value,
        out: &mut Vec<u8>,
    ) -> Result<(), BadRecord>;

    /// The schema has the type [`Self::TYPE`].
    fn reader(&self, schema: Arc<mainstem_schema::Schema>) -> Result<Self::Reader, BadRecord>;

    fn read(&self, reader: &mut Self::Reader, payload: &[u8]) -> Result<Datum, BadRecord>;
}

/// A Connect schema in the language of a format.
pub struct Derived<W> {
    pub text: String,
    /// The full name of the record, for the subject name strategies that use it.
    pub record_name: Option<String>,
    pub writer: W,
}

pub struct RegistryConverter<F: Format> {
    format: F,
    client: RegistryClient,
    strategy: SubjectStrategy,
    registers: bool,
    /// The name of the header that can have the schema id.
    id_header: &'static str,
    /// Schemas for primitive values that have none.
    primitives: [Arc<Schema>; 5],
    writers: SchemaCache<Writing<F::Writer>>,
    readers: BTreeMap<SchemaId, Result<F::Reader, BadRecord>>,
    exchange: Exchange,
}

struct Writing<W> {
    derived: Derived<W>,
    ids_by_topic: BTreeMap<String, i32>,
}

#[derive(PartialEq)]
enum Request {
    Schema(SchemaId),
    Id { subject: String, text: String },
}

/// The latest request to the registry.
#[derive(Default)]
enum Exchange {
    #[default]
    Idle,
    Wanted(Request),
    Found(Request, i32),
    Refused(Request, BadRecord, Instant),
}

impl Exchange {
    /// The error for a cache miss. Unless the registry has just refused the request, `resolve` will send it.
    fn miss(&mut self, request: Request) -> ConvertError {
        if let Self::Refused(refused, cause, at) = self
            && *refused == request
            && at.elapsed() < REFUSAL_LIFETIME
        {
            return cause.clone().into();
        }
        *self = Self::Wanted(request);
        ConvertError::Unresolved
    }
}

impl<F: Format> RegistryConverter<F> {
    /// The table of `config` comes from [`with_shared_options`].
    pub fn boxed(
        format: F,
        config: &Config,
        part: Part,
    ) -> Result<Box<dyn Converter>, InvalidOption> {
        let primitives = [
            Kind::Boolean,
            Kind::Int64,
            Kind::Float64,
            Kind::String,
            Kind::Bytes,
        ];
        Ok(Box::new(Self {
            format,
            client: options::client(config)?,
            strategy: SubjectStrategy::new(config, part),
            registers: config.boolean("auto.register.schemas"),
            id_header: match part {
                Part::Key => wire::KEY_ID_HEADER,
                Part::Value => wire::VALUE_ID_HEADER,
            },
            primitives: primitives.map(|kind| Arc::new(Schema::new(kind))),
            writers: SchemaCache::default(),
            readers: BTreeMap::new(),
            exchange: Exchange::Idle,
        }))
    }

    /// Returns the id, if the request asks for one.
    async fn send(&mut self, request: &Request) -> Result<Option<i32>, ClientError> {
        match request {
            Request::Id { subject, text } if self.registers => self
                .client
                .register(subject, F::TYPE, text, &[])
                .await
                .map(Some),
            Request::Id { subject, text } => Ok(Some(
                self.client.lookup(subject, F::TYPE, text, &[]).await?.id,
            )),
            &Request::Schema(id) => {
                let schema = self.client.schema(id).await?;
                let reader = match schema.schema_type() {
                    found if found == F::TYPE => self.format.reader(schema),
                    found => Err(BadRecord::new(format!(
                        "schema {id} is {found}, not {}. Use the converter for {found}",
                        F::TYPE
                    ))),
                };
                if self.readers.len() >= READERS_MAX {
                    self.readers.clear();
                }
                self.readers.insert(id, reader);
                Ok(None)
            }
        }
    }
}

impl<F: Format> Converter for RegistryConverter<F> {
    fn decode(&mut self, topic: &str, bytes: Option<&[u8]>) -> Result<Datum, ConvertError> {
        self.decode_with_headers(topic, bytes, &|_| None)
    }

    fn decode_with_headers<'a>(
        &mut self,
        _: &str,
        bytes: Option<&[u8]>,
        header: &dyn Fn(&str) -> Option<&'a [u8]>,
    ) -> Result<Datum, ConvertError> {
        let Some(bytes) = bytes else {
            return Ok(Datum::default());
        };
        let (id, payload) = wire::locate(header(self.id_header), bytes).map_err(BadRecord::new)?;
        match self.readers.get_mut(&id) {
            Some(Ok(reader)) => Ok(self.format.read(reader, &payload)?),
            Some(Err(cause)) => Err(cause.clone().into()),
            None => Err(self.exchange.miss(Request::Schema(id))),
        }
    }

    fn encode(
        &mut self,
        topic: &str,
        datum: &Datum,
        out: &mut Vec<u8>,
    ) -> Result<bool, ConvertError> {
        let [boolean, int, float, string, bytes] = &self.primitives;
        let schema = match (&datum.schema, &datum.value) {
            (_, Value::Null) => return Ok(false),
            (Some(schema), _) => schema,
            (None, Value::Boolean(_)) => boolean,
            (None, Value::Int(_)) => int,
            (None, Value::Float(_)) => float,
            (None, Value::String(_)) => string,
            (None, Value::Bytes(_)) => bytes,
            (None, _) => {
                return Err(BadRecord::new(
                    "the data has no schema to register. Use JsonConverter",
                )
                .into());
            }
        };
        let Writing {
            derived,
            ids_by_topic,
        } = self.writers.get_mut_or_try(schema, || {
            let derived = self.format.writer(schema);
            derived.map(|derived| Writing {
                derived,
                ids_by_topic: BTreeMap::new(),
            })
        })?;
        let id = if let Some(&id) = ids_by_topic.get(topic) {
            id
        } else {
            let subject = self
                .strategy
                .subject(topic, derived.record_name.as_deref())?;
            let request = Request::Id {
                subject,
                text: derived.text.clone(),
            };
            let id = match &self.exchange {
                Exchange::Found(sent, id) if *sent == request => *id,
                _ => return Err(self.exchange.miss(request)),
            };
            if ids_by_topic.len() >= CACHE_ENTRIES_MAX {
                ids_by_topic.clear();
            }
            ids_by_topic.insert(topic.to_owned(), id);
            id
        };
        wire::write_header(id, out);
        self.format.write(&derived.writer, &datum.value, out)?;
        Ok(true)
    }

    fn resolve(&mut self) -> Pending<'_, ()> {
        Box::pin(async move {
            let request = match std::mem::take(&mut self.exchange) {
                Exchange::Wanted(request) => request,
                finished => {
                    self.exchange = finished;
                    return Ok(());
                }
            };
            self.exchange = match self.send(&request).await {
                Ok(Some(id)) => Exchange::Found(request, id),
                Ok(None) => Exchange::Idle,
                Err(error) => {
                    let cause = refusal(&request, error)?;
                    Exchange::Refused(request, cause, Instant::now())
                }
            };
            Ok(())
        })
    }
}

/// Like [`refusal`], for a request for a schema.
pub fn unknown_schema(id: SchemaId, error: ClientError) -> Result<BadRecord, Error> {
    refusal(&Request::Schema(id), error)
}

/// Separates errors of one record's schema from errors that would hit every record.
fn refusal(request: &Request, error: ClientError) -> Result<BadRecord, Error> {
    match error {
        ClientError::Refused {
            status: 409 | 413 | 422,
            ..
        }
        | ClientError::Schema { .. }
        | ClientError::TooManyImports => {}
        _ if error.is_not_found() => {}
        _ if error.is_retriable() => return Err(Error::retry(error)),
        ClientError::Refused {
            status: 401 | 403, ..
        } => return Err(InvalidOption::new("basic.auth.user.info", error.to_string()).into()),
        _ => return Err(InvalidOption::new("schema.registry.url", error.to_string()).into()),
    }
    Ok(BadRecord::new(match request {
        Request::Schema(id) => format!("cannot fetch schema {id}: {error}"),
        Request::Id { subject, .. } if error.is_not_found() => format!(
            "the subject {subject} doesn't have the record's schema. Register it, or set auto.register.schemas=true"
        ),
        Request::Id { subject, .. } => {
            format!("cannot register the record's schema under {subject}: {error}")
        }
    }))
}
