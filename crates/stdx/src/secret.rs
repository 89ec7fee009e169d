//! Text that must not reach a log or a response by accident.

use std::fmt;
use std::sync::Arc;

/// A password, key or token. It has no `Display`, and `Debug` hides it.
#[derive(Clone, Default)]
pub struct Secret(Arc<str>);

impl Secret {
    pub fn new(text: impl Into<Arc<str>>) -> Self {
        Self(text.into())
    }

    pub fn reveal(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("[hidden]")
    }
}
