//! `cargo xtask bench sql`: compares views with Flink SQL on the same node, in turns. Then it measures large states, delays, and what
//! queries cost producers.
//!
//! A view runs in the node, so its CPU time is that of the node. Flink needs the node and its own processes. The last column leaves out the
//! node, so it's what Flink would need with a log that costs nothing. Flink's time counts from when all tasks of its job run until its last commit,
//! so without the job's start and stop.

mod delay;
mod duckdb;
mod producers;
pub(super) mod queries;
mod state;
pub(super) mod topics;

use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};

use super::process;
use super::report::Report;
use crate::interop::flink::Flink;
use crate::interop::running::wait;
use crate::interop::{Mainstem, Profile, Settings, System, TempDir, Which, binary};
use queries::{FLINK_TABLES, QUERIES, Query};

const MAINSTEM: &str = "mainstem";
const FLINK: &str = "flink and its node";
const FLINK_ALONE: &str = "flink alone";
const CONTENDERS: [&str; 3] = [MAINSTEM, FLINK, FLINK_ALONE];

/// A quick run has so many times fewer events.
const QUICK: i64 = 50;
/// The pause between two questions to Flink, which cost it CPU time.
const FLINK_GLANCE: Duration = Duration::from_secs(1);
/// The heap of each of Flink's task managers, in MiB, and the time between its commits. With shorter ones, Flink would need more CPU time.
const FLINK_HEAP: u32 = 2048;
const FLINK_INTERVAL: Duration = Duration::from_secs(10);
/// How long Flink may take.
const FLINK_MAX: Duration = Duration::from_secs(600);
const FLINK_COMMON: &str =
    "'properties.bootstrap.servers' = '{bootstrap}', 'properties.group.id' = '{result}'";
const FLINK_EXACTLY_ONCE: &str = "'sink.delivery-guarantee' = 'exactly-once', 'sink.transactional-id-prefix' = '{result}', \
     'properties.transaction.timeout.ms' = '600000'";

/// Options of `cargo xtask bench sql`.
#[derive(Debug, clap::Args)]
pub struct Options {
    /// Rounds that count.
    #[arg(long, default_value_t = 3)]
    rounds: usize,
    /// Rounds before those, for Flink's JIT compiler.
    #[arg(long, default_value_t = 2)]
    warm_up: usize,
    /// Orders, and as many payments.
    #[arg(long, default_value_t = 1_000_000, value_parser = 1000..=10_000_000)]
    orders: i64,
    /// Use few events and one round, to try things out. The figures mean nothing.
    #[arg(long)]
    quick: bool,
    /// Measure this build of Mainstem instead of building one.
    #[arg(long, value_name = "PATH")]
    built: Option<PathBuf>,
    /// Measure only these cases. Example: --only window,time-join
    #[arg(long, value_name = "CASES", value_delimiter = ',')]
    only: Vec<Case>,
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
    /// The filter, beside DuckDB on one thread from file to file.
    Duckdb,
    /// The delay of a view, and how long producers wait during queries.
    Latency,
    /// A view with ten million keys.
    State,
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
    let has = |case| options.only.is_empty() || options.only.contains(&case);
    topics::fill(&bench.mainstem, bench.orders())?;
    let queries: Vec<&Query> = QUERIES.iter().filter(|query| has(query.case)).collect();
    if !queries.is_empty() {
        let warm_up = if options.quick { 0 } else { options.warm_up };
        bench.beside_flink(&queries, warm_up + rounds)?;
    }
    if has(Case::Duckdb) {
        duckdb::measure(&bench, rounds)?;
    }
    if has(Case::Latency) {
        for _ in 0..rounds {
            delay::measure(&mut bench)?;
            delay::demo(&mut bench)?;
            producers::measure(&mut bench)?;
        }
        bench.print_table();
    }
    if has(Case::State) {
        state::measure(&mut bench)?;
        bench.print_table();
    }
    bench.node.stop()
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
        println!("{}", self.report.table(&CONTENDERS));
    }

    /// Runs each query in both systems, in turns.
    fn beside_flink(&mut self, queries: &[&Query], rounds: usize) -> Result<()> {
        let flink = Flink::start(self.dir.path().join("flink"), FLINK_HEAP, FLINK_INTERVAL)?;
        for round in 1..=rounds {
            for (at, query) in queries.iter().enumerate() {
                eprintln!("{}, round {round}", query.name);
                let result = format!("result_{at}_{round}");
                self.run_view(query, &result)?;
                let theirs = format!("flink_{result}");
                self.run_flink(&flink, query, &theirs)
                    .with_context(|| flink.logs())?;
                if round == rounds {
                    self.compare(query, &result, &theirs)?;
                }
                for topic in [result, theirs] {
                    self.mainstem.run(&["topic", "delete", &topic, "--yes"])?;
                }
            }
        }
        self.print_table();
        Ok(())
    }

    fn note(&mut self, query: &Query, contender: &'static str, cpu: f64) {
        let events = (self.orders() * query.events) as f64;
        let row = (query.name, "events per CPU-s");
        self.report.note_rate(row, contender, events / cpu);
    }

    /// The CPU seconds and the seconds until a new view has caught up.
    fn time_view(&self, query: &Query, result: &str) -> Result<(f64, f64)> {
        let (cpu, began) = (self.node_cpu()?, Instant::now());
        let create = format!("CREATE MATERIALIZED VIEW {result} AS {}", query.sql);
        self.mainstem.run(&["sql", "--wait", "-e", &create])?;
        Ok((self.node_cpu()? - cpu, began.elapsed().as_secs_f64()))
    }

    fn run_view(&mut self, query: &Query, result: &str) -> Result<()> {
        let (cpu, seconds) = self.time_view(query, result)?;
        self.note(query, MAINSTEM, cpu);
        let events = (self.orders() * query.events) as f64;
        let row = (query.name, "events per second");
        self.report.note_rate(row, MAINSTEM, events / seconds);
        self.drop_view(result)
    }

    fn drop_view(&self, view: &str) -> Result<()> {
        let drop = format!("DROP MATERIALIZED VIEW {view}");
        self.mainstem.run(&["sql", "-e", &drop])?;
        Ok(())
    }

    fn run_flink(&mut self, flink: &Flink, query: &Query, result: &str) -> Result<()> {
        self.mainstem
            .run(&["topic", "create", result, "--partitions", "4"])?;
        let script = format!(
            "{FLINK_TABLES}\nCREATE TABLE {{result}} {}, 'topic' = '{{result}}', {{common}}, {FLINK_EXACTLY_ONCE});\n\n\
             INSERT INTO {{result}} {};\n",
            query.flink_result,
            query.flink_sql.unwrap_or(query.sql)
        );
        let script = script
            .trim_start()
            .replace("{common}", FLINK_COMMON)
            .replace("{bootstrap}", &self.mainstem.bootstrap)
            .replace("{result}", result);
        let job = flink.run(&script)?;
        // Events that it reads before this count too, in its favour.
        wait("all tasks of Flink run", FLINK_MAX, || {
            flink.is_running(&job)
        })?;
        let (node, alone) = (self.node_cpu()?, flink_cpu(flink)?);
        wait("Flink has processed every event", FLINK_MAX, || {
            std::thread::sleep(FLINK_GLANCE);
            // The group exists after the first checkpoint, and has all partitions after the second.
            Ok(flink.checkpoints(&job)? > 1 && self.mainstem.has_no_lag(result)?)
        })?;
        let (node, alone) = (self.node_cpu()? - node, flink_cpu(flink)? - alone);
        self.note(query, FLINK, node + alone);
        self.note(query, FLINK_ALONE, alone);
        flink.stop(job)
    }

    /// Fails unless both systems wrote the same rows. Otherwise their speeds couldn't be compared.
    fn compare(&self, query: &Query, ours: &str, theirs: &str) -> Result<()> {
        let rows = |topic: &str| {
            let create = query.result.replace("{result}", topic);
            self.mainstem.run(&["sql", "-e", &create])?;
            self.mainstem.sorted_rows(topic)
        };
        let (ours, theirs) = (rows(ours)?, rows(theirs)?);
        ensure!(
            !ours.is_empty() && ours == theirs,
            "{}: the results differ",
            query.name
        );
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

fn flink_cpu(flink: &Flink) -> Result<f64> {
    flink.processes().map(cpu).sum()
}
