//! `CREATE OR REPLACE SINK`. It changes only the passwords, because the stored positions of a sink belong to its input and its target.

use mainstem_exec::secret::hide_passwords;
use mainstem_syntax::error::SqlError;
use mainstem_syntax::statement::{Name, ObjectKind, same_text};

use super::{Session, StatementResult};
use crate::catalog::definitions::{Catalog, Definition};
use crate::catalog::permission::{PermissionError, require_admin};

impl Session {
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
