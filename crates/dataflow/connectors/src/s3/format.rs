//! The formats of files. A record is encoded before it is added to a file, so a bad one changes no file.

mod avro;
mod inferred;
mod lines;
mod parquet;

use std::sync::Arc;

use mainstem_convert::SchemaCache;
use mainstem_convert::avro::AvroEncoder;
use mainstem_convert::json::{self, DecimalFormat};
use mainstem_plugin::{BadRecord, Config, Datum, InvalidOption, Schema, Value};

use super::error::S3Error;
use super::spool::Spool;
use crate::columns;

pub const PARQUET: &str = "io.confluent.connect.s3.format.parquet.ParquetFormat";
pub const JSON: &str = "io.confluent.connect.s3.format.json.JsonFormat";
pub const AVRO: &str = "io.confluent.connect.s3.format.avro.AvroFormat";
pub const BYTES: &str = "io.confluent.connect.s3.format.bytearray.ByteArrayFormat";

/// The content of a file that isn't uploaded yet. All its values have the same schema.
pub trait Content {
    /// `encoded` is the output of [`Encoder::encode`] for the value.
    fn push(&mut self, offset: i64, value: Datum, encoded: &[u8]);

    /// Drops and returns the new records that only a batch reveals as bad. Call it before the methods below.
    fn settle(&mut self) -> Vec<(i64, BadRecord)> {
        Vec::new()
    }

    /// How many bytes a spill would free.
    fn memory(&self) -> usize;

    /// Moves all records into the spool.
    fn flush(&mut self) -> Result<&mut Spool, S3Error>;

    fn finish(self: Box<Self>) -> Result<Vec<u8>, S3Error>;
}

enum Format {
    Json {
        decimals: DecimalFormat,
        is_gzip: bool,
    },
    Bytes {
        separator: String,
        is_gzip: bool,
    },
    Avro {
        codec: String,
        encoders: SchemaCache<AvroEncoder>,
    },
    Parquet(::parquet::basic::Compression),
}

pub struct Encoder {
    format: Format,
    pub extension: String,
}

impl Encoder {
    pub fn new(config: &Config) -> Result<Self, InvalidOption> {
        let is_gzip = config.text("s3.compression.type") == "gzip";
        let (format, extension) = match config.text("format.class") {
            JSON => {
                let decimals = match config.text("json.decimal.format") {
                    "NUMERIC" => DecimalFormat::Numeric,
                    _ => DecimalFormat::Base64,
                };
                (Format::Json { decimals, is_gzip }, ".json")
            }
            BYTES => {
                let option = "format.bytearray.separator";
                let separator = serde_json::from_str(&format!("\"{}\"", config.text(option)));
                let separator = separator.map_err(|_| {
                    InvalidOption::new(option, "expected text with JSON's escapes, such as \\n")
                })?;
                (
                    Format::Bytes { separator, is_gzip },
                    config.text("format.bytearray.extension"),
                )
            }
            _ if is_gzip => {
                return Err(InvalidOption::new(
                    "s3.compression.type",
                    "use avro.codec or parquet.codec for this format",
                ));
            }
            AVRO => (
                Format::Avro {
                    codec: config.text("avro.codec").to_owned(),
                    encoders: SchemaCache::default(),
                },
                ".avro",
            ),
            _ => {
                let (codec, extension) = parquet::codec(config.text("parquet.codec"));
                (Format::Parquet(codec), extension)
            }
        };
        let extension = [extension, if is_gzip { ".gz" } else { "" }].concat();
        Ok(Self { format, extension })
    }

    /// Replaces `out` and returns the size of the value, which is the same in every replay. Parquet with a schema leaves `out` empty.
    pub fn encode(&mut self, datum: &Datum, out: &mut Vec<u8>) -> Result<usize, BadRecord> {
        out.clear();
        match &mut self.format {
            Format::Json { decimals, .. } => {
                json::write_plain(datum.schema.as_deref(), &datum.value, *decimals, out)?;
                out.push(b'\n');
            }
            Format::Bytes { separator, .. } => {
                match &datum.value {
                    Value::Bytes(bytes) => out.extend(bytes),
                    Value::String(text) => out.extend(text.as_bytes()),
                    _ => {
                        return Err(BadRecord::new(
                            "ByteArrayFormat needs bytes; set value.converter to ByteArrayConverter",
                        ));
                    }
                }
                out.extend(separator.as_bytes());
            }
            Format::Avro { encoders, .. } => {
                avro_encoder(encoders, datum)?.encode(&datum.value, out)?;
            }
            Format::Parquet(_) if datum.schema.is_none() => {
                columns::check_row(datum)?;
                json::write_plain(None, &datum.value, DecimalFormat::Numeric, out)?;
                out.push(b'\n');
            }
            Format::Parquet(_) => {
                if schema_of(datum)?.fields().is_empty() {
                    return Err(BadRecord::new(
                        "Parquet needs a struct; wrap the value with the transform HoistField",
                    ));
                }
                columns::check_row(datum)?;
                return Ok(parquet::size(&datum.value));
            }
        }
        Ok(out.len())
    }

    /// An empty file for values with the schema of this one.
    pub fn open(&mut self, datum: &Datum) -> Result<Box<dyn Content>, BadRecord> {
        Ok(match &mut self.format {
            Format::Json { is_gzip, .. } | Format::Bytes { is_gzip, .. } => {
                Box::new(lines::Lines::new(*is_gzip))
            }
            Format::Avro { codec, encoders } => Box::new(avro::Container::new(
                avro_encoder(encoders, datum)?.schema_text(),
                codec,
            )),
            Format::Parquet(codec) if datum.schema.is_none() => {
                Box::new(inferred::Table::new(datum, *codec)?)
            }
            Format::Parquet(codec) => {
                Box::new(parquet::Table::new(datum, *codec).map_err(BadRecord::new)?)
            }
        })
    }
}

fn schema_of(datum: &Datum) -> Result<&Arc<Schema>, BadRecord> {
    datum.schema.as_ref().ok_or_else(|| {
        BadRecord::new(
            "Avro needs a schema; use a value.converter with schemas, or another format.class",
        )
    })
}

fn avro_encoder<'a>(
    encoders: &'a mut SchemaCache<AvroEncoder>,
    datum: &Datum,
) -> Result<&'a AvroEncoder, BadRecord> {
    let schema = schema_of(datum)?;
    encoders.get_or_try(schema, || AvroEncoder::new(schema))
}
