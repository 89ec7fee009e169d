//! The events that wait for the writer. Pure: the caller passes the time and ends each minute.
//!
//! Each change is an entry. Of other events, the first of a kind is an entry at once, and its repeats become one more entry at the end of the minute.
//!
//! Invariants:
//! - Each [`Lane`] has its own limits and its own partition. So failed logins, which anybody can cause, push out neither changes nor logins.
//!   They share a lane with denials, but not its limits.
//! - Texts are cut, and the kinds of a minute are limited. So invented names fill neither memory nor the disk.

use std::collections::BTreeMap;
use std::net::IpAddr;

use mainstem_access::{AuditAction, AuditEvent, Principal};
use mainstem_security::network_of;

use crate::limits::{
    AUDIT_BACKLOG_BYTES_MAX, AUDIT_KINDS_MAX, AUDIT_KINDS_PER_ADDRESS_MAX, AUDIT_NAME_BYTES_MAX,
    AUDIT_VALUE_BYTES_MAX,
};

/// Memory of an entry, besides its texts.
const ENTRY_BYTES: usize = 256;

/// The value is the partition of the audit topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Lane {
    Changes = 0,
    /// Logins and viewed records.
    Access = 1,
    /// Failed logins and denials.
    Refusals = 2,
}

impl Lane {
    pub(super) const ALL: [Self; 3] = [Self::Changes, Self::Access, Self::Refusals];

    fn of(action: &AuditAction) -> Self {
        match action {
            AuditAction::Changed { .. } => Self::Changes,
            AuditAction::LoggedIn { .. } | AuditAction::Viewed { .. } => Self::Access,
            AuditAction::LoginFailed { .. } | AuditAction::Denied { .. } => Self::Refusals,
        }
    }
}

/// A record of the audit topic.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Entry {
    /// `None` for events that were lost.
    pub(super) event: Option<AuditEvent>,
    pub(super) count: u64,
    /// When the last of the events happened, or was found to be lost.
    pub(super) at_ms: i64,
}

#[derive(Debug, Default)]
pub(super) struct Backlog([Queue; Lane::ALL.len()]);

#[derive(Debug, Default)]
struct Queue {
    entries: Vec<Entry>,
    bytes: usize,
    /// The kinds of this minute, with the number of repeats and the time of the last.
    repeats: BTreeMap<AuditEvent, (u64, i64)>,
    /// Counted apart from `other_kinds`, because they need no credential.
    failed_logins: Kinds,
    other_kinds: Kinds,
    lost: u64,
}

/// Counts the kinds of a minute.
#[derive(Debug, Default)]
struct Kinds {
    count: usize,
    by_network: BTreeMap<IpAddr, usize>,
}

impl Kinds {
    /// Returns false if there are too many.
    fn add(&mut self, address: IpAddr) -> bool {
        if self.count >= AUDIT_KINDS_MAX {
            return false;
        }
        let of_network = self.by_network.entry(network_of(address)).or_default();
        if *of_network >= AUDIT_KINDS_PER_ADDRESS_MAX {
            return false;
        }
        *of_network += 1;
        self.count += 1;
        true
    }
}

impl Backlog {
    /// Returns true if there is a new entry to write.
    pub(super) fn add(&mut self, mut event: AuditEvent, now_ms: i64) -> bool {
        shorten(&mut event);
        let lane = Lane::of(&event.action);
        let queue = &mut self.0[lane as usize];
        match lane {
            Lane::Changes => queue.push(event, 1, now_ms),
            Lane::Access | Lane::Refusals => queue.tally(event, now_ms),
        }
    }

    /// Turns the repeats and the losses of the minute into entries.
    pub(super) fn end_minute(&mut self, now_ms: i64) {
        for queue in &mut self.0 {
            (queue.failed_logins, queue.other_kinds) = Default::default();
            for (event, (count, at_ms)) in std::mem::take(&mut queue.repeats) {
                if count > 0 {
                    queue.push(event, count, at_ms);
                }
            }
            let count = std::mem::take(&mut queue.lost);
            if count > 0 {
                queue.entries.push(Entry {
                    event: None,
                    count,
                    at_ms: now_ms,
                });
            }
        }
    }

    pub(super) fn take(&mut self, lane: Lane) -> Vec<Entry> {
        let queue = &mut self.0[lane as usize];
        queue.bytes = 0;
        std::mem::take(&mut queue.entries)
    }

    /// Counts events that were taken, but couldn't be written.
    pub(super) fn lose(&mut self, lane: Lane, count: u64) {
        self.0[lane as usize].lost += count;
    }
}

impl Queue {
    fn push(&mut self, mut event: AuditEvent, count: u64, at_ms: i64) -> bool {
        let texts: usize = texts(&mut event.action).map(|(text, _)| text.len()).sum();
        let bytes = ENTRY_BYTES + event.caller.principal.as_str().len() + texts;
        if self.bytes + bytes > AUDIT_BACKLOG_BYTES_MAX {
            self.lost += count;
            return false;
        }
        self.bytes += bytes;
        self.entries.push(Entry {
            event: Some(event),
            count,
            at_ms,
        });
        true
    }

    fn tally(&mut self, event: AuditEvent, now_ms: i64) -> bool {
        if let Some((count, at_ms)) = self.repeats.get_mut(&event) {
            (*count, *at_ms) = (*count + 1, now_ms);
            return false;
        }
        let kinds = match event.action {
            AuditAction::LoginFailed { .. } => &mut self.failed_logins,
            _ => &mut self.other_kinds,
        };
        if !kinds.add(event.caller.address) {
            self.lost += 1;
            return false;
        }
        self.repeats.insert(event.clone(), (0, now_ms));
        self.push(event, 1, now_ms)
    }
}

/// The texts of an action that a client can choose, each with its limit.
fn texts(action: &mut AuditAction) -> impl Iterator<Item = (&mut String, usize)> {
    let (name, values) = match action {
        AuditAction::LoggedIn { .. } | AuditAction::LoginFailed { .. } => (None, [None, None]),
        AuditAction::Denied { name, .. } | AuditAction::Viewed { topic: name } => {
            (Some(name), [None, None])
        }
        AuditAction::Changed {
            name,
            before,
            after,
            ..
        } => (Some(name), [before.as_mut(), after.as_mut()]),
    };
    let values = values
        .into_iter()
        .flatten()
        .map(|value| (value, AUDIT_VALUE_BYTES_MAX));
    name.map(|name| (name, AUDIT_NAME_BYTES_MAX))
        .into_iter()
        .chain(values)
}

fn shorten(event: &mut AuditEvent) {
    let principal = cut(event.caller.principal.as_str(), AUDIT_NAME_BYTES_MAX);
    if let Some(short) = principal {
        event.caller.principal =
            Principal::parse(&short).unwrap_or_else(|| Principal::user(&short));
    }
    for (text, bytes_max) in texts(&mut event.action) {
        if let Some(short) = cut(text, bytes_max) {
            *text = short;
        }
    }
}

/// `None` if the text fits.
fn cut(text: &str, bytes_max: usize) -> Option<String> {
    (text.len() > bytes_max).then(|| format!("{}…", &text[..text.floor_char_boundary(bytes_max)]))
}
