//! What a response means for its records. No I/O.

use std::ops::RangeInclusive;
use std::time::Duration;

use jiff::Timestamp;
use mainstem_plugin::{Config, InvalidOption};
use reqwest::Method;

use crate::limits::RETRY_AFTER_MAX;

#[derive(Debug, PartialEq, Eq)]
pub enum ResponseVerdict {
    Stored,
    Retry,
    /// A record of the request is wrong.
    Refused,
    /// Every record would fail, so none may become a dead letter. Has the remedy.
    Fatal(&'static str),
}

/// The meaning of a response whose status alone would mislead.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum KnownError {
    /// A record of the request is wrong, for this reason.
    Refused(&'static str),
    /// It passes once the user has applied this remedy at the service.
    Retry(&'static str),
    Fatal(&'static str),
    /// A successful response has an error with this status in its body.
    Status(u16),
}

pub struct ResponseRules {
    retried: Vec<RangeInclusive<u16>>,
    has_key_in_url: bool,
    /// Gets the status and the body of each response. Only an API whose errors have a known form sets it.
    pub(crate) recognize: fn(u16, &[u8]) -> Option<KnownError>,
}

impl ResponseRules {
    /// With `has_key_in_url`, a 404 may be the fault of a record.
    pub fn new(config: &Config, has_key_in_url: bool) -> Result<Self, InvalidOption> {
        const OPTION: &str = "retry.on.status.codes";
        let range = |text: &str| match text.split_once('-').unwrap_or((text, text)) {
            (first, "") => Some(first.parse().ok()?..=u16::MAX),
            (first, last) => {
                Some(first.parse().ok()?..=last.parse().ok()?).filter(|range| !range.is_empty())
            }
        };
        let retried: Option<_> = config.list(OPTION).into_iter().map(range).collect();
        Ok(Self {
            retried: retried.ok_or_else(|| {
                InvalidOption::new(
                    OPTION,
                    "expected statuses and ranges, such as 429,502-504,507-",
                )
            })?,
            has_key_in_url,
            recognize: |_, _| None,
        })
    }

    pub fn judge(&self, method: &Method, status: u16) -> ResponseVerdict {
        match status {
            200..300 => ResponseVerdict::Stored,
            404 | 410 if method == Method::DELETE => ResponseVerdict::Stored,
            _ if self.retried.iter().any(|range| range.contains(&status)) => ResponseVerdict::Retry,
            ..=399 => {
                ResponseVerdict::Fatal("Mainstem follows no redirect, so give it the final URL")
            }
            401 | 403 | 407 => {
                ResponseVerdict::Fatal("check auth.type, the credentials and the headers")
            }
            404 | 410 if !self.has_key_in_url => ResponseVerdict::Fatal("check the URL"),
            405 | 415 => {
                ResponseVerdict::Fatal("check the URL, the method and the header Content-Type")
            }
            _ => ResponseVerdict::Refused,
        }
    }
}

/// Reads `Retry-After`: seconds, or a date (RFC 9110, section 10.2.3).
pub fn retry_after(header: &str, now: Timestamp) -> Option<Duration> {
    let wait = match header.parse() {
        Ok(seconds) => Duration::from_secs(seconds),
        Err(_) => now
            .duration_until(jiff::fmt::rfc2822::parse(header).ok()?.timestamp())
            .try_into()
            .ok()?,
    };
    Some(wait.min(RETRY_AFTER_MAX))
}
