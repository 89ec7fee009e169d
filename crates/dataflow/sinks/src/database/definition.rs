//! Creates and widens the tables that a writer needs, as far as it may.

use super::commit::is_about_table;
use super::dialect::DatabaseDialect;
use super::scan::text_literal;
use super::table::Table;
use super::{Driver, end};
use crate::SinkError;
use crate::limits::{DEFINITION_MAX_WAIT, DEFINITION_PAUSE};

/// How a sink may change the definitions of tables.
#[derive(Clone, Copy, Debug)]
pub struct AllowedDdl {
    pub may_create: bool,
    pub may_add_columns: bool,
    pub may_widen_types: bool,
    /// If a table refuses a statement, its rows are refused, and the commit doesn't fail.
    pub may_skip_tables: bool,
}

impl AllowedDdl {
    pub(crate) const JOB: Self = Self {
        may_create: true,
        may_add_columns: true,
        may_widen_types: true,
        may_skip_tables: false,
    };
}

/// Creates or widens a table in a transaction of its own.
pub(super) async fn define_alone(
    driver: &mut dyn Driver,
    table: &mut Table,
    wish: (bool, AllowedDdl),
) -> Result<(), SinkError> {
    driver.begin_definition().await?;
    let defined = define(driver, table, wish).await;
    end_definition(driver, defined).await
}

/// The same in the open transaction. It takes no lock against other definitions, because they would wait until its end.
pub(super) async fn define_inside(
    driver: &mut dyn Driver,
    table: &mut Table,
    wish: (bool, AllowedDdl),
) -> Result<(), SinkError> {
    if driver.dialect() != DatabaseDialect::Postgres {
        return define(driver, table, wish).await;
    }
    let millis = DEFINITION_MAX_WAIT.as_millis();
    driver
        .script(&format!(
            "SAVEPOINT definition; SET LOCAL lock_timeout = {millis}"
        ))
        .await?;
    match define(driver, table, wish).await {
        Ok(()) => {
            driver
                .script("SET LOCAL lock_timeout = DEFAULT; RELEASE definition")
                .await
        }
        Err(error) if wish.1.may_skip_tables && is_about_table(&error) => {
            driver
                .script("ROLLBACK TO definition; RELEASE definition")
                .await?;
            Err(error)
        }
        failed => end_definition(driver, failed).await,
    }
}

async fn end_definition(
    driver: &mut dyn Driver,
    defined: Result<(), SinkError>,
) -> Result<(), SinkError> {
    let defined = end(driver, defined).await;
    if defined.as_ref().is_err_and(SinkError::is_lock_timeout) {
        tokio::time::sleep(DEFINITION_PAUSE).await;
    }
    defined
}

async fn define(
    driver: &mut dyn Driver,
    table: &mut Table,
    (is_written, permits): (bool, AllowedDdl),
) -> Result<(), SinkError> {
    let has_existed = !table.found.is_empty();
    table.found = driver.columns(table).await?.into();
    let name = table.name.clone();
    if permits.may_widen_types {
        table.widen_types(driver).await?;
    }
    match table.found.is_empty() {
        true if has_existed => return Err(SinkError::Dropped { table: name }),
        true if !permits.may_create => return Err(SinkError::NoTable { table: name }),
        true if is_written => {
            driver.script(&table.create()).await?;
            if let Some(comment) = &table.comment {
                let text = text_literal(table.dialect, comment);
                let statement = format!("COMMENT ON TABLE {} IS {text}", table.quoted);
                driver.script(&statement).await?;
            }
            table.is_created = true;
        }
        false if permits.may_add_columns && table.can_widen() && table.check_columns().is_err() => {
            driver.script(&table.widen()).await?;
        }
        _ => {}
    }
    table.found = driver.columns(table).await?.into();
    Ok(())
}

/// Finds out whether a commit failed because somebody changed a table.
pub(super) async fn check_unaltered(
    driver: &mut dyn Driver,
    used: &Table,
) -> Result<(), SinkError> {
    let table = used.name.clone();
    match driver.columns(used).await? {
        found if found == *used.found => Ok(()),
        found if found.is_empty() => Err(SinkError::Dropped { table }),
        _ => Err(SinkError::Altered { table }),
    }
}
