//! The audit log.

use mainstem_access::AuditEvent;

#[derive(Debug, Default)]
pub(crate) struct Audit;

impl Audit {
    /// Never waits.
    pub(crate) fn record(&self, event: AuditEvent) {
        tracing::debug!(?event, "audit");
    }
}
