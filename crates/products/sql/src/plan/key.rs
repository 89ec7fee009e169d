//! The key of a result. If its columns don't identify its rows, the key is one more column, which queries don't see.

use datafusion::logical_expr::{LogicalPlan, lit};
use mainstem_syntax::error::SqlError;
use mainstem_views::planned::Explained;

use super::fragment::Fragment;
use super::walk::{Relation, Spec, Walker};
use super::{missing_key, unnest};

pub(super) const NAME: &str = "_row";
/// The key of a result that has at most one row.
const ONLY: &str = "1";

impl Walker {
    /// The columns of the record key. If that needs a hidden column, this appends it, and also returns why.
    pub(super) fn key(
        &mut self,
        query: &LogicalPlan,
        ticketed: &Fragment,
        result: &mut Fragment,
    ) -> Result<(Vec<usize>, Option<SqlError>), SqlError> {
        match own_key(query, result) {
            Ok(key) => Ok((key, None)),
            Err(_) if result.growth.is_append_only => Ok((Vec::new(), None)),
            Err(missing) => {
                *result = self.with_hidden_key(ticketed.clone(), &missing)?;
                Ok((vec![result.columns.len() - 1], Some(missing)))
            }
        }
    }

    fn with_hidden_key(
        &mut self,
        result: Fragment,
        missing: &SqlError,
    ) -> Result<Fragment, SqlError> {
        let mut name = NAME.to_owned();
        while result.plan.schema().has_column_with_unqualified_name(&name) {
            name.insert(0, '_');
        }
        let mut columns = result.visible();
        let at = columns.len();
        columns.push(lit(ONLY).alias(name));
        let mut keyed = result.clone().select(columns)?;
        if !result.is_unique_by(&[]) {
            let growth = result.growth;
            if !growth.is_bounded && self.ttl.is_none() {
                return Err(missing.clone());
            }
            let (result, ttl) = self.expiring(result)?;
            let ticket = result.ticket();
            let (relation, mut columns) = self.result(result)?;
            let expiry = ticket
                .map(|at| (columns.remove(at), ttl))
                .filter(|_| !growth.is_bounded);
            let names = keyed.plan.schema().clone();
            let stage = self.add(
                Spec::RowKeys {
                    relation,
                    columns,
                    expiry,
                },
                &names,
                Some(vec![at]),
                growth,
            )?;
            keyed = self.read_again(stage, &names)?;
        }
        keyed.columns[at].is_null_free = true;
        Ok(keyed)
    }
}

/// The key of the result's records. Empty if rows are only added and have no key.
fn own_key(query: &LogicalPlan, result: &Fragment) -> Result<Vec<usize>, SqlError> {
    match result.identity() {
        Some(key) if !key.is_empty() => Ok(key.clone()),
        None if result.growth.is_append_only => Ok(Vec::new()),
        None if !result.ambiguous.is_empty() => {
            let columns = result.ambiguous.join(" and ");
            let message = format!(
                "two rows of this FULL JOIN can have the same key, because {columns} can be null"
            );
            let hint = "leave out nulls on one side: WHERE ... IS NOT NULL";
            Err(SqlError::new(message).hint(hint))
        }
        None => {
            let message = "the rows of the result have no key, so they couldn't be changed later";
            let hint = missing_key::hint(query, result).or_else(|| unnest::key_hint(query));
            let hint = hint
                .as_deref()
                .unwrap_or("GROUP BY the columns that identify a row");
            Err(SqlError::new(message).hint(hint))
        }
        // There is at most one row. Any constant can be its key.
        Some(_) => {
            let constant = result
                .columns
                .iter()
                .position(|column| column.constant.is_some());
            let hint = "add a constant to the SELECT list, such as 'all' AS name";
            let missing = || SqlError::new("the only row of the result has no key").hint(hint);
            Ok(vec![constant.ok_or_else(missing)?])
        }
    }
}

pub(super) fn explain(read: &Relation, result: &Relation) -> Explained {
    Explained {
        name: result.name.clone(),
        plan: format!("Hidden key\n  {}", read.name),
        key: Vec::new(),
        state: match read.growth.is_bounded {
            true => "a counter for each different row of the result".to_owned(),
            false => "by state.ttl: a counter for each row that can still change".to_owned(),
        },
        guarantee: "equal rows have different keys; a changed row gets another key".to_owned(),
    }
}
