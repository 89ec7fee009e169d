//! Names files and uploads them.
//!
//! Invariant: an upload never removes records from the bucket. Each object has its topic id and last offset as metadata. An object of an earlier
//! topic with the same name stays, and so does an object that reaches further than the upload.

use std::hash::{BuildHasher, RandomState};
use std::time::Duration;

use bytes::Bytes;
use mainstem_plugin::{Config, Error, Problem};
use mainstem_stdx::Backoff;
use rusty_s3::{Bucket, Credentials, UrlStyle};

use super::client::{Client, aws_endpoint};
use super::error::{OptionNames, S3Error};
use super::limits::{BACKOFF_MAX, HEAD_TIMEOUT};
use super::spans::File;
use crate::http::{self, Response};

const TOPIC_ID: &str = "x-amz-meta-topic-id";
const LAST_OFFSET: &str = "x-amz-meta-last-offset";
pub(super) const OPTION_NAMES: OptionNames = OptionNames {
    bucket: "s3.bucket.name",
    region: "s3.region",
    endpoint: "store.url",
    credentials: "aws.access.key.id and aws.secret.access.key, or the worker's AWS_* variables",
    conditional_writes: Some("enable.conditional.writes"),
};

pub struct Store {
    client: Client,
    extension: String,
    config: Config,
}

struct Object<'a> {
    key: String,
    /// The key to use if an earlier topic has taken the usual one.
    key_with_id: String,
    topic_id: &'a str,
    last_offset: i64,
    body: Bytes,
}

pub fn bucket(config: &Config) -> Result<Bucket, Problem> {
    let (name, region) = (config.text("s3.bucket.name"), config.text("s3.region"));
    let endpoint = match config.text("store.url") {
        "" => http::base_url("s3.region", &aws_endpoint(region))?,
        url => http::base_url("store.url", url)?,
    };
    let style = match config.boolean("s3.path.style.access.enabled") {
        true => UrlStyle::Path,
        false => UrlStyle::VirtualHost,
    };
    Bucket::new(endpoint, style, name.to_owned(), region.to_owned()).map_err(|cause| {
        Problem::new(
            "s3.bucket.name",
            format!("the bucket has no valid URL: {cause}"),
        )
    })
}

impl Store {
    /// Checks the bucket at once, because the first upload may be hours away.
    pub async fn open(config: Config, extension: String) -> Result<Self, Error> {
        let credentials = match config.text("aws.access.key.id") {
            "" => Credentials::from_env(),
            id => Some(Credentials::new(id, config.text("aws.secret.access.key"))),
        };
        let remedy = "set it, or start the worker with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY";
        let client = Client {
            credentials: credentials.ok_or_else(|| Problem::new("aws.access.key.id", remedy))?,
            http: http::client(HEAD_TIMEOUT)?,
            bucket: bucket(&config)?,
            option_names: &OPTION_NAMES,
        };
        client.check_bucket().await?;
        Ok(Self {
            client,
            extension,
            config,
        })
    }

    /// The URL of a directory, if it has objects.
    pub async fn find(&self, directory: &str) -> Result<Option<String>, S3Error> {
        let has_objects = self.client.has_objects(directory).await?;
        Ok(has_objects.then(|| format!("s3://{}/{directory}", self.client.bucket.name())))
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
                result => return result,
            }
        }
        self.place(&object).await
    }

    async fn place(&self, object: &Object<'_>) -> Result<(), S3Error> {
        let mut key = &object.key;
        let mut found = self.client.head(key).await?;
        if header(&found, TOPIC_ID).is_some_and(|id| id != object.topic_id) {
            key = &object.key_with_id;
            found = self.client.head(key).await?;
        }
        // With rotation by the clock, a frozen task can wake up with a shorter file than its successor has uploaded and committed.
        if header(&found, LAST_OFFSET).and_then(|text| text.parse().ok()) > Some(object.last_offset)
        {
            return Ok(());
        }
        let last_offset = object.last_offset.to_string();
        let mut headers = vec![(TOPIC_ID, object.topic_id), (LAST_OFFSET, &last_offset)];
        if self.config.boolean("enable.conditional.writes") {
            headers.push(
                header(&found, "etag").map_or(("if-none-match", "*"), |tag| ("if-match", tag)),
            );
        }
        self.client.put(key, &headers, object.body.clone()).await
    }
}

fn header<'a>(response: &'a Response, name: &str) -> Option<&'a str> {
    response.headers.get(name)?.to_str().ok()
}
