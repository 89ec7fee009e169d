//! Says what a starting member waits for: in the log, and at `/readyz`.

use std::pin::pin;

use axum::Router;
use axum::http::StatusCode;
use axum::http::header::CONNECTION;
use axum::routing::get;
use mainstem_access::Surface;
use mainstem_web::{HttpAuthenticator, LimitedListener};
use tokio::sync::watch;

use super::limits::WAITING_LOOK;
use crate::limits::{HTTP_CONNECTIONS_MIN, HTTP_TIMEOUT};

/// Serves until the sender of `what` is dropped. The node's own HTTP server then takes over the socket.
pub(super) async fn tell(
    mut what: watch::Receiver<String>,
    http: Option<(std::net::TcpListener, HttpAuthenticator)>,
) {
    let (logged, shown) = (what.clone(), what.clone());
    let mut server = pin!(async { Some(serve(http?, shown).await) });
    tokio::select! {
        biased;
        _ = what.wait_for(|_| false) => {}
        () = log(logged) => {}
        Some(_) = &mut server => {}
    }
    // The server accepts nothing now. Dropping it would close the connections whose requests are still to come.
    tokio::time::sleep(HTTP_TIMEOUT).await;
}

async fn log(what: watch::Receiver<String>) {
    let (mut seen, mut logged) = (String::new(), String::new());
    loop {
        tokio::time::sleep(WAITING_LOOK).await;
        let now = what.borrow().clone();
        if now != logged && (now == seen || logged.is_empty()) {
            tracing::warn!("waiting for {now}");
            logged.clone_from(&now);
        }
        seen = now;
    }
}

async fn serve(
    (socket, gate): (std::net::TcpListener, HttpAuthenticator),
    what: watch::Receiver<String>,
) -> std::io::Result<()> {
    // A connection that stayed open would never see the node ready.
    let close = [(CONNECTION, "close")];
    let healthy = (close.clone(), "ok\n");
    let not_ready = move || {
        let text = format!("not ready: waiting for {}\n", *what.borrow());
        std::future::ready((StatusCode::SERVICE_UNAVAILABLE, close.clone(), text))
    };
    let router = Router::new()
        .route("/healthz", get(healthy))
        .fallback(not_ready);
    let socket = tokio::net::TcpListener::from_std(socket)?;
    LimitedListener::new(socket, HTTP_CONNECTIONS_MIN, HTTP_TIMEOUT)
        .with_gate(gate, Surface::Console)
        .serve(router)
        .await
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpStream;

    use super::*;

    async fn probe(mut stream: TcpStream) -> String {
        let request = b"GET /readyz HTTP/1.1\r\nHost: node\r\n\r\n";
        stream.write_all(request).await.unwrap();
        let mut response = String::new();
        stream.read_to_string(&mut response).await.unwrap();
        response
    }

    #[tokio::test]
    async fn a_probe_that_connected_before_the_takeover_gets_a_response() {
        let socket = crate::http::bind(([127, 0, 0, 1], 0).into()).unwrap();
        let address = socket.local_addr().unwrap();
        let what = watch::Sender::new("a majority".to_owned());
        let http = (socket.try_clone().unwrap(), HttpAuthenticator::default());
        tokio::spawn(tell(what.subscribe(), Some(http)));
        let connect = async || TcpStream::connect(address).await.unwrap();
        let early = connect().await;
        // Connections are accepted in order, so this response shows that the early one is accepted too.
        let waiting = "not ready: waiting for a majority\n";
        assert!(probe(connect().await).await.ends_with(waiting));

        drop(what);
        let socket = tokio::net::TcpListener::from_std(socket).unwrap();
        let node = Router::new().fallback(async || ([(CONNECTION, "close")], "ready\n"));
        tokio::spawn(LimitedListener::new(socket, 1, HTTP_TIMEOUT).serve(node));
        assert!(probe(connect().await).await.ends_with("\nready\n"));
        assert!(probe(early).await.ends_with(waiting));
    }
}
