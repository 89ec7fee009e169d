//! Errors of the S3 sink, and which of them may pass.

use mainstem_plugin::Error;

use crate::http::{self, HttpError};

/// The options of a connector that errors point to.
#[derive(Debug)]
pub struct OptionNames {
    pub bucket: &'static str,
    pub region: &'static str,
    pub endpoint: &'static str,
    pub credentials: &'static str,
    /// `None` if the connector sends no conditions.
    pub conditional_writes: Option<&'static str>,
}

#[derive(Debug, thiserror::Error)]
pub enum S3Error {
    #[error(transparent)]
    Http(#[from] HttpError),
    #[error("the store returned {status} {code} for {url}; {}", remedy(*.status, .code, .other_region.as_deref(), .option_names))]
    Status {
        status: u16,
        code: String,
        url: String,
        /// The bucket's region, if the store names one that isn't ours.
        other_region: Option<String>,
        option_names: &'static OptionNames,
    },
    #[error("can't use a temporary file: {0}; make room in the worker's TMPDIR")]
    Disk(#[from] std::io::Error),
    #[error("can't write Parquet: {0}; choose another format.class")]
    Parquet(#[from] parquet::errors::ParquetError),
}

impl S3Error {
    pub fn is_transient(&self) -> bool {
        match self {
            Self::Http(_) | Self::Disk(_) => true,
            Self::Status { status, code, .. } => {
                // `BadDigest`: the body was damaged in transit.
                let may_pass = matches!(code.as_str(), "RequestTimeout" | "BadDigest");
                http::is_transient(*status) || *status == 412 || may_pass
            }
            Self::Parquet(_) => false,
        }
    }
}

impl From<S3Error> for Error {
    fn from(cause: S3Error) -> Self {
        match cause.is_transient() {
            true => Self::retry(cause),
            false => Self::fatal(cause),
        }
    }
}

fn remedy(status: u16, code: &str, other_region: Option<&str>, names: &OptionNames) -> String {
    let OptionNames {
        bucket,
        region,
        endpoint,
        credentials,
        conditional_writes,
    } = names;
    match (status, code, other_region) {
        (_, "ExpiredToken" | "InvalidToken" | "TokenRefreshRequired", _) => {
            format!(
                "the session token is expired or invalid, so renew the credentials in {credentials}"
            )
        }
        (_, "BadDigest", _) => "check the network and its proxies".to_owned(),
        (_, "RequestTimeTooSkewed", _) => "set the worker's clock".to_owned(),
        (301 | 307 | 400, _, Some(other)) => {
            format!("the bucket is in the region {other}, so set {region}={other}")
        }
        (401 | 403, ..) => format!(
            "check the credentials in {credentials}, and that they allow s3:ListBucket, s3:GetObject and s3:PutObject"
        ),
        (404, "NoSuchKey", _) => "restore the object".to_owned(),
        (404, ..) => format!("create the bucket, or check {bucket}"),
        (409 | 412, ..) if conditional_writes.is_some() => {
            "check that no other connector writes this topic to the same topics.dir".to_owned()
        }
        (501, ..) => match conditional_writes {
            Some(option) => format!("set {option}=false"),
            None => format!("check that {endpoint} is a store with the API of S3"),
        },
        (409 | 429 | 500.., ..) => "check the store's health".to_owned(),
        // The response to HEAD has no body, so an expired token gives only the status.
        (400, ..) => format!(
            "check {region} and {endpoint}, and that the credentials in {credentials} haven't expired"
        ),
        _ => format!("check {region} and {endpoint}"),
    }
}
