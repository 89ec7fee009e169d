//! The files of a lake on local disk. A table's metadata can name any path, and any folder can be a link, so each path is checked.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::BoxStream;
use iceberg::io::{
    FileIO, FileIOBuilder, FileMetadata, FileRead, FileWrite, InputFile, LocalFsStorage,
    OutputFile, Storage, StorageConfig, StorageFactory,
};
use iceberg::{Error, ErrorKind, Result};
use mainstem_security::Files;
use serde::{Deserialize, Serialize};

/// Iceberg's traits demand serialization, but nothing uses it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Disk {
    files: Files,
}

impl Disk {
    pub(super) fn file_io(files: Files) -> FileIO {
        FileIOBuilder::new(Arc::new(Self { files })).build()
    }

    /// Returns the location, if it is permitted.
    fn permit<'a>(&self, location: &'a str) -> Result<&'a str> {
        // As `LocalFsStorage` reads it.
        let path = match location.strip_prefix("file:") {
            Some(path) => Path::new("/").join(path),
            None => PathBuf::from(location),
        };
        match self.files.permit_path(&path) {
            Ok(_) => Ok(location),
            Err(cause) => Err(Error::new(ErrorKind::DataInvalid, cause)),
        }
    }
}

#[typetag::serde]
impl StorageFactory for Disk {
    fn build(&self, _: &StorageConfig) -> Result<Arc<dyn Storage>> {
        Ok(Arc::new(self.clone()))
    }
}

#[async_trait]
#[typetag::serde]
impl Storage for Disk {
    async fn exists(&self, location: &str) -> Result<bool> {
        let location = self.permit(location)?;
        LocalFsStorage.exists(location).await
    }

    async fn metadata(&self, location: &str) -> Result<FileMetadata> {
        let location = self.permit(location)?;
        LocalFsStorage.metadata(location).await
    }

    async fn read(&self, location: &str) -> Result<Bytes> {
        let location = self.permit(location)?;
        LocalFsStorage.read(location).await
    }

    async fn reader(&self, location: &str) -> Result<Box<dyn FileRead>> {
        let location = self.permit(location)?;
        LocalFsStorage.reader(location).await
    }

    async fn write(&self, location: &str, content: Bytes) -> Result<()> {
        let location = self.permit(location)?;
        LocalFsStorage.write(location, content).await
    }

    async fn writer(&self, location: &str) -> Result<Box<dyn FileWrite>> {
        let location = self.permit(location)?;
        LocalFsStorage.writer(location).await
    }

    async fn delete(&self, location: &str) -> Result<()> {
        let location = self.permit(location)?;
        LocalFsStorage.delete(location).await
    }

    async fn delete_prefix(&self, location: &str) -> Result<()> {
        let location = self.permit(location)?;
        LocalFsStorage.delete_prefix(location).await
    }

    async fn delete_stream(&self, mut locations: BoxStream<'static, String>) -> Result<()> {
        while let Some(location) = locations.next().await {
            self.delete(&location).await?;
        }
        Ok(())
    }

    fn new_input(&self, location: &str) -> Result<InputFile> {
        Ok(InputFile::new(Arc::new(self.clone()), location.to_owned()))
    }

    fn new_output(&self, location: &str) -> Result<OutputFile> {
        Ok(OutputFile::new(Arc::new(self.clone()), location.to_owned()))
    }
}
