//! The requests to one bucket, in any cloud.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use mainstem_plugin::Properties;
use object_store::list::{PaginatedListOptions, PaginatedListStore};
use object_store::multipart::{MultipartStore, PartId};
use object_store::path::Path;
use object_store::{
    Attributes, Error, GetOptions, MultipartId, ObjectMeta, ObjectStore, ObjectStoreExt, PutOptions,
};

use super::error::{OptionNames, Refusal, StoreError, find, root_cause};
use super::location::{Cloud, Location, check_key};
use super::s3::{Checksum, S3};
use super::settings::{Settings, refuse_encryption};
use super::transport::Transport;
use super::{Listed, azure, gcs};

type Result<T> = std::result::Result<T, StoreError>;
/// Some objects, and the token of the next page.
pub(super) type Page = (Vec<Listed>, Option<String>);

pub struct Bucket {
    api: Api,
    root: String,
    names: &'static OptionNames,
}

enum Api {
    S3(Box<S3>),
    Gcs(Arc<dyn Store>),
    Azure(Box<azure::Azure>),
}

trait Store: ObjectStore + MultipartStore + PaginatedListStore {}

impl<T: ObjectStore + MultipartStore + PaginatedListStore> Store for T {}

impl Bucket {
    /// Opens a bucket such as `s3://lake`. `properties` has Iceberg's names. No request is retried.
    pub fn open(url: &str, properties: &Properties, names: &'static OptionNames) -> Result<Self> {
        let settings = Settings::new(properties, names);
        Self::connect(&Location::parse(url)?, &settings, &Transport::new(0)?)
    }

    /// Sends no request.
    pub(super) fn connect(
        location: &Location<'_>,
        settings: &Settings<'_>,
        transport: &Transport,
    ) -> Result<Self> {
        refuse_encryption(settings.properties)?;
        let name = location.bucket;
        let api = match location.cloud {
            Cloud::S3 => Api::S3(Box::new(S3::open(name, settings, transport)?)),
            Cloud::Gcs => Api::Gcs(Arc::new(gcs::open(name, settings, transport)?)),
            Cloud::Azure { host } => {
                Api::Azure(Box::new(azure::open(name, host, settings, transport)?))
            }
        };
        Ok(Self {
            api,
            root: location.root.to_owned(),
            names: settings.names,
        })
    }

    pub fn url(&self, key: &str) -> String {
        format!("{}/{key}", self.root)
    }

    /// True if there is an object below a directory, whose name is empty or ends with a slash.
    pub async fn has_objects(&self, directory: &str) -> Result<bool> {
        let prefix = Some(directory).filter(|name| !name.is_empty());
        let options = PaginatedListOptions {
            // This skips the empty object that consoles create for a folder.
            offset: prefix.map(str::to_owned),
            max_keys: Some(1),
            ..PaginatedListOptions::default()
        };
        let (store, _) = self.store("", None)?;
        match store.list_paginated(prefix, options).await {
            Err(Error::InvalidPath { .. }) => Ok(true),
            page => Ok(!self.explain(directory, page)?.result.objects.is_empty()),
        }
    }

    pub async fn page(&self, directory: &str, page_token: Option<String>) -> Result<Page> {
        let options = PaginatedListOptions {
            page_token,
            ..PaginatedListOptions::default()
        };
        let (store, _) = self.store("", None)?;
        let page = self.explain(
            directory,
            store.list_paginated(Some(directory), options).await,
        )?;
        // Callers delete what they find, so a wrong response must not lead them out of the directory.
        let inside = |object: &ObjectMeta| {
            let key: &str = object.location.as_ref();
            key.starts_with(directory).then(|| Listed {
                location: self.url(key),
                bytes: object.size,
                modified_ms: object.last_modified.timestamp_millis(),
            })
        };
        let objects = page.result.objects.iter().filter_map(inside).collect();
        Ok((objects, page.page_token.filter(|token| !token.is_empty())))
    }

    /// `None` if the object doesn't exist.
    pub async fn head(&self, key: &str) -> Result<Option<(ObjectMeta, Attributes)>> {
        let (store, path) = self.store(key, None)?;
        match store
            .get_opts(&path, GetOptions::default().with_head(true))
            .await
        {
            Err(error) if is_missing(&error) => Ok(None),
            found => self.explain(key, found.map(|found| Some((found.meta, found.attributes)))),
        }
    }

    pub async fn get(&self, key: &str, range: Option<Range<u64>>) -> Result<Bytes> {
        let (store, path) = self.store(key, None)?;
        let found = store
            .get_opts(&path, GetOptions::default().with_range(range))
            .await;
        let content = self.explain(key, found)?.bytes().await;
        self.explain(key, content)
    }

    pub async fn put(&self, key: &str, body: Bytes, options: PutOptions) -> Result<()> {
        let (store, path) = self.store(key, Some(Checksum::Md5Of(&body)))?;
        self.explain(
            key,
            store.put_opts(&path, body.into(), options).await.map(drop),
        )
    }

    /// Like [`Self::put`], for a caller that has the body's CRC-32C. An MD5 would cost more CPU time than the upload.
    pub async fn put_summed(&self, key: &str, body: Bytes, crc: u32) -> Result<()> {
        let (store, path) = self.store(key, Some(Checksum::Crc32c(crc)))?;
        self.explain(key, (*store).put(&path, body.into()).await.map(drop))
    }

    /// The object needn't exist.
    pub async fn delete(&self, key: &str) -> Result<()> {
        let (store, path) = self.store(key, None)?;
        let deleted = match &self.api {
            Api::Azure(azure) => azure.delete(key).await,
            Api::S3(_) | Api::Gcs(_) => (*store).delete(&path).await,
        };
        match deleted {
            Err(error) if is_missing(&error) => Ok(()),
            deleted => self.explain(key, deleted),
        }
    }

    pub(super) async fn begin_parts(&self, key: &str) -> Result<MultipartId> {
        let (store, path) = self.store(key, None)?;
        self.explain(key, store.create_multipart(&path).await)
    }

    pub(super) async fn put_part(
        &self,
        key: &str,
        id: &MultipartId,
        index: usize,
        body: Bytes,
    ) -> Result<PartId> {
        let (store, path) = self.store(key, Some(Checksum::Md5Of(&body)))?;
        self.explain(key, store.put_part(&path, id, index, body.into()).await)
    }

    pub(super) async fn join_parts(
        &self,
        key: &str,
        id: &MultipartId,
        parts: &[PartId],
    ) -> Result<()> {
        let (store, path) = self.store(key, None)?;
        self.explain(
            key,
            store
                .complete_multipart(&path, id, parts.to_vec())
                .await
                .map(drop),
        )
    }

    fn store(&self, key: &str, checksum: Option<Checksum<'_>>) -> Result<(Arc<dyn Store>, Path)> {
        check_key(key)?;
        let (store, rest): (Arc<dyn Store>, _) = match &self.api {
            Api::S3(s3) => {
                let (directory, name) = key.split_at(key.rfind('/').map_or(0, |slash| slash + 1));
                (Arc::new(s3.client(directory, checksum)?), name)
            }
            Api::Gcs(store) => (store.clone(), key),
            Api::Azure(azure) => (azure.store.clone() as Arc<dyn Store>, key),
        };
        // The library drops a slash at either end, which would name another object.
        let path = Path::parse(rest).ok().filter(|path| path.as_ref() == rest);
        Ok((store, path.ok_or_else(|| StoreError::Key(key.to_owned()))?))
    }

    fn explain<T>(&self, key: &str, outcome: object_store::Result<T>) -> Result<T> {
        outcome.map_err(|error| {
            let (url, names) = (self.url(key), self.names);
            let Some(mut refusal) = find::<Refusal>(&error) else {
                let cause = root_cause(&error);
                return find(&error).unwrap_or(StoreError::Unusable { url, cause });
            };
            if let Api::S3(s3) = &self.api {
                refusal.region.take_if(|region| *region == s3.region);
            }
            StoreError::Refused {
                refusal,
                url,
                names,
            }
        })
    }
}

fn is_missing(error: &Error) -> bool {
    matches!(error, Error::NotFound { .. })
        || find::<Refusal>(error).is_some_and(|refusal| refusal.status == 404)
}
