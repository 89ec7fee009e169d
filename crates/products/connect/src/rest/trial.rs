//! `/connector-trials`: tries a configuration with the caller's permissions, and stores nothing.

use std::collections::BTreeMap;

use mainstem_jobs::background;
use mainstem_plugin::Finding;
use mainstem_web::Json;
use serde_json::json;
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, oneshot};

use super::body::Given;
use super::{Call, Reply};
use crate::error::RequestError;
use crate::limits::TRIALS_MAX;
use crate::task::trial;

static TRIALS: Semaphore = Semaphore::const_new(TRIALS_MAX);

pub(super) async fn run(call: Call, Json(given): Json<Given>) -> Reply {
    let properties = given.whole()?;
    let slot = TRIALS
        .try_acquire()
        .map_err(|_| RequestError::TooManyTrials)?;
    let ((sender, receiver), runtime) = (oneshot::channel(), Handle::current());
    // Plugins may block, and their futures aren't `Send`.
    let work = move || {
        let report = runtime.block_on(trial::run(&call.service, &call.rights, properties));
        drop(slot);
        drop(sender.send(report));
    };
    background::spawn("connect-trial", work).map_err(RequestError::Trial)?;
    let report = receiver
        .await
        .map_err(|cause| RequestError::Trial(std::io::Error::other(cause)))??;
    let problem = |finding: Finding| json!({"message": finding.message, "fix": BTreeMap::from_iter(finding.fix)});
    let problems: Vec<_> = report.findings.into_iter().map(problem).collect();
    Ok(Json(
        json!({"records": report.records, "problems": problems, "notes": report.notes}),
    ))
}
