//! The kinds of responses. A stream is polled only as fast as its client reads, and is dropped when the client disconnects.

use std::convert::Infallible;
use std::marker::PhantomData;

use axum::body::{Body, Bytes};
use axum::http::HeaderValue;
use axum::http::header::{CONTENT_DISPOSITION, CONTENT_TYPE, SET_COOKIE};
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{IntoResponse, Response};
use futures::stream::{self, BoxStream, Stream, StreamExt};
use serde::Serialize;

use super::Json;
use crate::limits::KEEP_ALIVE;

/// One JSON value per line. Readers must skip empty lines.
pub(crate) struct Lines<T>(BoxStream<'static, Vec<u8>>, PhantomData<fn() -> T>);

/// Server-sent events. Each has a name, and JSON as its data.
pub(crate) struct Events<T>(BoxStream<'static, (&'static str, T)>);

/// Bytes that a browser saves and never renders.
pub(crate) struct Download(pub(crate) Bytes);

/// JSON, and the value for `Set-Cookie`.
pub(crate) struct WithCookie<T>(pub(crate) HeaderValue, pub(crate) T);

impl<T: Serialize> Lines<T> {
    pub(crate) fn new(lines: impl Stream<Item = T> + Send + 'static) -> Self {
        Self::encoded(lines.map(|line| json_line(&line).into()))
    }

    /// Each item has whole lines with a `T`.
    pub(crate) fn encoded(lines: impl Stream<Item = Vec<u8>> + Send + 'static) -> Self {
        Self(lines.boxed(), PhantomData)
    }
}

impl<T> Events<T> {
    pub(crate) fn new(events: impl Stream<Item = (&'static str, T)> + Send + 'static) -> Self {
        Self(events.boxed())
    }
}

impl<T: Serialize> IntoResponse for Json<T> {
    fn into_response(self) -> Response {
        axum::Json(self.0).into_response()
    }
}

impl<T: Serialize> IntoResponse for WithCookie<T> {
    fn into_response(self) -> Response {
        ([(SET_COOKIE, self.0)], Json(self.1)).into_response()
    }
}

impl<T: Serialize + 'static> IntoResponse for Lines<T> {
    fn into_response(self) -> Response {
        ndjson(self.0)
    }
}

pub(crate) fn json_line(value: &impl Serialize) -> String {
    serde_json::to_string(value).unwrap_or_default() + "\n"
}

/// Streams finished lines, and an empty one whenever the stream is quiet.
pub(crate) fn ndjson(parts: BoxStream<'static, Vec<u8>>) -> Response {
    let parts = stream::unfold(parts, |mut parts| async {
        let part = tokio::time::timeout(KEEP_ALIVE, parts.next()).await;
        let part = part.unwrap_or_else(|_| Some("\n".into()))?;
        Some((Ok::<_, Infallible>(part), parts))
    });
    (
        [(CONTENT_TYPE, "application/x-ndjson")],
        Body::from_stream(parts),
    )
        .into_response()
}

impl<T: Serialize + 'static> IntoResponse for Events<T> {
    fn into_response(self) -> Response {
        let events = self
            .0
            .map(|(name, data)| Event::default().event(name).json_data(data));
        Sse::new(events)
            .keep_alive(KeepAlive::new().interval(KEEP_ALIVE))
            .into_response()
    }
}

impl IntoResponse for Download {
    fn into_response(self) -> Response {
        ([(CONTENT_DISPOSITION, "attachment")], self.0).into_response()
    }
}
