//! The flags that connect a node or worker to Apache Flink.

use std::collections::BTreeMap;

use clap::Args;
use mainstem_sql::FlinkOptions;
use mainstem_stdx::properties;

use crate::failure::Failure;

pub(crate) const FLINK_VARIABLE: &str = "MAINSTEM_FLINK";
const MANAGER_VARIABLE: &str = "MAINSTEM_FLINK_MANAGER";
const CLIENT_VARIABLE: &str = "MAINSTEM_FLINK_CLIENT";
pub(crate) const FLINK_VARIABLES: [&str; 3] = [FLINK_VARIABLE, MANAGER_VARIABLE, CLIENT_VARIABLE];

#[derive(Debug, Args)]
pub(crate) struct FlinkFlags {
    /// The SQL Gateway that runs views with engine = 'flink'.
    #[arg(long, value_name = "URL", env = FLINK_VARIABLE, hide_env_values = true, requires = "flink_manager")]
    flink: Option<String>,
    /// The REST API of that Flink's job manager.
    #[arg(
        long,
        value_name = "URL",
        env = MANAGER_VARIABLE,
        hide_env_values = true,
        requires = "flink"
    )]
    flink_manager: Option<String>,
    /// Properties of Kafka's Java client, with which Flink connects to this cluster [default: our address, without authentication]
    #[arg(
        long,
        value_name = "FILE",
        env = CLIENT_VARIABLE,
        requires = "flink"
    )]
    pub(crate) flink_client: Option<std::path::PathBuf>,
}

impl FlinkFlags {
    pub(crate) fn read(&self) -> Result<Option<FlinkOptions>, Failure> {
        let Some((gateway, manager)) = self.flink.as_ref().zip(self.flink_manager.as_ref()) else {
            return Ok(None);
        };
        let mut client = BTreeMap::new();
        if let Some(path) = &self.flink_client {
            let unreadable = |error| {
                Failure::usage(
                    format!("can't read {}: {error}", path.display()),
                    "--flink-client takes a file with lines such as bootstrap.servers=HOST:9092",
                )
            };
            client.extend(properties::read(
                &crate::settings_file::properties(path).map_err(unreadable)?,
            ));
        }
        Ok(Some(FlinkOptions {
            gateway: url("--flink", gateway)?,
            manager: url("--flink-manager", manager)?,
            client,
        }))
    }
}

/// The error doesn't repeat the text, because a URL can have a password.
fn url(flag: &str, text: &str) -> Result<String, Failure> {
    match reqwest::Url::parse(text) {
        Ok(url) if ["http", "https"].contains(&url.scheme()) => Ok(url.into()),
        _ => Err(Failure::usage(
            format!("{flag} isn't an HTTP URL"),
            format!("for example: {flag} http://HOST:PORT"),
        )),
    }
}
