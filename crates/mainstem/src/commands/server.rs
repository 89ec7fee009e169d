//! `mainstem server`: starts a node and stops it cleanly.

mod banner;
mod cluster;
pub(crate) mod secure;
mod signals;
mod temporary;

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use mainstem_broker::{
    BrokerProperties, ClusterError, ConfigError, Halt, Halted, NodeConfig, Pages, PropertyError,
    RunningNode, StartError,
};
use tokio::runtime::Runtime;

use crate::address::{Listen, check_host, host_and_port, is_local};
use crate::advice::in_unit_of;
use crate::cli::{LogFormat, ServerOptions};
use crate::failure::Failure;
use crate::logging;
use banner::Wanted;
use mainstem_terminal::streams::{note, printable};
use secure::Secure;
use signals::Signals;

const DATA_DIR: &str = "./mainstem-data";
const HTTP: ([u8; 4], u16) = ([127, 0, 0, 1], 8080);

/// Runs a node until a signal stops it.
pub(crate) fn run(mut options: ServerOptions) -> ExitCode {
    logging::start(options.log_format);
    let served = expand_and_serve(&mut options);
    match (served, options.log_format) {
        (Ok(()), _) => ExitCode::SUCCESS,
        (Err(failure), LogFormat::Text) => failure.report(),
        (Err(failure), LogFormat::Json) => failure.log(),
    }
}

/// Reports a command line that can't be parsed. If it asks for a JSON log, the error is JSON, too.
pub(crate) fn wrong_usage(error: &clap::Error) -> ExitCode {
    let words = std::env::args_os().map(|word| word.to_string_lossy().into_owned());
    let words: Vec<String> = words.collect();
    let is_json = words.iter().any(|word| word == "--log-format=json")
        || words
            .windows(2)
            .any(|pair| pair == ["--log-format", "json"]);
    if !is_json {
        // clap repeats a wrong word as it is, between its own colours.
        if words.iter().all(|word| printable(word) == *word) {
            error.exit();
        }
        note(error.render().to_string().trim_end());
        return ExitCode::from(2);
    }
    logging::start(LogFormat::Json);
    let text = error.render().to_string();
    let message = text.split("\n\n").next().unwrap_or_default();
    // Foreign text: clap starts its messages like this.
    let message = message.strip_prefix("error: ").unwrap_or(message);
    Failure::usage(message, "see what it takes: mainstem server --help").log()
}

fn expand_and_serve(options: &mut ServerOptions) -> Result<(), Failure> {
    // This variable decided which times get stored, so ignoring it would change data unnoticed.
    if std::env::var_os("MAINSTEM_LEGACY").is_some_and(|list| !list.is_empty()) {
        return Err(Failure::usage(
            "MAINSTEM_LEGACY was removed in 0.6",
            "adapt your clients as the upgrade steps in CHANGELOG.md say, then unset it",
        ));
    }
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    if !options.temporary && options.test_container.is_none() {
        secure::expand(options)?;
        return serve(options, runtime, None);
    }
    // Catch signals before the directory exists, so that none leaves it behind.
    let mut signals = runtime.block_on(async { Signals::begin(true) })?;
    let properties = given_properties(options.config.as_deref(), &options.options)?;
    let mut mapped = None;
    if let Some(source) = &options.test_container {
        mapped = runtime.block_on(async {
            tokio::select! {
                address = temporary::mapped_address(source) => address.map(Some),
                () = signals.next() => Ok(None),
            }
        })?;
        if mapped.is_none() {
            return Ok(());
        }
    }
    let directory = temporary::expand(options, &properties, mapped.as_deref())?;
    secure::expand(options)?;
    serve(options, runtime, Some(signals))?;
    Ok(directory.close()?)
}

/// Only a temporary node catches its signals already.
fn serve(
    options: &ServerOptions,
    runtime: Runtime,
    signals: Option<Signals>,
) -> Result<(), Failure> {
    let is_temporary = signals.is_some();
    if options.with_parent {
        mainstem_os::system().end_with_parent()?;
    }
    let config = configure(options)?;
    let secure = options
        .secure
        .then(|| Secure::prepare(&config))
        .transpose()?;
    #[cfg(feature = "products")]
    let mut products = super::products::of_node(options, &config, http_lacks(&config).is_none())?;
    #[cfg(feature = "products")]
    let config = products.add_pages(config);
    let wanted = Wanted {
        durability: config.properties.durability(),
        http: config.http,
    };
    // Catch signals before the node starts, so that none is lost in between.
    let mut signals =
        signals.map_or_else(|| runtime.block_on(async { Signals::begin(false) }), Ok)?;
    let format = options.log_format;
    let halt = config.cluster.as_ref().map(|cluster| cluster.halt.clone());
    let node = match &halt {
        None => mainstem_broker::start(config)?,
        Some(halt) => match runtime.block_on(start_member(config, halt, &mut signals))? {
            Some(node) => node,
            None => return halted(Halted::Requested, format),
        },
    };
    #[cfg(feature = "products")]
    let products = products.start(&node)?;
    #[cfg(feature = "products")]
    let apis = banner::Apis {
        urls: products.urls.clone(),
        warnings: products.warnings.clone(),
    };
    #[cfg(not(feature = "products"))]
    let apis = banner::Apis::default();
    let guide = secure
        .map(|secure| secure.finish(&node, &apis, options))
        .transpose()?;
    banner::show(&node, &wanted, &apis, format)?;
    guide.map_or(Ok(()), |guide| guide.show(format))?;
    if is_temporary {
        temporary::print_addresses(&node, &apis, options)?;
    }
    // The process ends as in a crash. A node in this state can't hand over, and the others notice its closed connections.
    if let Some(fault) = runtime.block_on(signal_or_fault(&mut signals, halt.unwrap_or_default())) {
        #[cfg(feature = "products")]
        std::mem::forget(products);
        return halted(fault, format);
    }
    // Ctrl-C in a test run signals a temporary node twice: from the terminal, and from the test's cleanup. It must still remove its data.
    if !is_temporary {
        exit_at_next_signal(runtime, signals, format);
    }
    #[cfg(feature = "products")]
    drop(products);
    node.stop()?;
    tell(format, "stopped cleanly");
    Ok(())
}

fn exit_at_next_signal(runtime: Runtime, mut signals: Signals, format: LogFormat) {
    tell(format, "stopping (Ctrl-C again stops at once)");
    std::thread::spawn(move || {
        runtime.block_on(signals.next());
        tell(
            format,
            "stopped at once; the next start checks the last writes",
        );
        std::process::exit(130);
    });
}

/// A removal is no failure, so a service manager doesn't start the node again.
fn halted(why: Halted, format: LogFormat) -> Result<(), Failure> {
    if let Halted::Fault(_) = why {
        return Err(StartError::Cluster(why.into()).into());
    }
    tell(format, &why.to_string());
    Ok(())
}

/// A member may wait for other nodes for a long time. Returns `None` if a signal ends that.
async fn start_member(
    config: NodeConfig,
    halt: &Halt,
    signals: &mut Signals,
) -> Result<Option<RunningNode>, Failure> {
    let mut start = tokio::task::spawn_blocking(|| mainstem_broker::start(config));
    let (started, is_wanted) = tokio::select! {
        started = &mut start => (started, true),
        () = signals.next() => {
            halt.request();
            (start.await, false)
        }
    };
    match started.unwrap_or_else(|panic| std::panic::resume_unwind(panic.into_panic())) {
        Ok(node) if is_wanted => Ok(Some(node)),
        Ok(node) => Ok(node.stop().map(|()| None)?),
        Err(StartError::Cluster(ClusterError::Halted(Halted::Requested))) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

async fn signal_or_fault(signals: &mut Signals, halt: Halt) -> Option<Halted> {
    tokio::select! {
        () = signals.next() => None,
        fault = halt.wait() => Some(fault),
    }
}

/// Reports what the node does, as text or as a line of the JSON log.
fn tell(format: LogFormat, text: &str) {
    match format {
        LogFormat::Text => note(text),
        LogFormat::Json => tracing::info!("{text}"),
    }
}

/// Reads the properties of a file, and then the options that override them.
pub(super) fn read_properties(
    file: Option<&Path>,
    options: &[String],
) -> Result<BrokerProperties, Failure> {
    let properties = given_properties(file, options)?;
    properties.check_together().map_err(refuse)?;
    Ok(properties)
}

fn refuse(error: PropertyError) -> Failure {
    Failure::usage(error.to_string(), hint(&error))
}

/// Checks each property alone, but not against the others.
fn given_properties(file: Option<&Path>, options: &[String]) -> Result<BrokerProperties, Failure> {
    let mut properties = BrokerProperties::default();
    if let Some(file) = file {
        let text = crate::settings_file::properties(file).map_err(|error| {
            Failure::usage(
                format!("{}: {error}", file.display()),
                "check the file: --config FILE",
            )
        })?;
        properties
            .read(&file.display().to_string(), &text)
            .map_err(refuse)?;
    }
    for option in options {
        properties.set(option).map_err(refuse)?;
    }
    properties.resolve().map_err(refuse)?;
    Ok(properties)
}

/// The data directory: the given one, else the one in the properties.
pub(super) fn data_dir(given: Option<&Path>, properties: &BrokerProperties) -> PathBuf {
    let named = properties
        .given("log.dirs")
        .or_else(|| properties.given("log.dir"));
    let first = named
        .and_then(|dirs| dirs.split(',').next())
        .map(|dir| PathBuf::from(dir.trim()));
    given
        .map(Path::to_owned)
        .or(first)
        .unwrap_or_else(|| PathBuf::from(DATA_DIR))
}

fn configure(options: &ServerOptions) -> Result<NodeConfig, Failure> {
    let mut properties = read_properties(options.config.as_deref(), &options.options)?;
    let data_dir = data_dir(options.data_dir.as_deref(), &properties);
    let store = super::bucket::of_node(options.bucket.as_deref(), &mut properties, &data_dir)?;
    let http = options.http.map_or(Some(HTTP.into()), Listen::address);
    let mut config = NodeConfig {
        cluster: None,
        disk: None,
        store,
        data_dir,
        listen: options.listen.as_deref().map(host_and_port).transpose()?,
        http,
        http_optional: options.http.is_none(),
        pages: Pages::default(),
        holds: None,
        properties,
    };
    cluster::configure(&mut config, options)?;
    check_listeners(&config, options)?;
    if !options.insecure {
        check_http(&config)?;
    }
    Ok(config)
}

/// Without `--insecure`, a listener that other machines can reach must encrypt its traffic and demand a login.
fn check_listeners(config: &NodeConfig, options: &ServerOptions) -> Result<(), Failure> {
    let listeners = config.listeners();
    let listeners = listeners.map_err(|error| Failure::usage(error.to_string(), hint(&error)))?;
    for (at, listener) in listeners.iter().enumerate() {
        check_host(&listener.host, listener.port)?;
        let is_allowed = options.insecure || is_local(&listener.host, listener.port);
        let Some(lacks) = listener.lacks().filter(|_| !is_allowed) else {
            continue;
        };
        let local = match at {
            0 => "--listen 127.0.0.1:9092".to_owned(),
            _ => format!("{}://127.0.0.1:{}", listener.name, listener.port),
        };
        return Err(Failure::usage(
            format!("{listener} is open to other machines without {lacks}"),
            format!(
                "for TLS and authentication, use --secure   ·   if your network is safe, add --insecure   ·   serve this machine only: {local}"
            ),
        ));
    }
    Ok(())
}

/// What the node's HTTP servers lack to face a network.
fn http_lacks(config: &NodeConfig) -> Option<&'static str> {
    let listeners = config.listeners().unwrap_or_default();
    let has_tls = listeners.iter().any(|listener| listener.protocol.has_tls());
    match (config.has_logins(), has_tls) {
        (true, true) => None,
        (true, false) => Some("encryption"),
        (false, true) => Some("authentication"),
        (false, false) => Some("authentication or encryption"),
    }
}

/// The same rule as for listeners.
fn check_http(config: &NodeConfig) -> Result<(), Failure> {
    let public = config.http.filter(|http| !http.ip().is_loopback());
    let Some((http, lacks)) = public.zip(http_lacks(config)) else {
        return Ok(());
    };
    Err(Failure::usage(
        format!("{http} is open to other machines without {lacks}"),
        "for TLS and authentication, use --secure   ·   if your network is safe, add --insecure   ·   serve this machine only: --http 127.0.0.1:8080",
    ))
}

/// Advice for an invalid property.
fn hint(error: &PropertyError) -> String {
    match error {
        PropertyError::Syntax { .. } => {
            "write name=value, one property per line, with Kafka's names".to_owned()
        }
        PropertyError::Unserved { name, .. } => {
            format!("leave it out, or read more: mainstem config docs {name}")
        }
        PropertyError::Listeners { name, .. } => format!("read more: mainstem config docs {name}"),
        PropertyError::Provided { name, .. } => format!("read more: mainstem config docs {name}"),
        PropertyError::Sasl { .. } => "read more: docs/security/logins.md".to_owned(),
        PropertyError::Oidc { .. } => "read more: docs/how-to/single-sign-on.md".to_owned(),
        PropertyError::Unresolved { .. } => "read more: docs/security/secrets.md".to_owned(),
        PropertyError::Value { cause, .. } => allowed(cause),
    }
}

/// Which values a property accepts. A value in another unit is converted.
fn allowed(cause: &ConfigError) -> String {
    let (name, value) = match cause {
        ConfigError::Type { name, value, .. }
        | ConfigError::Range { name, value, .. }
        | ConfigError::GzipLevel { name, value }
        | ConfigError::Rule { name, value, .. }
        | ConfigError::Replicas { name, value } => (name, value.as_str()),
        ConfigError::Choice { name, choices, .. } => {
            let first = choices.split(',').next().unwrap_or_default();
            return format!("choose one of {choices}, for example: -o {name}={first}");
        }
        ConfigError::Unknown { name }
        | ConfigError::Empty { name }
        | ConfigError::Twice { name } => (name, ""),
    };
    in_unit_of(name, value)
        .unwrap_or_else(|| format!("see which values it accepts: mainstem config docs {name}"))
}
