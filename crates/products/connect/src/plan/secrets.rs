//! Config providers: placeholders such as `${env:PASSWORD}`, which each worker resolves for itself.
//!
//! Invariant: every text that leaves a task or a validation passes [`Secrets::hide`].

use mainstem_plugin::{Files, InvalidOption};
pub use mainstem_security::providers::Variables;
use mainstem_security::providers::{SecretSource, Shared, placeholders, substitute};
use mainstem_security::redact;
pub(crate) use mainstem_stdx::HIDDEN;

use crate::limits::CAUSE_CHARS_MAX;

/// Each secret of a configuration, with the text to show instead.
#[derive(Clone, Default)]
pub(crate) struct Secrets {
    texts: redact::Secrets,
    /// The first file that had a secret.
    pub(super) file: Option<String>,
}

impl Secrets {
    pub(crate) fn add(&mut self, secret: &str, shown: &str) {
        self.texts.add(secret, shown);
    }

    /// Fills in the placeholders of a value. Those without a known provider stay, such as `${topic}`.
    pub(crate) fn resolve(
        &mut self,
        option: &str,
        value: &str,
        files: &Files,
        variables: &Variables,
    ) -> Result<String, InvalidOption> {
        substitute(value, |placeholder| {
            let (text, Some(source)) = (
                placeholder.text,
                SecretSource::built_in(placeholder.provider),
            ) else {
                return Ok(None);
            };
            let secret = placeholder.read(source, &Shared { files, variables });
            self.file = self.file.take().or(placeholder.file(source));
            let secret = secret.map_err(|cause| {
                // The placeholder stays in the option, and would be hidden as if it were the password.
                self.add(text, text);
                InvalidOption::new(option, format!("{text} can't be resolved: {cause}"))
            })?;
            self.add(&secret, text);
            Ok(Some(secret))
        })
    }

    /// Returns a part of the configuration as the user wrote it. A topic may well have the same name as a password.
    pub(crate) fn restore_placeholders(&self, text: &str) -> String {
        self.texts.provided().hide(text, CAUSE_CHARS_MAX)
    }

    /// Returns the text without secrets, and cut to a length that fits into a status.
    pub(crate) fn hide(&self, text: &str) -> String {
        self.texts.hide(text, CAUSE_CHARS_MAX)
    }
}

/// True for `${vault:db}`, but not for `${topic}`.
pub(crate) fn has_unknown_provider(value: &str) -> bool {
    placeholders(value).any(|placeholder| SecretSource::built_in(placeholder.provider).is_none())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_password_is_named() {
        let (mut secrets, value) = (Secrets::default(), "${env:NO_SUCH_VARIABLE}");
        let problem = secrets
            .resolve("password", value, &Files::Anywhere, &Variables::All)
            .unwrap_err();
        secrets.add(value, HIDDEN);
        assert!(secrets.hide(&problem.message).starts_with(value));
    }

    #[test]
    fn placeholders_are_resolved_and_their_values_hidden() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(
            dir.path().join("db"),
            "#password=old\npassword = s3=cret!\nport: 1\nurl=a\\:b\\\\c\\u00e4\n",
        )
        .unwrap();
        std::fs::write(dir.path().join("token"), "abcdefg\n").unwrap();
        let files = Files::Below(vec![dir.path().to_owned()]);
        let variables = ["CARGO_PKG_N*", "NO_SUCH_VARIABLE", "CARGO_PKG"];
        let variables = Variables::Only(variables.map(str::to_owned).into());
        for (value, expected) in [
            ("x${file:DIR/db:password}y", Some("xs3=cret!y")),
            ("10:${file:DIR/db:port}", Some("10:1")),
            ("${file:DIR/db:url}", Some(r"a:b\cä")),
            ("${dir:DIR:token}", Some("abcdefg")),
            ("${file:DIR/token}", Some("abcdefg")),
            ("${env:CARGO_PKG_NAME}", Some("mainstem-connect")),
            ("ä_${topic}_${", Some("ä_${topic}_${")),
            ("${file:DIR/db:user}", None),
            ("${file:/etc/passwd}", None),
            ("${env:NO_SUCH_VARIABLE}", None),
            ("${env:CARGO_PKG_VERSION}", None),
        ] {
            let value = value.replace("DIR", dir.path().to_str().unwrap());
            let mut secrets = Secrets::default();
            let resolved = secrets.resolve("option", &value, &files, &variables).ok();
            assert_eq!(resolved.as_deref(), expected, "{value}");
            assert!(
                resolved.is_none_or(|resolved| secrets.hide(&resolved) == value),
                "{value}"
            );
        }
    }
}
