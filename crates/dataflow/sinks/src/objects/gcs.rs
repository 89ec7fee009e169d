//! The address and the credentials of a bucket in Google Cloud Storage.
//!
//! Invariant: the receiver of a token can use it, so the worker's own tokens never go to an endpoint from the properties.

use object_store::gcp::{GoogleCloudStorage, GoogleCloudStorageBuilder};

use super::StoreError;
use super::settings::{Settings, endpoint};
use super::transport::Transport;

const TOKEN: &str = "gcs.oauth2.token";
const KEY_FILE: &str = "GOOGLE_APPLICATION_CREDENTIALS";
const ENDPOINT: &str = "GOOGLE_BASE_URL";

pub(super) fn open(
    bucket: &str,
    settings: &Settings<'_>,
    transport: &Transport,
) -> Result<GoogleCloudStorage, StoreError> {
    let trusted = settings
        .variable(&[ENDPOINT])
        .unwrap_or("https://storage.googleapis.com");
    let chosen = settings.property(&["gcs.service.host"]).unwrap_or(trusted);
    let url = endpoint(settings.names.endpoint, chosen)?;
    let mut builder = GoogleCloudStorageBuilder::new()
        .with_bucket_name(bucket)
        .with_base_url(url.as_str().trim_end_matches('/'))
        .with_disable_bulk_delete(true)
        .with_retry(transport.retry())
        .with_http_connector(transport.to(&url));
    if let Some(token) = settings.property(&[TOKEN]) {
        builder = builder.with_bearer_token(token);
    } else if settings.is_on("gcs.no-auth") {
        builder = builder.with_bearer_token("").with_skip_signature(true);
    } else if url != endpoint(ENDPOINT, trusted)? {
        return Err(StoreError::ForeignEndpoint {
            variable: ENDPOINT,
            property: TOKEN,
        });
    } else {
        settings.permit_worker()?;
        match settings.variable(&[KEY_FILE]) {
            Some(file) => builder = builder.with_application_credentials(file),
            None => settings.permit_metadata(KEY_FILE)?,
        }
    }
    builder.build().map_err(StoreError::setup)
}
