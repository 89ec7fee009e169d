//! Splits the URL of an object. As in Iceberg's Java library, the key is literal: `%2F` stays three characters.

use super::StoreError;

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Location<'a> {
    pub(super) cloud: Cloud<'a>,
    /// The URL of the bucket, such as `s3://lake`.
    pub(super) root: &'a str,
    pub(super) bucket: &'a str,
    pub(super) key: &'a str,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cloud<'a> {
    S3,
    Gcs,
    /// The host is missing in `az://CONTAINER`.
    Azure {
        host: Option<&'a str>,
    },
}

impl<'a> Location<'a> {
    pub(super) fn parse(url: &'a str) -> Result<Self, StoreError> {
        let (scheme, rest) = url.split_once("://").unwrap_or(("file", url));
        let (authority, key) = rest.split_once('/').unwrap_or((rest, ""));
        let (cloud, bucket) = match scheme {
            "s3" | "s3a" | "s3n" => (Cloud::S3, authority),
            "gs" | "gcs" => (Cloud::Gcs, authority),
            "abfs" | "abfss" | "wasb" | "wasbs" | "az" => match authority.split_once('@') {
                Some((name, host)) if is_name(host) => (Cloud::Azure { host: Some(host) }, name),
                _ => (Cloud::Azure { host: None }, authority),
            },
            _ => return Err(StoreError::Scheme(format!("{scheme:.40}"))),
        };
        // Ceph has `TENANT:BUCKET`.
        if !bucket.split(':').all(is_name) {
            return Err(StoreError::BucketName);
        }
        check_key(key)?;
        let root = &url[..url.len() - rest.len() + authority.len()];
        Ok(Self {
            cloud,
            root,
            bucket,
            key,
        })
    }
}

/// True if the text has no special meaning in a host name or a path.
pub(super) fn is_name(text: &str) -> bool {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-._".contains(&byte);
    !matches!(text, "" | "." | "..") && text.bytes().all(is_plain)
}

/// A URL would resolve the segments `.` and `..`, and could reach another bucket.
pub(super) fn check_key(key: &str) -> Result<(), StoreError> {
    match key.split('/').any(|segment| matches!(segment, "." | "..")) {
        true => Err(StoreError::Key(key.to_owned())),
        false => Ok(()),
    }
}
