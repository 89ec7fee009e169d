//! The limits of config providers.

/// The size of a file with secrets.
pub(super) const FILE_BYTES_MAX: u64 = 1024 * 1024;
