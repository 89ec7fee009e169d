//! `mainstem pipeline delete`.

use super::target;
use crate::cli::Global;
use crate::cli::pipeline::deploy::DeleteOptions;
use crate::confirm::confirm;
use crate::failure::Failure;
use crate::output::say;

pub(super) async fn run(global: &Global, options: &DeleteOptions) -> Result<(), Failure> {
    let target = target::connect(global, &options.target).await?;
    let name = target::name(global, &target, &options.pipeline).await?;
    let plan = target.plan_deletion(&name, options.with_data).await?;
    if !global.yes {
        say(global, plan.to_string().trim_end());
    } else {
        plan.notes.iter().for_each(|note| say(global, note));
    }
    let scope = if options.with_data {
        "with its topics"
    } else {
        "but not its topics"
    };
    confirm(global, &format!("delete pipeline {name} {scope}")).await?;
    target
        .delete(&name, options.with_data, |progress| {
            target::report(global, progress);
        })
        .await?;
    say(global, &format!("deleted pipeline {name} {scope}"));
    Ok(())
}
