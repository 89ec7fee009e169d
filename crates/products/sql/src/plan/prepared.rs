//! A stage that runs no plan of DataFusion. The walk decides everything about it, except for the numbers of its stores.

use datafusion::arrow::datatypes::SchemaRef;
use datafusion::common::DFSchema;

use super::Explained;
use super::fragment::{Fragment, Growth};
use super::walk::{Spec, Walker};
use crate::error::SqlError;
use crate::stage::Stage;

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
