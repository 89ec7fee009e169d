//! How commands connect and log in: the properties of `--command-config`, with `--user` and `--ca` on top.
//!
//! Invariant: a password is never an argument of a process.

#[cfg(feature = "products")]
pub(crate) mod http;

use std::collections::BTreeMap;
use std::path::Path;

use mainstem_client::{ClusterOptions, Security};
use mainstem_security::properties;
use mainstem_security::providers::{Providers, Unresolved};
use mainstem_stdx::Secret;

use crate::address::check_bootstrap;
use crate::cli::Global;
use crate::failure::Failure;
use crate::password;

/// The variables of `--command-config`, `--user` and `--ca`, and that of the password.
pub(crate) const CONFIG_VARIABLE: &str = "MAINSTEM_COMMAND_CONFIG";
pub(crate) const USER_VARIABLE: &str = "MAINSTEM_USER";
pub(crate) const CA_VARIABLE: &str = "MAINSTEM_CA";
pub(crate) const PASSWORD_VARIABLE: &str = "MAINSTEM_PASSWORD";

const PROTOCOL: &str = "security.protocol";
/// Only librdkafka has these properties, and a backslash means nothing in its files.
const WITHOUT_ESCAPES: [&str; 6] = [
    "sasl.username",
    "sasl.password",
    "ssl.ca.location",
    "ssl.certificate.location",
    "ssl.key.location",
    "ssl.crl.location",
];

/// The settings of a client. Any of them may be a password.
#[derive(Clone, Debug, Default)]
pub(crate) struct Profile {
    properties: BTreeMap<String, Secret>,
    pub(crate) security: Security,
}

impl Profile {
    fn get(&self, name: &str) -> Option<&str> {
        self.properties.get(name).map(Secret::reveal)
    }

    fn set(&mut self, name: &str, value: &str) {
        self.properties.insert(name.to_owned(), Secret::new(value));
    }

    fn read(text: &str) -> Self {
        let mut profile = Self::default();
        for (name, value) in properties::read(text) {
            profile.set(&name, value.trim_end());
        }
        for (name, value) in text.lines().filter_map(|line| line.split_once('=')) {
            if WITHOUT_ESCAPES.contains(&name.trim()) {
                profile.set(name.trim(), value.trim());
            }
        }
        profile
    }

    fn resolve(&mut self) -> Result<(), Unresolved> {
        let providers = Providers::declared(|name| self.get(name));
        for value in self.properties.values_mut() {
            *value = Secret::new(providers.resolve(value.reveal())?);
        }
        Ok(())
    }

    /// Turns encryption on, unless the file has chosen a login without it.
    fn log_in_as(&mut self, user: &str, password: &Secret) {
        self.properties.remove("sasl.jaas.config");
        self.set("sasl.username", user);
        self.set("sasl.password", password.reveal());
        if !self.has_login() {
            self.set(PROTOCOL, "SASL_SSL");
        }
    }

    fn trust(&mut self, authority: &Path) {
        let is_trust =
            |name: &str| name.starts_with("ssl.truststore.") || name.starts_with("ssl.ca.");
        self.properties.retain(|name, _| !is_trust(name));
        self.set("ssl.ca.location", &authority.to_string_lossy());
        self.set(PROTOCOL, if self.has_login() { "SASL_SSL" } else { "SSL" });
    }

    fn has_login(&self) -> bool {
        let protocol = self.get(PROTOCOL).unwrap_or_default();
        protocol.to_uppercase().starts_with("SASL_")
    }
}

impl Global {
    /// Reads the file of `--command-config`. Its `bootstrap.servers` replaces only the default address.
    pub(crate) fn read_profile(&mut self) -> Result<(), Failure> {
        let Some(file) = &self.command_config else {
            return Ok(());
        };
        let text = std::fs::read_to_string(file).map_err(|error| {
            Failure::usage(
                format!("{}: {error}", file.display()),
                format!("check --command-config and {CONFIG_VARIABLE}"),
            )
        })?;
        self.profile = Profile::read(&text);
        self.profile.resolve().map_err(|error| {
            Failure::usage(
                format!("{}: {error}", file.display()),
                "read more: docs/security/secrets.md",
            )
        })?;
        let mut origins = self.origins.iter_mut();
        let default =
            origins.find(|origin| origin.option == "--bootstrap" && origin.from == "default");
        if let Some(origin) = default
            && let Some(servers) = self.profile.get("bootstrap.servers")
        {
            servers.clone_into(&mut self.bootstrap);
            servers.clone_into(&mut origin.value);
            origin.from = file.display().to_string();
        }
        Ok(())
    }

    /// Loads certificates, and asks for the password if necessary.
    pub(crate) fn load_security(&mut self) -> Result<(), Failure> {
        self.read_profile()?;
        if let Some(user) = &self.user {
            self.profile.log_in_as(user, &password::of_login(user)?);
        }
        if let Some(authority) = &self.ca {
            self.profile.trust(authority);
        }
        let security = Security::from_properties(&|name| self.profile.get(name));
        self.profile.security = security.map_err(|error| {
            Failure::usage(
                error.to_string(),
                "check the file of --command-config or --ca",
            )
        })?;
        Ok(())
    }

    /// How to reach the cluster that the user chose.
    pub(crate) fn cluster_options(&self) -> Result<ClusterOptions, Failure> {
        check_bootstrap(&self.bootstrap)?;
        Ok(ClusterOptions {
            bootstrap: self.bootstrap.clone(),
            timeout: self.timeout,
            security: self.profile.security.clone(),
            ..ClusterOptions::default()
        })
    }

    /// The variables with which a child process logs in as this one does. Unlike arguments, other users can't read them.
    #[cfg(feature = "products")]
    pub(crate) fn login_variables(&self) -> Vec<(&'static str, std::ffi::OsString)> {
        let password = self.user.as_ref().and(self.profile.get("sasl.password"));
        let all = [
            (CONFIG_VARIABLE, self.command_config.clone().map(Into::into)),
            (CA_VARIABLE, self.ca.clone().map(Into::into)),
            (USER_VARIABLE, self.user.clone().map(Into::into)),
            (PASSWORD_VARIABLE, password.map(Into::into)),
        ];
        let given = all
            .into_iter()
            .filter_map(|(name, value)| Some((name, value?)));
        given.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_never_turn_encryption_off() {
        let check = |text: &str, has_user: bool, has_ca: bool, expected: &str| {
            let mut profile = Profile::read(text);
            if has_user {
                profile.log_in_as("ann", &Secret::new("secret"));
            }
            if has_ca {
                profile.trust(Path::new("ca.pem"));
            }
            assert_eq!(profile.get(PROTOCOL), Some(expected), "{text}");
        };
        check("", true, false, "SASL_SSL");
        check("", false, true, "SSL");
        check("", true, true, "SASL_SSL");
        check("security.protocol=SSL", true, false, "SASL_SSL");
        check(
            "security.protocol=sasl_plaintext",
            true,
            false,
            "sasl_plaintext",
        );
        check("security.protocol=sasl_plaintext", false, true, "SASL_SSL");
    }

    #[test]
    fn only_javas_properties_have_escapes() {
        let profile = Profile::read("sasl.password=a\\tb\r\nssl.key.password=a\\tb\r\n");
        assert_eq!(profile.get("sasl.password"), Some("a\\tb"));
        assert_eq!(profile.get("ssl.key.password"), Some("a\tb"));
    }
}
