//! Names files and uploads them.
//!
//! Invariant: an upload never removes records from the bucket. Each object has its topic id, last offset and [`File::gaps`] as metadata. An
//! object of an earlier topic or of another program stays. So does one that reaches further than the upload, or may have records that have been
//! compacted since.

use std::borrow::Cow;
use std::cmp::Ordering;
use std::hash::{BuildHasher, RandomState};
use std::time::Duration;

use bytes::Bytes;
use mainstem_plugin::{Config, Error};
use mainstem_sinks::{Bucket, StoreError};
use mainstem_stdx::Backoff;
use object_store::{Attribute, Attributes, ObjectMeta, PutMode, PutOptions, UpdateVersion};

use super::access::{self, OPTION_NAMES};
use super::error::S3Error;
use super::limits::BACKOFF_MAX;
use super::spans::File;

const TOPIC_ID: Attribute = Attribute::Metadata(Cow::Borrowed("topic-id"));
const LAST_OFFSET: Attribute = Attribute::Metadata(Cow::Borrowed("last-offset"));
const GAPS: Attribute = Attribute::Metadata(Cow::Borrowed("gaps"));

pub struct Store {
    bucket: Bucket,
    extension: String,
    config: Config,
}

struct Object<'a> {
    /// The usual key, and those to use if an object that must stay has taken the one before.
    keys: [String; 3],
    topic_id: &'a str,
    last_offset: i64,
    gaps: i64,
    body: Bytes,
}

impl Store {
    /// Checks the bucket at once, because the first upload may be hours away.
    pub async fn open(config: Config, extension: String) -> Result<Self, Error> {
        let (url, properties) = access::read(&config)?;
        let bucket = Bucket::open(&url, &properties, &OPTION_NAMES).map_err(S3Error::from)?;
        bucket.has_objects("").await.map_err(S3Error::from)?;
        Ok(Self {
            bucket,
            extension,
            config,
        })
    }

    /// The URL of a directory, if it has objects.
    pub async fn find(&self, directory: &str) -> Result<Option<String>, S3Error> {
        let has_objects = self.bucket.has_objects(directory).await?;
        Ok(has_objects.then(|| self.bucket.url(directory)))
    }

    pub async fn upload(&self, directory: &str, file: File) -> Result<(), S3Error> {
        let Self {
            config, extension, ..
        } = self;
        let (delimiter, width) = (
            config.text("file.delim"),
            config.number::<usize>("filename.offset.zero.pad.width"),
        );
        // The name has the topic from before the transforms, so topics that are routed to one directory don't collide.
        let (partition, offset) = (&file.partition, file.base_offset);
        let stem = format!(
            "{directory}/{}{delimiter}{}{delimiter}{offset:0width$}",
            partition.topic, partition.index
        );
        let with_id = format!("{stem}{delimiter}{}", partition.topic_id);
        let with_end = format!("{with_id}{delimiter}{}", file.last_offset);
        let object = Object {
            keys: [stem, with_id, with_end].map(|name| name + extension),
            topic_id: &partition.topic_id,
            last_offset: file.last_offset,
            gaps: file.gaps,
            body: file.content.finish()?.into(),
        };
        let mut backoff = Backoff::new(
            Duration::from_millis(config.number("s3.retry.backoff.ms")),
            BACKOFF_MAX,
        );
        for _ in 0..config.number::<u32>("s3.part.retries") {
            match self.place(&object).await {
                Err(cause) if cause.is_transient() => {
                    tokio::time::sleep(backoff.next(RandomState::new().hash_one(()))).await;
                }
                result => return Ok(result?),
            }
        }
        Ok(self.place(&object).await?)
    }

    async fn place(&self, object: &Object<'_>) -> Result<(), StoreError> {
        let (mut key, mut found) = (&object.keys[0], None);
        for next in &object.keys {
            (key, found) = (next, self.bucket.head(next).await?);
            if found.is_none() {
                break;
            }
            if attribute(&found, TOPIC_ID) != Some(object.topic_id) {
                continue;
            }
            let number = |name| attribute(&found, name).and_then(|text| text.parse().ok());
            // An object of release 0.4 or earlier has no count of its gaps.
            let may_have_more = number(GAPS).unwrap_or(0) < object.gaps;
            match number(LAST_OFFSET).cmp(&Some(object.last_offset)) {
                // With rotation by the clock, a frozen task can wake up with a shorter file than its successor has uploaded and committed.
                Ordering::Greater => return Ok(()),
                Ordering::Equal if may_have_more => return Ok(()),
                Ordering::Less if may_have_more => {}
                _ => break,
            }
        }
        let mut options = PutOptions::from(Attributes::from_iter([
            (TOPIC_ID, object.topic_id.to_owned()),
            (LAST_OFFSET, object.last_offset.to_string()),
            (GAPS, object.gaps.to_string()),
        ]));
        if self.config.boolean("enable.conditional.writes") {
            options.mode = match found.and_then(|(found, _)| found.e_tag) {
                None => PutMode::Create,
                e_tag => PutMode::Update(UpdateVersion {
                    e_tag,
                    version: None,
                }),
            };
        }
        self.bucket.put(key, object.body.clone(), options).await
    }
}

fn attribute(found: &Option<(ObjectMeta, Attributes)>, name: Attribute) -> Option<&str> {
    found.as_ref()?.1.get(&name).map(AsRef::as_ref)
}
