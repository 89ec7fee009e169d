//! Which encodings of a response a client takes.

use axum::http::HeaderMap;
use axum::http::header::ACCEPT_ENCODING;

/// True if `Accept-Encoding` has this name, with a weight above 0.
pub fn accepts(request: &HeaderMap, encoding: &str) -> bool {
    let lines = request.get_all(ACCEPT_ENCODING).iter();
    let mut entries = lines.flat_map(|it| it.to_str().unwrap_or_default().split(','));
    entries.any(|entry| {
        let (name, weight) = entry.split_once(';').unwrap_or((entry, "q=1"));
        name.trim().eq_ignore_ascii_case(encoding)
            && weight.contains(|it| ('1'..='9').contains(&it))
    })
}
