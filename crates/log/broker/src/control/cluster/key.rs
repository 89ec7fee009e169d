//! Follows the file of the cluster's key.

use std::time::SystemTime;

use mainstem_security::tls::ClusterKey;

use crate::limits::CERTIFICATE_CHECK;
use crate::runtime::tasks::spawn_blocking;

pub(super) async fn follow(key: ClusterKey) {
    let mut reported = String::new();
    loop {
        tokio::time::sleep(CERTIFICATE_CHECK).await;
        let (shared, file) = (key.clone(), key.path().display());
        let Ok(refreshed) = spawn_blocking(move || shared.refresh(SystemTime::now())).await else {
            return;
        };
        let error = refreshed
            .as_ref()
            .err()
            .map(ToString::to_string)
            .unwrap_or_default();
        match refreshed {
            Ok(true) => {
                tracing::info!(%file, authorities = key.authorities().len(), "reloaded the cluster key");
            }
            Err(_) if error != reported => {
                tracing::error!(%file, error, "can't reload the cluster key; the old one stays in use");
            }
            Ok(false) | Err(_) => {}
        }
        reported = error;
    }
}
