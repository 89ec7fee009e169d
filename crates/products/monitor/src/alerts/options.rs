//! The rules and receivers that a process starts with.

use std::path::Path;

use mainstem_sql::Owners;

use super::webhook::Webhook;
use super::{RuleSet, RulesFileError};

/// Why alerts can't be set up.
#[derive(Debug, thiserror::Error)]
pub enum OptionsError {
    /// The rules file can't be used.
    #[error(transparent)]
    Rules(#[from] RulesFileError),
    /// A webhook's URL isn't valid. The message omits it, because it may hold a token.
    #[error("webhook {0} isn't a URL that starts with http:// or https://")]
    Webhook(usize),
}

/// Rules and receivers. The default has the built-in rules, and writes to the log.
#[derive(Clone, Debug, Default)]
pub struct AlertOptions {
    pub(super) rules: RuleSet,
    pub(super) webhooks: Vec<Webhook>,
    /// The console's address, for links in notifications.
    pub console_url: Option<String>,
    /// Knows the rights of those who wrote the rules on records.
    pub owners: Owners,
}

impl AlertOptions {
    /// Alerts then go only to the log and the console.
    pub fn drop_webhooks(&mut self) {
        self.webhooks.clear();
    }

    /// Reads the rules file and checks the URLs.
    pub fn new(
        rules_file: Option<&Path>,
        webhooks: &[String],
        console_url: Option<String>,
    ) -> Result<Self, OptionsError> {
        let webhooks = (1..)
            .zip(webhooks)
            .map(|(number, url)| Webhook::new(number, url).ok_or(OptionsError::Webhook(number)));
        Ok(Self {
            rules: RuleSet::load(rules_file)?,
            webhooks: webhooks.collect::<Result<_, _>>()?,
            console_url,
            owners: Owners::Unknown,
        })
    }
}
