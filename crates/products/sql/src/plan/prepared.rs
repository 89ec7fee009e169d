//! A stage that runs no plan of DataFusion. The walk decides everything about it, except for the numbers of its stores.

use datafusion::arrow::datatypes::SchemaRef;
use datafusion::common::DFSchema;
use mainstem_syntax::error::SqlError;
use mainstem_views::planned::Explained;
use mainstem_views::stage::{Closing, Stage};

use super::fragment::{Fragment, Growth};
use super::walk::{Spec, Walker, failed};

pub(super) struct Prepared {
    /// The relations that it reads.
    pub(super) reads: Vec<usize>,
    /// What the entries mean, for each pair of its stores.
    pub(super) layouts: Vec<String>,
    /// Takes the number of the first store, and the columns of the result.
    pub(super) build: Box<dyn Fn(u16, SchemaRef) -> Stage + Send + Sync>,
    /// The first line of [`Explained::plan`]. The other fields are those of [`Explained`].
    pub(super) title: String,
    pub(super) key: Vec<String>,
    pub(super) state: &'static str,
    pub(super) guarantee: &'static str,
}

impl Prepared {
    pub(super) fn build(&self, result: SchemaRef, reserve: impl FnMut(String) -> u16) -> Stage {
        let stores: Vec<u16> = self.layouts.iter().cloned().map(reserve).collect();
        (self.build)(stores[0], result)
    }

    pub(super) fn explain(&self, name: &str, walker: &Walker) -> Explained {
        let inputs = self.reads.iter().map(|at| &walker.relations[*at].name);
        Explained {
            name: name.to_owned(),
            plan: inputs.fold(self.title.clone(), |plan, input| {
                format!("{plan}\n  {input}")
            }),
            key: self.key.clone(),
            state: self.state.to_owned(),
            guarantee: self.guarantee.to_owned(),
        }
    }
}

impl Walker {
    /// For a stage that stores events: where it finds their time, their columns without the ticket, and the types of those.
    pub(super) fn stored_events(
        &mut self,
        events: &Fragment,
        time: usize,
    ) -> Result<(Closing, Vec<usize>, SchemaRef), SqlError> {
        let (relation, mut columns) = self.result(events.clone())?;
        let ticket = events.ticket().and_then(|_| columns.pop());
        let closing = self.closing(relation, (columns[time], &events.columns[time]), ticket);
        let stored = self.relations[relation].schema.project(&columns);
        let stored = stored.map_err(|error| failed(error.into()))?;
        Ok((closing, columns, stored.into()))
    }

    /// Adds a stage whose rows never change, and reads its result.
    pub(super) fn add_prepared(
        &mut self,
        stage: Prepared,
        names: &DFSchema,
    ) -> Result<Fragment, SqlError> {
        let growth = Growth {
            is_bounded: false,
            is_append_only: true,
        };
        let result = self.add(Spec::Prepared(Box::new(stage)), names, None, growth)?;
        self.read_again(result, names)
    }
}
