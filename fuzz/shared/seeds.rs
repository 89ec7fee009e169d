//! Chooses the seeds of a test that damages its input at random.

use std::time::{Duration, Instant, SystemTime};

/// The seeds of a test: `rounds` of them, starting at 0.
///
/// - `FUZZ_ROUNDS` changes their number.
/// - `FUZZ_SEED` is the only seed.
/// - `FUZZ_SECONDS` sets a time limit instead, which is divided by `shares`. The first seed comes from the clock.
pub(crate) fn choose(rounds: u64, shares: u32) -> Box<dyn Iterator<Item = u64>> {
    let number = |variable: &str| std::env::var(variable).ok()?.parse::<u64>().ok();
    if let Some(seed) = number("FUZZ_SEED") {
        return Box::new(std::iter::once(seed));
    }
    let Some(seconds) = number("FUZZ_SECONDS") else {
        return Box::new(0..number("FUZZ_ROUNDS").unwrap_or(rounds));
    };
    let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
    let first = u64::try_from(since.unwrap().as_nanos()).unwrap();
    let share = Duration::from_secs(seconds) / shares;
    let began = Instant::now();
    Box::new((first..).take_while(move |_| began.elapsed() < share))
}
