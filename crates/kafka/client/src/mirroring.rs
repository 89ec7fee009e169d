//! What a mirror needs of two clusters: metadata and batches as the brokers send them, and committed offsets with their texts.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use mainstem_protocol::messages::{FetchRequest, FetchResponse, MetadataResponse};
use mainstem_protocol::{ErrorCode, Str};

use crate::cluster::metadata_request;
use crate::connection::Terms;
use crate::pool::Connections;
use crate::{ClientError, Cluster};

/// The first version of Fetch with `last_fetched_epoch`.
const WITH_LAST_EPOCH: i16 = 12;

/// The committed offset of each partition, with the text that its consumer has added.
pub type Commits = BTreeMap<(Str, i32), (i64, Str)>;

/// Connections that carry only fetches: one to each broker.
#[derive(Clone, Debug)]
pub struct FetchLine {
    cluster: Cluster,
    connections: Arc<Connections>,
}

impl FetchLine {
    /// Sends a request once. It needs the names of its topics. If all have ids too, a broker that knows ids gets only those.
    pub fn fetch(
        &self,
        broker: i32,
        mut request: FetchRequest,
    ) -> BoxFuture<'_, Result<FetchResponse, ClientError>> {
        Box::pin(async move {
            let address = self.cluster.address(broker)?;
            let terms = Terms {
                longer: Duration::from_millis(request.max_wait_ms.unsigned_abs().into()),
                knows_next_version: request.topics.iter().all(|it| !it.topic_id.is_zero()),
                ..Terms::default()
            };
            let fill = |version| {
                if version < WITH_LAST_EPOCH {
                    let partitions = request.topics.iter_mut().flat_map(|it| &mut it.partitions);
                    partitions.for_each(|it| it.last_fetched_epoch = -1);
                }
                request
            };
            let asked = async {
                self.connections
                    .to(&address)
                    .await?
                    .ask_on(terms, fill)
                    .await
            };
            let to = (&*self.connections, address.as_str());
            let response = self.cluster.unless_fenced(to, terms.longer, asked).await?;
            match ErrorCode::from_code(response.error_code) {
                ErrorCode::None => Ok(response),
                code => Err(ClientError::refused(address, code, None)),
            }
        })
    }
}

impl Cluster {
    /// Opens no connection yet.
    pub fn fetch_line(&self) -> FetchLine {
        FetchLine {
            cluster: self.clone(),
            connections: self.own_connections(),
        }
    }

    /// The current metadata of the named topics, or of all. It creates no topic.
    pub fn layout(
        &self,
        topics: Option<Vec<Str>>,
    ) -> BoxFuture<'_, Result<MetadataResponse, ClientError>> {
        self.refresh(topics, false)
    }

    /// The metadata of all topics, with the operations that this client may perform on each (KIP-430).
    pub fn layout_with_rights(&self) -> BoxFuture<'_, Result<MetadataResponse, ClientError>> {
        Box::pin(async {
            let mut request = metadata_request(None, false);
            request.include_topic_authorized_operations = true;
            self.ask_any(request).await
        })
    }
}
