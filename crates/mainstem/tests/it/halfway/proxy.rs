//! A proxy for Kafka's protocol that holds chosen requests until the test lets them pass.

use std::net::SocketAddr;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;

use mainstem_protocol::ApiKey;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::oneshot;

use crate::node::Node;

/// A request that the node hasn't got yet. If it is dropped, the node never does.
pub(super) struct Step {
    pub(super) api: ApiKey,
    /// The first name in it: that of a topic, a group or a transactional id.
    pub(super) name: String,
    release: oneshot::Sender<()>,
}

impl Step {
    pub(super) fn release(self) {
        // The client may have closed the connection.
        let _ = self.release.send(());
    }
}

/// It closes all connections on drop.
pub(super) struct Proxy {
    pub(super) address: String,
    steps: Receiver<Step>,
    _runtime: Runtime,
}

impl Proxy {
    pub(super) fn start(node: &Node, held: &'static [ApiKey]) -> Self {
        let mut builder = Builder::new_multi_thread();
        let runtime = builder.worker_threads(1).enable_all().build().unwrap();
        let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0")).unwrap();
        let target: SocketAddr = node.address.parse().unwrap();
        let (own, (sender, steps)) = (listener.local_addr().unwrap(), channel());
        runtime.spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                let node = TcpStream::connect(target).await.unwrap();
                let [(requests, to_client), (responses, to_node)] = [client, node].map(|it| {
                    it.set_nodelay(true).unwrap();
                    it.into_split()
                });
                tokio::spawn(pass_requests(requests, to_node, held, sender.clone()));
                tokio::spawn(pass_responses(responses, to_client, [target, own]));
            }
        });
        Self {
            address: own.to_string(),
            steps,
            _runtime: runtime,
        }
    }

    /// `None` if there is none for a moment.
    pub(super) fn next_step(&self) -> Option<Step> {
        self.steps.recv_timeout(Duration::from_millis(10)).ok()
    }
}

/// A message with its length.
async fn frame(from: &mut OwnedReadHalf) -> Option<Vec<u8>> {
    let length = from.read_u32().await.ok()?;
    let mut frame = length.to_be_bytes().to_vec();
    frame.resize(4 + length as usize, 0);
    from.read_exact(&mut frame[4..]).await.ok()?;
    Some(frame)
}

async fn pass_requests(
    mut from: OwnedReadHalf,
    mut to: OwnedWriteHalf,
    held: &[ApiKey],
    steps: Sender<Step>,
) -> Option<()> {
    loop {
        let frame = frame(&mut from).await?;
        let api = ApiKey::from_code(i16::from_be_bytes([frame[4], frame[5]]));
        if let Some(api) = api.filter(|it| held.contains(it)) {
            let client_id = usize::from(u16::from_be_bytes([frame[12], frame[13]]));
            let mut words = frame[14 + client_id..].split(|it| !(b'-'..=b'z').contains(it));
            let name = words.find(|it| !it.is_empty()).unwrap_or_default();
            let name = String::from_utf8_lossy(name).into_owned();
            let (release, released) = oneshot::channel();
            steps.send(Step { api, name, release }).ok()?;
            released.await.ok()?;
        }
        to.write_all(&frame).await.ok()?;
    }
}

/// Gives the client the proxy's address wherever the node names its own.
async fn pass_responses(
    mut from: OwnedReadHalf,
    mut to: OwnedWriteHalf,
    addresses: [SocketAddr; 2],
) -> Option<()> {
    let [node, proxy] = addresses.map(|it| {
        let port = u32::from(it.port()).to_be_bytes();
        [it.ip().to_string().as_bytes(), &port].concat()
    });
    loop {
        let mut frame = frame(&mut from).await?;
        while let Some(at) = memchr::memmem::find(&frame, &node) {
            frame[at..at + node.len()].copy_from_slice(&proxy);
        }
        to.write_all(&frame).await.ok()?;
    }
}
