//! Encrypts the statements that have passwords. Pure. See `docs/adr/0082-encrypted-secrets.md`.
//!
//! A stored definition has each such statement twice: as `SHOW CREATE` prints it, and encrypted in `sealed`. So a cluster without the key
//! still has every definition, and lacks only the passwords. A user's text can't reach `sealed`, so nobody can have another secret opened.

use mainstem_exec::secret::hide_passwords;
use mainstem_security::SecretKeys;
use mainstem_syntax::error::SqlError;

use super::{Definition, Details};

impl Definition {
    /// Calls `visit` with each statement that may have options, and with the `sealed` of its definition.
    fn visit_statements(&mut self, visit: &mut dyn FnMut(&mut String, &mut Vec<String>)) {
        let mut sealed = std::mem::take(&mut self.sealed);
        if matches!(
            self.details,
            Details::Sink(_) | Details::Connector { .. } | Details::Function
        ) {
            visit(&mut self.statement, &mut sealed);
        }
        for function in self
            .expansion_mut()
            .into_iter()
            .flat_map(|it| it.functions.values_mut())
        {
            visit(function, &mut sealed);
        }
        self.sealed = sealed;
        if let Some(next) = &mut self.next {
            next.definition.visit_statements(visit);
        }
    }

    /// True if a statement has a password as text.
    pub(super) fn has_secrets(&self) -> bool {
        let mut has_some = false;
        self.clone()
            .visit_statements(&mut |text, _| has_some |= hide_passwords(text) != *text);
        has_some
    }

    /// Without a key, it stays as it is.
    pub(super) fn seal(mut self, keys: &SecretKeys) -> Self {
        self.visit_statements(&mut |text, sealed| {
            let shown = hide_passwords(text);
            if shown != *text
                && let Some(secret) = keys.seal(&shown, text)
            {
                sealed.push(secret);
                *text = shown;
            }
        });
        self
    }

    /// What no key opens stays in `sealed`, so that it outlasts a change of the definition.
    pub(crate) fn unseal(mut self, keys: &SecretKeys) -> Self {
        self.visit_statements(&mut |text, sealed| {
            let opened = sealed
                .iter()
                .enumerate()
                .find_map(|(at, it)| Some((at, keys.open(text, it)?)));
            if let Some((at, secret)) = opened {
                sealed.remove(at);
                *text = secret;
            }
        });
        self
    }

    /// True if a statement has stars in place of its passwords.
    pub(crate) fn lacks_secrets(&self) -> bool {
        !self.sealed.is_empty()
            || self
                .next
                .as_ref()
                .is_some_and(|it| it.definition.lacks_secrets())
    }
}

/// Why a job can't run without its passwords.
pub(crate) fn missing_key(name: &str) -> SqlError {
    SqlError::new(format!(
        "the passwords of {name} are encrypted with a key that this cluster lacks; give them again with CREATE OR REPLACE, or append the \
         original secret.keys to that file in a node's data directory, and RESTART {name}"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::definitions::SinkDetails;

    #[test]
    fn only_the_key_brings_a_password_back() {
        let keys = SecretKeys::generate();
        for options in [
            "connector = 'postgres', url = 'postgres://app:s3cret@db/shop'",
            "connector = 'postgres-cdc', url = 'postgres://app@db/shop', database.password = 's3cret'",
            "connector = 'http', url = 'https://example.com/hook?token=s3cret'",
            "connector = 'http', url = 'https://example.com/hook/s3cret'",
        ] {
            let mut plain = Definition::new(Details::Sink(SinkDetails::default()));
            plain.statement = format!("CREATE SINK s FROM t WITH ({options})");
            let stored = plain.clone().seal(&keys);
            assert!(plain.has_secrets() && !stored.has_secrets(), "{options}");
            assert!(
                !serde_json::to_string(&stored).unwrap().contains("s3cret"),
                "{options}"
            );
            let keyless = stored
                .unseal(&SecretKeys::generate())
                .seal(&SecretKeys::generate());
            assert!(keyless.lacks_secrets());
            assert_eq!(keyless.unseal(&keys), plain);
        }
    }
}
