//! A configuration in a request. Numbers and booleans become text as they are written, so `1.50` stays `1.50`.

use std::collections::BTreeMap;

use mainstem_plugin::{InvalidOption, Properties};
use serde::Deserialize;
use serde_json::value::RawValue;

use super::Reply;
use crate::error::RequestError;

#[derive(Default, Deserialize)]
pub(super) struct Given(BTreeMap<String, Box<RawValue>>);

impl Given {
    /// A complete configuration. Only a patch may contain null.
    pub(super) fn whole(&self) -> Reply<Properties> {
        let problems = self.nulls();
        if !problems.is_empty() {
            return Err(RequestError::Invalid(problems));
        }
        self.over(Properties::new())
    }

    pub(super) fn nulls(&self) -> Vec<InvalidOption> {
        let nulls = self.0.iter().filter(|(_, value)| value.get() == "null");
        let message = "Null value can not be supplied as the configuration value.";
        nulls
            .map(|(name, _)| InvalidOption::new(name, message))
            .collect()
    }

    /// Sets the values in a configuration. Null removes one.
    pub(super) fn over(&self, mut properties: Properties) -> Reply<Properties> {
        let invalid =
            || RequestError::Body("The value of an option must be a string, a number or a boolean");
        for (name, value) in &self.0 {
            let text = value.get();
            match text.bytes().next() {
                Some(b'{' | b'[') => return Err(invalid()),
                Some(b'n') => properties.remove(name),
                Some(b'"') => properties.insert(
                    name.clone(),
                    serde_json::from_str(text).map_err(|_| invalid())?,
                ),
                _ => properties.insert(name.clone(), text.to_owned()),
            };
        }
        Ok(properties)
    }
}
