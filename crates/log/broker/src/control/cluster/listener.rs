//! The cluster listener. A connection begins with a Hello, which says whether it is for the voter, the controller or the broker.
//!
//! With a cluster key, a TLS handshake comes first. It may show that the caller is a node's product, which then speaks only Kafka's protocol.

use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use bytes::Buf;
use mainstem_protocol::ApiKey;
use mainstem_quorum::{JoinError, QuorumInput, QuorumMember};
use mainstem_security::tls::{ClusterKey, ClusterPeer, HandshakeError};
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};

use super::answers::answer_asks;
use super::checkup::Checkup;
use super::transport::receive;
use super::voter::{Outcome, Voter};
use crate::deployment::peers::hello::{self, Card, Hello, HelloError, Purpose, Refusal, Welcome};
use crate::deployment::peers::limits::{CONNECT, FRAME_BYTES_MAX, HELLO_BYTES_MAX, RETRY_MAX};
use crate::deployment::peers::{Dialer, LinkError, read_frame, write_frame};
use crate::guard::unauthenticated::{
    Source, UnauthenticatedConnection, UnauthenticatedConnections,
};
use crate::net::{Entrance, Transport};
use crate::runtime::clock::uptime_ms;
use crate::runtime::tasks::erased;
use crate::runtime::warnings::Warnings;

/// The parts that serve the listener. They are set while the node starts.
#[derive(Debug)]
pub(super) struct Front {
    pub(super) dialer: Arc<Dialer>,
    pub(super) key: Option<ClusterKey>,
    pub(super) voter: OnceLock<Voter>,
    pub(super) broker: OnceLock<Entrance>,
    pub(super) checkup: OnceLock<Arc<Checkup>>,
    pub(super) warnings: Warnings,
}

pub(super) async fn accept(front: Arc<Front>, socket: TcpListener) {
    let strangers = Arc::new(UnauthenticatedConnections::default());
    for connection in 0..=u64::MAX {
        let Ok((stream, peer)) = socket.accept().await else {
            // No descriptor is free.
            sleep(RETRY_MAX).await;
            continue;
        };
        let (source, now) = (
            Source::new(stream.local_addr().unwrap_or(peer), peer.ip()),
            Instant::now(),
        );
        if strangers.is_full() && !strangers.make_room(source, now) {
            continue;
        }
        let (front, (stranger, eviction)) = (front.clone(), strangers.enter(source, now));
        tokio::spawn(erased(async move {
            let served = tokio::select! {
                served = front.serve((stream, stranger), peer, connection) => served,
                Ok(()) = eviction => return,
            };
            match served {
                Err(LinkError::Socket(error)) if error.kind() != io::ErrorKind::InvalidData => {}
                // A search for the controller drops its other attempts.
                Err(LinkError::Key(HandshakeError::Closed(_))) => {}
                Err(error) => front.warn(peer, &error),
                Ok(()) => {}
            }
        }));
    }
}

impl Front {
    fn warn(&self, peer: SocketAddr, error: &LinkError) {
        if let Some(more) = self.warnings.permit(Instant::now()) {
            tracing::warn!(%peer, %error, more, "closed a connection to the cluster listener, which is only for other nodes");
        }
    }

    /// Makes the caller prove that it has the key, if the cluster has one.
    async fn identify(&self, mut stream: TcpStream) -> Result<(Transport, ClusterPeer), LinkError> {
        let Some(acceptor) = self.key.as_ref().map(ClusterKey::acceptor) else {
            return Ok((Transport::Plain(stream), ClusterPeer::Node));
        };
        // A small frame begins with a zero, and TLS never does.
        let mut first = [0];
        stream.peek(&mut first).await?;
        if first == [0] {
            read_frame(&mut stream, HELLO_BYTES_MAX).await?;
            let welcome = Welcome {
                refusal: Some(Refusal::NeedsKey),
                ..Welcome::default()
            };
            write_frame(&mut stream, hello::encode(&welcome)).await?;
            return Err(HandshakeError::NotTls.into());
        }
        let accepted = acceptor.accept(stream).await?;
        let insider = ClusterKey::insider(&accepted).ok_or(LinkError::Outsider)?;
        Ok((Transport::of_tls(acceptor.clone(), accepted), insider))
    }

    async fn serve(
        &self,
        (stream, stranger): (TcpStream, UnauthenticatedConnection),
        peer: SocketAddr,
        connection: u64,
    ) -> Result<(), LinkError> {
        stream.set_nodelay(true)?;
        socket2::SockRef::from(&stream).set_keepalive(true)?;
        let (mut transport, insider) = timeout(CONNECT, self.identify(stream)).await??;
        drop(stranger);
        if insider == ClusterPeer::Product {
            self.pass_on(transport, peer, insider);
            return Ok(());
        }
        let mut stream = transport.stream();
        let frame = timeout(CONNECT, read_frame(&mut stream, HELLO_BYTES_MAX)).await??;
        let Hello { purpose, card } = match hello::decode(frame) {
            Err(error @ HelloError::Version(_)) => {
                // The response has this node's version, so the other node can name both.
                write_frame(&mut stream, hello::encode(&())).await?;
                return Err(error.into());
            }
            decoded => decoded?,
        };
        let admitted = self.admit(purpose, &card, connection).await;
        let welcome = Welcome {
            card: self.dialer.card(),
            epoch: self
                .voter
                .get()
                .map_or(0, |voter| voter.status.borrow().epoch),
            joined_as: admitted.clone().ok().flatten(),
            refusal: admitted.err(),
            is_led: (self.checkup.get()).is_some_and(|it| it.health().is_led(uptime_ms())),
        };
        write_frame(&mut stream, hello::encode(&welcome)).await?;
        if let Some(voter) = self.voter.get().filter(|_| welcome.refusal.is_none()) {
            match purpose {
                Purpose::Broker => self.pass_on(transport, peer, insider),
                Purpose::Join => {}
                _ => {
                    self.converse(voter, transport, Hello { purpose, card }, connection)
                        .await;
                }
            }
        }
        Ok(())
    }

    /// Serves Raft's messages, the controller's requests, or asks.
    async fn converse(
        &self,
        voter: &Voter,
        mut transport: Transport,
        Hello { purpose, card }: Hello,
        connection: u64,
    ) {
        let (distrusted, mut has_session) = (transport.distrusted(), false);
        let serve = async {
            match (purpose, self.checkup.get()) {
                (Purpose::Raft, _) => self.carry_messages(voter, transport, &card).await,
                (Purpose::Control, _) => {
                    _ = self
                        .answer_requests(voter, transport, connection, &mut has_session)
                        .await;
                }
                (_, Some(checkup)) if card.cluster_id == self.dialer.card().cluster_id => {
                    answer_asks(&checkup.node, transport.stream()).await;
                }
                (_, _) => {}
            }
        };
        tokio::select! {
            () = serve => {}
            () = distrusted => {}
        }
        if purpose == Purpose::Control {
            voter.tell(QuorumInput::Closed { connection });
        }
        if (has_session || purpose == Purpose::Raft) && self.is_gone(&card).await {
            let directory = card.directory;
            voter.tell(QuorumInput::PeerClosed { directory });
        }
    }

    /// True if the process of a card has ended. A connection alone may have been reset, and so may a second one.
    async fn is_gone(&self, card: &Card) -> bool {
        let address = card.address.as_deref().unwrap_or_default();
        for _ in 0..2 {
            match self.dialer.dial(address, Purpose::Probe).await {
                Ok(link) => return link.welcome.card.incarnation != card.incarnation,
                Err(LinkError::Socket(_) | LinkError::Key(HandshakeError::Closed(_))) => {}
                Err(_) => return false,
            }
        }
        true
    }

    /// Tells the voter where a node is now.
    pub(super) fn introduce(&self, card: &Card) {
        if let Some((voter, address)) = self.voter.get().zip(card.address.clone()) {
            voter.learn(QuorumMember {
                node_id: card.node_id.unwrap_or(-1),
                directory: card.directory,
                address,
            });
        }
    }

    /// A message counts as one from the node that said Hello, whatever it claims.
    async fn carry_messages(&self, voter: &Voter, mut transport: Transport, card: &Card) {
        self.introduce(card);
        let from = card.directory;
        receive(transport.stream(), |bytes| {
            voter.tell(QuorumInput::Message { from, bytes });
        })
        .await;
    }

    fn pass_on(&self, transport: Transport, peer: SocketAddr, insider: ClusterPeer) {
        if let Some(broker) = self.broker.get() {
            broker.adopt(transport, peer, insider);
        }
    }

    /// Returns the node id of a Join.
    async fn admit(
        &self,
        purpose: Purpose,
        card: &Card,
        connection: u64,
    ) -> Result<Option<i32>, Refusal> {
        let own = self.dialer.card();
        if purpose == Purpose::Probe {
            return Ok(None);
        }
        let voter = self.voter.get().ok_or(Refusal::Starting)?;
        if card.cluster_id != own.cluster_id {
            return Err(Refusal::OtherCluster);
        }
        let image = self.checkup.get().map(|it| it.node.metadata.load_full());
        card.check_release(image.as_deref())?;
        if card.directory == own.directory && card.incarnation != own.incarnation {
            return Err(Refusal::SameDirectory);
        }
        if card.generation != own.generation {
            return Err(Refusal::OtherGeneration);
        }
        let is_active = voter.status.borrow().is_active;
        match purpose {
            Purpose::Control | Purpose::Join if !is_active => Err(Refusal::NotController),
            Purpose::Control | Purpose::Join if card.has_acls != own.has_acls => {
                Err(Refusal::NotAdmitted(
                    "some nodes have ACLs and others don't; give all of them --secure, or none"
                        .to_owned(),
                ))
            }
            Purpose::Broker if self.broker.get().is_none() => Err(Refusal::Starting),
            Purpose::Join => {
                if card.incarnation != own.incarnation {
                    self.call_back(card).await?;
                }
                join(voter, card, connection).await.map(Some)
            }
            Purpose::Probe | Purpose::Raft | Purpose::Control | Purpose::Broker => Ok(None),
        }
    }

    /// A node that nobody reaches would still copy its replicas, and then lead them without followers.
    async fn call_back(&self, card: &Card) -> Result<(), Refusal> {
        let address = card.address.as_deref().unwrap_or_default();
        // The caller must still be there to hear the refusal.
        let dial = async { timeout(CONNECT / 2, self.dialer.dial(address, Purpose::Probe)).await? };
        let cause = match dial.await {
            Ok(link) if link.welcome.card.incarnation == card.incarnation => return Ok(()),
            Ok(_) => "another node is there".to_owned(),
            Err(error) => error.to_string(),
        };
        Err(Refusal::Unreached(format!("{address} ({cause})")))
    }

    /// Serves the controller's APIs, one request at a time. Ends as soon as the peer closes, because its process may have ended.
    async fn answer_requests(
        &self,
        voter: &Voter,
        mut transport: Transport,
        connection: u64,
        has_session: &mut bool,
    ) -> Option<()> {
        loop {
            let frame = read_frame(&mut transport.stream(), FRAME_BYTES_MAX)
                .await
                .ok()?;
            let api = ApiKey::from_code(frame.clone().try_get_i16().ok()?);
            *has_session |= matches!(
                api,
                Some(ApiKey::BrokerRegistration | ApiKey::BrokerHeartbeat)
            );
            let answer = async {
                if api == Some(ApiKey::Envelope) {
                    return crate::net::answer_envelope(self.broker.get(), frame).await;
                }
                match voter
                    .ask(connection, QuorumInput::Request { connection, frame })
                    .await?
                {
                    Outcome::Frame(response) => Some(response),
                    Outcome::Joined(_) => None,
                }
            };
            let response = tokio::select! {
                response = answer => response?,
                true = transport.has_ended() => return None,
            };
            transport.stream().write_all(&response).await.ok()?;
            transport.stream().flush().await.ok()?;
        }
    }
}

async fn join(voter: &Voter, card: &Card, connection: u64) -> Result<i32, Refusal> {
    let no_address = || Refusal::NotAdmitted("it has no address".to_owned());
    let input = QuorumInput::Join {
        connection,
        address: card.address.clone().ok_or_else(no_address)?,
        directory: card.directory,
        node_id: card.node_id,
    };
    match voter.ask(connection, input).await {
        Some(Outcome::Joined(Ok(node_id))) => Ok(node_id),
        Some(Outcome::Joined(Err(JoinError::NotController)) | Outcome::Frame(_)) | None => {
            Err(Refusal::NotController)
        }
        Some(Outcome::Joined(Err(error))) => Err(Refusal::NotAdmitted(error.to_string())),
    }
}
