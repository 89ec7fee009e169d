//! The store of `--bucket`. It runs on the router, and fails by a schedule of its own.

use anyhow::Result;

use super::client::Client;
use super::network::ROUTER;
use super::sandbox::DIR;

const PORT: u16 = 19000;
pub const TIERED: &str = "-o remote.storage.enable=true -o local.retention.ms=1000";

pub fn start(seed: u64) -> Result<Client> {
    Client::script(&format!("store {ROUTER} {PORT} {seed}"), "store")
}

/// Ends its faults.
pub fn heal() -> Result<()> {
    Ok(std::fs::write(format!("{DIR}/store-is-well"), "")?)
}

/// For a node or a command.
pub fn options() -> String {
    let store = format!(
        "-o backup.store.s3.endpoint=http://{ROUTER}:{PORT} -o backup.store.s3.access-key-id=fire -o backup.store.s3.secret-access-key=fire"
    );
    format!("--bucket s3://fire {store} -o backup.interval.ms=3000 -o backup.retention.ms=60000")
}
