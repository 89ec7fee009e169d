//! `mainstem pipeline apply`.

use mainstem_pipeline::deploy::Consent;

use super::target;
use crate::cli::Global;
use crate::cli::pipeline::deploy::ApplyOptions;
use crate::failure::Failure;
use crate::output::{say, warn};

pub(super) async fn run(global: &Global, options: &ApplyOptions) -> Result<(), Failure> {
    let pipeline = super::load(global, &options.folder)?;
    let target = target::connect(global, &options.target).await?;
    let consent = Consent::from(&options.consent);
    let plan = target
        .apply(&pipeline, consent, |progress| {
            target::report(global, progress);
        })
        .await?;
    for note in &plan.notes {
        warn(note);
    }
    let outcome = if plan.is_empty() {
        "unchanged"
    } else {
        "applied"
    };
    say(global, &format!("pipeline {} is {outcome}", plan.pipeline));
    Ok(())
}
