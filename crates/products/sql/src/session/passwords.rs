//! `CREATE OR REPLACE SINK`. It changes only the passwords, because the stored positions of a sink belong to its input and its target.
//! `ALTER SINK` changes its owner.

use std::net::Ipv4Addr;

use mainstem_access::{Caller, Principal};
use mainstem_exec::secret::hide_passwords;
use mainstem_syntax::error::SqlError;
use mainstem_syntax::statement::{Name, ObjectKind, same_text};

use super::{Session, StatementResult, missing};
use crate::catalog::definitions::{Catalog, Definition};
use crate::catalog::permission::{PermissionError, require_admin};

impl Session {
    /// Only an admin chooses a sink's target and secrets. Its new owner may then change its input, and rebuild, pause or drop it.
    pub(super) async fn delegate_sink(
        &mut self,
        name: &Name,
        user: &str,
    ) -> Result<StatementResult, SqlError> {
        require_admin(&self.rights, PermissionError::Sink)?;
        let (principal, own) = (
            Principal::user(user),
            self.rights.caller().map(|it| it.address),
        );
        let before = self.catalog().await?.get(&name.text).cloned();
        let decide = async |all: &Catalog| {
            let mut sink = all
                .get(&name.text)
                .ok_or_else(|| missing(name, all))?
                .clone();
            all.check_settled([&*name.text].into_iter())?;
            // ACLs may name hosts, so the sink gets the address from which the user has created its view.
            let view = sink
                .reads
                .first()
                .and_then(|it| all.get(it)?.owner.as_deref());
            let known = view
                .and_then(Caller::parse)
                .filter(|it| it.principal == principal);
            let address = known
                .map(|it| it.address)
                .or(own)
                .unwrap_or(Ipv4Addr::LOCALHOST.into());
            let wrong = SqlError::new(format!("{} is a {}", name.text, sink.kind())).at(name.place);
            sink.sink_mut().ok_or(wrong)?.is_delegated = true;
            sink.owner = Some(Caller::new(principal.clone(), address).to_string());
            sink.restarts += 1;
            Ok(vec![(name.text.clone(), Some(sink))])
        };
        self.connected().await?.definitions.change(decide).await?;
        let report = self.first_report(&name.text).await?;
        if let Some((cause, before)) = report.failure().zip(before) {
            let was_delegated = before.sink().is_some_and(|it| it.is_delegated);
            self.change(&name.text, |mut it| {
                it.owner.clone_from(&before.owner);
                it.sink_mut()
                    .iter_mut()
                    .for_each(|it| it.is_delegated = was_delegated);
                it.restarts += 1;
                it
            })
            .await?;
            self.first_report(&name.text).await?;
            let message = format!(
                "{} keeps its owner, because it fails with the rights of {user}: {cause}",
                name.text
            );
            return Err(SqlError::new(message)
                .hint("its owner needs READ on its input, and WRITE and CREATE on its DLQ topic"));
        }
        self.audit("sql.owner", &name.text, None, Some(user));
        self.warnings.extend(report.problem);
        Ok(StatementResult::Done(format!("{user} owns {}", name.text)))
    }

    /// `None` if there is no such sink.
    pub(super) async fn replace_passwords(
        &mut self,
        name: &Name,
        text: &str,
    ) -> Result<Option<StatementResult>, SqlError> {
        require_admin(&self.rights, PermissionError::Sink)?;
        let decide = async |all: &Catalog| {
            let found = all.get(&name.text).or(all.connector(&name.text));
            let Some(old) = found.filter(|it| it.kind() == ObjectKind::Sink) else {
                return Ok(Vec::new());
            };
            if !same_text(&hide_passwords(&old.statement), &hide_passwords(text)) {
                let error = SqlError::new("only the passwords of a SINK can be replaced");
                return Err(error.hint("DROP it and CREATE it again").at(name.place));
            }
            let new = Definition {
                statement: text.to_owned(),
                sealed: Vec::new(),
                restarts: old.restarts + 1,
                ..old.clone()
            };
            Ok(vec![(name.text.clone(), Some(new))])
        };
        let definitions = &mut self.connected().await?.definitions;
        if decide(&definitions.catalog().await?).await?.is_empty() {
            return Ok(None);
        }
        definitions.change(decide).await?;
        self.audit("sql.replace", &name.text, None, Some(text));
        Ok(Some(StatementResult::Done(format!(
            "replaced {}",
            name.text
        ))))
    }
}
