//! Errors of the S3 sink, and which of them may pass.

use mainstem_plugin::Error;

use crate::http::{self, HttpError};

#[derive(Debug, thiserror::Error)]
pub enum S3Error {
    #[error(transparent)]
    Http(#[from] HttpError),
    #[error("the store returned {status} {code} for {url}; {}", remedy(*.status))]
    Status {
        status: u16,
        code: String,
        url: String,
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
                http::is_transient(*status) || *status == 412 || code == "RequestTimeout"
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

fn remedy(status: u16) -> &'static str {
    match status {
        401 | 403 => {
            "check the credentials, and that they allow s3:ListBucket, s3:GetObject and s3:PutObject"
        }
        404 => "create the bucket, or check s3.bucket.name",
        409 | 412 => "check that no other connector writes this topic to the same topics.dir",
        501 => "set enable.conditional.writes=false",
        429 | 500.. => "check the store's health",
        _ => "check s3.region and store.url",
    }
}
