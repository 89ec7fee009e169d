//! Properties under Kafka's names: reads files, checks values, and returns values by type.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;

use mainstem_metadata::config::{
    BrokerConfig, ConfigError, ValueType, broker_config, check_broker_together, check_broker_value,
    check_type, cluster, own_properties,
};

use mainstem_protocol::Str;
use mainstem_security::providers::{PROVIDERS, Providers, Unresolved, placeholders};
use mainstem_security::tls::CRL_FILE;
use mainstem_stdx::properties as java;
use mainstem_storage::disk::PAGE_BYTES;
use mainstem_storage::limits::{
    JOURNAL_FILE_BYTES_MAX, TAIL_BLOCK_BYTES, TAIL_BLOCKS_MIN, TAIL_BYTES_MAX,
};

use super::{
    Durability, ListenerError, OidcError, SaslError, SaslSettings, authorizer, bucket, listeners,
    oidc, unsupported,
};
use crate::limits::JOURNAL_FILES_MAX;

/// Mainstem's own properties, with their possible values.
const OWN: [(&str, &[&str]); 3] = [
    (oidc::ALLOW_HTTP, &["true", "false"]),
    (AUDIT, &["true", "false"]),
    (DURABILITY, &["disk", "page-cache"]),
];
pub(super) const LISTENER_PREFIX: &str = "listener.name.";
const AUDIT: &str = "audit.enable";
const DURABILITY: &str = "durability";
const JOURNAL_BYTES: &str = "journal.bytes";
const TAIL_BYTES: &str = "tail.bytes";
const SCRUB_INTERVAL: &str = "log.scrub.interval.ms";

/// Properties that were given and checked. All others have their defaults.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct BrokerProperties {
    given: BTreeMap<String, String>,
    /// Values with placeholders. Only the file and the options have them, so no client can make the node read a file or a variable.
    indirect: BTreeMap<String, Indirect>,
    warnings: Vec<String>,
}

#[derive(Clone, PartialEq, Eq)]
struct Indirect {
    /// File and line, or the option.
    place: String,
    written: String,
}

/// Shows only the known names, because anything else may be a secret.
impl fmt::Debug for BrokerProperties {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let known = self.given.keys().filter(|name| definition(name).is_some());
        out.debug_set().entries(known).finish()
    }
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PropertyError {
    /// A line isn't `name = value`.
    #[error("{place}: {line:?} isn't name=value")]
    Syntax {
        /// File and line, or the option.
        place: String,
        line: String,
    },
    /// A setting isn't supported, and ignoring it would be dangerous.
    #[error("{name} = {value}: {why}")]
    Unserved {
        name: String,
        value: String,
        why: String,
    },
    #[error("{name}: {cause}")]
    Listeners {
        name: &'static str,
        cause: ListenerError,
    },
    #[error("{name}: {cause}")]
    Sasl { name: String, cause: SaslError },
    #[error("{name}: {cause}")]
    Oidc { name: String, cause: OidcError },
    #[error("{place}: {cause}")]
    Unresolved { place: String, cause: Unresolved },
    /// Like [`Self::Value`], but the value is a secret.
    #[error("{place}: the value that a provider returned isn't valid for {name}")]
    Provided { place: String, name: String },
    /// The value isn't valid for its property.
    #[error("{place}: {cause}")]
    Value {
        /// File and line, or the option.
        place: String,
        cause: ConfigError,
    },
}

impl BrokerProperties {
    /// Reads the text of a properties file. Errors contain the name in `file`.
    pub fn read(&mut self, file: &str, text: &str) -> Result<(), PropertyError> {
        for (at, line) in java::lines(text) {
            let (name, value) = java::name_and_value(&line);
            self.set_at(&format!("{file} line {at}"), &line, &name, value.trim_end())?;
        }
        Ok(())
    }

    /// Sets a `name=value` option.
    pub fn set(&mut self, option: &str) -> Result<(), PropertyError> {
        let (name, value) = option.split_once('=').unwrap_or_default();
        let is_public = definition(name.trim()).is_some_and(|row| !row.secret);
        let place = match is_public {
            true => format!("option {option}"),
            false => "option -o".to_owned(),
        };
        self.set_at(&place, option, name.trim(), value.trim())
    }

    fn set_at(
        &mut self,
        place: &str,
        line: &str,
        name: &str,
        value: &str,
    ) -> Result<(), PropertyError> {
        if name.is_empty() {
            // Example: a mistyped `ssl.key.password:secret`.
            let is_name = |next: char| next.is_ascii_lowercase() || ".-_".contains(next);
            let line = match line.split_once(|next| !is_name(next)) {
                Some((start, _)) if !start.is_empty() => format!("{start}…"),
                _ => line.to_owned(),
            };
            let place = place.to_owned();
            return Err(PropertyError::Syntax { place, line });
        }
        if placeholders(value).next().is_some() {
            let (place, written) = (place.to_owned(), value.to_owned());
            self.indirect
                .insert(name.to_owned(), Indirect { place, written });
        } else {
            self.check(place, name, value)?;
            self.indirect.remove(name);
        }
        self.given.insert(name.to_owned(), value.to_owned());
        Ok(())
    }

    /// Fills in and checks the values with placeholders. Call this once all values are set, because any line may declare the providers.
    pub fn resolve(&mut self) -> Result<(), PropertyError> {
        let providers = self.providers();
        for (name, Indirect { place, written }) in self.indirect.clone() {
            let value = match providers.resolve(&written) {
                Ok(value) => value.trim().to_owned(),
                Err(cause) => return Err(PropertyError::Unresolved { place, cause }),
            };
            if providers.lack_one_for(&written) {
                self.warnings.push(format!(
                    "{place}: a placeholder stays as it is, because {PROVIDERS} lacks its provider"
                ));
            }
            match self.check(&place, &name, &value) {
                Err(_) if value != written => return Err(PropertyError::Provided { place, name }),
                checked => checked?,
            }
            self.given.insert(name, value);
        }
        Ok(())
    }

    fn providers(&self) -> Providers {
        Providers::declared(|name| self.written(name))
    }

    fn check(&mut self, place: &str, name: &str, value: &str) -> Result<(), PropertyError> {
        let refuse = |cause| PropertyError::Value {
            place: place.to_owned(),
            cause,
        };
        if let Some((_, choices)) = OWN.iter().find(|(own, _)| *own == name) {
            if !choices.contains(&value) {
                let choices = choices.join(", ");
                let (name, value) = (name.to_owned(), value.to_owned());
                return Err(refuse(ConfigError::Choice {
                    name,
                    value,
                    choices,
                }));
            }
        } else if let Some(checked) =
            authorizer::check(name, value).or_else(|| bucket::check(name, value))
        {
            checked.map_err(refuse)?;
        } else if matches!(name, "audit.retention.ms" | "audit.retention.bytes") {
            check_type(name, ValueType::Long, value).map_err(refuse)?;
        } else if name == JOURNAL_BYTES {
            let files = [PAGE_BYTES, JOURNAL_FILE_BYTES_MAX];
            let bounds = files.map(|file| (file * JOURNAL_FILES_MAX) as u64);
            check_size(name, value, bounds).map_err(refuse)?;
        } else if name == SCRUB_INTERVAL {
            check_size(name, value, [1_000, 365 * 24 * 3_600_000]).map_err(refuse)?;
        } else if name == TAIL_BYTES {
            let bounds = [TAIL_BLOCKS_MIN * TAIL_BLOCK_BYTES, TAIL_BYTES_MAX];
            check_size(name, value, bounds).map_err(refuse)?;
        } else if let Some(row) = definition(name) {
            check_broker_value(row, value).map_err(refuse)?;
        } else if name.starts_with(oidc::PREFIX) {
            // A mistyped `oidc.required.claim` would let everyone in.
            if own_properties().all(|own| own.name != name) {
                let (name, cause) = (name.to_owned(), OidcError::Unknown);
                return Err(PropertyError::Oidc { name, cause });
            }
        } else if cluster::value_type(name).is_some() {
            self.warnings.push(format!(
                "{place}: {name} has no effect here; set it while the cluster runs: mainstem config set --brokers {name}=VALUE"
            ));
        } else if !name.starts_with(PROVIDERS) && !is_revocation_list(name) {
            // A line of a private key looks like a name if the line before it lacks its backslash. Such a line has no dot.
            let shown = if name.contains('.') {
                format!("{name} ")
            } else {
                String::new()
            };
            self.warnings
                .push(format!("{place}: unknown property {shown}has no effect"));
        }
        Ok(())
    }

    /// Checks the values against each other, and rejects settings that would be dangerous to ignore. Call this once all values are set.
    pub fn check_together(&self) -> Result<(), PropertyError> {
        check_broker_together(&|name| self.given(name)).map_err(|cause| PropertyError::Value {
            place: "properties".to_owned(),
            cause,
        })?;
        for listener in listeners::listeners(self, None)? {
            SaslSettings::of(&listener, self)?;
        }
        self.sign_on()?;
        unsupported::refuse(self)
    }

    /// These properties, with `dynamic` values on top. Only properties that may change while a node runs are used.
    pub(crate) fn overlaid(&self, dynamic: &BTreeMap<Str, Str>) -> Self {
        let mut overlaid = self.clone();
        for (name, value) in dynamic {
            if definition(name).is_some_and(|row| row.dynamic) {
                overlaid.given.insert(name.to_string(), value.to_string());
            }
        }
        overlaid
    }

    /// Sets a value that the node found out itself or got in another way, unless the property was given.
    pub(crate) fn note(&mut self, name: &str, value: String) {
        self.given.entry(name.to_owned()).or_insert(value);
    }

    /// Warnings about unknown properties and those without effect.
    pub fn warnings(&self) -> Vec<String> {
        let idle = unsupported::without_effect(self);
        let ignored = listeners::ignored_client_auth(self);
        self.warnings
            .iter()
            .cloned()
            .chain(idle)
            .chain(ignored)
            .chain(listeners::unknown_prefixes(self))
            .collect()
    }

    /// The file of a cluster asks for three replicas. Its clients would then wait for a coordinator without an error.
    pub(crate) fn missing_replicas(&self) -> impl Iterator<Item = String> {
        let factors = [
            ("default.replication.factor", "new topics"),
            ("offsets.topic.replication.factor", "consumer groups"),
            (
                "transaction.state.log.replication.factor",
                "transactions and SQL",
            ),
            (
                "share.coordinator.state.topic.replication.factor",
                "share groups",
            ),
        ];
        let above_one =
            |(name, _): &(&str, &str)| self.given(name).is_some() && self.number(name) > 1;
        factors.into_iter().filter(above_one).map(|(name, users)| {
            format!(
                "{name} is above 1, so {users} can't work on this single node; remove the property"
            )
        })
    }

    pub(crate) fn all_given(&self) -> impl Iterator<Item = (&str, &str)> {
        let given = self.given.iter();
        given.map(|(name, value)| (name.as_str(), value.as_str()))
    }

    /// A value, if it was given.
    pub fn given(&self, name: &str) -> Option<&str> {
        self.given.get(name).map(String::as_str)
    }

    /// A value as it was given, with its placeholders.
    pub fn written(&self, name: &str) -> Option<&str> {
        let indirect = self.indirect.get(name).map(|value| value.written.as_str());
        indirect.or_else(|| self.given(name))
    }

    /// A value that was given, unless a provider returned it. Clients may see no other.
    pub(crate) fn public(&self, name: &str) -> Option<&str> {
        self.given(name)
            .filter(|value| self.written(name) == Some(value))
    }

    /// The files that placeholders read.
    pub fn secret_files(&self) -> Vec<PathBuf> {
        let (providers, values) = (self.providers(), self.indirect.values());
        values
            .flat_map(|value| providers.files(&value.written))
            .collect()
    }

    /// The name of a property for one listener: `listener.name.external.ssl.client.auth`.
    pub fn listener_name(listener: &str, name: &str) -> String {
        format!("{LISTENER_PREFIX}{}.{name}", listener.to_ascii_lowercase())
    }

    /// The value that was given for a listener, else the one for all listeners.
    pub fn of_listener(&self, listener: &str, name: &str) -> Option<&str> {
        let own = self.given(&Self::listener_name(listener, name));
        own.or_else(|| self.given(name))
    }

    /// The value that was given for a SASL mechanism of a listener, else [`Self::of_listener`].
    pub fn of_mechanism(&self, listener: &str, mechanism: &str, name: &str) -> Option<&str> {
        let own = format!("{}.{name}", mechanism.to_ascii_lowercase());
        let own = self.given(&Self::listener_name(listener, &own));
        own.or_else(|| self.of_listener(listener, name))
    }

    /// A value or its default.
    pub fn text(&self, name: &str) -> Option<&str> {
        debug_assert!(broker_config(name).is_some(), "{name} isn't a property");
        self.given(name)
            .or_else(|| broker_config(name).and_then(|row| row.default))
    }

    /// A number or its default; 0 if it has none.
    pub fn number(&self, name: &str) -> i64 {
        self.text(name)
            .and_then(|value| value.trim().parse().ok())
            .unwrap_or(0)
    }

    /// A boolean or its default.
    pub fn flag(&self, name: &str) -> bool {
        self.text(name)
            .is_some_and(|value| value.trim().eq_ignore_ascii_case("true"))
    }

    /// One of Mainstem's own properties, or its default.
    pub(crate) fn own(&self, name: &str) -> Option<&str> {
        let default = || own_properties().find(|doc| doc.name == name)?.default;
        self.given(name).or_else(default)
    }

    /// Whether the node writes an audit log.
    pub(crate) fn has_audit_log(&self, has_logins: bool) -> bool {
        self.given(AUDIT)
            .map_or(has_logins, |value| value == "true")
    }

    /// When a record counts as committed.
    pub fn durability(&self) -> Durability {
        match self.given(DURABILITY) {
            Some("page-cache") => Durability::PageCache,
            _ => Durability::Disk,
        }
    }

    /// The most that the journal may take of the disk.
    pub(crate) fn journal_bytes(&self) -> u64 {
        let bytes = self.own(JOURNAL_BYTES).and_then(|it| it.parse().ok());
        bytes.unwrap_or(0)
    }

    /// `None` if no scrub runs.
    pub(crate) fn scrub_interval(&self) -> Option<std::time::Duration> {
        let every_ms = self.own(SCRUB_INTERVAL)?.parse().ok().filter(|it| *it > 0);
        every_ms.map(std::time::Duration::from_millis)
    }

    /// The most memory that tails may take. Without a sync before each response, there can be none.
    pub(crate) fn tail_bytes(&self) -> u64 {
        let bytes = self.own(TAIL_BYTES).and_then(|it| it.parse().ok());
        let bytes = bytes.filter(|_| self.durability() == Durability::Disk);
        bytes.unwrap_or(0)
    }
}

/// True for `ssl.crl.location`, which may have the prefix of a listener.
pub(crate) fn is_revocation_list(name: &str) -> bool {
    name == CRL_FILE || name.starts_with(LISTENER_PREFIX) && name.ends_with(CRL_FILE)
}

/// The definition of a property, which may have the prefix of a listener and of a mechanism.
pub(crate) fn definition(name: &str) -> Option<&'static BrokerConfig> {
    let Some(rest) = name.strip_prefix(LISTENER_PREFIX) else {
        return broker_config(name);
    };
    let mut ends = rest
        .match_indices('.')
        .filter_map(|(at, _)| rest.get(at + 1..));
    ends.find_map(broker_config)
}

/// Checks the size of something that 0 switches off.
fn check_size(name: &str, value: &str, [least, most]: [u64; 2]) -> Result<(), ConfigError> {
    match value.parse() {
        Ok(bytes) if bytes == 0 || (least..=most).contains(&bytes) => Ok(()),
        _ => Err(ConfigError::Choice {
            name: name.to_owned(),
            value: value.to_owned(),
            choices: format!("0, or a number from {least} to {most}"),
        }),
    }
}
