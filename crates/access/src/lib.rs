//! Who may do what: principals, ACLs and audit events. The log and every product use these types, so one set of rules covers them all.
//!
//! Invariant: pure. No clock, no I/O, no randomness.

mod audit;
mod authority;
mod principal;
mod resource;
mod rights;

pub use audit::{AuditAction, AuditEvent, Surface};
pub use authority::{Authority, Login, LoginFuture};
pub use principal::{Caller, Principal};
pub use resource::{Operation, Resource, ResourceType};
pub use rights::{Denied, Rights};
