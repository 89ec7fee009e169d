//! The options of the S3 sink.

use mainstem_plugin::OptionType::{self, Boolean, Choice, Int, List, Password};
use mainstem_plugin::{Config, Guarantee, InvalidOption, OptionDef};

use super::partitioner::{self, Partitioner};
use super::{access, format};
use crate::unsupported;

pub const OPTIONS: &[OptionDef] = &[
    OptionDef::required(
        "s3.bucket.name",
        OptionType::String,
        "The bucket. It must exist.",
    ),
    OptionDef::new(
        "s3.region",
        OptionType::String,
        "us-west-2",
        "The region of the bucket.",
    ),
    OptionDef::optional(
        "store.url",
        OptionType::String,
        "The URL of a store other than AWS.",
    ),
    OptionDef::new(
        "s3.path.style.access.enabled",
        Boolean,
        "true",
        "Put the bucket into the path of URLs instead of the host name.",
    ),
    OptionDef::optional(
        "aws.access.key.id",
        OptionType::String,
        "Without it, the worker's own credentials are used.",
    ),
    OptionDef::optional(
        "aws.secret.access.key",
        Password,
        "The secret of the access key.",
    ),
    access::WORKER_OPTION,
    OptionDef::optional(
        access::PROVIDER,
        OptionType::String,
        "The default provider of AWS's SDK, or Confluent's `AwsAssumeRoleCredentialsProvider`.",
    ),
    OptionDef::optional(access::ROLE, OptionType::String, "A role to assume."),
    OptionDef::optional(
        access::SESSION_NAME,
        OptionType::String,
        "The name of the role's sessions. The default is `mainstem`.",
    ),
    OptionDef::optional(
        access::EXTERNAL_ID,
        Password,
        "The id that the role's trust policy demands.",
    ),
    OptionDef::optional(
        "storage.class",
        Choice(&["io.confluent.connect.s3.storage.S3Storage"]),
        "Has no effect.",
    ),
    OptionDef::required(
        "format.class",
        Choice(&[format::PARQUET, format::JSON, format::AVRO, format::BYTES]),
        "The format of the files.",
    ),
    OptionDef::new(
        "parquet.codec",
        Choice(&["none", "snappy", "gzip", "zstd"]),
        "snappy",
        "The compression of Parquet.",
    ),
    OptionDef::new(
        "avro.codec",
        Choice(&["null", "deflate", "snappy"]),
        "null",
        "The compression of Avro.",
    ),
    OptionDef::new(
        "s3.compression.type",
        Choice(&["none", "gzip"]),
        "none",
        "The compression of JSON and bytes.",
    ),
    OptionDef::new(
        "json.decimal.format",
        Choice(&["BASE64", "NUMERIC"]),
        "BASE64",
        "How JSON files show decimals.",
    ),
    OptionDef::new(
        "format.bytearray.extension",
        OptionType::String,
        ".bin",
        "The extension of files of bytes.",
    ),
    OptionDef::new(
        "format.bytearray.separator",
        OptionType::String,
        "\\n",
        "What follows each value in a file of bytes. It may have JSON's escapes.",
    ),
    OptionDef::new(
        "behavior.on.null.values",
        Choice(&["fail", "ignore"]),
        "fail",
        "What a tombstone does.",
    ),
    OptionDef::new(
        "schema.compatibility",
        Choice(&["NONE"]),
        "NONE",
        "Every change of the schema starts new files.",
    ),
    OptionDef::required(
        "flush.size",
        Int(1, i32::MAX as i64),
        "Upload after this many records of a partition.",
    ),
    OptionDef::new(
        "rotate.interval.ms",
        Int(-1, i64::MAX),
        "-1",
        "Upload when a record is this much newer than the first buffered record. Less than 1 means never.",
    ),
    OptionDef::new(
        "rotate.schedule.interval.ms",
        Int(-1, i64::MAX),
        "-1",
        "Upload at this wall-clock interval, counted from midnight. Less than 1 means never.",
    ),
    OptionDef::new(
        "topics.dir",
        OptionType::String,
        "topics",
        "The directory of all files.",
    ),
    OptionDef::new(
        "file.delim",
        Choice(&["+", "-", "_", "."]),
        "+",
        "Separates topic, partition and offset in the name of a file.",
    ),
    OptionDef::new(
        "filename.offset.zero.pad.width",
        Int(0, 20),
        "10",
        "The minimum digits of the offset in a file name.",
    ),
    OptionDef::new(
        "partitioner.class",
        Choice(&[
            partitioner::DEFAULT,
            partitioner::FIELD,
            partitioner::TIME,
            partitioner::DAILY,
            partitioner::HOURLY,
        ]),
        partitioner::DEFAULT,
        "What decides the directory of a record.",
    ),
    OptionDef::optional(
        "partition.field.name",
        List,
        "The fields for `FieldPartitioner`.",
    ),
    OptionDef::optional(
        "path.format",
        OptionType::String,
        "The directory for `TimeBasedPartitioner`, such as `'day'=YYYY-MM-dd`.",
    ),
    OptionDef::new(
        "partition.duration.ms",
        Int(-1, i64::MAX),
        "-1",
        "`TimeBasedPartitioner` rounds times down to a multiple of this.",
    ),
    OptionDef::new(
        "timezone",
        OptionType::String,
        "UTC",
        "The time zone of directories and of the schedule.",
    ),
    OptionDef::optional(
        "locale",
        OptionType::String,
        "Has no effect: names of months and days are English.",
    ),
    OptionDef::optional(
        "timestamp.extractor",
        Choice(&["Wallclock", "Record", "RecordField"]),
        "The time of a record. The default is `Wallclock` for time-based partitioners, and otherwise `Record`.",
    ),
    OptionDef::new(
        "timestamp.field",
        OptionType::String,
        "timestamp",
        "The field for `RecordField`: a timestamp, milliseconds since 1970, or ISO 8601 text. Dots select nested fields.",
    ),
    OptionDef::new(
        "enable.conditional.writes",
        Boolean,
        "true",
        "Send `If-Match` and `If-None-Match`. Turn it off for stores that reject them.",
    ),
    OptionDef::new(
        "s3.part.retries",
        Int(0, i32::MAX as i64),
        "3",
        "Retries of an upload before the status shows the error and the task starts again.",
    ),
    OptionDef::new(
        "s3.retry.backoff.ms",
        Int(0, 86_400_000),
        "200",
        "The pause before the first retry. It doubles up to 10 seconds.",
    ),
    OptionDef::optional(
        "s3.part.size",
        Int(1, i64::MAX),
        "Has no effect: each file is one request.",
    ),
];

const UNSUPPORTED: &[(&str, &str)] = &[
    ("directory.delim", "/"),
    ("s3.acl.canned", ""),
    ("s3.object.tagging", "false"),
    ("s3.proxy.url", ""),
    ("s3.schema.partition.affix.type", "none"),
    ("s3.sse", ""),
    ("store.kafka.", "false"),
];

pub fn check(config: &Config) -> Result<(), InvalidOption> {
    access::read(config)?;
    Partitioner::new(config)?;
    format::Encoder::new(config)?;
    unsupported::refuse(config, UNSUPPORTED)
}

/// A replay gives the same files unless the clock has a say.
pub fn guarantee(config: &Config) -> Guarantee {
    let is_scheduled = config.number::<i64>("rotate.schedule.interval.ms") > 0;
    match Partitioner::new(config) {
        Ok(partitioner) if !is_scheduled && !partitioner.uses_clock() => Guarantee::ExactlyOnce,
        _ => Guarantee::AtLeastOnce,
    }
}
