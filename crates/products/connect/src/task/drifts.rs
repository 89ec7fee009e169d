//! The notes about a source's topics that differ from their tables. Pure. See [`mainstem_jobs::points::notes`].

use mainstem_jobs::points::notes::DriftNote;
use mainstem_jobs::points::{PointIndex, notes};
use mainstem_plugin::{DriftKind, TopicDrift};
use mainstem_protocol::Str;

struct Noted {
    drift: TopicDrift,
    /// After the transforms.
    topic: Str,
    /// With the writer's run, it tells this drift from every earlier one.
    serial: u64,
}

pub(super) struct Drifts {
    /// The command that repairs the topics. `None` if the connector does that by itself.
    pub(super) repair: Option<String>,
    noted: Vec<Noted>,
    serial: u64,
}

impl Drifts {
    pub(super) fn new(connector: &str, repairs: bool) -> Self {
        Self {
            repair: (!repairs).then(|| format!("mainstem reconcile {connector} --repair")),
            noted: Vec::new(),
            serial: 0,
        }
    }

    /// Takes what the source reports now. Returns true if that has changed.
    pub(super) fn update(
        &mut self,
        now: &[TopicDrift],
        route: &mut dyn FnMut(&str) -> Str,
    ) -> bool {
        if self.noted.iter().map(|it| &it.drift).eq(now) {
            return false;
        }
        self.serial += 1;
        let before = std::mem::take(&mut self.noted);
        for drift in now {
            // A source may hold all repairs back for a moment. A comparison that runs meanwhile still counts.
            let is_same = |it: &&Noted| {
                TopicDrift {
                    is_final: drift.is_final,
                    ..it.drift.clone()
                } == *drift
            };
            let known = before.iter().find(is_same);
            self.noted.push(Noted {
                drift: drift.clone(),
                topic: route(&drift.topic),
                serial: known.map_or(self.serial, |it| it.serial),
            });
        }
        true
    }

    pub(super) fn topics(&self) -> impl Iterator<Item = &Str> {
        self.noted.iter().map(|it| &it.topic)
    }

    pub(super) fn note(&self, topic: &Str, run: i64) -> Option<Str> {
        Some(self.text(self.noted.iter().find(|it| it.topic == *topic)?, run))
    }

    pub(super) fn verified(&self, points: &PointIndex, run: i64) -> Vec<String> {
        let is_verified = |it: &&Noted| {
            let verified = points.note(notes::VERIFIER, &it.topic);
            verified.is_some_and(|note| *note == self.text(it, run))
        };
        let verified = self.noted.iter().filter(is_verified);
        verified.map(|it| it.drift.topic.clone()).collect()
    }

    fn text(&self, Noted { drift, serial, .. }: &Noted, run: i64) -> Str {
        let remedy = self
            .repair
            .iter()
            .filter(|_| !drift.is_recovery())
            .map(|it| format!("; to repair it: {it}"));
        let note = DriftNote {
            mark: &format!("{run}.{serial}"),
            is_about_columns: drift.kinds.contains(&DriftKind::Columns),
            cause: &format!("{}{}", drift.cause, String::from_iter(remedy)),
        };
        note.encode()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_note_changes_with_each_drift_of_its_own_topic() {
        let (mut drifts, mut notes) = (Drifts::new("c", false), Vec::new());
        // The versions of the topics `a` and `b`, and whether `a` keeps its note.
        for (versions, is_kept) in [
            (&[1][..], false),
            (&[1, 1], true),
            (&[2, 1], false),
            (&[], false),
            (&[2], false),
        ] {
            let drift = |(topic, version): (&str, &u64)| TopicDrift {
                is_final: false,
                topic: topic.to_owned(),
                kinds: vec![DriftKind::Rows],
                cause: "it was truncated".to_owned(),
                version: *version,
            };
            let now = Vec::from_iter(["a", "b"].into_iter().zip(versions).map(drift));
            assert!(drifts.update(&now, &mut |topic| topic.to_uppercase().into()));
            assert!(!drifts.update(&now, &mut |topic| topic.into()));
            let note = drifts.note(&"A".into(), 7);
            assert_eq!(notes.contains(&note), is_kept, "{versions:?}");
            notes.push(note);
        }
    }

    #[test]
    fn a_note_stays_while_repairs_are_held_back() {
        let mut drifts = Drifts::new("c", true);
        let notes = [false, true, false].map(|is_final| {
            let drift = TopicDrift {
                is_final,
                topic: "a".to_owned(),
                kinds: vec![DriftKind::Rows],
                cause: "it was truncated".to_owned(),
                version: 1,
            };
            drifts.update(&[drift], &mut |topic| topic.into());
            drifts.note(&"a".into(), 7).unwrap()
        });
        assert!(notes.iter().all(|it| *it == notes[0]), "{notes:?}");
    }
}
