//! `cargo xtask weight`: holds the compiled code of each crate, and the number of dependencies, against `budget.toml`.
//!
//! It measures the build of the tests. Most of our crates are unoptimised there, so their size is what the compiler has to work through,
//! with every copy of generic code.
//!
//! A single budget may be raised, but the sum of all code has a ceiling that `--update` doesn't move. Beyond it, one crate must shrink for another to grow.

use std::collections::{BTreeMap, BTreeSet};
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};
use serde::Deserialize;

const FILE: &str = "budget.toml";
const HEAD: &str = "\
# What a first build may weigh: `dependencies` counts the crates of others. Each of our crates has KiB of x86-64 code in the build of the tests,
# and `mainstem` is the whole binary. `cargo xtask weight` checks this file, and `--update` rewrites the lines that fail.
# Raise a budget in a commit of its own, with the reason. The sum of all code has a fixed ceiling: see docs/contributing/builds.md.
";
const DEPENDENCIES: &str = "dependencies";
/// The limit of [`sum`]: 5 % above its value for release 0.4. It holds for all of release 0.5.
const CEILING_KIB: u64 = 471_412;
/// Code that `release` compiles at level 2 takes about this many times as long as unoptimised code.
const OPTIMISED_FACTOR: u64 = 4;
/// The budgets of crates are for x86-64. Other machines count only the dependencies.
const WEIGHS_CODE: bool = cfg!(target_arch = "x86_64");

/// Options of `cargo xtask weight`.
#[derive(Debug, clap::Args)]
pub struct Options {
    /// Give what doesn't fit a new budget.
    #[arg(long)]
    update: bool,
}

type Weights = BTreeMap<String, u64>;

/// A line of Cargo's JSON output. Only those about a compiled crate have a target.
#[derive(Deserialize)]
struct Message {
    #[serde(default)]
    package_id: String,
    target: Option<Target>,
    #[serde(default)]
    filenames: Vec<String>,
}

#[derive(Deserialize)]
struct Target {
    name: String,
}

pub fn run(options: &Options) -> Result<()> {
    let path = crate::root().join(FILE);
    let mut budget: Weights = toml::from_str(&std::fs::read_to_string(&path)?).context(FILE)?;
    let weights = weigh()?;
    if options.update {
        let fitting = |(name, weight): (&String, &u64)| match budget.get(name) {
            Some(old) if objection(name, *weight, Some(*old)).is_none() => (name.clone(), *old),
            _ => (name.clone(), with_room(name, *weight)),
        };
        let fitted: Weights = weights.iter().map(fitting).collect();
        if WEIGHS_CODE {
            budget.clear();
        }
        budget.extend(fitted);
        std::fs::write(&path, HEAD.to_owned() + &toml::to_string(&budget)?)?;
    }
    println!("| what | weight | budget |\n|---|--:|--:|");
    let mut objections = Vec::new();
    for (name, weight) in &weights {
        let allowed = budget.get(name).copied();
        println!("| {name} | {weight} | {} |", allowed.unwrap_or(0));
        objections.extend(objection(name, *weight, allowed));
    }
    let manifest = std::fs::read_to_string(crate::root().join("Cargo.toml"))?;
    let manifest: toml::Value = toml::from_str(&manifest)?;
    let sum = sum(&weights, &manifest);
    println!("| the sum | {sum} | {CEILING_KIB} |");
    ensure!(
        sum <= CEILING_KIB,
        "all code weighs {sum} KiB, above the fixed ceiling of {CEILING_KIB}; docs/contributing/builds.md says how to lose weight"
    );
    ensure!(
        objections.is_empty(),
        "{}\ndocs/contributing/builds.md says how to lose weight; `cargo xtask weight --update` changes {FILE}",
        objections.join("\n")
    );
    Ok(())
}

/// Adds up all code. Crates at level 2 or 3 in the workspace's manifest count several times, so moving code into one raises the sum.
fn sum(weights: &Weights, manifest: &toml::Value) -> u64 {
    let packages = &manifest["profile"]["release"]["package"];
    let level = |name: &str| {
        let package = packages.get(format!("mainstem-{name}"))?;
        package.get("opt-level")?.as_integer()
    };
    let code = weights.iter().filter(|(name, _)| *name != DEPENDENCIES);
    code.map(|(name, weight)| match level(name) {
        Some(2..) => weight * OPTIMISED_FACTOR,
        _ => *weight,
    })
    .sum()
}

/// A new budget leaves room for ordinary work, but for no new dependency.
fn with_room(name: &str, weight: u64) -> u64 {
    match name {
        DEPENDENCIES => weight,
        _ => weight + weight / 20 + 50,
    }
}

/// A budget that is far too high fails too, or it would hide the next growth.
fn objection(name: &str, weight: u64, budget: Option<u64>) -> Option<String> {
    let problem = match budget {
        None => "has no budget",
        Some(budget) if weight > budget => "is over its budget",
        Some(budget) if with_room(name, with_room(name, weight)) < budget => "needs a lower budget",
        Some(_) => return None,
    };
    Some(format!("{name} {problem}: it weighs {weight}"))
}

fn weigh() -> Result<Weights> {
    let mut build = crate::cargo();
    build
        .args(["build", "--quiet", "--bin", "mainstem"])
        .args(["--message-format", "json-render-diagnostics"])
        .current_dir(crate::root());
    let (mut weights, mut dependencies) = (Weights::new(), BTreeSet::new());
    for line in output(&mut build)?.lines() {
        let message: Message = serde_json::from_str(line)?;
        let (Some(target), Some(file)) = (message.target, message.filenames.first()) else {
            continue;
        };
        if !message.package_id.starts_with("path+") {
            dependencies.insert(message.package_id);
        } else if target.name.starts_with("mainstem") && WEIGHS_CODE {
            let symbols = output(Command::new("nm").args(["--portability", "--quiet", file]))?;
            let name = target.name.trim_start_matches("mainstem_");
            weights.insert(name.to_owned(), code_bytes(&symbols) >> 10);
        }
    }
    weights.insert(DEPENDENCIES.to_owned(), dependencies.len() as u64);
    Ok(weights)
}

fn output(command: &mut Command) -> Result<String> {
    let name = format!("{command:?}");
    let output = command
        .stderr(Stdio::inherit())
        .output()
        .context(name.clone())?;
    ensure!(output.status.success(), "{name} failed");
    Ok(String::from_utf8(output.stdout)?)
}

/// Adds up the functions in the output of `nm`. Each counts once, so the number of codegen units doesn't matter.
fn code_bytes(symbols: &str) -> u64 {
    let functions = symbols.lines().filter_map(|line| {
        let [name, "t" | "T" | "W", _, size] = Vec::from_iter(line.split(' '))[..] else {
            return None;
        };
        Some((name, u64::from_str_radix(size, 16).ok()?))
    });
    BTreeMap::from_iter(functions).values().sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_functions_count_and_each_once() {
        let symbols = "a.rlib[0.o]:\nf T 0 10\ng t 0 a\ndata R 0 100\nother U         \na.rlib[1.o]:\ng t 0 a\n";
        assert_eq!(code_bytes(symbols), 26);
    }

    #[test]
    fn optimised_crates_count_four_times_in_the_sum() {
        let manifest =
            "[profile.release.package]\nmainstem-hot.opt-level = 2\nmainstem-cold.opt-level = 0";
        let weights = "hot = 1000\ncold = 100\nunlisted = 10\ndependencies = 1";
        let manifest = toml::from_str(manifest).unwrap();
        assert_eq!(sum(&toml::from_str(weights).unwrap(), &manifest), 4110);
    }

    #[test]
    fn a_weight_must_be_near_its_budget() {
        for (name, weight, budget, fits) in [
            ("sql", 10_000, Some(10_000), true),
            ("sql", 10_001, Some(10_000), false),
            ("sql", 9_000, Some(10_000), true),
            ("sql", 8_000, Some(10_000), false),
            ("sql", 1, None, false),
            (DEPENDENCIES, 600, Some(600), true),
            (DEPENDENCIES, 599, Some(600), false),
            (DEPENDENCIES, 601, Some(600), false),
        ] {
            let found = objection(name, weight, budget);
            assert_eq!(found.is_none(), fits, "{name} {weight}: {found:?}");
        }
    }
}
