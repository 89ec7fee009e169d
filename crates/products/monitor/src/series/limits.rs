//! The limits of the time series.

use super::tier::Resolution;
use crate::limits::PAUSE_MAX;

/// A little more than five minutes, an hour, a day and a week. A full series takes 12 KiB.
pub(super) const TIERS: [Resolution; 4] = [
    Resolution {
        step: 1,
        slots: 310,
    },
    Resolution {
        step: 15,
        slots: 244,
    },
    Resolution {
        step: 300,
        slots: 290,
    },
    Resolution {
        step: 3600,
        slots: 170,
    },
];
/// Series in the store.
pub(super) const SERIES_MAX: usize = 400;
/// Series that have a place because somebody viewed them.
pub(super) const VIEWED_MAX: usize = 128;
/// Length of a subject. A longer one has no series.
pub(super) const SUBJECT_BYTES_MAX: usize = 512;
/// Bytes that are read from the file.
pub(super) const FILE_BYTES_MAX: u64 = 6 << 20;
/// How often a full store chooses its series again.
pub(super) const CHOICE_SECONDS: i64 = 60;

/// A pause between samples up to this length is the monitor's cadence, not a gap.
pub(super) const GAP_SECONDS_MIN: i64 = PAUSE_MAX.as_secs().cast_signed() * 3 / 2;
/// A longer pause is always a gap.
pub(super) const GAP_SECONDS_MAX: i64 = 900;

/// Points of one series in a result.
pub const POINTS_MAX: u16 = 360;
/// Series in a result.
pub const QUERY_SERIES_MAX: usize = 200;
/// The shortest span that fits the age of the data.
pub(super) const FIT_SECONDS_MIN: i64 = 15;
/// The longest such span.
pub(super) const FIT_SECONDS_MAX: i64 = 3600;
/// The latest time, in the year 10680. Times are clamped to it, so arithmetic on them can't overflow.
pub(super) const SECOND_MAX: i64 = 1 << 38;
