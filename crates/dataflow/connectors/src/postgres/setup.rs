//! What a database needs before `CREATE SOURCE`, and what `DROP SOURCE` or the deletion of a connector removes from it.

use mainstem_plugin::{Context, Error, SourceOffset};

use super::error::{CaptureError, Result};
use super::limits::{DISCARD_PAUSE, DISCARD_TRIES, LOCK_REFUSALS_MAX};
use super::position::{Position, partition};
use super::session::{Login, Session, commas, identifier, literal};
use super::settings::Settings;
use super::startup::drop_slot;
use super::stored_undo::StoredUndo;
use super::{catalog, lock, publication};

const DENIED: &str = "42501";

/// A hosting service, which allows no `ALTER SYSTEM`.
struct Service {
    /// A role that only this service has.
    role: &'static str,
    /// How to get `wal_level = logical`.
    logical: &'static str,
    /// Where the other settings are.
    settings: &'static str,
}

const RDS: &str = "rds_replication";
const SERVICES: [Service; 5] = [
    Service {
        role: RDS,
        logical: "set rds.logical_replication = 1 in a custom parameter group, and reboot",
        settings: "the parameter group",
    },
    Service {
        role: "cloudsqlsuperuser",
        logical: "set the database flag cloudsql.logical_decoding to on, and restart",
        settings: "the database flags",
    },
    Service {
        role: "azure_pg_admin",
        logical: "set the server parameter wal_level to logical, and restart",
        settings: "the server parameters",
    },
    Service {
        role: "neon_superuser",
        logical: "enable logical replication in the settings of the project",
        settings: "the settings of the project",
    },
    Service {
        role: "supabase_admin",
        logical: "set wal_level to logical in the settings of the database, and restart",
        settings: "the settings of the database",
    },
];

/// The steps for `wal_level`, for more slots, and for the right to replicate.
async fn steps(queries: &mut Session, user: &str, slots: &str) -> Result<[String; 3]> {
    let roles = commas(SERVICES.iter().map(|it| literal(it.role)));
    let sql = format!("SELECT min(rolname::text) FROM pg_roles WHERE rolname IN ({roles})");
    let [role] = queries.row(&sql).await?;
    let replicate = match &*role {
        RDS => format!("GRANT {RDS} TO {user};"),
        _ => format!("ALTER ROLE {user} REPLICATION;"),
    };
    Ok(match SERVICES.iter().find(|it| it.role == role) {
        Some(Service {
            logical, settings, ..
        }) => [
            format!("-- {logical}"),
            format!("-- set max_replication_slots to {slots} in {settings}, and restart"),
            replicate,
        ],
        None => [
            "ALTER SYSTEM SET wal_level = logical; -- then restart PostgreSQL".to_owned(),
            format!("ALTER SYSTEM SET max_replication_slots = {slots}; -- then restart PostgreSQL"),
            replicate,
        ],
    })
}

/// Fails with all statements that an administrator must run. It changes nothing.
pub async fn check(login: &Login, queries: &mut Session, settings: &Settings) -> Result<()> {
    let slot = literal(&settings.slot);
    let sql = format!(
        "SELECT quote_ident(current_user), quote_ident(current_database()), current_setting('wal_level'),
             has_database_privilege(current_database(), 'CREATE'),
             (SELECT CASE WHEN count(*) + 2 > current_setting('max_replication_slots')::int THEN count(*) + 10 ELSE 0 END
              FROM pg_replication_slots WHERE slot_name <> {slot})"
    );
    let [user, database, level, may_create, slots] = queries.row(&sql).await?;
    let is_denied = matches!(
        Session::for_replication(login).await,
        Err(CaptureError::Server { code, .. }) if code == DENIED
    );
    let [logical, more_slots, replicate] = steps(queries, &user, &slots).await?;
    let needs = [
        (level != "logical", logical),
        (slots != "0", more_slots),
        (is_denied, replicate),
        (
            may_create != "t",
            format!("GRANT CREATE ON DATABASE {database} TO {user};"),
        ),
    ];
    let mut fixes = Vec::from_iter(needs.into_iter().filter_map(|(is, fix)| is.then_some(fix)));
    let mut tables = catalog::tables(queries, &settings.publication, None).await?;
    tables.retain(|table| table.is_wanted(settings));
    // A single table of somebody else only gets a warning.
    if !tables.is_empty() && !tables.iter().any(|table| table.is_owned) {
        let oids = Vec::from_iter(tables.iter().map(|table| table.oid.to_string())).join(",");
        // Membership in a superuser's role would give away the whole server.
        let sql = format!(
            "SELECT to_json(ARRAY(SELECT DISTINCT CASE WHEN rolsuper THEN format('ALTER TABLE %s OWNER TO %I;', c.oid::regclass, current_user)
                 ELSE format('GRANT %I TO %I; -- or change the owner of its tables', rolname, current_user) END
             FROM pg_class c JOIN pg_roles r ON r.oid = relowner WHERE c.oid IN ({oids}) ORDER BY 1))"
        );
        let [statements] = queries.row(&sql).await?;
        let statements: Vec<String> =
            serde_json::from_str(&statements).map_err(|_| CaptureError::Malformed("result"))?;
        fixes.extend(statements);
    }
    match fixes.is_empty() {
        true => Ok(()),
        false => Err(CaptureError::Unprepared(fixes.join("\n"))),
    }
}

/// Drops the slot and the publication, and gives the tables their old identities.
pub async fn discard(context: Context) -> Result<(), Error> {
    let settings = Settings::new(&context.config)?;
    let login = settings.login(&context.files)?;
    let publication = format!(
        "DROP PUBLICATION IF EXISTS {}",
        identifier(&settings.publication)
    );
    let dropped = async {
        let mut session = Session::for_queries(&login).await?;
        drop_closed_slot(&mut session, &settings).await?;
        let left = reset_identities(&mut session, &settings).await?;
        session.execute(&publication).await.map(|()| left)
    };
    match dropped.await {
        Ok(left) => left.map_or(Ok(()), |warning| Err(Error::fatal(warning))),
        Err(error) => Err(Error::fatal(format!(
            "its replication slot may be left, and would retain WAL: {error}. Run: SELECT pg_drop_replication_slot({}); {publication};",
            literal(&settings.slot)
        ))),
    }
}

/// Drops the slot and the publication, as far as the connector has created them, and resets the identities that it has set.
pub async fn delete(context: Context, offsets: Vec<SourceOffset>) -> Result<(), Error> {
    let mut settings = Settings::new(&context.config)?;
    // The connector of a source of SQL returns, until `DROP SOURCE` discards it.
    if settings.owns_publication() {
        return Ok(());
    }
    settings.undo = StoredUndo::from_offsets(&settings.prefix, &offsets)?;
    let left = |cause: &str| {
        let slot = literal(&settings.slot);
        format!(
            "the replication slot {cause}. It can fill PostgreSQL's disk; to drop it: SELECT pg_drop_replication_slot({slot})"
        )
    };
    let stored = offsets
        .iter()
        .find(|it| it.partition == partition(&settings));
    let stored = stored.and_then(|it| Position::from_offset(&it.offset).ok());
    let Position {
        server, created, ..
    } = stored.unwrap_or_default();
    let owns_slot = created.slot.as_ref() == Some(&settings.slot);
    let foreign = left("stays, because the connector isn't known to have created it");
    if !owns_slot && settings.undo.is_empty() {
        return Err(Error::fatal(foreign));
    }
    let login = settings.login(&context.files)?;
    let dropped = async {
        let mut session = Session::for_queries(&login).await?;
        let [system] = session
            .row("SELECT system_identifier FROM pg_control_system()")
            .await?;
        if server.map_or(owns_slot, |it| it.system != system) {
            return Ok(vec![left("is on another server")]);
        }
        let mut warnings = match owns_slot {
            true => {
                drop_closed_slot(&mut session, &settings).await?;
                Vec::from_iter(
                    drop_publication(&mut session, &settings, created.publication).await?,
                )
            }
            false => vec![foreign],
        };
        warnings.extend(reset_identities(&mut session, &settings).await?);
        Ok::<_, CaptureError>(warnings)
    };
    match dropped.await {
        Ok(warnings) if warnings.is_empty() => Ok(()),
        Ok(warnings) => Err(Error::fatal(warnings.join(". Also, "))),
        Err(error) => Err(Error::fatal(left(&format!("may be left ({error})")))),
    }
}

/// Drops the publication if it has the oid `created`. Returns a warning if another connector may use it.
async fn drop_publication(
    session: &mut Session,
    settings: &Settings,
    created: Option<u64>,
) -> Result<Option<String>> {
    if created.is_none() || publication::oid(session, settings).await?.map(u64::from) != created {
        return Ok(None);
    }
    // PostgreSQL doesn't know which publication the reader of a slot uses, but one with the slot's name is surely that.
    let sql = format!(
        "SELECT min(slot_name::text) FROM pg_replication_slots WHERE database = current_database() AND plugin = 'pgoutput'
         AND slot_name NOT IN (SELECT pubname FROM pg_publication WHERE pubname <> {})",
        literal(&settings.publication)
    );
    let [other] = session.row(&sql).await?;
    let statement = format!("DROP PUBLICATION {}", identifier(&settings.publication));
    if other.is_empty() {
        return session.execute(&statement).await.map(|()| None);
    }
    Ok(Some(format!(
        "the publication stays, because the reader of the slot {other} may use it. If it doesn't, run: {statement}"
    )))
}

async fn drop_closed_slot(session: &mut Session, settings: &Settings) -> Result<()> {
    // The server notices a moment later that the task has closed its stream.
    for _ in 0..DISCARD_TRIES {
        match catalog::slot(session, &settings.slot).await? {
            Some(slot) if slot.process.is_some() => tokio::time::sleep(DISCARD_PAUSE).await,
            Some(_) => break,
            None => return Ok(()),
        }
    }
    drop_slot(session, settings).await
}

/// Returns a warning with the statements that got no lock.
async fn reset_identities(session: &mut Session, settings: &Settings) -> Result<Option<String>> {
    if settings.owns_publication() && publication::oid(session, settings).await?.is_some() {
        // From now on, the publication demands no identity.
        let name = identifier(&settings.publication);
        session
            .execute(&format!(
                "ALTER PUBLICATION {name} SET (publish = 'insert')"
            ))
            .await?;
    } else if settings.undo.is_empty() {
        return Ok(None);
    }
    let work = publication::survey(session, settings).await?.resets();
    let left = lock::take_all(session, settings, work, LOCK_REFUSALS_MAX).await?;
    let left = Vec::from_iter(left.iter().map(|step| format!("{};", step.sql))).join(" ");
    Ok((!left.is_empty()).then(|| {
        format!("some tables are in use, and keep the replica identity that the source has set. Run later: {left}")
    }))
}
