//! `mainstem storage recover-quorum`.

use std::path::Path;

use mainstem_broker::{QuorumRecovery, StartError};
use serde_json::json;

use crate::cli::Global;
use crate::confirm::confirm;
use crate::failure::Failure;
use crate::output::{Column, rows, say};

pub(super) async fn run(global: &Global, dir: &Path, dry_run: bool) -> Result<(), Failure> {
    let recovery = QuorumRecovery::open(dir).map_err(StartError::Cluster)?;
    let columns = [
        Column("DIRECTORY", "directory", false),
        Column("EPOCH", "epoch", true),
        Column("OFFSET", "offset", true),
        Column("TOPICS", "topics", true),
        Column("CHANGED", "changed", false),
    ];
    let image = recovery.image();
    let row = vec![
        json!(dir.display().to_string()),
        json!(image.at.epoch),
        json!(image.at.offset),
        json!(image.topics().count()),
        json!(
            jiff::Timestamp::from_millisecond(recovery.changed_ms())
                .ok()
                .map(|it| it.to_string())
        ),
    ];
    rows(global, &columns, &[row])?;
    if dry_run {
        say(
            global,
            "of all surviving nodes, recover the one with the highest epoch, and then the highest offset",
        );
        return Ok(());
    }
    confirm(
        global,
        "make this node the only voter, and give up whatever only the lost nodes had",
    )
    .await?;
    recovery.carry_out().map_err(StartError::Cluster)?;
    say(
        global,
        "this node is the only voter; start it first, and then the others, with their usual commands",
    );
    Ok(())
}
