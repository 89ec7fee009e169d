//! A view keeps the first copy of an event, and stores its key forever, or for `dedupe.within`.

use super::*;

const QUERY: &str = "SELECT DISTINCT ON (k) k, x FROM s";

fn within_a_day() -> Running {
    let mut view = Running::new(QUERY);
    view.body.dedupe_within = Some(mainstem_rows::limits::DAY);
    view
}

/// The first key is stored with a timer, as release 0.5 did by default.
#[test]
fn by_default_a_copy_never_counts() {
    let mut view = within_a_day();
    view.step(&[event(1, 7, "first")]);
    view.body = Running::new(QUERY).body;
    view.step(&[event(2, 8, "first")]);
    for day in [3, 3, 400, 400] {
        view.step(&[
            event(day * 86_400, 7, "copy"),
            event(day * 86_400, 8, "copy"),
        ]);
    }
    assert_eq!(view.written, 2);
}

#[test]
fn the_first_copy_wins_for_a_day() {
    let mut view = within_a_day();
    let hour = 3600;
    view.step(&[event(1, 7, "first"), event(2, 7, "copy")]);
    assert!(
        view.step(&[event(23 * hour, 7, "a copy"), event(23 * hour, 8, "other")])
            .len()
            == 1
    );
    assert_eq!(
        view.rows.values().collect::<Vec<_>>(),
        [r#"{"k":7,"x":"first"}"#, r#"{"k":8,"x":"other"}"#]
    );
    // One step isn't enough to believe that a day has passed.
    assert_eq!(view.step(&[event(25 * hour, 7, "a copy")]).len(), 0);
    assert_eq!(view.step(&[event(25 * hour, 7, "new")]).len(), 1);
    assert_eq!(view.step(&[event(25 * hour, 8, "a copy")]).len(), 0);
}

#[test]
fn wrong_clocks_do_not_let_copies_count_twice() {
    let hour = 3600;
    let (day, now) = (24 * hour, 1000 * hour);
    // The time of each record, and the key that it has. Each key counts once.
    let scripts: [&[(i64, i64)]; 4] = [
        // One producer is two days ahead, or two days behind.
        &[(now, 1), (now + 2 * day, 2), (now, 1), (now, 2), (now, 1)],
        &[(now, 1), (now - 2 * day, 2), (now, 1), (now, 2), (now, 2)],
        // All of them are ahead for a while. The clock of the job knows better.
        &[(now, 1), (now + 2 * day, 2), (now + 2 * day, 2), (now, 1)],
        // The same in old records that are read again
        &[(day, 1), (9 * day, 2), (day, 1), (day, 2), (day, 1)],
    ];
    for script in scripts {
        let mut view = within_a_day();
        view.now = now * 1000;
        for (time, k) in script {
            view.step(&[event(*time, *k, "x")]);
        }
        let written = view.written;
        assert_eq!(written, 2, "{script:?}");
    }
}

/// A replay brings many minutes at once, and the keys of a day ago must still go.
#[test]
fn the_state_has_the_keys_of_a_day() {
    let mut view = within_a_day();
    for day in 0..6 {
        for part in 0..4 {
            let hours = (0..6).flat_map(|hour| (0..500).map(move |row| (hour, row)));
            let events = hours.map(|(hour, row)| {
                let time = (day * 24 + part * 6 + hour) * 3600;
                event(time, time * 1000 + row, "x")
            });
            view.step(&events.collect::<Vec<_>>());
        }
    }
    // Two entries for each key
    let kept = view.state.scan(b"").count() / 2;
    assert!((12_000..20_000).contains(&kept), "{kept}");
}
