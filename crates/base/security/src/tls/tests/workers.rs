//! Where handshakes run, and in which order.

use std::net::IpAddr;
use std::sync::{Arc, Mutex, mpsc};
use std::task::{Context, Waker};

use rustls::ServerConfig;
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;

use super::super::handshake::Handshakes;
use super::super::workers::Workers;
use super::handshakes::client;
use super::*;

/// Notes the priority of the thread that looks for a certificate.
#[derive(Debug, Default)]
struct Witness(Mutex<Option<(std::thread::ThreadId, i32)>>);

fn here() -> (std::thread::ThreadId, i32) {
    let niceness = rustix::process::getpriority_process(None).unwrap();
    (std::thread::current().id(), niceness)
}

impl ResolvesServerCert for Witness {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        *self.0.lock().unwrap() = Some(here());
        None
    }
}

#[tokio::test]
async fn a_handshake_runs_on_another_thread_with_a_lower_priority() {
    let witness = Arc::new(Witness::default());
    let config = ServerConfig::builder_with_provider(Arc::new(default_provider()))
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_cert_resolver(witness.clone());
    let (client, handshakes) = (
        client(&[], &Holder::authority("ca"), &[]),
        Handshakes::default(),
    );
    let (outgoing, incoming) = sockets().await;
    let _ = tokio::join!(
        client.connect("node", outgoing),
        handshakes.run(Arc::new(config), incoming)
    );
    let (thread, niceness) = witness.0.lock().unwrap().unwrap();
    assert_ne!(thread, here().0);
    let added = 10 * i32::from(mainstem_os::system().is_linux());
    assert_eq!(niceness, (here().1 + added).min(19));
}

#[tokio::test]
async fn networks_take_turns_and_a_dropped_future_ends_at_once() {
    let (workers, order) = (Workers::new(1), Arc::new(Mutex::new(Vec::new())));
    let network = |host: u8| IpAddr::from([10, 0, 0, host]);
    let mut cx = Context::from_waker(Waker::noop());
    let (release, released) = mpsc::channel();
    let mut blocker = Box::pin(workers.run(network(0), async move { released.recv() }));
    assert!(blocker.as_mut().poll(&mut cx).is_pending());
    let mut runs = Vec::from([1, 1, 1, 2, 3].map(|host| {
        let order = order.clone();
        let mut run =
            Box::pin(workers.run(
                network(host),
                async move { order.lock().unwrap().push(host) },
            ));
        assert!(run.as_mut().poll(&mut cx).is_pending());
        run
    }));
    runs.pop();
    assert_eq!(Arc::strong_count(&order), 1 + runs.len());
    release.send(()).unwrap();
    for run in runs {
        run.await.unwrap();
    }
    assert_eq!(*order.lock().unwrap(), [1, 2, 1, 1]);
}

#[tokio::test]
async fn a_worker_survives_a_panic() {
    let (workers, network) = (Workers::new(1), IpAddr::from([10, 0, 0, 1]));
    assert_eq!(
        workers.run(network, async { panic!("on purpose") }).await,
        None::<()>
    );
    assert_eq!(workers.run(network, async { 7 }).await, Some(7));
}

#[tokio::test]
async fn a_step_runs_although_the_workers_get_no_time() {
    let workers = Workers::new(0).with_stand_in(std::time::Duration::from_millis(1));
    for number in 0..2 {
        let step = workers.run(IpAddr::from([10, 0, 0, 1]), async move { number });
        let done = tokio::time::timeout(std::time::Duration::from_secs(60), step).await;
        assert_eq!(done, Ok(Some(number)));
    }
}
