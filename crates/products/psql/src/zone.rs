//! The time zone of a session.

use std::rc::Rc;

use mainstem_sql::{zone_name, zone_offset};

/// `None` is UTC.
#[derive(Clone, Default)]
pub(crate) struct Zone(pub(crate) Option<Rc<str>>);

impl Zone {
    /// The name of the zone that a value of `TimeZone` means, if we have it.
    pub(crate) fn named(value: &str) -> Option<String> {
        let upper = value.to_uppercase();
        let posix = upper.trim_start_matches("GMT").trim_start_matches("UTC");
        // A number or an interval counts east of Greenwich. The other offsets, and the names below, count west.
        let west = match upper.strip_prefix("INTERVAL") {
            _ if matches!(posix, "" | "Z" | "ZULU" | "ETC/UTC" | "ETC/GMT") => Some(0),
            Some(rest) => hours(rest.trim_end_matches(char::is_alphabetic)).map(|it| -it),
            None => upper
                .parse::<i8>()
                .ok()
                .map(|it| -i16::from(it))
                .or_else(|| hours(posix)),
        };
        let name = match west {
            Some(0) => "UTC".to_owned(),
            Some(hours) => format!("Etc/GMT{hours:+}"),
            None => value.to_owned(),
        };
        zone_name(&name).ok()
    }

    /// How far its clocks are ahead of UTC at an instant, in microseconds.
    pub(crate) fn offset(&self, instant: i64) -> Option<i64> {
        self.0
            .as_ref()
            .map_or(Some(0), |zone| zone_offset(zone, instant).ok())
    }

    /// Adds the zone's name to a time that has no offset.
    pub(crate) fn placed(&self, time: String) -> String {
        let clock = time.trim().get("2026-01-31 ".len()..).unwrap_or_default();
        let is_local =
            time.contains('-') && clock.bytes().all(|it| matches!(it, b'0'..=b':' | b'.'));
        match (&self.0, clock.matches(':').count()) {
            (Some(zone), colons @ ..=2) if is_local => {
                format!("{}{} {zone}", time.trim(), [" 00:00:00", ":00", ""][colons])
            }
            _ => time,
        }
    }
}

/// `+02` or `+02:00`.
fn hours(offset: &str) -> Option<i16> {
    offset
        .strip_suffix(":00")
        .unwrap_or(offset)
        .parse::<i8>()
        .ok()
        .map(i16::from)
}
