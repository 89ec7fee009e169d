//! Signed requests to one bucket, for the S3 and Iceberg sinks.

use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};
use bytes::Bytes;
use md5::{Digest, Md5};
use reqwest::StatusCode;
use rusty_s3::{Bucket, Credentials, S3Action};

use super::error::{OptionNames, S3Error};
use super::limits::{HEAD_TIMEOUT, SIGNATURE_LIFETIME, UPLOAD_BYTES_PER_SECOND_MIN};
use crate::http::{self, Response};

/// The regions outside `amazonaws.com`, by the start of their names.
const DOMAINS: [(&str, &str); 6] = [
    ("cn-", "amazonaws.com.cn"),
    ("eusc-", "amazonaws.eu"),
    ("us-iso-", "c2s.ic.gov"),
    ("us-isob-", "sc2s.sgov.gov"),
    ("eu-isoe-", "cloud.adc-e.uk"),
    ("us-isof-", "csp.hci.ic.gov"),
];

pub struct Client {
    pub http: reqwest::Client,
    pub bucket: Bucket,
    pub credentials: Credentials,
    pub option_names: &'static OptionNames,
}

/// The URL of S3 in a region of AWS.
pub fn aws_endpoint(region: &str) -> String {
    let found = DOMAINS.iter().find(|(start, _)| region.starts_with(start));
    let domain = found.map_or("amazonaws.com", |(_, domain)| domain);
    format!("https://s3.{region}.{domain}")
}

impl Client {
    pub async fn check_bucket(&self) -> Result<(), S3Error> {
        let url = self
            .bucket
            .head_bucket(Some(&self.credentials))
            .sign(SIGNATURE_LIFETIME);
        let response = http::send(self.http.head(url)).await?;
        self.expect_success("", &response)
    }

    /// True if there is an object below a directory, whose name ends with a slash.
    pub async fn has_objects(&self, directory: &str) -> Result<bool, S3Error> {
        // A listing is a GET of the bucket itself. It skips the empty object that consoles create for a folder.
        let mut action = self.bucket.get_object(Some(&self.credentials), "");
        for (name, value) in [
            ("list-type", "2"),
            ("max-keys", "1"),
            ("prefix", directory),
            ("start-after", directory),
        ] {
            action.query_mut().insert(name, value);
        }
        let response = http::send(self.http.get(action.sign(SIGNATURE_LIFETIME))).await?;
        self.expect_success(directory, &response)?;
        Ok(String::from_utf8_lossy(&response.body).contains("<Contents>"))
    }

    pub async fn get(&self, key: &str) -> Result<Bytes, S3Error> {
        let action = self.bucket.get_object(Some(&self.credentials), key);
        let response = http::send(self.http.get(action.sign(SIGNATURE_LIFETIME))).await?;
        self.expect_success(key, &response)?;
        Ok(response.body.into())
    }

    /// The response has no headers if the object doesn't exist.
    pub async fn head(&self, key: &str) -> Result<Response, S3Error> {
        let url = self
            .bucket
            .head_object(Some(&self.credentials), key)
            .sign(SIGNATURE_LIFETIME);
        let mut response = http::send(self.http.head(url)).await?;
        match response.status {
            404 => response.headers.clear(),
            _ => self.expect_success(key, &response)?,
        }
        Ok(response)
    }

    pub async fn put(
        &self,
        key: &str,
        headers: &[(&str, &str)],
        body: Bytes,
    ) -> Result<(), S3Error> {
        // The store rejects a damaged body. A bucket with a retention period of Object Lock takes no upload without a checksum.
        let checksum = BASE64_STANDARD.encode(Md5::digest(&body));
        let headers = [headers, &[("content-md5", checksum.as_str())]].concat();
        let mut action = self.bucket.put_object(Some(&self.credentials), key);
        for &(name, value) in &headers {
            action.headers_mut().insert(name, value);
        }
        let mut request = self.http.put(action.sign(SIGNATURE_LIFETIME));
        for &(name, value) in &headers {
            request = request.header(name, value);
        }
        let timeout =
            HEAD_TIMEOUT + Duration::from_secs((body.len() / UPLOAD_BYTES_PER_SECOND_MIN) as u64);
        self.expect_success(key, &http::send(request.timeout(timeout).body(body)).await?)
    }

    /// Shows only the code of an error, because the rest can repeat the signature and the session token.
    fn expect_success(&self, key: &str, response: &Response) -> Result<(), S3Error> {
        let status = response.status;
        if (200..300).contains(&status) {
            return Ok(());
        }
        let body = String::from_utf8_lossy(&response.body);
        let code = body
            .split('<')
            .find_map(|element| element.strip_prefix("Code>"));
        let code = code.or_else(|| StatusCode::from_u16(status).ok()?.canonical_reason());
        let region = response.headers.get("x-amz-bucket-region");
        let region = region.and_then(|region| region.to_str().ok());
        let other_region = region.filter(|region| *region != self.bucket.region());
        Err(S3Error::Status {
            status,
            code: code.unwrap_or_default().to_owned(),
            url: format!("s3://{}/{key}", self.bucket.name()),
            other_region: other_region.map(|region| format!("{region:.40}")),
            option_names: self.option_names,
        })
    }
}

#[cfg(test)]
mod tests;
