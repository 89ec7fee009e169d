//! `cargo xtask bench beside`: the start, plain producing and consuming, and durable appends, beside Apache Kafka.

use std::time::Instant;

use anyhow::{Context, Result};

use super::loads::{self, LARGE, MEDIUM, Records, SINGLE};
use super::wire::Codec;
use super::{Beside, CONTENDERS, Run, machine};

pub(super) fn run(beside: &Beside) -> Result<Run> {
    let mut run = Run::start(beside, CONTENDERS)?;
    run.start_and_rest()?;
    run.lean_loads()?;
    run.sustained_loads()?;
    if !beside.lean {
        run.apache_loads()?;
    }
    run.durable_appends()?;
    for _ in 0..run.rounds {
        loads::rest(&run.nodes, &mut run.report, "idle after the load")?;
    }
    Ok(run)
}

impl Run {
    fn start_and_rest(&mut self) -> Result<()> {
        for _ in 0..self.rounds {
            for node in &mut self.nodes {
                let began = Instant::now();
                node.system.restart()?;
                let ready = began.elapsed().as_secs_f64() * 1000.0;
                self.report
                    .note(("time to ready", "ms"), node.contender.name, ready);
            }
        }
        for _ in 0..self.rounds {
            loads::rest(&self.nodes, &mut self.report, "idle after the start")?;
        }
        Ok(())
    }

    pub(super) fn lean_loads(&mut self) -> Result<()> {
        let bytes = self.bytes(1e9);
        let what = "128 KiB batches in, 8 a request";
        let out = Some("1 MiB fetches out");
        self.by_turns(self.warm_up_rounds(), what, |on| {
            loads::lean(on, (what, out), LARGE, bytes)
        })?;
        let what = "128 KiB batches in and at once out";
        self.by_turns(0, what, |on| loads::followed(on, what, bytes))?;
        for (what, codec) in [
            ("lz4 batches of JSON in", Codec::Lz4),
            ("zstd batches of JSON in", Codec::Zstd),
        ] {
            let shape = loads::compressed(codec);
            self.by_turns(0, what, |on| loads::lean(on, (what, None), shape, bytes))?;
        }
        let what = "16 KiB batches in, 12 a request";
        self.by_turns(0, what, |on| loads::lean(on, (what, None), MEDIUM, bytes))?;
        let what = "batches of one 1 KB record in";
        let fewer = bytes / 5.0;
        self.by_turns(0, what, |on| loads::lean(on, (what, None), SINGLE, fewer))?;
        let what = "the same at 30 % of the last column's peak";
        if self.skips(what) {
            return Ok(());
        }
        let reference = self.nodes.last_mut().context("no contender was chosen")?;
        let rate = 0.3 * loads::peak(reference, fewer)?;
        self.by_turns(0, what, |on| loads::paced(on, what, rate, fewer / 4.0))
    }

    fn sustained_loads(&mut self) -> Result<()> {
        let bytes = self.bytes(machine::dirty_bytes_max()?);
        for (what, shape) in [
            ("128 KiB batches, sustained", LARGE),
            ("16 KiB batches, sustained", MEDIUM),
        ] {
            if self.skips(what) {
                continue;
            }
            if !self.quick {
                self.warm_up(0, what, &|on| loads::lean(on, (what, None), shape, 1e9))?;
            }
            for round in 1..=self.rounds {
                eprintln!("{what}, round {round}");
                let limit = self.machine.sample()?;
                for node in &mut self.nodes {
                    loads::sustained((node, &mut self.report), what, shape, (bytes, limit))?;
                }
            }
            self.print_table();
        }
        Ok(())
    }

    fn apache_loads(&mut self) -> Result<()> {
        let bytes = self.bytes(1e9);
        let what = "ProducerPerformance, 1 KB records, 128 KiB batches";
        let out = "ConsumerPerformance, 1 KB records";
        let records = Records {
            bytes: 1000,
            producer: &["batch.size=131072", "linger.ms=10"],
        };
        self.by_turns(0, what, |on| loads::apache(on, (what, out), records, bytes))?;
        let what = "ProducerPerformance, 100 B records, 16 KiB batches";
        let out = "ConsumerPerformance, 100 B records";
        let records = Records {
            bytes: 100,
            producer: &[],
        };
        let bytes = bytes / 4.0;
        self.by_turns(0, what, |on| loads::apache(on, (what, out), records, bytes))
    }

    fn durable_appends(&mut self) -> Result<()> {
        let share = self.bytes(1.0);
        for (what, partitions) in [
            ("durable appends to one partition", 1),
            ("durable appends to 100 partitions", 100),
            ("durable appends to 1,000 partitions", 1000),
        ] {
            self.by_turns(0, what, |on| loads::durable(on, what, partitions, share))?;
        }
        Ok(())
    }
}
