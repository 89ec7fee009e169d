//! Sets, deletes and expires keys in Redis.
//!
//! Invariant: the commands of a record are in one transaction, so a crash never leaves a key without its expiry.

mod commands;
mod config;
mod limits;

use std::time::Duration;

use mainstem_plugin::{
    BadRecord, Commit, Config, Connector, Direction, Error, Extras, Guarantee, Origin, Pending,
    Position, Record, Sink, Trial, Tried,
};
use redis::aio::{ConnectionLike, MultiplexedConnection};
use redis::{AsyncConnectionConfig, Cmd, ErrorKind, RedisError, Value as Reply};

use commands::Encoder;
use limits::{SCAN_KEYS, SCANS_MAX, TRANSACTION_COMMANDS_MAX};

pub static CONNECTOR: Connector = Connector {
    class: "com.redis.kafka.connect.RedisSinkConnector",
    alias: "redis-sink",
    readme: include_str!("redis/README.md"),
    options: config::OPTIONS,
    check: config::check,
    tasks_max: |_| usize::MAX,
    local_path: |_| None,
    guarantee: |_| Guarantee::EffectivelyOnce,
    trial: Some(Trial {
        scope: "The trial covers the login, and the commands for the records.",
        run: |context, sample| {
            Box::pin(async move {
                let mut sink = start(context.config).await?;
                Ok(Tried::putting(sample, |origin, record| {
                    sink.put(origin, record)
                }))
            })
        },
    }),
    direction: Direction::Sink(|context| Box::pin(start(context.config))),
};

pub(crate) const EXTRAS: Extras = Extras {
    row_key: |_, _| Some(Vec::new()),
    ..Extras::NONE
};

#[derive(Debug, thiserror::Error)]
enum CacheError {
    #[error("can't write to Redis at {address}: {cause}; {remedy}")]
    Failed {
        address: String,
        cause: RedisError,
        remedy: &'static str,
    },
    #[error("the response to EXEC doesn't match the transaction; connect to Redis without a proxy")]
    Unreadable,
    #[error("Redis has more than about {} keys", SCANS_MAX * SCAN_KEYS)]
    TooManyKeys,
}

struct RedisSink {
    address: String,
    connection: MultiplexedConnection,
    encoder: Encoder,
    pending: Vec<(Origin, Vec<Cmd>)>,
}

async fn start(config: Config) -> Result<Box<dyn Sink>, Error> {
    // The client uses the provider of the process. An error means that there is one already.
    #[allow(deprecated, reason = "all connectors use ring")]
    let _ = rustls::crypto::ring::default_provider().install_default();
    let info = config::connection(&config)?;
    let address = info.addr().to_string();
    let timeout = Some(Duration::from_secs(config.number("redis.timeout")));
    let timeouts = AsyncConnectionConfig::new()
        .set_connection_timeout(timeout)
        .set_response_timeout(timeout);
    let client = redis::Client::open(info).map_err(|cause| classify(&address, cause))?;
    let connection = client
        .get_multiplexed_async_connection_with_config(&timeouts)
        .await;
    let mut sink = RedisSink {
        connection: connection.map_err(|cause| classify(&address, cause))?,
        address,
        encoder: Encoder::new(&config),
        pending: Vec::new(),
    };
    // Reveals a missing password before the first record.
    sink.transact(Vec::new()).await?;
    Ok(Box::new(sink))
}

impl Sink for RedisSink {
    fn put(&mut self, origin: Origin, record: Record) -> Result<(), BadRecord> {
        self.pending.push((origin, self.encoder.encode(record)?));
        Ok(())
    }

    fn commit<'a>(&'a mut self, _: &'a [Position]) -> Pending<'a, Commit> {
        Box::pin(async {
            let mut pending = std::mem::take(&mut self.pending).into_iter().peekable();
            let mut refused = Vec::new();
            while pending.peek().is_some() {
                let (mut origins, mut commands) = (Vec::new(), Vec::new());
                while commands.len() < TRANSACTION_COMMANDS_MAX
                    && let Some((origin, more)) = pending.next()
                {
                    commands.extend(more);
                    origins.resize(commands.len(), origin);
                }
                for (origin, reply) in origins.into_iter().zip(self.transact(commands).await?) {
                    if let Reply::ServerError(cause) = reply {
                        refused.push((
                            origin,
                            BadRecord::new(format!("Redis rejected the record: {cause}")),
                        ));
                    }
                }
            }
            refused.dedup_by(|later, earlier| later.0 == earlier.0);
            Ok(if refused.is_empty() {
                Commit::Stored
            } else {
                Commit::Refused(refused)
            })
        })
    }

    fn existing_rows<'a>(&'a mut self, topic: &'a str) -> Pending<'a, Option<String>> {
        Box::pin(async move {
            let (pattern, mut cursor) = (self.encoder.pattern(topic), 0_u64);
            for _ in 0..SCANS_MAX {
                let mut scan = redis::cmd("SCAN");
                scan.arg((cursor, "MATCH", &pattern, "COUNT", SCAN_KEYS));
                let found = scan.query_async(&mut self.connection).await;
                let (next, keys): (u64, Vec<Reply>) =
                    found.map_err(|cause| classify(&self.address, cause))?;
                match (next, keys.is_empty()) {
                    (_, false) => return Ok(Some(format!("the keyspace {pattern} of Redis"))),
                    (0, true) => return Ok(None),
                    _ => cursor = next,
                }
            }
            Err(Error::fatal(CacheError::TooManyKeys))
        })
    }
}

impl RedisSink {
    /// Returns a reply for each command. Redis reports its own problems, such as full memory, while it queues the commands. So an error among the
    /// returned replies is about one record.
    async fn transact(&mut self, commands: Vec<Cmd>) -> Result<Vec<Reply>, Error> {
        let count = commands.len();
        let mut pipeline = redis::pipe();
        pipeline.cmd("MULTI");
        for command in commands {
            pipeline.add_command(command);
        }
        pipeline.cmd("EXEC");
        let replies = self
            .connection
            .req_packed_commands(&pipeline, 0, pipeline.len())
            .await;
        for reply in replies.map_err(|cause| classify(&self.address, cause))? {
            match reply {
                Reply::ServerError(cause) => return Err(classify(&self.address, cause.into())),
                Reply::Array(replies) if replies.len() == count => return Ok(replies),
                _ => {}
            }
        }
        Err(Error::fatal(CacheError::Unreadable))
    }
}

fn classify(address: &str, cause: RedisError) -> Error {
    const LOGIN: &str = "check redis.username and redis.password";
    const RIGHTS: &str = "give the user access to these keys and commands";
    const CLUSTER: &str = "Redis Cluster isn't supported";
    // The client reports a refused SELECT without its code.
    let text = cause.to_string();
    let (is_fatal, remedy) = match cause.code() {
        _ if text.contains("DB index is out of range") => {
            (true, "check redis.database, or the database in redis.uri")
        }
        _ if text.contains("not allowed in cluster mode") => (true, CLUSTER),
        _ if text.contains("Authentication required") => (true, LOGIN),
        _ if text.contains("has no permissions") => (true, RIGHTS),
        _ if text.contains("running in protected mode") => {
            (true, "give Redis a password, and set redis.password")
        }
        _ if text.contains("invalid peer certificate") => (
            false,
            "check the host's name, or set SSL_CERT_FILE for the worker",
        ),
        _ if cause.kind() == ErrorKind::Parse => (
            true,
            "the server isn't Redis; check redis.uri, or redis.host and redis.port",
        ),
        _ if cause.kind() == ErrorKind::AuthenticationFailed => (true, LOGIN),
        Some("NOAUTH" | "WRONGPASS") => (true, LOGIN),
        Some("NOPERM") => (true, RIGHTS),
        Some("MOVED" | "ASK" | "CROSSSLOT") => (true, CLUSTER),
        Some("ERR") if text.contains("JSON.SET") => {
            (true, "load the JSON module, or set redis.type=STRING")
        }
        Some("ERR") if text.contains("unknown command") => (
            true,
            "connect to a Redis that has this command, not to Sentinel or a proxy",
        ),
        Some("OOM") => (false, "raise its maxmemory, or set redis.key.ttl"),
        _ => (
            false,
            "check the address and redis.tls, and that Redis is running and accepts writes",
        ),
    };
    let error = CacheError::Failed {
        address: address.to_owned(),
        cause,
        remedy,
    };
    if is_fatal {
        Error::fatal(error)
    } else {
        Error::retry(error)
    }
}

#[cfg(test)]
mod tests;
