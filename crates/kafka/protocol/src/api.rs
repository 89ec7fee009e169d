//! API keys, their versions and their header versions, from the schema.

use crate::generated::ApiKey;
use crate::generated::api_key::{ROWS, Row};

impl ApiKey {
    /// Every API in key order, including removed ones.
    pub fn all() -> impl Iterator<Item = Self> {
        ROWS.iter().map(|row| row.key)
    }

    /// The API with this key.
    pub fn from_code(code: i16) -> Option<Self> {
        usize::try_from(code)
            .ok()
            .and_then(|at| ROWS.get(at))
            .map(|row| row.key)
    }

    /// The key.
    pub const fn code(self) -> i16 {
        self as i16
    }

    fn row(self) -> &'static Row {
        // Keys start at 0 and have no gaps. A test checks this.
        ROWS.get(self as usize).unwrap_or(&ROWS[0])
    }

    /// Name in the schema, such as `Produce`.
    pub fn name(self) -> &'static str {
        self.row().name
    }

    pub fn min_version(self) -> i16 {
        self.row().min_version
    }

    /// Highest version, or -1 if the API was removed.
    pub fn max_version(self) -> i16 {
        self.row().max_version
    }

    /// True if the highest version isn't stable and is only served on request.
    pub fn latest_version_unstable(self) -> bool {
        self.row().latest_unstable
    }

    /// True if the version uses compact lengths and tagged fields.
    pub fn is_flexible(self, version: i16) -> bool {
        version >= self.row().flexible_from
    }

    /// Version of the request header: 2 if the version is flexible, else 1.
    pub fn request_header_version(self, version: i16) -> i16 {
        if self.is_flexible(version) { 2 } else { 1 }
    }

    /// Version of the response header. ApiVersions always uses 0, so that a client that doesn't know the broker's versions yet can
    /// read it.
    pub fn response_header_version(self, version: i16) -> i16 {
        if self != Self::ApiVersions && self.is_flexible(version) {
            1
        } else {
            0
        }
    }
}

impl std::fmt::Display for ApiKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.pad(self.name())
    }
}

#[cfg(test)]
mod tests;
