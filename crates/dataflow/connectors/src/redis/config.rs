//! The options of the Redis sink.

use mainstem_plugin::OptionType::{self, Boolean, Choice, Int, Password};
use mainstem_plugin::{Config, InvalidOption, OptionDef};
use redis::{ConnectionAddr, ConnectionInfo, IntoConnectionInfo};

use crate::unsupported;

pub const OPTIONS: &[OptionDef] = &[
    OptionDef::optional(
        "redis.uri",
        Password,
        "`redis://USER:PASSWORD@HOST:PORT/DATABASE`, or `rediss://` for TLS. It replaces host and port.",
    ),
    OptionDef::new(
        "redis.host",
        OptionType::String,
        "localhost",
        "The host of Redis.",
    ),
    OptionDef::new("redis.port", Int(1, 65535), "6379", "The port of Redis."),
    OptionDef::optional(
        "redis.database",
        Int(0, i32::MAX as i64),
        "The number of the database.",
    ),
    OptionDef::new("redis.tls", Boolean, "false", "Connect with TLS."),
    OptionDef::optional(
        "redis.username",
        OptionType::String,
        "The user, if Redis has ACLs.",
    ),
    OptionDef::optional("redis.password", Password, "The password."),
    OptionDef::new(
        "redis.timeout",
        Int(1, 86_400),
        "60",
        "How many seconds a request may take.",
    ),
    OptionDef::required(
        "redis.type",
        Choice(&["STRING", "HASH", "JSON"]),
        "How to store a value.",
    ),
    OptionDef::new(
        "redis.keyspace",
        OptionType::String,
        "${topic}",
        "The prefix of all keys. `${topic}` stands for the topic. If it is empty, keys have no prefix and no separator.",
    ),
    OptionDef::new(
        "redis.separator",
        OptionType::String,
        ":",
        "The text between the prefix and the record's key.",
    ),
    OptionDef::new(
        "redis.key.ttl",
        Int(-1, i32::MAX as i64),
        "-1",
        "A key expires this many seconds after its last write. Less than 1 means never.",
    ),
];

const UNSUPPORTED: &[(&str, &str)] = &[
    ("redis.cacert", ""),
    ("redis.cluster", "false"),
    ("redis.insecure", "false"),
    ("redis.key.cert", ""),
    ("redis.key.file", ""),
    ("redis.wait.replicas", "0"),
];

pub fn check(config: &Config) -> Result<(), InvalidOption> {
    connection(config)?;
    let options = config.with_prefix("");
    for (old, new) in [
        ("redis.key", "redis.keyspace"),
        ("redis.command", "redis.type"),
    ] {
        if options.contains_key(old) {
            return Err(InvalidOption::new(old, format!("use {new} instead")));
        }
    }
    unsupported::refuse(config, UNSUPPORTED)
}

pub fn connection(config: &Config) -> Result<ConnectionInfo, InvalidOption> {
    let invalid = || {
        InvalidOption::new(
            "redis.uri",
            "expected redis://HOST:PORT or rediss://HOST:PORT",
        )
    };
    let info = match config.text("redis.uri") {
        "" => (
            config.text("redis.host"),
            config.number::<u16>("redis.port"),
        )
            .into_connection_info(),
        uri => uri.into_connection_info(),
    };
    let info = info.map_err(|_| invalid())?;
    let address = match info.addr().clone() {
        ConnectionAddr::Tcp(host, port) if config.boolean("redis.tls") => ConnectionAddr::TcpTls {
            host,
            port,
            insecure: false,
            tls_params: None,
        },
        // A socket is a local file, and the worker may not permit its path.
        ConnectionAddr::Unix(_) => return Err(invalid()),
        address => address,
    };
    let given = |option| config.get(option).filter(|text| !text.is_empty());
    let mut settings = info.redis_settings().clone();
    if let Some(user) = given("redis.username") {
        settings = settings.set_username(user);
    }
    if let Some(password) = given("redis.password") {
        settings = settings.set_password(password);
    }
    if given("redis.database").is_some() {
        settings = settings.set_db(config.number("redis.database"));
    }
    Ok(info.set_addr(address).set_redis_settings(settings))
}
