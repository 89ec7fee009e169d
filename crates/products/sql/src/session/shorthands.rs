//! `REBUILD` and `ADD COLUMN`. For a view, each derives a `CREATE OR REPLACE` from the stored statement, and [runs that](super::replace).

use mainstem_dialect::computed::parse;
use mainstem_rows::schema::identifier;
use mainstem_syntax::error::{ErrorClass, SqlError};
use mainstem_syntax::statement::{Name, ObjectKind, ReplaceConsent, Statement, with_column};

use super::{Session, StatementResult, missing};
use crate::catalog::permission::{check_drop, is_admin, visible};

impl Session {
    /// A sink or a database's source [repairs its copy](super::repair). A captured table does that too, after its views have got its present columns.
    pub(super) async fn rebuild_any(
        &mut self,
        name: &Name,
        consent: Option<ReplaceConsent>,
    ) -> Result<StatementResult, SqlError> {
        let all = self.connected().await?.definitions.catalog().await?;
        let (catalog, text) = (visible(&self.rights, all.clone()), &*name.text);
        let placed = |error| SqlError {
            place: name.place,
            ..error
        };
        let done = match (catalog.get(text), catalog.database_of(text)) {
            (Some(old), _) if old.kind() == ObjectKind::Sink => {
                check_drop(&self.rights, text, old)?;
                self.rebuild_sink(text, old).await
            }
            (None, _) if catalog.connector(text).is_some() => {
                self.rebuild_connector(text, None).await
            }
            (None, Some(source)) if self.captured(text, &catalog).await?.is_some() => {
                self.rebuild_connector(source, Some(text)).await
            }
            (Some(old), Some(source)) if old.is_inferred() && is_admin(&self.rights) => {
                let replaced = self.rebuild_view(name, consent).await?;
                match self.rebuild_connector(source, Some(text)).await {
                    Ok(_) => {}
                    Err(error) => self.warnings.push(error.message),
                }
                return Ok(replaced);
            }
            _ => return self.rebuild_view(name, consent).await,
        };
        done.map(StatementResult::Done).map_err(placed)
    }

    /// Replaces a view by the same query. That corrects the rows that depend on when their input arrived, such as those of a lookup join.
    ///
    /// A captured table gets the columns that it has in its database now.
    async fn rebuild_view(
        &mut self,
        name: &Name,
        consent: Option<ReplaceConsent>,
    ) -> Result<StatementResult, SqlError> {
        let all = self.connected().await?.definitions.catalog().await?;
        let catalog = visible(&self.rights, all.clone());
        let old = catalog
            .get(&name.text)
            .ok_or_else(|| missing(name, &catalog))?;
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
                .hint("REBUILD takes a MATERIALIZED VIEW, a SINK, or a database's source or one of its tables")
                .at(name.place));
        };
        let mut create = parse(&new.statement)?
            .pop()
            .ok_or_else(|| missing(name, &catalog))?;
        // No statement can declare a hidden key.
        if let (Statement::CreateTopic { schema, .. }, Some(rows)) =
            (&mut create.statement, &new.schema)
        {
            schema.has_hidden_key = rows.has_hidden_key;
        }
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
