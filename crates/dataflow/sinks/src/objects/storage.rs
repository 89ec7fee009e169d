//! [`Objects`] as the storage of the iceberg crate.

use std::ops::Range;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt};
use iceberg::io::{
    FileMetadata, FileRead, FileWrite, InputFile, LocalFsStorage, OutputFile, Storage,
    StorageConfig, StorageFactory,
};
use iceberg::{Error, ErrorKind, Result};
use object_store::multipart::PartId;
use object_store::{MultipartId, PutOptions};

use super::limits::{DELETES_IN_FLIGHT_MAX, PART_BYTES};
use super::{Objects, folder};

/// A file in a bucket.
struct Object {
    objects: Objects,
    location: String,
}

/// A file that appears when it is closed. At most one part is in memory.
struct Upload {
    object: Object,
    buffer: Vec<u8>,
    size: u64,
    /// `None` while the file fits in one request.
    id: Option<MultipartId>,
    parts: Vec<PartId>,
}

impl Objects {
    /// `None` for a local path that is permitted.
    fn remote(&self, location: &str) -> Result<Option<Object>> {
        match Self::is_remote(location) {
            true => Ok(Some(Object {
                objects: self.clone(),
                location: location.to_owned(),
            })),
            false => folder::permit(&self.files, location).map(|_| None),
        }
    }

    async fn delete_all(&self, locations: BoxStream<'static, Result<String>>) -> Result<()> {
        let delete = |location: String| async move { self.delete(&location).await };
        locations
            .try_for_each_concurrent(DELETES_IN_FLIGHT_MAX, delete)
            .await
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
    async fn exists(&self, location: &str) -> Result<bool> {
        match self.remote(location)? {
            Some(object) => Ok(object.metadata().await?.is_some()),
            // `LocalFsStorage` returns false for a file in a folder that we may not enter.
            None => Ok(folder::permit(&self.files, location)?.try_exists()?),
        }
    }

    async fn metadata(&self, location: &str) -> Result<FileMetadata> {
        let missing = || Error::new(ErrorKind::DataInvalid, format!("{location} doesn't exist"));
        match self.remote(location)? {
            Some(object) => object.metadata().await?.ok_or_else(missing),
            None => LocalFsStorage.metadata(location).await,
        }
    }

    async fn read(&self, location: &str) -> Result<Bytes> {
        match self.remote(location)? {
            Some(object) => object.get(&None).await,
            None => LocalFsStorage.read(location).await,
        }
    }

    async fn reader(&self, location: &str) -> Result<Box<dyn FileRead>> {
        match self.remote(location)? {
            Some(object) => Ok(Box::new(object)),
            None => LocalFsStorage.reader(location).await,
        }
    }

    async fn write(&self, location: &str, content: Bytes) -> Result<()> {
        match self.remote(location)? {
            Some(object) => object.put(&content).await,
            None => LocalFsStorage.write(location, content).await,
        }
    }

    async fn writer(&self, location: &str) -> Result<Box<dyn FileWrite>> {
        match self.remote(location)? {
            Some(object) => Ok(Box::new(Upload {
                object,
                buffer: Vec::new(),
                size: 0,
                id: None,
                parts: Vec::new(),
            })),
            None => LocalFsStorage.writer(location).await,
        }
    }

    async fn delete(&self, location: &str) -> Result<()> {
        match self.remote(location)? {
            Some(object) => object.delete().await,
            None => LocalFsStorage.delete(location).await,
        }
    }

    async fn delete_prefix(&self, folder: &str) -> Result<()> {
        let locations = self.list(folder).map_ok(|file| file.location).boxed();
        self.delete_all(locations).await
    }

    async fn delete_stream(&self, locations: BoxStream<'static, String>) -> Result<()> {
        let locations = locations.map(Ok).boxed();
        self.delete_all(locations).await
    }

    fn new_input(&self, location: &str) -> Result<InputFile> {
        Ok(InputFile::new(Arc::new(self.clone()), location.to_owned()))
    }

    fn new_output(&self, location: &str) -> Result<OutputFile> {
        Ok(OutputFile::new(Arc::new(self.clone()), location.to_owned()))
    }
}

impl Object {
    async fn metadata(&self) -> Result<Option<FileMetadata>> {
        let head = self
            .objects
            .request(&self.location, |bucket, key| async move {
                bucket.head(key).await
            });
        Ok(head
            .await?
            .map(|(found, _)| FileMetadata { size: found.size }))
    }

    async fn get(&self, range: &Option<Range<u64>>) -> Result<Bytes> {
        self.objects
            .request(&self.location, |bucket, key| async move {
                bucket.get(key, range.clone()).await
            })
            .await
    }

    async fn put(&self, body: &Bytes) -> Result<()> {
        self.objects
            .request(&self.location, |bucket, key| async move {
                bucket.put(key, body.clone(), PutOptions::default()).await
            })
            .await
    }

    async fn delete(&self) -> Result<()> {
        self.objects
            .request(&self.location, |bucket, key| async move {
                bucket.delete(key).await
            })
            .await
    }
}

#[async_trait]
impl FileRead for Object {
    async fn read(&self, range: Range<u64>) -> Result<Bytes> {
        if range.is_empty() {
            return Ok(Bytes::new());
        }
        let bytes = self.get(&Some(range.clone())).await?;
        // A store cuts a range off at the end of the object.
        if bytes.len() as u64 != range.end - range.start {
            let message = format!("{} is shorter than {} bytes", self.location, range.end);
            return Err(Error::new(ErrorKind::DataInvalid, message));
        }
        Ok(bytes)
    }
}

impl Upload {
    /// Sends the buffer as the next part.
    async fn flush(&mut self) -> Result<()> {
        let Object { objects, location } = &self.object;
        let id = match self.id.take() {
            Some(id) => id,
            None => {
                objects
                    .request(location, |bucket, key| async move {
                        bucket.begin_parts(key).await
                    })
                    .await?
            }
        };
        let (id, index) = (&*self.id.insert(id), self.parts.len());
        let body = &Bytes::from(std::mem::take(&mut self.buffer));
        let part = objects.request(location, |bucket, key| async move {
            bucket.put_part(key, id, index, body.clone()).await
        });
        self.parts.push(part.await?);
        Ok(())
    }
}

#[async_trait]
impl FileWrite for Upload {
    async fn write(&mut self, mut bytes: Bytes) -> Result<()> {
        self.size += bytes.len() as u64;
        // Cloudflare's R2 demands that all parts but the last have the same size.
        while self.buffer.len() + bytes.len() > PART_BYTES {
            let fitting = bytes.split_to(PART_BYTES - self.buffer.len());
            self.buffer.extend_from_slice(&fitting);
            self.flush().await?;
        }
        self.buffer.extend_from_slice(&bytes);
        Ok(())
    }

    async fn close(&mut self) -> Result<FileMetadata> {
        if let Some(id) = &self.id.clone() {
            self.flush().await?;
            let (Object { objects, location }, parts) = (&self.object, &self.parts);
            objects
                .request(location, |bucket, key| async move {
                    bucket.join_parts(key, id, parts).await
                })
                .await?;
        } else {
            self.object
                .put(&std::mem::take(&mut self.buffer).into())
                .await?;
        }
        Ok(FileMetadata { size: self.size })
    }
}
