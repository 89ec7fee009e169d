//! Turns the global options into the settings of a connection.

use mainstem_client::{ClusterOptions, Security};
use mainstem_terminal::streams::note;

use super::Global;
use crate::address::check_bootstrap;
use crate::defaults::CONFIG_VARIABLE;
use crate::failure::Failure;
use crate::password;
use crate::profile::Profile;

impl Global {
    /// Reads the file of `--command-config`. Its `bootstrap.servers` replaces only the default address.
    pub(crate) fn read_profile(&mut self) -> Result<(), Failure> {
        let Some(file) = &self.command_config else {
            return Ok(());
        };
        let text = crate::settings_file::properties(file).map_err(|error| {
            Failure::usage(
                format!("{}: {error}", file.display()),
                format!("check --command-config and {CONFIG_VARIABLE}"),
            )
        })?;
        self.profile = Profile::read(&text);
        if let Some(name) = self.profile.misspelled_protocol() {
            let (file, name) = (file.display(), name.escape_default());
            note(&format!(
                "warning: {file}: \"{name}\" has no effect; write security.protocol"
            ));
        }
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
        use crate::defaults::{CA_VARIABLE, PASSWORD_VARIABLE, USER_VARIABLE};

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
