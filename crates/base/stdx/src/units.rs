//! The units of times and sizes that people type and read. Each parser has its own grammar, and may accept only some of them.

/// A suffix, and its value in seconds or bytes.
pub type Suffix = (&'static str, f64);

pub const MILLISECOND: Suffix = ("ms", 1e-3);
pub const SECOND: Suffix = ("s", 1.0);
pub const SHORT_MINUTE: Suffix = ("m", 60.0);
pub const MINUTE: Suffix = ("min", 60.0);
pub const HOUR: Suffix = ("h", 3600.0);
pub const DAY: Suffix = ("d", 86_400.0);
/// Smallest first.
pub const TIMES: &[Suffix] = &[MILLISECOND, SECOND, SHORT_MINUTE, MINUTE, HOUR, DAY];

pub const KIB: Suffix = ("KiB", 1024.0);
pub const MIB: Suffix = ("MiB", 1024.0 * KIB.1);
pub const GIB: Suffix = ("GiB", 1024.0 * MIB.1);
pub const TIB: Suffix = ("TiB", 1024.0 * GIB.1);
/// Smallest first.
pub const SIZES: &[Suffix] = &[("B", 1.0), KIB, MIB, GIB, TIB];
pub const DECIMAL_SIZES: &[Suffix] = &[
    ("kB", 1e3),
    ("KB", 1e3),
    ("MB", 1e6),
    ("GB", 1e9),
    ("TB", 1e12),
];

/// The length of a unit of time. `None` if it isn't one of `accepted`.
pub fn milliseconds(suffix: &str, accepted: &[Suffix]) -> Option<u64> {
    let (_, seconds) = accepted.iter().find(|(name, _)| *name == suffix)?;
    Some((seconds * 1000.0).round() as u64)
}
