//! The first user of a node with `--secure`, its client properties, and the guide to connecting.
//!
//! Invariant: the password goes only into those files and onto a terminal. The commands in the guide read it from the files.

use std::path::{Path, PathBuf};

use mainstem_broker::RunningNode;
use mainstem_client::{Cluster, ClusterOptions};
use mainstem_security::sasl::random_password;
use mainstem_stdx::Secret;
use mainstem_terminal::streams::stderr_is_terminal;
use mainstem_terminal::words::quoted;

use super::super::banner::Apis;
use super::certificates::Certificates;
use super::files::{self, AUTHORITY, JAVA, LIBRDKAFKA};
use crate::cli::LogFormat;
use crate::defaults::CONFIG_VARIABLE;
use crate::failure::Failure;
use crate::profile::FAILOVER;

pub(super) const ADMIN: &str = "admin";
const PASSWORD_ATTEMPTS: u32 = 5;
const MECHANISM: &str = "sasl.mechanism=SCRAM-SHA-512";
const MODULE: &str = "org.apache.kafka.common.security.scram.ScramLoginModule";

pub(super) struct Admin {
    dir: PathBuf,
    bootstrap: String,
    /// Set if this start chose it.
    password: Option<Secret>,
    /// In a cluster, the node with the lowest id creates the user. `None` if that is this node.
    keeper: Option<i32>,
    has_other_nodes: bool,
}

impl Admin {
    /// Creates the user if it doesn't exist, and brings the addresses in its files up to date.
    pub(super) fn ensure(
        node: &RunningNode,
        apis: &Apis,
        dir: &Path,
        bootstrap: String,
        resets: bool,
    ) -> Result<Self, Failure> {
        let own = node
            .own_login()
            .expect("a node with logins has its own listener");
        let options = ClusterOptions::own_login(own.address, &own.user, own.password, own.tls);
        let ids = node.other_nodes().into_iter().map(|(id, _)| id);
        let keeper = ids.filter(|id| *id < node.report.node_id).min();
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?;
        runtime.block_on(async {
            let cluster = Cluster::connect(options).await?;
            let is_due = resets || (keeper.is_none() && cluster.find_user(ADMIN).await?.is_none());
            let password = is_due.then(random_password);
            let admin = Self {
                dir: dir.to_owned(),
                bootstrap,
                password,
                keeper,
                has_other_nodes: !node.other_nodes().is_empty(),
            };
            // The files come first. After a crash in between, the next start chooses another password.
            admin.write_files(apis)?;
            if let Some(password) = &admin.password {
                // A new cluster may change its controller now. A half-made user would keep the next start from trying again.
                let mut attempts = 1..PASSWORD_ATTEMPTS;
                while let Err(error) = cluster.set_password(ADMIN, password).await {
                    attempts.next().ok_or(error)?;
                }
            }
            Ok(admin)
        })
    }

    fn write_files(&self, apis: &Apis) -> Result<(), Failure> {
        let authority = self.dir.join(AUTHORITY).display().to_string();
        let password = self.password.as_ref().map(Secret::reveal);
        let mut java = format!(
            "ssl.truststore.type=PEM\nssl.truststore.location={}\n",
            escaped(&authority)
        );
        for (name, url) in &apis.urls {
            let url = on_this_machine(url);
            java += &match *name {
                "registry" => format!("schema.registry.url={url}\n"),
                // No command reads it.
                "psql" => continue,
                "console" => {
                    format!("mainstem.console.url={url}\nmainstem.metrics.url={url}/metrics\n")
                }
                _ => format!("mainstem.{name}.url={url}\n"),
            };
        }
        if self.has_other_nodes {
            java.extend([FAILOVER, "=true\n"]);
        }
        let jaas = |password| {
            format!(
                "sasl.jaas.config={MODULE} required username=\"{ADMIN}\" password=\"{password}\";"
            )
        };
        self.write_file(JAVA, password.map(jaas), &java)?;
        let pair = |password| format!("sasl.username={ADMIN}\nsasl.password={password}");
        self.write_file(
            LIBRDKAFKA,
            password.map(pair),
            &format!("ssl.ca.location={authority}\n"),
        )
    }

    /// Without a new login, the file keeps the one that it has. A deleted file stays deleted.
    fn write_file(&self, name: &str, login: Option<String>, rest: &str) -> Result<(), Failure> {
        let login = login.map(|login| format!("{MECHANISM}\n{login}"));
        let Some(login) = login.or(files::read(&self.dir, name)?) else {
            return Ok(());
        };
        let login = mainstem_stdx::text::lines(&login).filter(|line| line.starts_with("sasl."));
        let login: String = login.flat_map(|line| [line, "\n"]).collect();
        let text = format!(
            "bootstrap.servers={}\nsecurity.protocol=SASL_SSL\n{login}{rest}",
            self.bootstrap
        );
        files::write(&self.dir, name, &text)
    }

    /// The whole guide appears once. Later starts show one line.
    pub(super) fn guide(&self, certificates: &Certificates, format: LogFormat) -> String {
        let path = |name| self.dir.join(name).display().to_string();
        let (java, bootstrap) = (quoted(&path(JAVA)), &self.bootstrap);
        let Some(password) = &self.password else {
            return match (
                self.dir.join(JAVA).exists() && !certificates.is_new,
                self.keeper,
            ) {
                (false, Some(id)) => format!(
                    "try:  log in as {ADMIN}; the password is in {JAVA} in the data directory of node {id}   ·   lost it? --reset-admin\n"
                ),
                (true, _) => format!("try:  export {CONFIG_VARIABLE}={java}\n"),
                (false, None) => format!(
                    "try:  mainstem user list --bootstrap {bootstrap} --user {ADMIN} --ca {}   ·   lost the password? --reset-admin\n",
                    quoted(&path(AUTHORITY))
                ),
            };
        };
        let login = match format == LogFormat::Text && is_read_by_a_person() {
            true => format!("the password {} (shown only now)", password.reveal()),
            false => format!("the password in {java}"),
        };
        let (librdkafka, names) = (path(LIBRDKAFKA), certificates.names().join(", "));
        format!(
            "
Log in as {ADMIN} with {login}.
  mainstem   export {CONFIG_VARIABLE}={java}
  kcat       kcat -F {} -L
  Java       kafka-topics.sh --bootstrap-server {bootstrap} --command-config {java} --list
  Python     confluent_kafka.Producer(dict(line.strip().split(\"=\", 1) for line in open({librdkafka:?})))
Browsers and other machines need the authority {}.
The certificate is valid for {names}.
try:  mainstem user create alice --role operator --command-config {java}
",
            quoted(&librdkafka),
            quoted(&path(AUTHORITY)),
        )
    }
}

/// Docker and Kubernetes log the terminal of a container's first process.
fn is_read_by_a_person() -> bool {
    let is_first = std::process::id() == 1 || std::os::unix::process::parent_id() == 1;
    stderr_is_terminal() && !is_first
}

/// Replaces the host of an address or a URL if it stands for all addresses.
pub(super) fn on_this_machine(address: &str) -> String {
    let (scheme, rest) = address.split_at(address.find("//").map_or(0, |at| at + 2));
    match rest.strip_prefix("0.0.0.0:").or(rest.strip_prefix("[::]:")) {
        Some(port) => format!("{scheme}127.0.0.1:{port}"),
        None => address.to_owned(),
    }
}

/// Java reads properties files as Latin-1, with escapes.
fn escaped(value: &str) -> String {
    let units = value.encode_utf16().map(|unit| match u8::try_from(unit) {
        Ok(byte @ b' '..=b'~') if byte != b'\\' => char::from(byte).to_string(),
        _ => format!("\\u{unit:04x}"),
    });
    units.collect()
}
