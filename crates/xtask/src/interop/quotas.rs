//! `cargo xtask interop quotas`: Apache's tool sets quotas, and Java's producer and consumer must reach about those rates.
//!
//! `interop/quotas/Quotas.java` has the clients. Both systems must meet the same bounds.

use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};

use super::programs::{Program, tool};
use super::systems::{Profile, Settings, System, TempDir, Which};

/// The name in the client's metrics, the key, and the quota in bytes per second.
const QUOTAS: [(&str, &str, f64); 2] = [
    ("produce", "producer_byte_rate", 200_000.0),
    ("fetch", "consumer_byte_rate", 300_000.0),
];
/// The share by which a rate may differ from its quota.
const TOLERANCE: f64 = 0.2;
const ENTITY: [&str; 4] = ["--entity-type", "clients", "--entity-name", "limited"];

pub fn run(which: Which, profile: Profile) -> Result<()> {
    let dir = TempDir::new("quotas")?;
    let settings = Settings {
        // Clients work in bursts of one window. With a short one, the rate settles soon.
        properties: vec![("quota.window.num".to_owned(), "3".to_owned())],
        ..Settings::of(profile)
    };
    let system = System::start(which, dir.path().to_owned(), settings)?;
    let values = QUOTAS.map(|(_, key, quota)| format!("{key}={quota:.1}"));
    output(configs(&system)?.args(["--alter", "--add-config", &values.join(",")]))?;
    let described = output(configs(&system)?.arg("--describe"))?;
    ensure!(
        values.iter().all(|value| described.contains(value)),
        "kafka-configs printed: {described}"
    );
    let printed = output(&mut Program::Quotas.command(&system.bootstrap())?)?;
    for (name, key, quota) in QUOTAS {
        let (rate, throttle_ms) =
            figures(&printed, name).with_context(|| format!("no rate for {name} in: {printed}"))?;
        println!("  {key}={quota}: {rate} bytes per second, throttled for up to {throttle_ms} ms");
        ensure!(
            (rate / quota - 1.0).abs() <= TOLERANCE,
            "the rate is too far from the quota"
        );
        ensure!(throttle_ms > 0.0, "the client's metrics show no throttling");
    }
    system.stop()
}

/// kafka-configs for the limited client.
fn configs(system: &System) -> Result<Command> {
    let mut command = tool("ConfigCommand", "--bootstrap-server")?;
    command.arg(system.bootstrap()).args(ENTITY);
    Ok(command)
}

fn output(command: &mut Command) -> Result<String> {
    let output = command.stderr(Stdio::inherit()).output()?;
    ensure!(
        output.status.success(),
        "{command:?} failed: {}",
        output.status
    );
    Ok(String::from_utf8(output.stdout)?)
}

/// The numbers in a line like `RATE fetch 298000 412.0`.
fn figures(printed: &str, name: &str) -> Option<(f64, f64)> {
    let prefix = format!("RATE {name} ");
    let line = printed
        .lines()
        .find_map(|line| line.strip_prefix(&prefix))?;
    let (rate, throttle_ms) = line.split_once(' ')?;
    Some((rate.parse().ok()?, throttle_ms.parse().ok()?))
}
