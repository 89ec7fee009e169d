//! The two sources of a store's settings: properties, which a user or a catalog chose, and the environment, which the operator chose.

use std::collections::BTreeMap;

use mainstem_plugin::Properties;
use reqwest::Url;

use super::{OptionNames, StoreError};

/// With `true`, every connector of the worker may act as the machine that it runs on.
pub(super) const METADATA: &str = "MAINSTEM_CLOUD_METADATA";

/// With `false`, only the credentials in the properties count.
pub const WORKER_CREDENTIALS: &str = "mainstem.worker.credentials";

/// The options of all stores. A name that ends with a dot is followed by an account.
const OPTIONS: &str = "adls.auth.shared-key.account.key adls.auth.shared-key.account.name adls.connection-string. adls.sas-token. \
    client.assume-role.arn client.assume-role.external-id client.assume-role.region client.assume-role.session-name \
    client.assume-role.timeout-sec client.region gcs.encryption-key gcs.kms-key-name gcs.no-auth gcs.oauth2.token gcs.service.host \
    mainstem.worker.credentials s3.access-key-id s3.endpoint s3.path-style-access s3.secret-access-key s3.session-token s3.sse.type";

/// False for a property that no store reads.
pub fn is_store_option(name: &str) -> bool {
    let mut all = OPTIONS.split(' ');
    all.any(|it| it == name || (it.ends_with('.') && name.starts_with(it)))
}

pub(super) struct Settings<'a> {
    pub(super) properties: &'a Properties,
    pub(super) environment: Properties,
    pub(super) names: &'static OptionNames,
}

impl<'a> Settings<'a> {
    pub(super) fn new(properties: &'a Properties, names: &'static OptionNames) -> Self {
        let environment = std::env::vars_os()
            .filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()))
            .collect::<BTreeMap<_, _>>();
        Self {
            properties,
            environment,
            names,
        }
    }

    /// The first of these properties that is set.
    pub(super) fn property(&self, names: &[&str]) -> Option<&str> {
        first(self.properties, names)
    }

    /// The first of these variables that is set.
    pub(super) fn variable(&self, names: &[&str]) -> Option<&str> {
        first(&self.environment, names)
    }

    pub(super) fn is_on(&self, property: &str) -> bool {
        is_true(self.property(&[property]))
    }

    /// Each store calls this before it looks for credentials in the environment.
    pub(super) fn permit_worker(&self) -> Result<(), StoreError> {
        match self.property(&[WORKER_CREDENTIALS]) {
            Some("false") => Err(StoreError::WorkerCredentials),
            _ => Ok(()),
        }
    }

    /// The last resort of each store. `variables` names the other way in the error.
    pub(super) fn permit_metadata(&self, variables: &'static str) -> Result<(), StoreError> {
        let places = self.names.credentials;
        match is_true(self.variable(&[METADATA])) {
            true => Ok(()),
            false => Err(StoreError::NoCredentials { places, variables }),
        }
    }
}

/// To ignore one of these would store data with less protection than the table demands.
pub(super) fn refuse_encryption(properties: &Properties) -> Result<(), StoreError> {
    for name in ["s3.sse.type", "gcs.encryption-key", "gcs.kms-key-name"] {
        if first(properties, &[name]).is_some_and(|value| !value.eq_ignore_ascii_case("none")) {
            return Err(StoreError::Encryption(name));
        }
    }
    Ok(())
}

pub(super) fn endpoint(setting: &'static str, text: &str) -> Result<Url, StoreError> {
    let expected = "a URL that starts with http:// or https://";
    let url = Url::parse(text).ok();
    url.filter(|url| matches!(url.scheme(), "http" | "https"))
        .ok_or(StoreError::Setting { setting, expected })
}

fn first<'a>(values: &'a Properties, names: &[&str]) -> Option<&'a str> {
    let found = names.iter().filter_map(|name| values.get(*name));
    found.map(String::as_str).find(|value| !value.is_empty())
}

fn is_true(value: Option<&str>) -> bool {
    value.is_some_and(|value| value.eq_ignore_ascii_case("true"))
}
