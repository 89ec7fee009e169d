//! What the connector asks a server: its settings, the end of its binlog, and its tables.

use std::collections::{BTreeMap, BTreeSet};

use super::ddl::{self, Catalog, Flavor, TableId, quote};
use super::error::{CaptureError, Loss, Result, code};
use super::gtid::GtidSet;
use super::position::{Point, Position};
use super::session::{Session, literal};
use super::settings::Settings;

const REQUIRED: [(&str, &str); 4] = [
    ("log_bin", "ON"),
    ("binlog_format", "ROW"),
    ("binlog_row_image", "FULL"),
    ("binlog_row_value_options", ""),
];
const BAD_POSITION: CaptureError = CaptureError::Garbled("the position of the binlog is malformed");

pub struct Server {
    pub is_mariadb: bool,
    pub has_gtids: bool,
    pub identity: String,
    /// The character set of each collation, by its id.
    pub charsets: BTreeMap<u16, String>,
    pub has_explicit_timestamps: bool,
    /// A catalog without tables.
    pub blank: Catalog,
    pub logs_replicated_changes: bool,
    status_query: &'static str,
}

/// What a server gets from others.
pub struct Replication {
    pub is_replica: bool,
    /// Changes when the server applies a transaction of another. Empty if it has none.
    pub applied: String,
}

/// The tables as the server has them now.
pub struct Description {
    pub catalog: Catalog,
    /// The `CREATE TABLE` of each captured table.
    pub captured: BTreeMap<TableId, String>,
}

impl Server {
    /// Fails unless the server logs whole rows.
    pub async fn inspect(session: &mut Session, settings: &Settings) -> Result<Self> {
        let rows = session.rows("SHOW GLOBAL VARIABLES").await?;
        let variables = rows
            .into_iter()
            .map(|[name, value]| (name, value))
            .collect::<BTreeMap<_, _>>();
        let get = |name: &str| variables.get(name).map_or("", String::as_str);
        if let Some((name, expected)) = REQUIRED
            .into_iter()
            .find(|(name, expected)| get(name) != *expected)
        {
            let expected = if expected.is_empty() { "''" } else { expected };
            return Err(CaptureError::Setting {
                name,
                found: get(name).to_owned(),
                expected,
            });
        }
        if get("server_id") == settings.server_id.to_string() {
            return Err(CaptureError::SameId(settings.server_id));
        }
        let is_mariadb = variables.contains_key("gtid_domain_id");
        let numbers = get("version").split(['.', '-']).take(3);
        let version = numbers.fold(0, |version, number| {
            version * 100 + u32::from(number.parse::<u8>().unwrap_or(0))
        });
        let collations = session
            .rows("SELECT id, character_set_name FROM information_schema.collations")
            .await?;
        Ok(Self {
            is_mariadb,
            has_gtids: is_mariadb || get("gtid_mode") == "ON",
            identity: get(if is_mariadb {
                "server_id"
            } else {
                "server_uuid"
            })
            .to_owned(),
            charsets: collations
                .into_iter()
                .filter_map(|[id, name]| Some((id.parse().ok()?, name)))
                .collect(),
            has_explicit_timestamps: get("explicit_defaults_for_timestamp") == "ON",
            blank: Catalog::new(ddl::Server {
                flavor: if is_mariadb {
                    Flavor::Mariadb
                } else {
                    Flavor::Mysql
                },
                version,
                charset: get("character_set_server").to_owned(),
                folds_names: get("lower_case_table_names") != "0",
            }),
            logs_replicated_changes: [get("log_slave_updates"), get("log_replica_updates")]
                .contains(&"ON"),
            status_query: match is_mariadb || version < 80200 {
                true => "SHOW MASTER STATUS",
                false => "SHOW BINARY LOG STATUS",
            },
        })
    }

    /// On MariaDB, the position of the session's snapshot. On MySQL, the end of the binlog.
    pub async fn point(&self, session: &mut Session) -> Result<Point> {
        let (file, pos, gtids) = if self.is_mariadb {
            let [_, file] = session
                .row("SHOW STATUS LIKE 'binlog_snapshot_file'")
                .await?;
            let [_, pos] = session
                .row("SHOW STATUS LIKE 'binlog_snapshot_position'")
                .await?;
            let number: u64 = pos.parse().map_err(|_| BAD_POSITION)?;
            let [gtids] = session
                .row(&format!(
                    "SELECT IFNULL(BINLOG_GTID_POS({}, {number}), '?')",
                    literal(&file)
                ))
                .await?;
            (file, pos, gtids)
        } else {
            let [file, pos, _, _, gtids] = session.row(self.status_query).await?;
            (file, pos, gtids)
        };
        Ok(Point {
            file: file.into(),
            pos: pos.parse().map_err(|_| BAD_POSITION)?,
            gtids: self
                .has_gtids
                .then(|| GtidSet::parse(&gtids).ok_or(BAD_POSITION))
                .transpose()?,
        })
    }

    /// The end of the binlog. MariaDB would read a whole file for [`Self::point`].
    pub async fn end(&self, session: &mut Session) -> Result<Point> {
        if !self.is_mariadb {
            return self.point(session).await;
        }
        let [file, pos] = session.row(self.status_query).await?;
        let [gtids] = session.row("SELECT @@gtid_binlog_pos").await?;
        Ok(Point {
            file: file.into(),
            pos: pos.parse().map_err(|_| BAD_POSITION)?,
            gtids: Some(GtidSet::parse(&gtids).ok_or(BAD_POSITION)?),
        })
    }

    /// Needs no right beyond `REPLICATION CLIENT`. MariaDB would want another for `SHOW REPLICA STATUS`.
    pub async fn replication(&self, session: &mut Session) -> Result<Replication> {
        if self.is_mariadb {
            let [_, running] = session
                .row("SHOW GLOBAL STATUS LIKE 'Slaves_running'")
                .await?;
            let [applied] = session.row("SELECT @@gtid_slave_pos").await?;
            return Ok(Replication {
                is_replica: running != "0",
                applied,
            });
        }
        let query = match self.blank.server.version < 80022 {
            true => "SHOW SLAVE STATUS",
            false => "SHOW REPLICA STATUS",
        };
        let sources = session.rows::<22>(query).await?;
        // `Relay_Source_Log_File` and `Exec_Source_Log_Pos`.
        let places = sources.iter().map(|row| format!("{}:{}", row[9], row[21]));
        Ok(Replication {
            is_replica: !sources.is_empty(),
            applied: Vec::from_iter(places).join(","),
        })
    }

    /// Makes a stored position one of this server. The server itself refuses a position that it has purged.
    pub async fn claim(&self, session: &mut Session, position: &mut Position) -> Result<()> {
        for point in position.prepared.iter_mut().chain([&mut position.point]) {
            point.gtids.take_if(|_| !self.has_gtids);
        }
        if position
            .server
            .replace(self.identity.clone())
            .is_some_and(|stored| stored != self.identity)
        {
            position.point.gtids.as_ref().ok_or(Loss::OtherServer)?;
            position.file_created = None;
        }
        let loss = match &position.point.gtids {
            // MariaDB would ignore a domain that it doesn't have.
            Some(gtids) if self.is_mariadb => {
                let [state] = session
                    .row("SELECT CONCAT(@@gtid_binlog_state, ',', @@gtid_slave_pos)")
                    .await?;
                let known = Vec::from_iter(state.split(',').filter_map(GtidSet::parse));
                gtids.loss(&known, &self.identity)
            }
            Some(gtids) => gtids.loss(self.point(session).await?.gtids.as_slice(), &self.identity),
            None => {
                let end = self.point(session).await?;
                (!end.has_reached(&position.point)).then_some(Loss::Behind)
            }
        };
        loss.map_or(Ok(()), |loss| Err(loss.into()))
    }

    /// True if the server has purged the file of this point, and so has gone on from there.
    pub async fn has_purged(&self, session: &mut Session, point: &Point) -> Result<bool> {
        let files = session.rows::<1>("SHOW BINARY LOGS").await?;
        let needed = (point.file.len(), &*point.file);
        Ok(files.iter().all(|[file]| (file.len(), &**file) > needed))
    }

    /// The tables of the captured databases. An uncaptured one may be renamed to a captured one.
    pub async fn tables(
        &self,
        session: &mut Session,
        settings: &Settings,
    ) -> Result<BTreeSet<TableId>> {
        let sql = "SELECT table_schema, table_name FROM information_schema.tables WHERE table_type IN ('BASE TABLE', 'SYSTEM VERSIONED')";
        let rows = session.rows(sql).await?.into_iter();
        let tables = rows.map(|[database, name]| self.blank.id(&database, &name));
        Ok(tables
            .filter(|id| settings.captures_database(&id.database) || settings.captures(id))
            .collect())
    }

    pub async fn describe(
        &self,
        session: &mut Session,
        settings: &Settings,
    ) -> Result<Description> {
        let (mut catalog, mut captured) = (self.blank.clone(), BTreeMap::new());
        let is_captured = |id: &TableId| settings.captures(id);
        for [name, charset] in session
            .rows("SELECT schema_name, default_character_set_name FROM information_schema.schemata")
            .await?
        {
            let sql = format!("CREATE DATABASE {} CHARACTER SET {charset}", quote(&name));
            catalog.apply(&sql, &ddl::Session::new(&name), &is_captured)?;
        }
        for id in self.tables(session, settings).await? {
            let [_, sql] = match session
                .row(&format!("SHOW CREATE TABLE {}", id.quoted()))
                .await
            {
                Err(error) if error.has_code(&code::NO_SUCH_OBJECT) => continue,
                Err(error) if error.has_code(&code::DENIED) && !is_captured(&id) => continue,
                row => row?,
            };
            catalog.apply(&sql, &ddl::Session::new(&id.database), &is_captured)?;
            captured.extend(is_captured(&id).then_some((id, sql)));
        }
        Ok(Description { catalog, captured })
    }

    /// Fails if the binlog would lack all changes of a captured table.
    pub async fn audit(&self, session: &mut Session, settings: &Settings) -> Result<()> {
        let mut tables = self.tables(session, settings).await?;
        tables.retain(|id| settings.captures(id));
        let [_, _, only, ignored] = session.row(self.status_query).await?;
        let names = |names: &str, id: &TableId| names.split(',').any(|name| name == id.database);
        if let Some(id) = tables.iter().find(|id| {
            if only.is_empty() {
                names(&ignored, id)
            } else {
                !names(&only, id)
            }
        }) {
            return Err(CaptureError::Unlogged(id.database.clone()));
        }
        Ok(())
    }
}
