//! What a cluster tells about its part in disaster recovery.

use std::time::Duration;

use futures::future::BoxFuture;
use mainstem_access::own_names::PrivateResource;
use mainstem_access::own_names::recovery::{POINT_AGE, RECOVERED, RESOURCE, RESTORES, STANDBY};
use mainstem_protocol::ErrorCode;

use crate::cluster::retry;
use crate::{ClientError, Cluster};

/// The default describes a cluster that was never recovered.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Recovery {
    /// True while it must run no job.
    pub is_standby: bool,
    /// How often it was restored from its backup.
    pub restores: i64,
    /// When it was last restored, or took over from the source of a mirror. 0 if never.
    pub recovered_ms: i64,
    /// The age of its older recovery point. `None` without a backup and a standby.
    pub point_age: Option<Duration>,
}

impl Cluster {
    /// False for Apache Kafka and other brokers.
    pub async fn is_mainstem(&self) -> Result<bool, ClientError> {
        Ok(self.recovery().await?.is_some())
    }

    /// `None` for other systems and older releases.
    pub fn recovery(&self) -> BoxFuture<'_, Result<Option<Recovery>, ClientError>> {
        Box::pin(retry(self.deadline(), move || async move {
            let entries = match self
                .private_configs(PrivateResource::ClusterState.id(), &[RESOURCE])
                .await
            {
                Err(ClientError::Encode { .. }) => return Ok(None),
                Err(error)
                    if error.is_denied() || error.code() == Some(ErrorCode::InvalidRequest) =>
                {
                    return Ok(None);
                }
                described => described?.concat(),
            };
            let number = |name| {
                let entry = entries.iter().find(|it| it.name == name)?;
                entry.value.as_ref()?.parse::<i64>().ok()
            };
            Ok(number(RESTORES).map(|restores| Recovery {
                is_standby: number(STANDBY).is_some(),
                restores,
                recovered_ms: number(RECOVERED).unwrap_or(0),
                point_age: number(POINT_AGE).map(|it| Duration::from_millis(it.unsigned_abs())),
            }))
        }))
    }
}
