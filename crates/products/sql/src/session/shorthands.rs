//! `REBUILD` and `ADD COLUMN`. Each derives a `CREATE OR REPLACE` from the stored statement, and [runs that](super::replace).

use mainstem_dialect::computed::parse;
use mainstem_rows::schema::identifier;
use mainstem_syntax::error::{ErrorClass, SqlError};
use mainstem_syntax::statement::{Name, ObjectKind, ReplaceConsent, Statement, with_column};

use super::{Session, StatementResult, missing};
use crate::catalog::permission::{check_drop, visible};

impl Session {
    /// Replaces a view by the same query. That corrects the rows that depend on when their input arrived, such as those of a lookup join.
    ///
    /// A captured table gets the columns that it has in its database now.
    pub(super) async fn rebuild_view(
        &mut self,
        name: &Name,
        consent: Option<ReplaceConsent>,
    ) -> Result<StatementResult, SqlError> {
        let all = self.connected().await?.definitions.catalog().await?;
        let catalog = visible(&self.rights, all.clone());
        let old = catalog.get(&name.text).or(catalog.connector(&name.text));
        let old = old.ok_or_else(|| match catalog.database_of(&name.text) {
            Some(_) => {
                let message = format!(
                    "no view reads {}, so there is nothing to rebuild",
                    name.text
                );
                let hint = "queries and a sink of the whole source follow a table by themselves";
                SqlError::new(message)
                    .of(ErrorClass::NoTable)
                    .hint(hint)
                    .at(name.place)
            }
            None => missing(name, &catalog),
        })?;
        // The user's catalog may show a view as a table.
        check_drop(&self.rights, &name.text, all.get(&name.text).unwrap_or(old))?;
        let table = match old.is_inferred() {
            true => self.captured(&name.text, &catalog).await?,
            false => None,
        };
        let Some(new) = table
            .as_ref()
            .or(Some(old).filter(|it| it.kind() == ObjectKind::View))
        else {
            let error = SqlError::new(format!("{} is a {}", name.text, old.kind()))
                .of(ErrorClass::WrongKind);
            return Err(error
                .hint("REBUILD takes a MATERIALIZED VIEW, or a table of a database's source")
                .at(name.place));
        };
        let create = parse(&new.statement)?
            .pop()
            .ok_or_else(|| missing(name, &catalog))?;
        let mut error = match self.replace(&create, consent, Some(new)).await {
            Ok(outcome) => return outcome.ok_or_else(|| missing(name, &catalog)),
            Err(error) => SqlError {
                place: name.place,
                ..error
            },
        };
        if error.confirmed.is_some() {
            let word = if consent.is_none() {
                "CONFIRMED"
            } else {
                "FORCE"
            };
            let confirmed = format!("REBUILD {} {word}", identifier(&name.text));
            error = error.hint(format!(
                "the old version runs on; to accept that, write {confirmed}"
            ));
            error.confirmed = Some(confirmed.into());
        }
        Err(error)
    }

    /// `ALTER TABLE ... ADD COLUMN` is short for a replacement by the longer statement.
    pub(super) async fn add_column(
        &mut self,
        name: &Name,
        column: &str,
    ) -> Result<StatementResult, SqlError> {
        let catalog = self.catalog().await?;
        let old = catalog
            .get(&name.text)
            .ok_or_else(|| missing(name, &catalog))?;
        // The list of a source with a registered schema can have a key or a watermark, but no columns.
        let stored = parse(&old.statement).ok().and_then(|mut all| all.pop());
        let is_declared = !old.is_inferred()
            && stored.is_some_and(|it| matches!(it.statement, Statement::CreateTopic { .. }));
        let Some(text) = with_column(&old.statement, column).filter(|_| is_declared) else {
            let error = SqlError::new(format!("{} declares no columns", name.text))
                .of(ErrorClass::WrongKind);
            return Err(error.hint("use CREATE OR REPLACE").at(name.place));
        };
        // The user hasn't seen this text, so its places mean nothing.
        let placed = |error| SqlError {
            place: name.place,
            ..error
        };
        let create = parse(&text)
            .map_err(placed)?
            .pop()
            .ok_or_else(|| missing(name, &catalog))?;
        let outcome = self
            .replace(&create, None, Some(old))
            .await
            .map_err(placed)?;
        outcome.ok_or_else(|| missing(name, &catalog))
    }
}
