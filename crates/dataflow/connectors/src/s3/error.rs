//! Errors of the S3 sink, and which of them may pass.

use mainstem_plugin::Error;
use mainstem_sinks::StoreError;

#[derive(Debug, thiserror::Error)]
pub enum S3Error {
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error("can't use a temporary file: {0}; make room in the worker's TMPDIR")]
    Disk(#[from] std::io::Error),
    #[error("can't write Parquet: {0}; choose another format.class")]
    Parquet(#[from] parquet::errors::ParquetError),
}

impl From<S3Error> for Error {
    fn from(cause: S3Error) -> Self {
        match &cause {
            S3Error::Store(store) if store.is_transient() => Self::retry(cause),
            S3Error::Disk(_) => Self::retry(cause),
            S3Error::Store(_) | S3Error::Parquet(_) => Self::fatal(cause),
        }
    }
}
