//! Draws an outcome as one page, without scripts or other files. Pure.

use std::collections::BTreeMap;
use std::time::Duration;

use super::outcome::{Outcome, Span, Strike};
use super::schedule::Action;

const STYLE: &str = include_str!("report.css");
// The chart, in pixels. A long run is wider than the page, and scrolls.
const LEFT: f64 = 60.0;
const WIDTH_MIN: f64 = 1020.0;
const SECOND_MIN: f64 = 1.5;
const LANE: usize = 24;
/// The height of a factor of ten in latency.
const DECADE: f64 = 48.0;
/// The height of the latencies, below the lanes.
const HEIGHT: f64 = 264.0;
const FAMILIES: [&str; 5] = ["network", "process", "power", "disk", "membership"];

pub fn page(outcome: &Outcome, arguments: &str) -> String {
    let (verdict, arguments) = (outcome.verdict(), escape(arguments));
    let figures = each(outcome.figures(), |(it, what)| {
        format!("<li><b>{it}</b>{what}")
    });
    let problems = each(&outcome.problems, |it| format!("<pre>{}</pre>", escape(it)));
    let legend = each(FAMILIES, |it| format!("<span class={it}>■</span> {it} "));
    let (chart, rows) = (chart(outcome), rows(outcome));
    format!(
        "<!doctype html><html lang=en><meta charset=utf-8><title>Under fire: {verdict}</title>
<style>{STYLE}</style>
<h1>Mainstem under fire: <span class={verdict}>{verdict}</span></h1>
<code>cargo xtask {arguments}</code><ul>{figures}</ul>{problems}
<h2>Faults and latency</h2>
<p>Each line is the slowest write with <code>acks=all</code> that began at that time, including its retries.
<figure>{chart}</figure><p>{legend}
<h2>Every fault</h2>
<p>The pauses are the longest of librdkafka on its default settings.
<table><tr><th>fault<th>at<th>lasted<th>slowest write<th>producer's pause<th>consumer's pause<th>limit{rows}</table></html>\n"
    )
}

fn chart(outcome: &Outcome) -> String {
    let seconds = outcome.elapsed.as_secs_f64().max(1.0);
    let scale = SECOND_MIN.max(WIDTH_MIN / seconds);
    let x = |time: Duration| (LEFT + time.as_secs_f64() * scale) as usize;
    let bottom = (outcome.hosts * LANE) as f64 + HEIGHT;
    let y = |time: Duration| bottom - DECADE * (time.as_secs_f64() * 1e3).log10().clamp(0.0, 5.0);
    let right = x(outcome.elapsed);
    let rule = |y: f64, label: String| {
        format!("<path class=rule d='M{LEFT} {y}H{right}'/><text y={y} dy=4>{label}</text>")
    };
    let mut svg = each(1..=outcome.hosts, |it| {
        rule((it * LANE - LANE / 2) as f64, format!("host {it}"))
    });
    let decades = (0..6).map(|it| Duration::from_millis(10u64.pow(it)));
    svg += &each(decades, |it| rule(y(it), format!("{it:?}")));
    let ticks = (0..=seconds as u64).step_by(if seconds < 180.0 { 10 } else { 60 });
    svg += &each(ticks.map(Duration::from_secs), |it| {
        format!(
            "<text x={} y={bottom} dx=-12 dy=20>{}</text>",
            x(it),
            clock(it)
        )
    });
    for Strike { fault, span, .. } in &outcome.strikes {
        let (class, left) = (family(fault.action), x(span.start));
        let rect = format!(
            "rect class={class} x={left} width={}",
            (x(span.end) - left).max(2)
        );
        svg += &format!("<{rect} height={bottom} opacity=.1 />");
        svg += &each(&fault.hosts, |host| {
            let top = (host - 1) * LANE + 4;
            format!("<{rect} y={top} height=16><title>{fault}</title></rect>")
        });
    }
    let mut slowest = BTreeMap::<usize, Duration>::new();
    for write in &outcome.writes {
        let column = slowest.entry(x(write.start)).or_default();
        *column = length(write).max(*column);
    }
    let lines = each(slowest, |(x, it)| format!("M{x}.5 {bottom}V{:.0}", y(it)));
    let (width, height) = (right + 20, bottom + 30.0);
    format!("<svg width={width} height={height}>{svg}<path class=writes d='{lines}'/></svg>")
}

fn rows(outcome: &Outcome) -> String {
    each(&outcome.strikes, |strike| {
        let Strike { fault, span, .. } = strike;
        let [producer, consumer, limit] = pauses(strike);
        let class = if strike.is_over_limit() {
            "failed"
        } else {
            "within"
        };
        let writes = outcome.writes.iter();
        let writes = writes.filter(|it| it.start < span.end && span.start < it.end);
        let slowest = writes.map(length).max();
        format!(
            "\n<tr><td><span class={}>■</span> {fault}<td>{}<td>{:.1} s<td>{}<td>{producer}<td>{consumer}<td><span class={class}>{limit}</span>",
            family(fault.action),
            clock(span.start),
            length(span).as_secs_f64(),
            slowest.map_or("–".to_owned(), |it| format!("{} ms", it.as_millis()))
        )
    })
}

/// The pauses of the producer and the consumer, and their limit.
pub fn pauses(strike: &Strike) -> [String; 3] {
    let [producer, consumer] = strike.pauses.map_or([None; 2], |it| it.map(Some));
    let seconds = |time: Duration| format!("{:.1} s", time.as_secs_f64());
    [producer, consumer, strike.pause_limit].map(|it| it.map_or("–".to_owned(), seconds))
}

fn family(action: Action) -> &'static str {
    let [network, process, power, disk, membership] = FAMILIES;
    match action {
        Action::Isolate | Action::Cut(_) | Action::OneWay(_) | Action::Firewall => network,
        Action::Pause | Action::Kill | Action::Stop => process,
        Action::Delay | Action::Reset | Action::Narrow => network,
        Action::PauseController | Action::Flap | Action::Absence | Action::Clock(_) => process,
        Action::Power => power,
        Action::Slow(_) | Action::Hang | Action::Fill | Action::Wipe => disk,
        Action::Reserve | Action::FullStart | Action::Replace | Action::Unclean(_) => disk,
        Action::Flip(_) | Action::FlipAll(_) | Action::CrawlController(_) => disk,
        Action::Join | Action::Leave | Action::Upgrade => membership,
    }
}

fn each<T>(items: impl IntoIterator<Item = T>, draw: impl FnMut(T) -> String) -> String {
    items.into_iter().map(draw).collect()
}

fn length(span: &Span) -> Duration {
    span.end - span.start
}

fn clock(time: Duration) -> String {
    format!("{}:{:02}", time.as_secs() / 60, time.as_secs() % 60)
}

fn escape(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;")
}

#[cfg(test)]
mod tests {
    //! Tests the page of a failed run.

    use super::*;
    use crate::fire::schedule::Fault;

    #[test]
    fn a_page_has_the_problems_and_the_slowest_write_during_each_fault() {
        let span = |from, to| Duration::from_secs(from)..Duration::from_secs(to);
        let kill = Fault {
            action: Action::Kill,
            hosts: vec![2],
        };
        let outcome = Outcome {
            strikes: vec![Strike {
                fault: kill,
                span: span(61, 64),
                pauses: Some([4, 6].map(Duration::from_secs)),
                pause_limit: Some(Duration::from_secs(5)),
            }],
            writes: vec![span(0, 9), span(60, 62), span(62, 63)],
            problems: vec!["<lost>".to_owned()],
            ..Outcome::default()
        };
        let page = page(&outcome, "fire");
        for part in [
            "Under fire: failed",
            "&lt;lost>",
            "killed<td>1:01<td>3.0 s<td>2000 ms<td>4.0 s<td>6.0 s<td><span class=failed>5.0 s",
        ] {
            assert!(page.contains(part), "{part}");
        }
    }
}
