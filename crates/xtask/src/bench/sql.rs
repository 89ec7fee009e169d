//! `cargo xtask bench sql`: compares views with Flink SQL on the same node, in turns. Then it measures large states, delays, and what
//! queries cost producers.

mod auctions;
mod cores;
mod delay;
mod disk;
mod duckdb;
mod flink;
mod pathway;
mod producers;
pub(super) mod queries;
mod state;
pub(super) mod topics;

use std::path::PathBuf;
use std::time::Instant;

use anyhow::Result;

use super::process;
use super::report::Report;
use crate::interop::{Mainstem, Profile, Settings, System, TempDir, Which, binary};
use queries::{QUERIES, Query};

const MAINSTEM: &str = "mainstem";
const FLINK: &str = "flink and its node";
const FLINK_ALONE: &str = "flink alone";

/// A quick run has so many times fewer events.
const QUICK: i64 = 50;

/// Options of `cargo xtask bench sql`.
#[derive(Debug, clap::Args)]
pub struct Options {
    /// Rounds that count.
    #[arg(long, default_value_t = 3)]
    rounds: usize,
    /// Rounds before those, for Flink's JIT compiler.
    #[arg(long, default_value_t = 2)]
    warm_up: usize,
    /// Orders, and as many payments and offers.
    #[arg(long, default_value_t = 1_000_000, value_parser = 1000..=10_000_000)]
    orders: i64,
    /// Keys of the view that restarts. Each million needs about 150 MB of disk.
    #[arg(long, default_value_t = 100_000_000)]
    keys: i64,
    /// Use few events and one round, to try things out. The figures mean nothing.
    #[arg(long)]
    quick: bool,
    /// Measure this build of Mainstem instead of building one.
    #[arg(long, value_name = "PATH", value_parser = super::optimised::binary)]
    built: Option<PathBuf>,
    /// Measure only these cases. Example: --only window,time-join
    #[arg(long, value_name = "CASES", value_delimiter = ',')]
    only: Vec<Case>,
    /// Of the queries beside Flink, run only those whose name starts with one of these words. Example: --queries q4,q19
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    queries: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(super) enum Case {
    /// A join of two tables, beside Flink.
    Join,
    /// A filter, beside Flink.
    Filter,
    /// A count per customer and minute, beside Flink.
    Window,
    /// A time-bounded join of two streams, beside Flink.
    TimeJoin,
    /// Queries in the style of Nexmark, beside Flink.
    Auctions,
    /// The first four on all cores, beside one core.
    Cores,
    /// The filter and `produce`, beside DuckDB on one thread from file to file.
    Duckdb,
    /// The first four, beside Pathway.
    Pathway,
    /// The delay of a view, and how long producers wait during queries.
    Latency,
    /// A view with ten million keys.
    State,
    /// A view with ten times more state than memory.
    Spill,
    /// The restart of a view with `--keys` keys.
    Restart,
}

struct Bench {
    mainstem: Mainstem,
    report: Report,
    orders: i64,
    quick: bool,
    /// Declared before its directory, so that it ends first.
    node: System,
    dir: TempDir,
}

pub fn run(options: &Options) -> Result<()> {
    let built = match &options.built {
        Some(built) => built.clone(),
        None => binary(Profile::Dist)?,
    };
    let rounds = if options.quick { 1 } else { options.rounds };
    let dir = TempDir::new("bench-sql")?;
    let settings = Settings {
        binary: Some(built.clone()),
        ..Settings::of(Profile::Dist)
    };
    let node = System::start(Which::Mainstem, dir.path().to_owned(), settings)?;
    let mut bench = Bench {
        mainstem: Mainstem {
            binary: built,
            bootstrap: node.bootstrap(),
        },
        report: Report::new(rounds),
        orders: options.orders,
        quick: options.quick,
        node,
        dir,
    };
    let has = |case| options.has(case);
    topics::fill(&bench.mainstem, bench.orders())?;
    if has(Case::Auctions) {
        auctions::fill(&bench.mainstem, bench.orders())?;
    }
    let is_wanted = |query: &&Query| {
        let is_named = |word: &String| query.name.split(' ').next() == Some(word);
        has(query.case) && (options.queries.is_empty() || options.queries.iter().any(is_named))
    };
    let queries: Vec<&Query> = QUERIES
        .iter()
        .chain(&auctions::QUERIES)
        .filter(is_wanted)
        .collect();
    if !queries.is_empty() {
        let warm_up = if options.quick { 0 } else { options.warm_up };
        flink::measure(&mut bench, &queries, warm_up + rounds)?;
        bench.report = Report::new(rounds);
    }
    if has(Case::Cores) {
        cores::measure(&bench, rounds)?;
    }
    if has(Case::Duckdb) {
        duckdb::measure(&bench, rounds)?;
    }
    if has(Case::Pathway) {
        pathway::measure(&bench, rounds)?;
    }
    measure_alone(&mut bench, options, rounds)?;
    bench.node.stop()
}

/// The cases without a peer.
fn measure_alone(bench: &mut Bench, options: &Options, rounds: usize) -> Result<()> {
    let has = |case| options.has(case);
    if has(Case::Latency) {
        for _ in 0..rounds {
            delay::measure(bench)?;
            delay::demo(bench)?;
            producers::measure(bench)?;
        }
        bench.print_table();
    }
    if has(Case::State) {
        state::measure(bench)?;
        bench.print_table();
    }
    if has(Case::Spill) {
        (0..rounds).try_for_each(|_| disk::spill(bench))?;
        bench.print_table();
    }
    if has(Case::Restart) {
        disk::restart(bench, options.keys)?;
        bench.print_table();
    }
    Ok(())
}

impl Options {
    fn has(&self, case: Case) -> bool {
        self.only.is_empty() || self.only.contains(&case)
    }
}

impl Bench {
    /// Fewer for a quick run.
    fn count(&self, count: i64) -> i64 {
        if self.quick { count / QUICK } else { count }
    }

    fn orders(&self) -> i64 {
        self.count(self.orders)
    }

    fn print_table(&self) {
        println!("{}", self.report.table(&[MAINSTEM]));
    }

    /// The CPU seconds and the seconds until a new view has caught up.
    fn time_view(&self, query: &Query, result: &str) -> Result<(f64, f64)> {
        let (cpu, began) = (self.node_cpu()?, Instant::now());
        // As in Flink, no partition counts as idle, and nothing expires during a run.
        let ttl = if query.needs_ttl {
            ", state.ttl = '30 days'"
        } else {
            ""
        };
        let create = format!(
            "CREATE MATERIALIZED VIEW {result} WITH (idle.timeout = 'off'{ttl}) AS {}",
            query.sql
        );
        self.mainstem.run(&["sql", "--wait", "-e", &create])?;
        Ok((self.node_cpu()? - cpu, began.elapsed().as_secs_f64()))
    }

    fn drop_view(&self, view: &str) -> Result<()> {
        let drop = format!("DROP MATERIALIZED VIEW {view}");
        self.mainstem.run(&["sql", "-e", &drop])?;
        Ok(())
    }

    fn node_cpu(&self) -> Result<f64> {
        cpu(self.node.process())
    }
}

/// The CPU seconds of a process so far.
fn cpu(process: u32) -> Result<f64> {
    let used = process::cpu_time(process)?;
    Ok(used.user + used.system)
}
