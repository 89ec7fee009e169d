//! Exchanges the keys of stored secrets with an admin. The keys are in a file of the data directory, and never in a log or the bucket.
//!
//! The request has the client's keys in place of the names of properties. The node stores those that it lacks, and responds with all.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::sync::Mutex;

use mainstem_access::Operation::Alter;
use mainstem_metadata::own_names::SECRET_KEYS;
use mainstem_protocol::messages::describe_configs_request::DescribeConfigsResource;
use mainstem_protocol::messages::describe_configs_response::{
    DescribeConfigsResourceResult, DescribeConfigsResult,
};
use mainstem_protocol::{ErrorCode, Str};
use mainstem_security::SecretKeys;
use mainstem_storage::disk::{read_small, write_small};

use super::refused;
use crate::data_dir::log_dirs::LogDirs;
use crate::guard::authorization::denial_message;
use crate::handlers::context::RequestContext;

/// The keys that each file has had, so that none is lost if an operator replaces the file. Two merges at once would lose one too.
static SEEN: Mutex<BTreeMap<PathBuf, SecretKeys>> = Mutex::new(BTreeMap::new());

pub(super) async fn exchange(
    cx: &RequestContext,
    asked: &DescribeConfigsResource,
) -> DescribeConfigsResult {
    let offered = String::from_iter(asked.configuration_keys.iter().flatten().map(Str::as_str));
    let is_admin = cx
        .access
        .to(Alter)
        .allows(mainstem_access::Resource::CLUSTER);
    let (log_dirs, has_offered) = (cx.node.log_dirs.clone(), !offered.is_empty());
    let merged =
        tokio::task::spawn_blocking(move || merge(&log_dirs, if is_admin { &offered } else { "" }));
    let keys = match merged.await.unwrap_or_else(|error| Err(error.into())) {
        Ok(keys) => keys,
        Err(error) => {
            let message = format!(
                "node {} can't use its file {SECRET_KEYS}: {error}",
                cx.node.node_id
            );
            return refused(asked, ErrorCode::UnknownServerError, Some(message.into()));
        }
    };
    // Anybody may learn that there is no key, so that a standby needs the permission only if there are secrets.
    if (has_offered || !keys.is_empty())
        && let Err(code) = cx.access.to(Alter).cluster().and(
            is_admin
                .then_some(())
                .ok_or(ErrorCode::ClusterAuthorizationFailed),
        )
    {
        return refused(asked, code, denial_message(code));
    }
    let entry = DescribeConfigsResourceResult {
        name: Str::from_static(SECRET_KEYS),
        value: Some(keys.reveal().into()),
        ..DescribeConfigsResourceResult::default()
    };
    DescribeConfigsResult {
        configs: vec![entry],
        ..refused(asked, ErrorCode::None, None)
    }
}

/// It reads the file each time, so a file that an operator has copied here counts at once.
fn merge(log_dirs: &LogDirs, offered: &str) -> io::Result<SecretKeys> {
    let mut seen = mainstem_stdx::lock(&SEEN);
    let (disk, path) = (&*log_dirs.disk, log_dirs.dir.join(SECRET_KEYS));
    let stored = read_small(disk, &path)?.unwrap_or_default();
    let mut keys =
        SecretKeys::parse(&String::from_utf8_lossy(&stored)).map_err(io::Error::other)?;
    let known = seen.entry(path.clone()).or_default();
    known.merge(&SecretKeys::parse(offered).map_err(io::Error::other)?);
    if keys.merge(known) {
        write_small(disk, &path, keys.reveal().as_bytes())?;
    }
    known.merge(&keys);
    Ok(keys)
}
