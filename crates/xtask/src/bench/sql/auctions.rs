//! An auction house in the style of the Nexmark benchmark: members list lots, and make offers.
//!
//! No two offers have the same time or amount. So no ranking has a tie, which each system could break in its own way.

mod queries;

use anyhow::Result;

use super::queries::Table;
use super::topics::send;
use crate::interop::Mainstem;
use crate::interop::flink::events::{CLOSING_KEYS, CLOSING_TIME, SECOND, scattered, time_text};
pub(super) use queries::QUERIES;

/// The milliseconds between two events of a topic. An offer comes every millisecond.
const LOT_EVERY: i64 = 15;
const MEMBER_EVERY: i64 = 46;
const FEE_EVERY: i64 = 100;

const APPS: [&str; 5] = ["Web", "Phone", "Tablet", "Desk", "Agent"];
const LANDS: [&str; 6] = ["DE", "FR", "IT", "NL", "PL", "SE"];

pub(super) const TABLES: [Table<'_>; 5] = [
    Table::new(
        "offers",
        None,
        "lot BIGINT, buyer BIGINT, cents BIGINT, app STRING, link STRING, note STRING, ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '4' SECOND",
    ),
    Table::new(
        "lots",
        None,
        "id BIGINT, title STRING, vendor BIGINT, shelf BIGINT, closes TIMESTAMP(3), ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '4' SECOND",
    ),
    Table::new(
        "members",
        None,
        "id BIGINT, nick STRING, land STRING, ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '4' SECOND",
    ),
    Table::new(
        "fees",
        Some("id"),
        "id BIGINT, fee BIGINT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '4' SECOND",
    ),
    Table::new(
        "feed",
        None,
        "kind INT, offer ROW<lot BIGINT, buyer BIGINT, cents BIGINT, app STRING, link STRING, note STRING>, ts TIMESTAMP(3)",
    ),
];

/// Fills and declares the topics.
pub(super) fn fill(mainstem: &Mainstem, offers: i64) -> Result<()> {
    let topic = |name: &str, every: i64, event: &dyn Fn(i64) -> (i64, String)| {
        let count = offers / every;
        let line = |at: i64| {
            // Offers are up to a quarter of a second out of order.
            let time = if every == 1 { at ^ 0xA5 } else { at * every };
            let time = time_text(if at < count {
                time
            } else {
                CLOSING_TIME + at - count
            });
            let (id, fields) = event(at);
            format!("{{\"id\":{id}}}\t{{{fields},\"ts\":\"{time}\"}}")
        };
        send(mainstem, name, (0..count + CLOSING_KEYS).map(line))
    };
    topic("offers", 1, &|at| (at, offer(at)))?;
    topic("feed", 1, &|at| {
        (at, format!(r#""kind":1,"offer":{{{}}}"#, offer(at)))
    })?;
    topic("lots", LOT_EVERY, &|id| (id, lot(id)))?;
    topic("members", MEMBER_EVERY, &|id| {
        let land = LANDS[scattered(id, 6) as usize];
        (
            id,
            format!(r#""id":{id},"nick":"member {id}","land":"{land}""#),
        )
    })?;
    topic("fees", FEE_EVERY, &|at| {
        (
            at % 100,
            format!(r#""id":{},"fee":{}"#, at % 100, scattered(at, 500)),
        )
    })?;
    TABLES.iter().try_for_each(|table| table.declare(mainstem))
}

/// Half of the events name one hot id, which changes after a hundred. The others name one of the `recent` newest.
fn pick(seed: i64, newest: i64, recent: i64) -> i64 {
    match scattered(seed, 2 * recent + 1) {
        back if back < recent => (newest - back).max(0),
        _ => newest / 100 * 100,
    }
}

fn offer(at: i64) -> String {
    let (lot, buyer) = (
        pick(at, at / LOT_EVERY, 100),
        pick(!at, at / MEMBER_EVERY, 1000),
    );
    let cents = at * 12_360_679 % 20_000_003;
    let (app, page) = (APPS[scattered(at, 5) as usize], scattered(at, 9973));
    let campaign = if page % 10 == 0 { "none" } else { "campaign" };
    format!(
        r#""lot":{lot},"buyer":{buyer},"cents":{cents},"app":"{app}","link":"https://shop.example/s{}/p{page}/lot?view=1&{campaign}={}","note":"offer {at:x} by mail""#,
        page % 40,
        page % 700
    )
}

fn lot(id: i64) -> String {
    let vendor = pick(id, id * LOT_EVERY / MEMBER_EVERY, 1000);
    let closes = time_text(id * LOT_EVERY + scattered(id, 3 * SECOND));
    let shelf = scattered(!id, 5);
    format!(
        r#""id":{id},"title":"lot {id}, in good condition, with its box and papers","vendor":{vendor},"shelf":{shelf},"closes":"{closes}""#
    )
}
