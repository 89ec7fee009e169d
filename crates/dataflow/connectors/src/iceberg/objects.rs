//! The files of a table in S3. An append only reads and writes whole files.

use std::fmt;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::BoxStream;
use iceberg::io::{
    FileIO, FileIOBuilder, FileMetadata, FileRead, FileWrite, InputFile, OutputFile, Storage,
    StorageConfig, StorageFactory,
};
use iceberg::{Error, ErrorKind, Result};
use mainstem_plugin::Properties;
use rusty_s3::{Bucket, Credentials, UrlStyle};
use serde::{Deserialize, Serialize};

use crate::http;
use crate::s3::{Client, OptionNames, S3Error, aws_endpoint};

const OPTION_NAMES: OptionNames = OptionNames {
    bucket: "iceberg.catalog.warehouse",
    region: "iceberg.catalog.client.region",
    endpoint: "iceberg.catalog.s3.endpoint",
    credentials: "iceberg.catalog.s3.*, the keys from the catalogue or the worker's AWS_* variables",
    conditional_writes: None,
};

/// Iceberg's traits demand serialization, but nothing uses it.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Objects {
    #[serde(skip)]
    http: reqwest::Client,
    #[serde(skip)]
    properties: Arc<Properties>,
}

/// A file holds rows of one commit, so it fits in memory.
struct Upload {
    objects: Objects,
    location: String,
    content: Vec<u8>,
}

impl Objects {
    pub(super) fn file_io(http: reqwest::Client, properties: Properties) -> Result<FileIO> {
        if properties
            .get("s3.sse.type")
            .is_some_and(|kind| kind != "none")
        {
            return unsupported("s3.sse.type, which the catalogue asks for,");
        }
        let properties = Arc::new(properties);
        Ok(FileIOBuilder::new(Arc::new(Self { http, properties })).build())
    }

    fn option(&self, name: &str) -> Option<&str> {
        self.properties.get(name).map(String::as_str)
    }

    /// The client of the bucket, and the key.
    fn find<'a>(&self, location: &'a str) -> Result<(Client, &'a str)> {
        let Some((name, key)) = location
            .split_once("://")
            .filter(|(scheme, _)| is_s3(scheme))
            .and_then(|(_, path)| path.split_once('/'))
        else {
            return Err(invalid(format!(
                "{location} isn't in S3; give the REST catalogue a warehouse there"
            )));
        };
        let setting = |option, variables: [&str; 2]| {
            let variable = || variables.iter().find_map(|name| std::env::var(name).ok());
            self.option(option).map(str::to_owned).or_else(variable)
        };
        let region = setting("client.region", ["AWS_REGION", "AWS_DEFAULT_REGION"])
            .unwrap_or_else(|| "us-east-1".to_owned());
        let endpoint = setting("s3.endpoint", ["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"])
            .unwrap_or_else(|| aws_endpoint(&region));
        let endpoint = http::base_url(OPTION_NAMES.endpoint, &endpoint).map_err(invalid)?;
        let wants_path = self
            .option("s3.path-style-access")
            .is_some_and(|value| value.eq_ignore_ascii_case("true"));
        // An IP address has no subdomains, and certificates cover only one level of them.
        let style = match wants_path || endpoint.domain().is_none() || name.contains('.') {
            true => UrlStyle::Path,
            false => UrlStyle::VirtualHost,
        };
        let client = Client {
            http: self.http.clone(),
            bucket: Bucket::new(endpoint, style, name.to_owned(), region).map_err(invalid)?,
            credentials: self.credentials()?,
            option_names: &OPTION_NAMES,
        };
        Ok((client, key))
    }

    fn credentials(&self) -> Result<Credentials> {
        const MISSING: &str = "there are no keys for S3; set iceberg.catalog.s3.access-key-id and .secret-access-key, or AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY";
        match [
            "s3.access-key-id",
            "s3.secret-access-key",
            "s3.session-token",
        ]
        .map(|name| self.option(name))
        {
            [Some(id), Some(secret), Some(token)] => {
                Ok(Credentials::new_with_token(id, secret, token))
            }
            [Some(id), Some(secret), None] => Ok(Credentials::new(id, secret)),
            [None, None, _] => Credentials::from_env().ok_or_else(|| invalid(MISSING)),
            _ => Err(invalid(MISSING)),
        }
    }
}

#[typetag::serde]
impl StorageFactory for Objects {
    fn build(&self, _: &StorageConfig) -> Result<Arc<dyn Storage>> {
        Ok(Arc::new(self.clone()))
    }
}

#[async_trait]
#[typetag::serde]
impl Storage for Objects {
    async fn read(&self, location: &str) -> Result<Bytes> {
        let (client, key) = self.find(location)?;
        client.get(key).await.map_err(failed)
    }

    async fn write(&self, location: &str, content: Bytes) -> Result<()> {
        let (client, key) = self.find(location)?;
        client.put(key, &[], content).await.map_err(failed)
    }

    async fn writer(&self, location: &str) -> Result<Box<dyn FileWrite>> {
        Ok(Box::new(Upload {
            objects: self.clone(),
            location: location.to_owned(),
            content: Vec::new(),
        }))
    }

    fn new_input(&self, location: &str) -> Result<InputFile> {
        Ok(InputFile::new(Arc::new(self.clone()), location.to_owned()))
    }

    fn new_output(&self, location: &str) -> Result<OutputFile> {
        Ok(OutputFile::new(Arc::new(self.clone()), location.to_owned()))
    }

    async fn exists(&self, _: &str) -> Result<bool> {
        unsupported("looking for a file")
    }

    async fn metadata(&self, _: &str) -> Result<FileMetadata> {
        unsupported("looking for a file")
    }

    async fn reader(&self, _: &str) -> Result<Box<dyn FileRead>> {
        unsupported("reading a part of a file")
    }

    async fn delete(&self, _: &str) -> Result<()> {
        unsupported("deleting files")
    }

    async fn delete_prefix(&self, _: &str) -> Result<()> {
        unsupported("deleting files")
    }

    async fn delete_stream(&self, _: BoxStream<'static, String>) -> Result<()> {
        unsupported("deleting files")
    }
}

#[async_trait]
impl FileWrite for Upload {
    async fn write(&mut self, bytes: Bytes) -> Result<()> {
        self.content.extend_from_slice(&bytes);
        Ok(())
    }

    async fn close(&mut self) -> Result<FileMetadata> {
        let content = std::mem::take(&mut self.content);
        let size = content.len() as u64;
        self.objects.write(&self.location, content.into()).await?;
        Ok(FileMetadata { size })
    }
}

/// Leaves the secrets out.
impl fmt::Debug for Objects {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_struct("Objects").finish_non_exhaustive()
    }
}

pub(super) fn is_s3(scheme: &str) -> bool {
    matches!(scheme, "s3" | "s3a" | "s3n")
}

fn failed(cause: S3Error) -> Error {
    Error::new(ErrorKind::Unexpected, cause.to_string()).with_retryable(cause.is_transient())
}

fn invalid(cause: impl fmt::Display) -> Error {
    Error::new(ErrorKind::DataInvalid, cause.to_string())
}

fn unsupported<T>(what: &str) -> Result<T> {
    Err(Error::new(
        ErrorKind::FeatureUnsupported,
        format!("{what} isn't supported"),
    ))
}
