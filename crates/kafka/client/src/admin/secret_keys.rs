//! Gets the keys of stored secrets from the nodes, and gives each node those that it lacks. See `docs/adr/0082-encrypted-secrets.md`.
//!
//! Invariant: a key encrypts a secret only after a majority of the running nodes has stored it.

use std::time::Duration;

use futures::future::{BoxFuture, join_all};
use mainstem_access::own_names::{PrivateResource, SECRET_KEYS};
use mainstem_protocol::messages::DescribeConfigsRequest;
use mainstem_protocol::messages::describe_configs_request::DescribeConfigsResource;
use mainstem_protocol::{ErrorCode, Str};
use mainstem_security::SecretKeys;

use crate::error::RequestSubject;
use crate::{ClientError, Cluster, ConfigChange};

/// Names a file with further keys. Other brokers store none, so there it is the only source.
const KEYS_VARIABLE: &str = "MAINSTEM_SECRET_KEYS";
/// How long one node may take. A dead one stays in the metadata for some seconds.
const NODE_WAIT: Duration = Duration::from_secs(10);
/// How long a record with a secret as text stays in a compacted topic, after a newer one has replaced it.
const PLAIN_TEXT_LAG_MS: &str = "60000";

impl Cluster {
    /// All keys, together with `known`, which the nodes then store too. Needs ALTER on the cluster, unless there are none.
    pub fn secret_keys(
        &self,
        mut known: SecretKeys,
    ) -> BoxFuture<'_, Result<SecretKeys, ClientError>> {
        Box::pin(async move {
            known.merge(&keys_of_variable()?);
            // The second round spreads what the first one has found.
            while let Some(all) = self.exchange_keys(&known).await? {
                let mut merged = known.clone();
                all.iter().for_each(|it| _ = merged.merge(it));
                if merged == known {
                    break;
                }
                known = merged;
                if all.iter().all(|it| *it == known) {
                    break;
                }
            }
            Ok(known)
        })
    }

    /// The same, with a new key if there is none. They are empty only on other brokers.
    pub async fn sealing_keys(&self) -> Result<SecretKeys, ClientError> {
        let keys = self.secret_keys(SecretKeys::default()).await?;
        match keys.is_empty() && self.is_mainstem().await? {
            true => self.secret_keys(SecretKeys::generate()).await,
            false => Ok(keys),
        }
    }

    /// Lets compaction soon remove the old records of a topic, because they may have secrets as text.
    pub async fn compact_soon(&self, topic: &str) -> Result<(), ClientError> {
        let change = ConfigChange::Set(
            "max.compaction.lag.ms".to_owned(),
            PLAIN_TEXT_LAG_MS.to_owned(),
        );
        self.alter_topic(topic, &[change]).await
    }

    /// The keys of each node that responds. `None` if the brokers store no keys.
    async fn exchange_keys(
        &self,
        offered: &SecretKeys,
    ) -> Result<Option<Vec<SecretKeys>>, ClientError> {
        if !self.is_mainstem().await? {
            return Ok(None);
        }
        let nodes = self.broker_ids().await?;
        let ask = async |id: &i32| {
            let asked =
                tokio::time::timeout(NODE_WAIT, self.exchange_keys_with(*id, offered)).await;
            asked.unwrap_or_else(|_| Err(refusal(ErrorCode::RequestTimedOut, None)))
        };
        let (mut found, mut failure) = (Vec::new(), None);
        for result in join_all(nodes.iter().map(ask)).await {
            match result {
                Ok(keys) => found.push(keys),
                Err(error) if error.is_denied() => return Err(error),
                Err(error) => failure = Some(error),
            }
        }
        match failure {
            Some(error) if found.len() * 2 <= nodes.len() => Err(error),
            _ => Ok(Some(found)),
        }
    }

    async fn exchange_keys_with(
        &self,
        node: i32,
        offered: &SecretKeys,
    ) -> Result<SecretKeys, ClientError> {
        let request = DescribeConfigsRequest {
            resources: vec![DescribeConfigsResource {
                resource_type: PrivateResource::ClusterState.id(),
                resource_name: Str::from_static(SECRET_KEYS),
                configuration_keys: Some(vec![offered.reveal().into()]),
            }],
            ..DescribeConfigsRequest::default()
        };
        let results = self.ask_broker(node, request).await?.results;
        if let Some(failed) = results.iter().find(|it| it.error_code != 0) {
            return Err(refusal(
                ErrorCode::from_code(failed.error_code),
                failed.error_message.as_deref(),
            ));
        }
        let text = results
            .iter()
            .flat_map(|it| &it.configs)
            .find_map(|it| it.value.as_deref());
        SecretKeys::parse(text.unwrap_or_default())
            .map_err(|error| refusal(ErrorCode::UnknownServerError, Some(&error.to_string())))
    }
}

fn keys_of_variable() -> Result<SecretKeys, ClientError> {
    let Some(path) = std::env::var_os(KEYS_VARIABLE).filter(|it| !it.is_empty()) else {
        return Ok(SecretKeys::default());
    };
    let read = std::fs::File::open(&path).and_then(mainstem_stdx::text::read);
    let keys = read.and_then(|text| SecretKeys::parse(&text).map_err(std::io::Error::other));
    keys.map_err(|error| {
        refusal(
            ErrorCode::InvalidConfig,
            Some(&format!("{KEYS_VARIABLE}={}: {error}", path.display())),
        )
    })
}

fn refusal(code: ErrorCode, cause: Option<&str>) -> ClientError {
    ClientError::refused(
        RequestSubject::Other("the keys of stored secrets".to_owned()),
        code,
        cause,
    )
}
