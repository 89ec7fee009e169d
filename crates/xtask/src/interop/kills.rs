//! Kills a program and the node with SIGKILL, again and again, while the program works.

use std::process::Command;

use anyhow::{Context, Result};

use super::running::Run;
use super::systems::System;

#[derive(Debug, Clone, Copy)]
enum Victim {
    Program,
    Node,
    Both,
}

/// Who is killed, and after how many lines of progress since the last kill.
const KILLS: &[(usize, Victim)] = &[
    (20, Victim::Program),
    (15, Victim::Node),
    (1, Victim::Both),
    (30, Victim::Program),
    (5, Victim::Node),
    (25, Victim::Both),
];

/// Runs the program until it ends by itself, and kills it and the node as listed in [`KILLS`]. A killed program is started again.
/// It prints a line with the text `progress` after each piece of work. Returns what it printed after the last kill.
pub fn survive(system: &mut System, program: &mut Command, progress: &str) -> Result<Vec<String>> {
    let mut run = Run::start(program)?;
    for (number, (lines, victim)) in KILLS.iter().enumerate() {
        run.wait_for(*lines, progress)
            .with_context(|| format!("before kill {number}"))?;
        match victim {
            Victim::Node => system.restart()?,
            Victim::Program => {
                run.kill()?;
                run = Run::start(program)?;
            }
            Victim::Both => {
                run.kill()?;
                system.restart()?;
                run = Run::start(program)?;
            }
        }
    }
    run.finish()
}
