//! Pages through model topics.

use super::*;

type Clock = fn(i64, i64) -> i64;

/// Returns time, partition and offset of all matches. Offsets that are multiples of `every` match.
fn page_through(
    clock: Clock,
    order: RecordOrder,
    limit: usize,
    every: i64,
) -> Vec<(i64, i32, i64)> {
    let (mut cursor, mut all) = ("0:0-300,1:0-0,2:0-70".to_owned(), Vec::new());
    while let Some(spans) = Spans::parse(&cursor) {
        let (mut page, before) = (Merge::new(spans, order, limit), all.len());
        while let Some((partition, offsets)) = page.next_window() {
            let mut window = Window::new(partition, offsets.clone());
            for offset in offsets.filter(survives_compaction) {
                let time = clock(partition.into(), offset);
                let found = (offset % every == 0).then_some(|| (time, partition, offset));
                page.note(&mut window, (offset, time), found);
            }
            page.add(window);
            assert!(page.best.len() <= limit);
            all.extend(page.take_settled());
        }
        cursor = page.rest().to_string();
        assert!(cursor.is_empty() || all.len() - before == limit);
    }
    if order == RecordOrder::Newest {
        all.reverse();
    }
    all
}

fn survives_compaction(offset: &i64) -> bool {
    !(60..210).contains(offset)
}

#[test]
fn paging_returns_each_match_once_and_in_order() {
    let clocks: [(Clock, bool); 4] = [
        (|partition, offset| offset * (partition + 1), true),
        (|_, _| 7, true),
        (|partition, offset| (offset * 7919 + partition) % 101, false),
        (
            |_, offset| if offset % 2 == 0 { i64::MIN } else { i64::MAX },
            false,
        ),
    ];
    for (clock, is_monotonic) in clocks {
        for order in [RecordOrder::Newest, RecordOrder::Oldest] {
            for (limit, every) in [(1, 1), (7, 1), (100, 1), (2, 29), (500, 3)] {
                let all = page_through(clock, order, limit, every);
                assert!(!is_monotonic || all.is_sorted_by_key(|(time, ..)| *time));
                for (partition, end) in [(0, 300), (2, 70)] {
                    let found = all.iter().filter(|it| it.1 == partition).map(|it| it.2);
                    let expected = (0..end).filter(|it| survives_compaction(it) && it % every == 0);
                    assert!(found.eq(expected), "{order:?} {limit} {every}");
                }
            }
        }
    }
}
