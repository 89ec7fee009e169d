//! The settings of one group. They can change at any time, so each decision reads them.

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ModernSettings {
    pub session_timeout_ms: i32,
    pub heartbeat_interval_ms: i32,
    /// The shortest time between two target assignments.
    pub assignment_interval_ms: i32,
    pub members_max: usize,
}

impl Default for ModernSettings {
    fn default() -> Self {
        Self {
            session_timeout_ms: 45_000,
            heartbeat_interval_ms: 5_000,
            assignment_interval_ms: 1_000,
            members_max: usize::MAX,
        }
    }
}
