//! Encrypts the passwords in the records of connectors and tasks. Pure. See `docs/adr/0082-encrypted-secrets.md`.
//!
//! A record keeps Apache's format. Its `properties` have a mask in place of each secret, and the field `sealed` has the real values, encrypted.

use mainstem_client::{Record, SecretKeys};
use mainstem_plugin::Properties;
use mainstem_security::redact::{Secrets, heuristics};
use serde_json::{Value as Json, json};

use super::{Entry, parse};

pub(super) const SEALED: &str = "sealed";

/// The options with a secret, each with its mask.
fn masks(properties: &Properties) -> impl Iterator<Item = (&String, String)> {
    properties.iter().filter_map(|(option, value)| {
        let shown = heuristics::show(option, value, false, &mut Secrets::default());
        (shown != *value && option != "name").then_some((option, shown))
    })
}

pub(crate) fn has_secrets(properties: &Properties) -> bool {
    masks(properties).next().is_some()
}

impl Entry {
    fn properties(&self) -> Option<(Json, Properties)> {
        let value: Json = serde_json::from_str(self.value.as_ref()?).ok()?;
        let properties = serde_json::from_value(value["properties"].clone()).ok()?;
        Some((value, properties))
    }

    pub(super) fn has_secrets(&self) -> bool {
        self.properties().is_some_and(|it| has_secrets(&it.1))
    }

    /// Without a key, it stays as it is.
    pub(super) fn seal(&mut self, keys: &SecretKeys) {
        let Some((mut value, properties)) = self.properties() else {
            return;
        };
        let mut secrets = Properties::new();
        for (option, mask) in masks(&properties) {
            secrets.insert(option.clone(), properties[option].clone());
            value["properties"][option] = mask.into();
        }
        if let Some(sealed) = keys
            .seal(&self.key, &json!(secrets).to_string())
            .filter(|_| !secrets.is_empty())
        {
            value[SEALED] = sealed.into();
            self.value = Some(value.to_string());
        }
    }
}

/// Puts the secrets back into a connector's record, and sets `sealed` to true. Returns false if no key opens them.
pub(super) fn unseal(record: &mut Record, keys: &SecretKeys) -> bool {
    let Some((key, mut value)) = parse(record).filter(|it| it.0.starts_with("connector-")) else {
        return true;
    };
    let Some(sealed) = value[SEALED].as_str() else {
        return true;
    };
    let secrets = keys
        .open(key, sealed)
        .and_then(|it| serde_json::from_str(&it).ok());
    let (Some(Json::Object(secrets)), Some(properties)) =
        (secrets, value["properties"].as_object_mut())
    else {
        return false;
    };
    properties.extend(secrets);
    value[SEALED] = true.into();
    record.value = Some(value.to_string().into());
    true
}
