//! `CREATE FUNCTION`, `DROP FUNCTION` and `SHOW FUNCTIONS`. A function reads no table, so everybody may see and call it.
//!
//! A service is for admins, and only they see its options. Its jobs follow its newest options, because a new job would make all its calls again.

use mainstem_access::Permissions;
use mainstem_exec::secret::{hide_passwords, hide_sure_passwords};
use mainstem_rows::schema::identifier;
use mainstem_syntax::error::{ErrorClass, SqlError};
use mainstem_syntax::hide::without_options;
use mainstem_syntax::statement::{FunctionDefinition, Name, generated, same_text};
use serde_json::Value;

use super::{Session, StatementResult};
use crate::catalog::definitions::{Catalog, Change, Definition, OWN_RESTART};
use crate::catalog::permission::{
    PermissionError, check_drop, check_new, is_admin, require_admin, visible,
};
use crate::define::function::{check_alone, key};

const STORED_SECRET: &str = "everybody who can read the cluster can read this secret; ${env:MAINSTEM_API_KEY} in its place keeps it on the worker";

impl Session {
    pub(super) async fn create_function(
        &mut self,
        function: &FunctionDefinition,
        statement: String,
        replaces: bool,
    ) -> Result<StatementResult, SqlError> {
        let (name, rights) = (&function.name, self.rights.clone());
        check_alone(function)?;
        if function.service.is_some() {
            require_admin(&rights, PermissionError::Service)?;
        }
        let new = Definition {
            owner: rights.caller().map(ToString::to_string),
            ..Definition::function(statement.clone())
        };
        let decide = async |catalog: &Catalog| -> Result<Vec<Change>, SqlError> {
            match catalog.asides.get(&key(name)) {
                Some(old) if same_text(&old.statement, &statement) => return Ok(Vec::new()),
                Some(old) if replaces => check_drop(&rights, &name.text, old)?,
                Some(_) => {
                    let message = format!("function {} exists with another definition", name.text);
                    return Err(SqlError::new(message).hint("write CREATE OR REPLACE"));
                }
                None if catalog.get(&key(name)).is_some() => {
                    return Err(PermissionError::Taken { name: key(name) }.into());
                }
                None => {}
            }
            let mut after = catalog.clone();
            after.asides_mut().remove(&key(name));
            check_new(&rights, (&key(name), &new), &after)?;
            after.asides_mut().insert(key(name), new.clone());
            if function.service.is_none() {
                check_body(function, &after)?;
            }
            check_callers(&name.text, &after)?;
            let mut changes = followers(function, &statement, catalog)?;
            changes.push((key(name), Some(new.clone())));
            Ok(changes)
        };
        let definitions = &mut self.connected().await?.definitions;
        let before = definitions.catalog().await?;
        if decide(&before)
            .await
            .map_err(|error| error.at(name.place))?
            .is_empty()
        {
            return Ok(StatementResult::Done(format!("{} is unchanged", name.text)));
        }
        definitions.change(decide).await?;
        let old = before.asides.get(&key(name)).map(|it| &*it.statement);
        self.audit(
            old.map_or("sql.create", |_| "sql.replace"),
            &key(name),
            old,
            Some(&statement),
        );
        let shown = self.catalog().await?;
        let mut keepers = shown.jobs();
        keepers.retain(|(_, job)| {
            job.functions()
                .get(&name.text)
                .is_some_and(|it| *it != statement)
        });
        if hide_sure_passwords(&statement) != statement {
            self.warnings.push(STORED_SECRET.to_owned());
        }
        self.warnings.extend(keepers.into_iter().map(|(job, _)| {
            format!("{job} keeps the version of {} that it was created with; for this one, run its CREATE OR REPLACE", name.text)
        }));
        let done = old.map_or("created", |_| "replaced");
        let message = format!("{done} function {}", name.text);
        Ok(StatementResult::Done(message))
    }

    pub(super) async fn drop_function(
        &mut self,
        name: &Name,
        if_exists: bool,
    ) -> Result<StatementResult, SqlError> {
        let (shown, rights) = (self.catalog().await?, self.rights.clone());
        let Some(old) = shown.asides.get(&key(name)) else {
            let error = SqlError::new(format!("there is no function {}", name.text))
                .of(ErrorClass::NoFunction)
                .at(name.place);
            return match if_exists {
                true => Ok(StatementResult::Done(format!(
                    "{} doesn't exist",
                    name.text
                ))),
                false => Err(error.hint("SHOW FUNCTIONS lists them")),
            };
        };
        let decide = async |catalog: &Catalog| -> Result<Vec<Change>, SqlError> {
            let Some(old) = catalog.asides.get(&key(name)) else {
                return Ok(Vec::new());
            };
            check_drop(&rights, &name.text, old)?;
            check_uncalled((name, old), catalog, &rights)?;
            Ok(vec![(key(name), None)])
        };
        decide(&self.connected().await?.definitions.catalog().await?).await?;
        self.connected().await?.definitions.change(decide).await?;
        self.audit("sql.drop", &key(name), Some(&old.statement), None);
        Ok(StatementResult::Done(format!(
            "dropped function {}",
            name.text
        )))
    }

    pub(super) async fn show_functions(&mut self) -> Result<StatementResult, SqlError> {
        let catalog = self.catalog().await?;
        let rows = catalog.functions().into_iter();
        let rows = rows.map(|(name, statement)| {
            // No rule finds every secret in a URL or a header.
            let is_closed = !is_admin(&self.rights) && is_service(statement);
            let shown = if is_closed {
                without_options(statement)
            } else {
                statement
            };
            vec![Value::from(name), Value::from(hide_passwords(shown))]
        });
        Ok(StatementResult::Listing(
            &["name", "statement"],
            rows.collect(),
        ))
    }
}

/// True also if the statement can't be read, because then it may be one.
fn is_service(statement: &str) -> bool {
    !FunctionDefinition::stored(statement).is_ok_and(|it| it.service.is_none())
}

/// Fails if a definition needs the function, even one that the user may not see.
fn check_uncalled(
    (name, function): (&Name, &Definition),
    all: &Catalog,
    rights: &Permissions,
) -> Result<(), SqlError> {
    let is_service = is_service(&function.statement);
    // A job has its own copy of an expression.
    let calls =
        |it: &Definition| (is_service || !it.is_job()) && it.functions().contains_key(&name.text);
    let needs = |(_, it): &(&str, &Definition)| {
        calls(it) || it.next.as_ref().is_some_and(|next| calls(&next.definition))
    };
    let Some((view, caller)) = all.in_order().into_iter().find(needs) else {
        return Ok(());
    };
    let error = match visible(rights, all.clone()).get(view) == Some(caller) {
        true => SqlError::new(format!("{view} calls {}", name.text)).hint(format!(
            "first: DROP {} {}",
            caller.kind(),
            identifier(view)
        )),
        false => SqlError::new(format!(
            "something that you may not see calls {}",
            name.text
        ))
        .hint("ask an admin"),
    };
    Err(error.at(name.place))
}

/// Gives the jobs that call a service its new statement, and starts them again at their positions.
fn followers(
    new: &FunctionDefinition,
    statement: &str,
    catalog: &Catalog,
) -> Result<Vec<Change>, SqlError> {
    let (name, mut changes) = (&new.name.text, Vec::new());
    for (job, definition) in catalog
        .jobs()
        .into_iter()
        .filter(|(_, it)| it.calls_services())
    {
        let own = definition
            .functions()
            .get(name)
            .map(|it| FunctionDefinition::stored(it));
        let Some(old) = own.transpose()?.and_then(|it| it.service) else {
            continue;
        };
        if !new
            .service
            .as_ref()
            .is_some_and(|new| new.has_signature_of(&old))
        {
            let error = SqlError::new(format!(
                "{job} calls {name}, so only its options can change"
            ));
            return Err(error.hint(format!(
                "give the new function another name, or first: DROP INSERT {}",
                identifier(job)
            )));
        }
        catalog.check_settled([job].into_iter())?;
        let mut next = definition.clone();
        if let Some(own) = next.expansion_mut() {
            own.functions.insert(name.clone(), statement.to_owned());
        }
        next.restarts += OWN_RESTART;
        changes.push((job.to_owned(), Some(next)));
    }
    Ok(changes)
}

fn check_body(function: &FunctionDefinition, catalog: &Catalog) -> Result<(), SqlError> {
    let mut trial = function.trial()?;
    let columns = catalog
        .expand(&mut trial)
        .and_then(|_| catalog.columns_of(&trial));
    columns.map(drop).map_err(|error| SqlError {
        message: format!("in function {}: {}", function.name.text, error.message),
        hint: error
            .hint
            .filter(|it| !it.contains('$') && !it.contains("GROUP BY")),
        place: None,
        ..error
    })
}

/// A plain view follows the new version. The error names no view, because the user may not see it.
fn check_callers(name: &str, after: &Catalog) -> Result<(), SqlError> {
    for (view, definition) in after.in_order() {
        if definition.is_job() || !definition.functions().contains_key(name) {
            continue;
        }
        let mut query = generated(&format!("SELECT * FROM {}", identifier(view)))?;
        let expanded = after.expand(&mut query);
        if expanded.and_then(|_| after.columns_of(&query)).is_err() {
            let message = format!("a plain view calls {name}, and can't use this version");
            return Err(SqlError::new(message).hint("keep its parameters, or give it another name"));
        }
    }
    Ok(())
}
