//! Change data capture from MySQL and MariaDB, in Debezium's format.
//!
//! Invariant: the topics hold the copied rows exactly as they were at the stored [`position::Position`], and the stored [`history::History`] has
//! the definitions of that moment. Otherwise the status says that copies may differ.
//!
//! An event passes `binlog`, `transactions`, `changes` and `table`, which are pure. `stream` and `snapshot` drive them, in the turns that `source` gives.

mod audit;
mod binlog;
mod captured;
mod changes;
mod chunks;
mod config;
mod cursor;
mod ddl;
mod drifts;
mod error;
mod gtid;
mod history;
mod limits;
mod lock;
mod lock_watch;
mod position;
mod provenance;
mod savepoints;
mod scan;
mod server;
mod session;
mod settings;
mod snapshot;
mod source;
mod stream;
mod table;
#[cfg(test)]
mod tests;
mod transactions;
mod values;

use mainstem_plugin::{
    Config, Connector, Context, Direction, Error, Extras, FarEnd, Finding, Guarantee, Source,
    SourceOffset, Trial, Tried,
};

use settings::Settings;

pub static MYSQL: Connector = Connector {
    class: "io.debezium.connector.mysql.MySqlConnector",
    alias: "mysql-source",
    readme: include_str!("mysql/README.md"),
    options: config::OPTIONS,
    check: |config| Settings::new(config, "mysql").map(drop),
    tasks_max: |_| 1,
    local_path: |_| None,
    guarantee: |config| match config.text("snapshot.locking.mode") {
        "none" => Guarantee::AtLeastOnce,
        _ => guarantee(config),
    },
    trial: Some(Trial {
        scope: "The trial covers the login, the settings of the binlog, the right to replicate, and the definitions of the tables. It takes no lock.",
        run: |context, _| Box::pin(trial(context)),
    }),
    direction: Direction::Source(|context, offsets| Box::pin(start(context, "mysql", offsets))),
};

pub(crate) const MYSQL_EXTRAS: Extras = Extras {
    far_end: Some(FarEnd::Captured(|context| {
        Box::pin(captured::open(context, "mysql"))
    })),
    ..Extras::NONE
};

pub static MARIADB: Connector = Connector {
    class: "io.debezium.connector.mariadb.MariaDbConnector",
    alias: "mariadb-source",
    readme: "# MariaDB source\n\nCopies the rows of MariaDB tables into topics, then streams their changes. \
             The page of the [MySQL source](mysql-source.md) covers both.\n",
    check: |config| Settings::new(config, "mariadb").map(drop),
    guarantee,
    direction: Direction::Source(|context, offsets| Box::pin(start(context, "mariadb", offsets))),
    ..MYSQL
};

pub(crate) const MARIADB_EXTRAS: Extras = Extras {
    far_end: Some(FarEnd::Captured(|context| {
        Box::pin(captured::open(context, "mariadb"))
    })),
    ..Extras::NONE
};

fn guarantee(config: &Config) -> Guarantee {
    match config.text("snapshot.mode") {
        "always" | "when_needed" => Guarantee::AtLeastOnce,
        _ => Guarantee::ExactlyOnce,
    }
}

async fn start(
    context: Context,
    connector: &'static str,
    offsets: Vec<SourceOffset>,
) -> Result<Box<dyn Source>, Error> {
    Ok(Box::new(
        source::Capture::start(&context, connector, &offsets).await?,
    ))
}

async fn trial(context: Context) -> Result<Tried, Error> {
    let settings = Settings::new(&context.config, "mysql")?;
    let login = settings.login(&context.files)?;
    let mut session = session::Session::open(&login).await?;
    let steps = async {
        let server = server::Server::inspect(&mut session, &settings).await?;
        server.audit(&mut session, &settings).await?;
        let (now, mut tables) = (
            server.describe(&mut session, &settings).await?,
            changes::Tables::default(),
        );
        for id in now.captured.keys() {
            tables.get(&settings, &now.catalog, id)?;
        }
        let end = position::Position {
            point: server.point(&mut session).await?,
            ..Default::default()
        };
        // The id 0 displaces no replica, and the server ends its stream at the end of the binlog.
        stream::Stream::open(&login, &server, 0, end)
            .await
            .map(drop)
    };
    Ok(Tried {
        findings: Vec::from_iter(steps.await.err().map(Finding::new)),
        ..Tried::default()
    })
}
