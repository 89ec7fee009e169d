//! A node with all its products and a console, in this process. The services run on the test's runtime.

use std::time::{Duration, Instant};

use mainstem_access::{Principal, Role};
use mainstem_broker::{NodeConfig, Pages, RunningNode};
use mainstem_client::{Cluster, ClusterOptions, NewTopic};
use mainstem_connect::{Connect, ConnectOptions};
use mainstem_console::{Console, ConsoleOptions};
use mainstem_monitor::alerts::AlertOptions;
use mainstem_monitor::{Monitor, MonitorOptions};
use mainstem_registry::Registry;
use mainstem_sql::{Files, Owners, SqlWorker, TopicWatch, WorkerOptions};
use mainstem_web::ApiEndpoint;
use reqwest::{Method, RequestBuilder, Response};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::net::TcpListener;

use crate::user::ADMIN;

const MAX_WAIT: Duration = Duration::from_secs(60);

pub(crate) struct Site {
    /// The scheme, host and port.
    pub(crate) url: String,
    pub(crate) options: ConsoleOptions,
    pub(crate) cluster: Cluster,
    pub(crate) monitor: Monitor,
    pub(crate) http: reqwest::Client,
    running: Option<(Option<SqlWorker>, RunningNode)>,
    pub(crate) dir: TempDir,
}

impl Site {
    pub(crate) async fn start() -> Self {
        Self::with(&[]).await
    }

    /// A node with ACLs. The site's own requests come from an admin.
    pub(crate) async fn with_logins() -> Self {
        let authorizer =
            "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";
        let site = Self::with(&[authorizer]).await;
        site.user(ADMIN, &Role::Admin.acls(&Principal::user(ADMIN)))
            .await;
        site
    }

    async fn with(properties: &[&str]) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let (router, requests) = mainstem_console::gateway();
        let mut config = NodeConfig {
            http: Some(([127, 0, 0, 1], 0).into()),
            pages: Pages {
                router: Some(router),
                ..Pages::default()
            },
            ..NodeConfig::for_tests(dir.path().join("node"))
        };
        for property in [
            "group.initial.rebalance.delay.ms=0",
            "offsets.topic.num.partitions=1",
            "transaction.state.log.num.partitions=1",
        ]
        .iter()
        .chain(properties)
        {
            config.properties.set(property).unwrap();
        }
        let node = std::thread::spawn(|| mainstem_broker::start(config))
            .join()
            .unwrap()
            .unwrap();
        let url = format!("http://{}", node.http_address.unwrap());
        let cluster = match node.own_login() {
            Some(own) => ClusterOptions::own_login(own.address, &own.user, own.password, own.tls),
            None => ClusterOptions {
                bootstrap: node.kafka_address.to_string(),
                ..ClusterOptions::default()
            },
        };
        let as_node = |api: &ApiEndpoint| api.url_for_node().reveal().to_owned();
        let http = ApiEndpoint::own(&node.gate, node.http_address.unwrap());
        let options = start_services(&node, cluster.clone()).await;
        let mut alerts = AlertOptions::default();
        alerts.owners = Owners::OfNode(node.authority());
        let monitor = Monitor::new(MonitorOptions {
            alerts,
            cluster: cluster.clone(),
            connect_url: options.connect.as_ref().map(as_node),
            metrics_url: Some(format!("{}/metrics", as_node(&http))),
            ..MonitorOptions::default()
        });
        let watching = monitor.clone();
        tokio::spawn(async move { watching.run(Box::pin(std::future::pending())).await });
        tokio::spawn(requests.serve(Console::new(options.clone(), monitor.clone())));
        let worker = WorkerOptions {
            topics: TopicWatch::on_node(node.topic_check(), node.metadata_changes()),
            owners: Owners::OfNode(node.authority()),
            ..WorkerOptions::of_process(cluster.clone(), Files::Anywhere)
        };
        Self {
            url,
            options,
            cluster: Cluster::connect(cluster).await.unwrap(),
            monitor,
            http: reqwest::Client::builder()
                .no_proxy()
                .tls_built_in_root_certs(false)
                .timeout(MAX_WAIT)
                .build()
                .unwrap(),
            running: Some((Some(SqlWorker::start(worker).unwrap()), node)),
            dir,
        }
    }

    pub(crate) fn node(&self) -> &RunningNode {
        &self.running.as_ref().unwrap().1
    }

    pub(crate) fn stop_worker(&mut self) {
        let worker = self.running.as_mut().unwrap().0.take();
        std::thread::spawn(|| drop(worker)).join().unwrap();
    }

    pub(crate) async fn create_topic(&self, name: &str, partitions: i32) {
        let topic = NewTopic {
            name: name.to_owned(),
            partitions: Some(partitions),
            replication_factor: None,
            configs: Vec::new(),
        };
        self.cluster.create_topic(&topic, false).await.unwrap();
    }

    pub(crate) fn request(&self, method: Method, path: &str) -> RequestBuilder {
        match self.node().gate.has_logins() {
            true => self.admin().request(method, path),
            false => self.stranger().request(method, path),
        }
    }

    /// Returns the status and the body. A null `body` sends none.
    pub(crate) async fn call(&self, method: Method, path: &str, body: Value) -> (u16, Value) {
        let request = self.request(method, path);
        let request = if body.is_null() {
            request
        } else {
            request.json(&body)
        };
        let response = request.send().await.unwrap();
        (response.status().as_u16(), response.json().await.unwrap())
    }

    /// Reads from a fresh snapshot, and expects success.
    pub(crate) async fn get(&self, path: &str) -> Value {
        let _ = self.monitor.refresh().await;
        let (status, body) = self.call(Method::GET, path, Value::Null).await;
        assert_eq!(status, 200, "{path}: {body}");
        body
    }

    /// Expects success.
    pub(crate) async fn post(&self, path: &str, body: Value) -> Value {
        let (status, body) = self.call(Method::POST, path, body).await;
        assert_eq!(status, 200, "{path}: {body}");
        body
    }

    /// Watches a URL as a browser does, until its body passes the check.
    pub(crate) async fn until(&self, path: &str, check: impl Fn(&Value) -> bool) -> Value {
        let (mut live, began, mut last) = (self.watch(&[path]).await, Instant::now(), Value::Null);
        while began.elapsed() < MAX_WAIT / 2 {
            if let Some(answer) = live.next().await.unwrap()["changed"].get(path) {
                last = answer["body"].clone();
                if answer["status"] == 200 && check(&last) {
                    return last;
                }
            }
        }
        panic!("{path} never passed the check: {last}");
    }

    pub(crate) async fn watch(&self, paths: &[&str]) -> Feed {
        let mut live = self.stream("/api/live").await;
        let hello = live.next().await.unwrap();
        self.post(
            &format!("/api/live/{}", hello["id"].as_str().unwrap()),
            json!({ "watch": paths }),
        )
        .await;
        live
    }

    pub(crate) async fn stream(&self, path: &str) -> Feed {
        Feed::open(self.request(Method::GET, path)).await
    }

    /// Runs statements, and expects success.
    pub(crate) async fn sql(&self, sql: &str) -> Vec<Value> {
        let request = self
            .request(Method::POST, "/api/sql")
            .json(&json!({ "sql": sql, "wait": true }));
        let lines = Feed::open(request).await.rest().await;
        assert!(
            lines.iter().all(|line| line["type"] != "error"),
            "{lines:?}"
        );
        lines
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        let (worker, node) = self.running.take().unwrap();
        let stop = || {
            drop(worker);
            node.stop()
        };
        std::thread::spawn(stop).join().unwrap().unwrap();
    }
}

pub(crate) async fn listen() -> (String, TcpListener) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    (listener.local_addr().unwrap().to_string(), listener)
}

async fn start_services(node: &RunningNode, cluster: ClusterOptions) -> ConsoleOptions {
    let (address, listener) = listen().await;
    let (registry, gate) = (Registry::new(cluster.clone()), node.gate.clone());
    let endpoint = ApiEndpoint::own(&gate, address.parse().unwrap());
    tokio::spawn(async move { registry.serve(Some(listener), gate).await });
    let (address, listener) = listen().await;
    let connect = Connect::new(ConnectOptions {
        cluster: cluster.clone(),
        topic_prefix: "connect".to_owned(),
        id: "test".to_owned(),
        keeps_membership: true,
        address: address.clone(),
        connectors: mainstem_connectors::CONNECTORS,
        extras: mainstem_connectors::extras,
        files: mainstem_plugin::Files::Anywhere,
        variables: mainstem_connect::Variables::All,
        gate: node.gate.clone(),
        is_drill: false,
        states: None,
        is_on_node: true,
        registry: Some(endpoint.clone()),
        topics: TopicWatch::on_node(node.topic_check(), node.metadata_changes()),
        set_log_filter: |_| (),
    });
    tokio::spawn(async move {
        connect
            .serve(listener, Box::pin(std::future::pending()))
            .await
    });
    ConsoleOptions {
        cluster,
        bootstrap: node.kafka_address.to_string(),
        other_nodes: std::sync::Arc::new(node.follow_other_nodes()),
        registry: Some(endpoint),
        connect: Some(ApiEndpoint::own(&node.gate, address.parse().unwrap())),
        connect_configs: Some("shop-configs".to_owned()),
        files: Files::Anywhere,
        queries: None,
    }
}

/// The JSON values of a streamed response: its lines, or the data of its events.
pub(crate) struct Feed {
    response: Response,
    buffer: Vec<u8>,
}

impl Feed {
    pub(crate) async fn open(request: RequestBuilder) -> Self {
        let response = request.send().await.unwrap();
        assert!(response.status() == 200, "{:?}", response.text().await);
        Self {
            response,
            buffer: Vec::new(),
        }
    }

    pub(crate) async fn next(&mut self) -> Option<Value> {
        loop {
            while let Some(end) = memchr::memchr(b'\n', &self.buffer) {
                let line: Vec<u8> = self.buffer.drain(..=end).collect();
                let json = line.strip_prefix(b"data: ").unwrap_or(&line);
                if json.starts_with(b"{") {
                    return Some(serde_json::from_slice(json).unwrap());
                }
            }
            self.buffer
                .extend_from_slice(&self.response.chunk().await.unwrap()?);
        }
    }

    pub(crate) async fn rest(mut self) -> Vec<Value> {
        let mut values = Vec::new();
        while let Some(value) = self.next().await {
            values.push(value);
        }
        values
    }
}
