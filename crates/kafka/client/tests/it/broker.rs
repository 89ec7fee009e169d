//! A broker with three topics in memory, which a test can make misbehave: `t` has two partitions, `events` has one, and `table` is compacted.
//!
//! Like Apache Kafka, it serves the requests of a connection one after the other, so whoever waits on a shared connection delays the others.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use mainstem_client::{Cluster, ClusterOptions};
use mainstem_protocol::frame::{RequestHeader, encode_response};
use mainstem_protocol::messages::api_versions_response::{ApiVersion, FinalizedFeatureKey};
use mainstem_protocol::messages::describe_configs_response::{
    DescribeConfigsResourceResult, DescribeConfigsResult,
};
use mainstem_protocol::messages::metadata_response::{
    MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use mainstem_protocol::messages::{
    ApiVersionsRequest, ApiVersionsResponse, DescribeConfigsRequest, DescribeConfigsResponse,
    FindCoordinatorRequest, FindCoordinatorResponse, MetadataRequest, MetadataResponse,
};
use mainstem_protocol::{ApiKey, Decoder, Request, Str};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use crate::group::Group;
use crate::log::Logs;
use crate::transaction_log::Transactions;

/// Partitions of topic `t`.
pub(crate) const PARTITIONS: i32 = 2;

/// A request that came.
#[derive(Clone)]
pub(crate) struct Asked {
    pub(crate) header: RequestHeader,
    body: Decoder,
}

impl Asked {
    pub(crate) fn is(&self, api: ApiKey) -> bool {
        self.header.api_key == api.code()
    }

    /// The request, which must be of this kind.
    pub(crate) fn request<R: Request>(&self) -> R {
        R::decode(&mut self.body.clone(), self.header.api_version).unwrap()
    }

    /// A response in the version that was asked.
    pub(crate) fn answer<R: Request>(&self, response: &R::Response) -> Reply {
        let (version, id) = (self.header.api_version, self.header.correlation_id);
        let frame = encode_response(R::KEY, version, id, response).unwrap();
        Reply::Bytes(frame.to_bytes())
    }
}

/// What the broker does about a request.
pub(crate) enum Reply {
    /// What a broker would do.
    AsUsual,
    /// Does what a broker would do, but closes the connection instead of responding.
    Lost,
    /// Does what a broker would do, but sends only half of the response.
    Torn,
    /// These bytes.
    Bytes(Bytes),
    /// Nothing.
    Silence,
    /// The connection is closed.
    Close,
    /// The connection stays open, but nothing more is read from it.
    Stall,
}

type Script = Arc<Mutex<dyn FnMut(&Asked) -> Reply + Send>>;

/// What the broker stores.
#[derive(Default)]
pub(crate) struct Stored {
    pub(crate) logs: Logs,
    pub(crate) group: Group,
    pub(crate) transactions: Transactions,
}

/// The broker, as long as its runtime lives.
pub(crate) struct Broker {
    pub(crate) address: String,
    pub(crate) stored: Arc<Stored>,
    connections: Arc<AtomicUsize>,
}

impl Broker {
    /// Listens; `script` sees each request first.
    pub(crate) async fn start(script: impl FnMut(&Asked) -> Reply + Send + 'static) -> Self {
        Self::start_on(Arc::default(), script).await
    }

    /// Brokers that share what they store act like replicas that are always in sync.
    pub(crate) async fn start_on(
        stored: Arc<Stored>,
        script: impl FnMut(&Asked) -> Reply + Send + 'static,
    ) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let connections = Arc::new(AtomicUsize::new(0));
        let count = connections.clone();
        let script: Script = Arc::new(Mutex::new(script));
        let node = Node {
            port,
            script,
            stored: stored.clone(),
        };
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                count.fetch_add(1, Ordering::Relaxed);
                tokio::spawn(node.clone().serve(stream));
            }
        });
        Self {
            address: format!("127.0.0.1:{port}"),
            stored,
            connections,
        }
    }

    pub(crate) fn connections(&self) -> usize {
        self.connections.load(Ordering::Relaxed)
    }

    pub(crate) fn options(&self) -> ClusterOptions {
        ClusterOptions {
            bootstrap: self.address.clone(),
            timeout: Duration::from_secs(10),
            ..ClusterOptions::default()
        }
    }

    pub(crate) async fn connect(&self) -> Cluster {
        Cluster::connect(self.options()).await.unwrap()
    }
}

#[derive(Clone)]
struct Node {
    port: u16,
    script: Script,
    stored: Arc<Stored>,
}

impl Node {
    async fn serve(self, mut stream: TcpStream) {
        while let Ok(length) = stream.read_i32().await {
            let mut frame = vec![0; usize::try_from(length).unwrap()];
            if stream.read_exact(&mut frame).await.is_err() {
                return;
            }
            let mut body = Decoder::new(Bytes::from(frame));
            let header = RequestHeader::decode(&mut body).unwrap();
            let asked = Asked { header, body };
            let reply = (self.script.lock().unwrap())(&asked);
            let bytes = match reply {
                Reply::Silence => continue,
                Reply::Close => return,
                Reply::Stall => std::future::pending().await,
                Reply::Bytes(bytes) => bytes,
                Reply::AsUsual => self.usual(&asked).await,
                Reply::Lost => {
                    self.usual(&asked).await;
                    return;
                }
                Reply::Torn => {
                    let bytes = self.usual(&asked).await;
                    let _ = stream.write_all(&bytes[..bytes.len() / 2]).await;
                    return;
                }
            };
            if stream.write_all(&bytes).await.is_err() {
                return;
            }
        }
    }

    /// What a broker would do. Nothing is sent for a request that it doesn't know.
    async fn usual(&self, asked: &Asked) -> Bytes {
        let stored = &self.stored;
        let reply = match ApiKey::from_code(asked.header.api_key) {
            Some(ApiKey::ApiVersions) => asked.answer::<ApiVersionsRequest>(&ApiVersionsResponse {
                api_keys: versions(),
                finalized_features: vec![FinalizedFeatureKey {
                    name: Str::from_static("transaction.version"),
                    max_version_level: stored.transactions.level(),
                    min_version_level: stored.transactions.level(),
                }],
                ..Default::default()
            }),
            Some(ApiKey::Metadata) => {
                let request: MetadataRequest = asked.request();
                asked.answer::<MetadataRequest>(&self.metadata(&request))
            }
            Some(ApiKey::DescribeConfigs) => configs(asked),
            Some(ApiKey::FindCoordinator) => {
                asked.answer::<FindCoordinatorRequest>(&FindCoordinatorResponse {
                    node_id: 1,
                    host: Str::from_static("127.0.0.1"),
                    port: i32::from(self.port),
                    ..Default::default()
                })
            }
            Some(ApiKey::InitProducerId) => stored.transactions.claim(asked, &stored.logs),
            Some(ApiKey::AddPartitionsToTxn) => stored.transactions.add_partitions(asked),
            Some(ApiKey::AddOffsetsToTxn) => stored.transactions.add_group(asked),
            Some(ApiKey::EndTxn) => stored.transactions.end(asked, &stored.logs),
            Some(ApiKey::TxnOffsetCommit) => stored.transactions.positions(asked),
            Some(ApiKey::Produce) => stored.logs.produce(asked),
            Some(ApiKey::Fetch) => stored.logs.fetch(asked).await,
            Some(ApiKey::ListOffsets) => stored.logs.offsets(asked),
            _ => stored.group.serve(asked).await,
        };
        match reply {
            Reply::Bytes(bytes) => bytes,
            _ => Bytes::new(),
        }
    }

    fn metadata(&self, request: &MetadataRequest) -> MetadataResponse {
        let topics = [("t", PARTITIONS), ("events", 1), ("table", 1)];
        let topics = topics.into_iter().filter(|(name, _)| {
            let mut named = request.topics.iter().flatten();
            request.topics.is_none() || named.any(|topic| topic.name.as_deref() == Some(name))
        });
        let topics = topics.map(|(name, count)| {
            // Brokers list partitions in no particular order.
            let partitions = (0..count).rev();
            let partitions = partitions.map(|partition_index| MetadataResponsePartition {
                partition_index,
                leader_id: 1,
                replica_nodes: vec![1],
                isr_nodes: vec![1],
                ..Default::default()
            });
            MetadataResponseTopic {
                name: Some(Str::from_static(name)),
                partitions: partitions.collect(),
                ..Default::default()
            }
        });
        MetadataResponse {
            brokers: vec![MetadataResponseBroker {
                node_id: 1,
                host: Str::from_static("127.0.0.1"),
                port: i32::from(self.port),
                ..Default::default()
            }],
            controller_id: 1,
            topics: topics.collect(),
            ..Default::default()
        }
    }
}

fn configs(asked: &Asked) -> Reply {
    let request: DescribeConfigsRequest = asked.request();
    let name = &request.resources[0].resource_name;
    let policy = if name == "table" { "compact" } else { "delete" };
    asked.answer::<DescribeConfigsRequest>(&DescribeConfigsResponse {
        results: vec![DescribeConfigsResult {
            resource_type: 2,
            resource_name: name.clone(),
            configs: vec![DescribeConfigsResourceResult {
                name: Str::from_static("cleanup.policy"),
                value: Some(Str::from_static(policy)),
                ..Default::default()
            }],
            ..Default::default()
        }],
        ..Default::default()
    })
}

/// The versions that the broker serves.
pub(crate) fn versions() -> Vec<ApiVersion> {
    let served = ApiKey::all().filter(|api| api.max_version() >= 0);
    served
        .map(|api| ApiVersion {
            api_key: api.code(),
            min_version: api.min_version(),
            max_version: api.max_version(),
        })
        .collect()
}
