//! `mainstem pipeline lineage`: prints the flow of a pipeline or of one column.

use mainstem_pipeline::lineage::Graph;

use crate::cli::Global;
use crate::cli::pipeline::LineageOptions;
use crate::failure::Failure;
use crate::output::print;

pub(super) fn run(global: &Global, options: &LineageOptions) -> Result<(), Failure> {
    let mut graph = Graph::of(&super::load(global, &options.folder)?);
    if let Some(column) = &options.column {
        graph = graph.of_column(column).map_err(|error| {
            let hint = match &error.nearest {
                Some(near) => format!("did you mean {near:?}?"),
                None => "write NAME.COLUMN, or leave out --column to see all".to_owned(),
            };
            Failure::usage(error.to_string(), hint)
        })?;
    }
    print(&match (global.json, options.mermaid) {
        (true, _) => format!("{}\n", graph.json()),
        (false, true) => graph.mermaid(),
        (false, false) => graph.text(),
    })
}
