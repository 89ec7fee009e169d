//! Names files and uploads them.
//!
//! Invariant: an upload never removes records from the bucket. Each object has its topic id and last offset as metadata. An object of an earlier
//! topic or of another program stays, and so does an object that reaches further than the upload.

use std::borrow::Cow;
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

pub struct Store {
    bucket: Bucket,
    extension: String,
    config: Config,
}

struct Object<'a> {
    key: String,
    /// The key to use if an earlier topic or another program has taken the usual one.
    key_with_id: String,
    topic_id: &'a str,
    last_offset: i64,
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
        let object = Object {
            key: format!("{stem}{extension}"),
            key_with_id: format!("{stem}{delimiter}{}{extension}", partition.topic_id),
            topic_id: &partition.topic_id,
            last_offset: file.last_offset,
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
        let mut key = &object.key;
        let mut found = self.bucket.head(key).await?;
        if found.is_some() && attribute(&found, TOPIC_ID) != Some(object.topic_id) {
            key = &object.key_with_id;
            found = self.bucket.head(key).await?;
        }
        // With rotation by the clock, a frozen task can wake up with a shorter file than its successor has uploaded and committed.
        if attribute(&found, LAST_OFFSET).and_then(|text| text.parse().ok())
            > Some(object.last_offset)
        {
            return Ok(());
        }
        let mut options = PutOptions::from(Attributes::from_iter([
            (TOPIC_ID, object.topic_id.to_owned()),
            (LAST_OFFSET, object.last_offset.to_string()),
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
