//! The commands and the properties file that format and start each system.

use std::path::Path;
use std::process::{Child, Command, Stdio};

use anyhow::Result;

use super::build::Profile;
use super::settings::{Settings, Which};
use crate::interop::lost_markers;
use crate::interop::ports::free_port;
use crate::interop::programs::{class_path, must, short_lived_jvm, telling_class_path};

/// The file with a system's output, in its directory.
pub const LOG: &str = "log";
/// The properties file of Apache Kafka, in its directory.
pub(super) const PROPERTIES: &str = "server.properties";

pub(super) fn spawn(which: Which, dir: &Path, settings: &Settings, port: u16) -> Result<Child> {
    let log = std::fs::File::options()
        .create(true)
        .append(true)
        .open(dir.join(LOG))?;
    let mut command = match which {
        Which::Mainstem if settings.exchangeable => {
            let mut command = Command::new(settings.binary()?);
            command.arg("server").arg("--config");
            command.arg(dir.join(PROPERTIES));
            command
        }
        Which::Mainstem => {
            let mut command = Command::new(settings.binary()?);
            command
                .arg("server")
                .arg("--data-dir")
                .arg(dir.join("data"));
            command.args(["--listen", &format!("127.0.0.1:{port}")]);
            if !settings.listeners.is_empty() {
                command.args([
                    "-o",
                    &format!("listeners={}", settings.client_listeners(port)),
                ]);
            }
            for (key, value) in &settings.properties {
                command.arg("-o").arg(format!("{key}={value}"));
            }
            command.args(&settings.options);
            command
        }
        Which::Kafka => {
            // Nothing is measured beside a debug build.
            let mut command = match settings.profile {
                Profile::Dev => short_lived_jvm(),
                _ => Command::new("java"),
            };
            command.args(settings.heap);
            if !settings.exchangeable {
                command.args(lost_markers::LOGGING);
            }
            command.args(["-cp", &telling_class_path()?, "kafka.Kafka"]);
            command.arg(dir.join(PROPERTIES));
            command
        }
    };
    // These are variables, so that `Settings::options` can override them.
    let child = command
        .env("MAINSTEM_HTTP", "127.0.0.1:0")
        .envs([("MAINSTEM_REGISTRY", "off"), ("MAINSTEM_CONNECT", "off")])
        .env("MAINSTEM_PSQL", "off")
        .stdin(Stdio::null())
        .stdout(log.try_clone()?)
        .stderr(log)
        .spawn()?;
    Ok(child)
}

/// Writes the properties file of Apache Kafka.
pub(super) fn write_properties(dir: &Path, port: u16, settings: &Settings) -> Result<()> {
    let controller = free_port()?;
    let voters = match settings.logged_voters {
        true => format!("controller.quorum.bootstrap.servers=127.0.0.1:{controller}"),
        false => format!("controller.quorum.voters=1@127.0.0.1:{controller}"),
    };
    let listeners = settings.client_listeners(port);
    let mut properties = format!(
        "process.roles=broker,controller\nnode.id=1\n{voters}\n\
         listeners={listeners},CONTROLLER://127.0.0.1:{controller}\n\
         advertised.listeners={listeners}\ncontroller.listener.names=CONTROLLER\n\
         log.dirs={}\noffsets.topic.replication.factor=1\ntransaction.state.log.replication.factor=1\n\
         transaction.state.log.min.isr=1\nshare.coordinator.state.topic.replication.factor=1\n\
         share.coordinator.state.topic.min.isr=1\n",
        dir.join("data").display()
    );
    for (key, value) in &settings.properties {
        properties.push_str(&format!("{key}={value}\n"));
    }
    Ok(std::fs::write(dir.join(PROPERTIES), properties)?)
}

/// Apache Kafka's tool for directories.
fn storage_tool() -> Result<Command> {
    let mut tool = short_lived_jvm();
    tool.args(["-cp", &class_path()?, "kafka.tools.StorageTool"]);
    Ok(tool)
}

/// An id for a new cluster.
pub(super) fn cluster_id() -> Result<String> {
    let id = storage_tool()?.arg("random-uuid").output()?;
    Ok(String::from_utf8(id.stdout)?.trim().to_owned())
}

/// Formats the directory, which Apache Kafka requires.
pub(super) fn format(dir: &Path, settings: &Settings, cluster: &str) -> Result<()> {
    let mut format = storage_tool()?;
    format
        .args(["format", "-t", cluster, "-c"])
        .arg(dir.join(PROPERTIES))
        .stdout(Stdio::null());
    if settings.logged_voters {
        format.arg("--standalone");
    }
    for feature in settings.features {
        format.args(["--feature", feature]);
    }
    must(&mut format)
}
