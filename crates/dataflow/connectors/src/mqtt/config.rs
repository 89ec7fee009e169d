//! The options of the MQTT source and sink.

use mainstem_plugin::OptionType::{self, Boolean, Choice, Int, List, Password};
use mainstem_plugin::{Config, InvalidOption, OptionDef};
use reqwest::Url;
use rumqttc::v5::mqttbytes::{self, QoS};

use super::limits::TEXT_BYTES_MAX;

/// See [`crate::tls::connector`].
pub const STORES: [&str; 5] = [
    "mqtt.ssl.trust.store.path",
    "mqtt.ssl.trust.store.password",
    "mqtt.ssl.key.store.path",
    "mqtt.ssl.key.store.password",
    "mqtt.ssl.key.password",
];

/// The options of one connector, among those of the connection.
macro_rules! with_connection {
    ($($own:expr,)*) => {
        &[
            OptionDef::required("mqtt.server.uri", OptionType::String, "`tcp://HOST:PORT`, or `ssl://HOST:PORT` for TLS. Several, with commas, are tried in order."),
            $($own,)*
            OptionDef::optional("mqtt.username", OptionType::String, "The user."),
            OptionDef::optional("mqtt.password", Password, "The password."),
            OptionDef::new("mqtt.protocol.version", Choice(&["auto", "5", "3.1.1"]), "auto", "`auto` uses 3.1.1 if the server refuses 5."),
            OptionDef::new("mqtt.connect.timeout.seconds", Int(1, 86_400), "30", "How long to wait for the connection, and for each response."),
            OptionDef::new("mqtt.keepalive.interval.seconds", Int(1, 65_535), "60", "The longest silence on a connection."),
            OptionDef::optional(STORES[0], OptionType::String, "Trusted CA certificates (PEM, PKCS#12 or JKS). By default, the system's."),
            OptionDef::optional(STORES[1], Password, "The password of that file."),
            OptionDef::optional(STORES[2], OptionType::String, "The client's key and certificate, in one of the same formats."),
            OptionDef::optional(STORES[3], Password, "The password of that file."),
            OptionDef::optional(STORES[4], Password, "The password of the key, if it differs."),
        ]
    };
}

pub const SOURCE_OPTIONS: &[OptionDef] = with_connection![
    OptionDef::required(
        "mqtt.topics",
        List,
        "The filters to subscribe to, such as `sensors/+/heat`."
    ),
    OptionDef::new(
        "kafka.topic",
        OptionType::String,
        "mqtt",
        "The topic to write."
    ),
    OptionDef::new(
        "mqtt.qos",
        Int(0, 2),
        "1",
        "0 loses messages in an outage. 2 subscribes like 1."
    ),
    OptionDef::new(
        "mqtt.clean.session.enabled",
        Boolean,
        "false",
        "Start a new session each time. This loses messages in an outage."
    ),
    OptionDef::new(
        "mqtt.session.expiry.seconds",
        Int(1, u32::MAX as i64),
        "604800",
        "How long an MQTT 5 broker keeps messages while the task is down."
    ),
    OptionDef::optional(
        "mqtt.client.id",
        OptionType::String,
        "Names the session. By default, a random name that the offset keeps."
    ),
];

pub const SINK_OPTIONS: &[OptionDef] = with_connection![
    OptionDef::new(
        "mqtt.topic",
        OptionType::String,
        "${topic}",
        "Where to publish. `${topic}` and `${key}` stand for those of the record."
    ),
    OptionDef::new(
        "mqtt.qos",
        Int(0, 2),
        "1",
        "The quality of service. With 0, the broker doesn't report rejections."
    ),
    OptionDef::new(
        "mqtt.retained.enabled",
        Boolean,
        "true",
        "The server keeps the last message of each topic for new subscribers."
    ),
    OptionDef::optional(
        "mqtt.client.id",
        OptionType::String,
        "The client id. Tasks after the first add their number. By default, a random one."
    ),
];

pub struct Server {
    pub host: String,
    pub port: u16,
    pub has_tls: bool,
}

pub fn check_connection(config: &Config) -> Result<(), InvalidOption> {
    for option in ["mqtt.username", "mqtt.password", "mqtt.client.id"] {
        if !is_text(config.text(option)) {
            return Err(InvalidOption::new(
                option,
                format!("expected at most {TEXT_BYTES_MAX} bytes without control characters"),
            ));
        }
    }
    servers(config).map(drop)
}

pub fn check_source(config: &Config) -> Result<(), InvalidOption> {
    let filters = config.list("mqtt.topics");
    if filters.is_empty()
        || !filters
            .iter()
            .all(|it| is_text(it) && rumqttc::valid_filter(it))
    {
        return Err(InvalidOption::new(
            "mqtt.topics",
            "expected filters in which + is a whole level, and # is the whole last level",
        ));
    }
    check_connection(config)
}

/// Never empty.
pub fn servers(config: &Config) -> Result<Vec<Server>, InvalidOption> {
    let servers: Option<_> = config
        .text("mqtt.server.uri")
        .split(',')
        .map(server)
        .collect();
    let expected = "expected tcp://HOST:PORT or ssl://HOST:PORT; a login goes into mqtt.username and mqtt.password";
    servers.ok_or_else(|| InvalidOption::new("mqtt.server.uri", expected))
}

fn server(uri: &str) -> Option<Server> {
    let url = Url::parse(uri.trim())
        .ok()
        .filter(|url| !url.authority().contains('@'))?;
    let (has_tls, usual_port) = match url.scheme() {
        "tcp" | "mqtt" => (false, 1883),
        "ssl" | "mqtts" => (true, 8883),
        _ => return None,
    };
    Some(Server {
        host: url.host_str()?.to_owned(),
        port: url.port().unwrap_or(usual_port),
        has_tls,
    })
}

pub fn qos(level: u8) -> QoS {
    mqttbytes::qos(level).expect("a quality of service is from 0 to 2")
}

/// A server may close the connection on any other text (MQTT 5, section 1.5.4).
pub fn is_text(text: &str) -> bool {
    let is_noncharacter = |code: u32| matches!(code, 0xfdd0..=0xfdef) || code & 0xfffe == 0xfffe;
    text.len() <= TEXT_BYTES_MAX
        && !text.contains(|it: char| it.is_control() || is_noncharacter(it.into()))
}
