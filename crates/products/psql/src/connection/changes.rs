//! Runs the statements that change definitions or rows.

use mainstem_sql::{Parsed, Statement, StatementResult};

use super::Connection;
use crate::error::Result;
use crate::limits::FILL_TIME_MAX;

impl Connection<'_> {
    /// Returns the statement's tag.
    pub(super) async fn change(&mut self, parsed: Parsed, is_keyless: bool) -> Result<String> {
        self.check_writable()?;
        let (tag, has_count) = tag_of(&parsed.statement, is_keyless);
        // What no rollback undoes.
        let lasting = match parsed.statement {
            Statement::InsertValues { .. }
            | Statement::Update { .. }
            | Statement::Delete { .. }
            | Statement::Truncate { .. } => None,
            Statement::Insert { .. } => Some("INSERT ... SELECT".to_owned()),
            Statement::CreatePlainView { .. } if is_keyless => {
                Some("CREATE TABLE ... AS".to_owned())
            }
            _ => Some(tag.clone()),
        };
        let view = match &parsed.statement {
            Statement::CreateView { name, .. } => Some(name.clone()),
            _ => None,
        };
        let outcome = match parsed.statement {
            Statement::CreatePlainView { name, query } if is_keyless => {
                let if_not_exists = parsed.modifiers.if_not_exists;
                self.session
                    .create_table_as(name, query, if_not_exists)
                    .await?
            }
            _ if is_keyless => self.session.create_keyless(parsed).await?,
            _ => self.session.run(parsed).await?,
        };
        lasting.map_or(Ok(()), |it| self.note_lasting_change(it))?;
        self.output.warn(self.session.take_warnings())?;
        // As in PostgreSQL, the next statement finds the view's rows. The view exists either way, so only a cancel or statement_timeout is an error.
        if let Some(view) = view {
            self.filling = Some(view.text.clone());
            let cause = match tokio::time::timeout(FILL_TIME_MAX, self.session.refresh(&view)).await
            {
                Ok(filled) => filled.err().map(|it| it.message),
                Err(_) => Some("REFRESH MATERIALIZED VIEW waits for them".to_owned()),
            };
            self.filling = None;
            self.output.warn(
                cause.map(|it| format!("{} doesn't have all its rows yet: {it}", view.text)),
            )?;
        }
        if let StatementResult::Done(message) = outcome
            && (is_keyless || !has_count)
        {
            self.output.notice(&message)?;
        }
        Ok(match has_count {
            true => format!("{tag} {}", self.session.changed_rows()),
            false => tag,
        })
    }
}

/// Also returns true if a number of rows follows the tag.
fn tag_of(statement: &Statement, is_keyless: bool) -> (String, bool) {
    match statement {
        Statement::InsertValues { .. } => ("INSERT 0".to_owned(), true),
        Statement::Delete { .. } => ("DELETE".to_owned(), true),
        Statement::Update { .. } => ("UPDATE".to_owned(), true),
        Statement::AddColumn { .. } => ("ALTER TABLE".to_owned(), false),
        Statement::Truncate { .. } => ("TRUNCATE TABLE".to_owned(), false),
        Statement::CreateWithKey { .. } => ("CREATE TABLE".to_owned(), false),
        Statement::Drop { kind, .. } => (format!("DROP {kind}"), false),
        Statement::DropFunction { .. } => ("DROP FUNCTION".to_owned(), false),
        Statement::Rename { kind, .. } => (format!("ALTER {kind}"), false),
        Statement::ChangeOwner { .. } => ("ALTER SINK".to_owned(), false),
        Statement::Cancel(_) => ("CANCEL".to_owned(), false),
        Statement::Control(mainstem_sql::Control::Skip, _) => ("RESTART".to_owned(), false),
        Statement::Control(control, _) => (format!("{control:?}").to_uppercase(), false),
        Statement::CreateTopic { schema, .. } if is_keyless || schema.is_table() => {
            ("CREATE TABLE".to_owned(), false)
        }
        Statement::CreatePlainView { .. } if is_keyless => ("SELECT".to_owned(), true),
        Statement::Rebuild { .. } => ("REBUILD".to_owned(), false),
        Statement::CreatePlainView { .. } => ("CREATE VIEW".to_owned(), false),
        _ => ("CREATE".to_owned(), false),
    }
}
