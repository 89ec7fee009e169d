//! `mainstem pipeline`, with one file for each verb.

mod apply;
mod delete;
mod init;
mod lineage;
mod lint;
mod plan;
mod status;
pub(super) mod target;
mod test;

use mainstem_pipeline::{Diagnostics, Folder, FolderError, Level, Pipeline};

use crate::cli::Global;
use crate::cli::pipeline::{FolderOptions, PipelineCommand};
use crate::failure::Failure;
use crate::output::{counted, print};

pub(crate) async fn run(global: &Global, command: PipelineCommand) -> Result<(), Failure> {
    match command {
        PipelineCommand::Init(options) => init::run(global, &options.folder, options.template),
        PipelineCommand::Lint(options) => lint::run(global, &options),
        PipelineCommand::Test(options) => test::run(global, &options),
        PipelineCommand::Lineage(options) => lineage::run(global, &options).await,
        PipelineCommand::Plan(options) => plan::run(global, &options).await,
        PipelineCommand::Apply(options) => apply::run(global, &options).await,
        PipelineCommand::Status(options) => status::run(global, &options).await,
        PipelineCommand::Delete(options) => delete::run(global, &options).await,
    }
}

/// Loads a pipeline, or prints its problems.
fn load(global: &Global, options: &FolderOptions) -> Result<Pipeline, Failure> {
    let folder = Folder::read(&options.folder).map_err(|error| {
        let hint = match error {
            FolderError::Missing(_) => {
                "name the pipeline's folder   ·   or start one: mainstem pipeline init".to_owned()
            }
            _ => error.remedy(),
        };
        Failure::usage(format!("folder {:?}: {error}", options.folder), hint)
    })?;
    let vars = options.vars.iter().cloned().collect();
    Pipeline::load(&folder, &vars).map_err(|problems| refuse(global, &problems))
}

/// Prints problems that end the command.
fn refuse(global: &Global, problems: &Diagnostics) -> Failure {
    // The command must fail even if its reader has closed the pipe.
    let _ = show(global, problems);
    Failure::no(format!("the pipeline has {}", tally(problems)))
}

fn show(global: &Global, problems: &Diagnostics) -> Result<(), Failure> {
    match global.json || problems.is_empty() {
        true => problems
            .iter()
            .try_for_each(|problem| print(&format!("{}\n", serde_json::json!(problem)))),
        false => print(&format!("{problems}\n\n")),
    }
}

/// Example: `1 error and 2 warnings`.
fn tally(problems: &Diagnostics) -> String {
    let count = |level, what| counted(problems.count(level) as i64, what);
    match (problems.count(Level::Error), problems.count(Level::Warn)) {
        (0, 0) => "no problems".to_owned(),
        (_, 0) => count(Level::Error, "error"),
        (0, _) => count(Level::Warn, "warning"),
        _ => format!(
            "{} and {}",
            count(Level::Error, "error"),
            count(Level::Warn, "warning")
        ),
    }
}
