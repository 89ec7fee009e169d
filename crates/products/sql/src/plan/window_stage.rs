//! Builds and explains a stage that computes per window.

use datafusion::arrow::datatypes::SchemaRef;
use datafusion::arrow::error::ArrowError;
use datafusion::prelude::SessionContext;
use mainstem_syntax::error::SqlError;
use mainstem_syntax::statement::Emit;
use mainstem_views::planned::Explained;
use mainstem_views::stage::{
    Aggregate, KeyedInput, KeyedStage, RowStore, Runner, WindowRows, WindowState, Windowed,
};

use super::describe::names;
use super::walk::{Relation, failed};
use super::windows::{PerWindow, Stored};

impl PerWindow {
    /// What the entries of its stores mean.
    pub(super) fn layout(&self) -> String {
        let stored = match &self.stored {
            Stored::Totals(calls) => format!("{calls:?}"),
            Stored::Rows { columns, .. } => format!("rows {columns:?}"),
        };
        let emit = match self.closing.corrects {
            true => "corrected",
            false => self.closing.emit.clause(),
        };
        format!("windows {:?} -> {stored} {emit}", self.key,)
    }

    /// `schema` has the columns of the result. The stage uses the stores `store` and `store + 1`.
    pub(super) async fn build(
        &self,
        context: &SessionContext,
        relations: &[Relation],
        schema: SchemaRef,
        store: u16,
    ) -> Result<Windowed, SqlError> {
        let relation = self.closing.relation;
        let read = &relations[relation];
        let state = match &self.stored {
            Stored::Totals(calls) => WindowState::Totals(Aggregate {
                relation,
                groups: self.key.clone(),
                calls: calls.clone(),
                schema,
                is_append_only: read.growth.is_append_only,
                store,
            }),
            Stored::Rows {
                columns,
                leaf,
                result,
                order,
            } => {
                let state = context.state();
                let plan = state
                    .query_planner()
                    .create_physical_plan(&result.plan, &state)
                    .await;
                let runner = Runner::new(
                    plan.map_err(failed)?,
                    vec![leaf.clone()],
                    context.task_ctx(),
                    schema,
                )
                .map_err(failed)?;
                let keyed = self.keyed(read, columns, store, (runner, result.is_tie_sensitive));
                let (keyed, rows) = keyed.map_err(|error| failed(error.into()))?;
                WindowState::Rows(Box::new(WindowRows {
                    columns: columns.clone(),
                    store: rows,
                    number: store,
                    keyed,
                    order: *order,
                }))
            }
        };
        Ok(Windowed {
            closing: self.closing,
            state,
        })
    }

    /// A store for these columns, and what runs the plan over it.
    fn keyed(
        &self,
        read: &Relation,
        columns: &[usize],
        store: u16,
        (runner, is_tie_sensitive): (Runner, bool),
    ) -> Result<(KeyedStage, RowStore), ArrowError> {
        let mut key = Vec::new();
        for part in &self.key {
            key.extend(
                columns
                    .iter()
                    .position(|column| column == part)
                    .filter(|at| !key.contains(at)),
            );
        }
        let store = RowStore::new(store, read.schema.project(columns)?.into(), &key, None);
        let all = Vec::from_iter(0..columns.len());
        let input = KeyedInput::new(self.closing.relation, &store, &key, &all, false)?
            .owning(store.clone());
        Ok((
            KeyedStage::new(vec![input], runner, is_tie_sensitive)?,
            store,
        ))
    }

    pub(super) fn explain(&self, result: &Relation, relations: &[Relation]) -> Explained {
        let read = &relations[self.closing.relation];
        let (plan, state) = match &self.stored {
            Stored::Totals(calls) => {
                let calls: Vec<String> = calls.iter().map(|call| call.show(&read.schema)).collect();
                (
                    format!("Aggregate: {}\n  {}", calls.join(", "), read.name),
                    "partial results of each group in open windows",
                )
            }
            Stored::Rows { result, .. } => (
                result.plan.display_indent().to_string(),
                "the rows of open windows",
            ),
        };
        let key = match &self.stored {
            Stored::Totals(_) => names(result, &Vec::from_iter(0..self.key.len())),
            Stored::Rows { .. } => names(read, &self.key),
        };
        let written = match self.closing.emit {
            Emit::Final => "once, when the watermark closes it",
            Emit::Changes if self.closing.corrects => {
                "when all partitions but the idle ones have passed it, and again for events of those"
            }
            Emit::Changes => "at each change, until the watermark closes it",
        };
        Explained {
            name: result.name.clone(),
            plan,
            key,
            state: state.to_owned(),
            guarantee: format!(
                "a window is written {written}; it equals the batch query over its rows that weren't late"
            ),
        }
    }
}
