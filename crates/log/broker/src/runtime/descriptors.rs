//! The one place that handles missing file descriptors: it recognizes the errors, and retries the operations that must not fail.
//!
//! The disk already closes unused files before it reports such an error, see [`mainstem_storage::disk::BudgetDisk`]. It doesn't wait for a descriptor
//! itself, because it can't tell whether its caller may block. So each caller decides:
//! - On a core, the batch or the fetch fails, and the client retries.
//! - The node's own records are retried with [`patiently`]. If they can't be written, their role ends.
//! - A sync thread puts the partition back in its queue, so that partitions that need no descriptor aren't delayed.

use std::io;
use std::thread::sleep;

use mainstem_storage::disk::is_no_descriptor;
use mainstem_storage::{AppendError, LogError};

use crate::limits::{DESCRIPTOR_RETRY, DESCRIPTOR_TRIES};

/// An error that may mean that no file descriptor was free.
pub(crate) trait MaybeNoDescriptor {
    /// True if no file descriptor was free. Nothing was done then, so the operation can be retried.
    fn is_no_descriptor(&self) -> bool;
}

impl MaybeNoDescriptor for io::Error {
    fn is_no_descriptor(&self) -> bool {
        is_no_descriptor(self)
    }
}

impl MaybeNoDescriptor for AppendError {
    fn is_no_descriptor(&self) -> bool {
        matches!(self, Self::Log(LogError::NoDescriptor { .. }))
    }
}

/// Retries as long as no file descriptor is free, up to a limit. This blocks the calling thread for at most two seconds. Nothing could be opened during
/// that time anyway.
pub(crate) fn patiently<R, E: MaybeNoDescriptor>(
    mut attempt: impl FnMut() -> Result<R, E>,
) -> Result<R, E> {
    for _ in 1..DESCRIPTOR_TRIES {
        match attempt() {
            Err(error) if error.is_no_descriptor() => sleep(DESCRIPTOR_RETRY),
            done => return done,
        }
    }
    attempt()
}

#[cfg(test)]
mod tests {
    //! How often it retries.

    use super::*;

    impl MaybeNoDescriptor for &str {
        fn is_no_descriptor(&self) -> bool {
            *self == "short"
        }
    }

    #[test]
    fn only_missing_descriptors_are_retried_and_not_forever() {
        let check = |answers: &[Result<i32, &'static str>], tries: usize| {
            let mut tried = 0;
            let result = patiently(|| {
                tried += 1;
                answers.get(tried - 1).copied().unwrap_or(Err("short"))
            });
            assert_eq!(tried, tries);
            result
        };
        assert_eq!(check(&[Err("short"), Err("short"), Ok(7)], 3), Ok(7));
        assert_eq!(check(&[Err("short"), Err("gone")], 2), Err("gone"));
        assert_eq!(
            check(&[], DESCRIPTOR_TRIES.try_into().unwrap()),
            Err("short")
        );
    }
}
