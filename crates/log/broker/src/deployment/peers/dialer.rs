//! Opens connections in this node's name, and finds the active controller.

use std::collections::BTreeSet;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use mainstem_security::tls::TlsConnector;
use mainstem_stdx::lock;
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::hello::{Card, Hello, Purpose, Refusal};
use super::limits::{RETRY_MAX, RETRY_MIN};
use super::link::{Link, LinkError};

#[derive(Debug)]
pub(crate) struct Dialer {
    card: Mutex<Card>,
    /// The address of the quorum's leader, if this node's voter knows it or its heartbeats have found it.
    pub(crate) leader: watch::Sender<Option<String>>,
    /// The latest [`Refusal::Unreached`].
    pub(crate) unreached: watch::Sender<Option<String>>,
    /// True if a connection has gone silent since the last answered heartbeat. A dying process closes its connections, and a firewall doesn't.
    pub(crate) saw_silence: AtomicBool,
    tls: Option<TlsConnector>,
}

impl Dialer {
    pub(crate) fn new(card: Card, tls: Option<TlsConnector>) -> Arc<Self> {
        Arc::new(Self {
            card: Mutex::new(card),
            leader: watch::Sender::new(None),
            unreached: watch::Sender::new(None),
            saw_silence: AtomicBool::new(false),
            tls,
        })
    }

    pub(crate) fn card(&self) -> Card {
        lock(&self.card).clone()
    }

    pub(crate) fn change_card(&self, change: impl FnOnce(&mut Card)) {
        change(&mut lock(&self.card));
    }

    pub(crate) async fn dial(&self, address: &str, purpose: Purpose) -> Result<Link, LinkError> {
        let card = self.card();
        Link::open(address, self.tls.as_ref(), &Hello { purpose, card }).await
    }

    /// Connects to the active controller, however long that takes. Fails only if it refuses this node for good.
    pub(crate) async fn find_controller(
        self: &Arc<Self>,
        purpose: Purpose,
    ) -> Result<Link, Refusal> {
        self.find_other(purpose, None).await
    }

    /// The same, without asking one address. A controller that is only busy must not get further connections.
    pub(crate) async fn find_other(
        self: &Arc<Self>,
        purpose: Purpose,
        except: Option<String>,
    ) -> Result<Link, Refusal> {
        let mut leader = self.leader.subscribe();
        // Each address has its own attempts, so a dead machine delays no other.
        let mut attempts = JoinSet::new();
        let mut addresses = BTreeSet::from_iter(except);
        loop {
            let (card, named) = (self.card(), leader.borrow_and_update().clone());
            for address in card.listed.into_iter().chain(card.voters).chain(named) {
                if addresses.insert(address.clone()) {
                    attempts.spawn(self.clone().wait_until_active(address, purpose));
                }
            }
            tokio::select! {
                Some(Ok(found)) = attempts.join_next() => return found,
                _ = leader.changed() => {}
                // The card may have new voters.
                () = tokio::time::sleep(RETRY_MAX) => {}
            }
        }
    }

    async fn wait_until_active(
        self: Arc<Self>,
        address: String,
        purpose: Purpose,
    ) -> Result<Link, Refusal> {
        let mut leader = self.leader.subscribe();
        let mut backoff = Backoff::default();
        loop {
            match self.dial(&address, purpose).await {
                Ok(link) => return Ok(link),
                Err(LinkError::Refused(refusal @ Refusal::NotAdmitted(_))) => return Err(refusal),
                Err(LinkError::Refused(Refusal::Unreached(cause))) => {
                    self.unreached.send_replace(Some(cause));
                }
                Err(error) => tracing::trace!(address, %error, "no controller"),
            }
            tokio::select! {
                () = backoff.wait() => {}
                _ = leader.changed() => backoff = Backoff::default(),
            }
        }
    }

    /// Waits until this node knows another leader than the node at the end of `link`. A dead machine closes no connection.
    pub(crate) fn deposed(&self, link: &Link) -> impl Future<Output = ()> + use<> {
        let (mut leader, address) = (self.leader.subscribe(), link.welcome.card.address.clone());
        async move {
            while leader.changed().await.is_ok() {
                if leader.borrow().is_some() && *leader.borrow() != address {
                    return;
                }
            }
        }
    }
}

/// Pauses that grow.
#[derive(Debug, Default)]
pub(crate) struct Backoff(Duration);

impl Backoff {
    pub(crate) async fn wait(&mut self) {
        self.0 = (self.0 * 2).clamp(RETRY_MIN, RETRY_MAX);
        tokio::time::sleep(self.0).await;
    }
}
