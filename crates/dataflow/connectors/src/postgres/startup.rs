//! Checks the server, prepares publication and slot, and decides where to start.
//!
//! Invariant: a stored position is given up only if `snapshot.mode` or the user asks for that, or if the topics are repaired afterwards. Without
//! being asked, the connector replaces its rows only with those of the same database and history.

use mainstem_plugin::Config;
use pgwire_replication::Lsn;

use super::captured_tables::CapturedTables;
use super::catalog::{self, SlotEntry};
use super::error::{CaptureError, Gap, Result};
use super::identity::Undo;
use super::position::{Available, Copied, Position, ServerId, parse_lsn};
use super::publication;
use super::session::{Session, identifier, literal};
use super::settings::{Settings, SnapshotMode};

/// Returns the position to start at. Its LSN is zero if a first snapshot will provide it.
pub async fn prepare(
    replication: &mut Session,
    settings: &Settings,
    stored: Option<Position>,
    captured_tables: &mut CapturedTables,
) -> Result<Position> {
    let available = available(replication, settings).await?;
    let (server, confirmed) = (
        available.server.clone(),
        available.slot.as_ref().ok().copied(),
    );
    let of_server = stored.as_ref().filter(|it| {
        it.server
            .as_ref()
            .is_some_and(|it| it.system == server.system)
    });
    let mut created = of_server.map(|it| it.created.clone()).unwrap_or_default();
    // The oids of another server mean other tables.
    if of_server.is_none() && stored.as_ref().is_some_and(|it| it.server.is_some()) {
        settings.undo.set(Undo::default());
    }
    let resumed = match stored {
        Some(position) => {
            resume(replication, settings, position, available, captured_tables).await?
        }
        None => None,
    };
    // The topics may have the rows of an earlier capture, and a snapshot has no deletes.
    if settings.is_recovered && resumed.is_none() && confirmed.is_some() {
        captured_tables.note_recovery();
    }
    let had_publication = publication::oid(replication, settings).await?.is_some();
    // Decoding looks up the publication as it was at each change, so it must be older than the slot.
    publication::prepare(replication, settings, resumed.as_ref()).await?;
    if !had_publication {
        created.publication = publication::oid(replication, settings)
            .await?
            .map(u64::from);
    }
    let slot_lsn = match confirmed {
        Some(lsn) => lsn,
        None => {
            created.slot = Some(settings.slot.clone());
            create_slot(replication, settings).await?
        }
    };
    // Without the option, a slot stays as its administrator made it.
    if settings.config.boolean("slot.failover") {
        let name = identifier(&settings.slot);
        replication
            .execute(&format!("ALTER_REPLICATION_SLOT {name} (FAILOVER true)"))
            .await?;
    }
    let mut position = resumed.unwrap_or(Position {
        copied: Some(Copied::default()),
        ..Position::default()
    });
    (position.server, position.created) = (Some(server), created);
    if settings.snapshot == SnapshotMode::NoData {
        position.copied = None;
    }
    if position.copied.is_none() || !position.lsn.is_zero() {
        // This moves only a new position, a recovered one, or one of Debezium's.
        position.advance(slot_lsn);
    }
    Ok(position)
}

/// Fails unless the slot can continue at the position.
pub async fn check_slot(
    replication: &mut Session,
    settings: &Settings,
    position: &Position,
) -> Result<()> {
    let checked = position.check(available(replication, settings).await?);
    checked.map_err(|gap| CaptureError::Gap {
        slot: settings.slot.clone(),
        gap,
    })
}

pub async fn check_server(session: &mut Session, config: &Config) -> Result<()> {
    let [is_standby] = session.row("SELECT pg_is_in_recovery()").await?;
    let [level] = session.row("SHOW wal_level").await?;
    match catalog::version(session).await? {
        version @ ..13 => Err(CaptureError::OldServer(version)),
        version @ ..17 if config.boolean("slot.failover") => Err(CaptureError::NoFailover(version)),
        _ if is_standby == "t" => Err(CaptureError::Standby),
        _ if level != "logical" => Err(CaptureError::WalLevel(level)),
        _ => Ok(()),
    }
}

/// Drops the slot if it exists. All databases of a server share the names of slots.
pub async fn drop_slot(session: &mut Session, settings: &Settings) -> Result<()> {
    let name = literal(&settings.slot);
    session.execute(&format!("SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name = {name} AND database = current_database()")).await
}

/// Replaces a lost slot. PostgreSQL first waits for all open transactions that have written.
async fn create_slot(replication: &mut Session, settings: &Settings) -> Result<Lsn> {
    drop_slot(replication, settings).await?;
    let name = identifier(&settings.slot);
    let sql = format!("CREATE_REPLICATION_SLOT {name} LOGICAL pgoutput NOEXPORT_SNAPSHOT");
    let [_, lsn, _, _] = replication.row(&sql).await?;
    parse_lsn(&lsn)
}

/// `None` if the connector starts over.
async fn resume(
    session: &mut Session,
    settings: &Settings,
    position: Position,
    available: Available,
    captured_tables: &mut CapturedTables,
) -> Result<Option<Position>> {
    let may_start_over = matches!(
        settings.snapshot,
        SnapshotMode::WhenNeeded | SnapshotMode::Always
    );
    // A publication that was created again may have a gap. Only the stream shows that, and it would fail there after each restart.
    let is_usable = |oid| {
        !may_start_over
            || captured_tables
                .publication()
                .is_none_or(|known| known == oid)
    };
    let found = publication::oid(session, settings).await?;
    let checked = position.check(available);
    // No other database of this server has a publication with that oid, not even a restored dump.
    let is_same_database = found.is_some()
        && captured_tables
            .publication()
            .is_none_or(|known| Some(known) == found);
    let cause = match &checked {
        Err(gap @ (Gap::OtherServer { .. } | Gap::OtherHistory(_))) => Some(gap.to_string()),
        _ if is_same_database => None,
        _ => Some(
            "this is another or a restored database, or its publication was dropped".to_owned(),
        ),
    };
    let stored = position.lsn.to_string();
    let heals = settings.heals();
    if let Some(cause) = cause
        .clone()
        .filter(|_| heals && !settings.abandons(&stored))
    {
        return Err(CaptureError::Unconfirmed {
            cause,
            position: stored,
        });
    }
    let is_usable = |oid| is_usable(oid) && !(heals && cause.is_some());
    let error = match checked {
        Ok(()) if found.is_some_and(is_usable) => return Ok(Some(position)),
        Err(Gap::SlotAhead { .. }) if settings.is_recovered && found.is_some_and(is_usable) => {
            captured_tables.note_recovery();
            return Ok(Some(position));
        }
        Ok(()) => CaptureError::PublicationDropped(settings.publication.clone()),
        Err(gap) => CaptureError::Gap {
            slot: settings.slot.clone(),
            gap,
        },
    };
    if !may_start_over && !heals && !settings.abandons(&stored) {
        return Err(error);
    }
    captured_tables.interrupt();
    tracing::warn!(%error, "taking a new snapshot");
    Ok(None)
}

async fn free_slot(session: &mut Session, settings: &Settings) -> Result<Option<SlotEntry>> {
    let slot = settings.slot.clone();
    match catalog::slot(session, &slot).await? {
        Some(SlotEntry { is_ours: false, .. }) => Err(CaptureError::ForeignSlot(slot)),
        Some(SlotEntry {
            process: Some(process),
            ..
        }) => Err(CaptureError::SlotInUse { slot, process }),
        entry => Ok(entry),
    }
}

async fn available(replication: &mut Session, settings: &Settings) -> Result<Available> {
    let [system, timeline, wal_end, _] = replication.row("IDENTIFY_SYSTEM").await?;
    let timeline = timeline
        .parse()
        .map_err(|_| CaptureError::Malformed("timeline"))?;
    let [_, history] = match timeline {
        1 => Default::default(),
        _ => {
            replication
                .row(&format!("TIMELINE_HISTORY {timeline}"))
                .await?
        }
    };
    Ok(Available {
        server: ServerId { system, timeline },
        wal_end: parse_lsn(&wal_end)?,
        history,
        slot: match &free_slot(replication, settings).await? {
            Some(SlotEntry {
                invalidation: Some(reason),
                ..
            }) if reason != "wal_removed" => Err(Gap::SlotInvalidated {
                reason: reason.clone(),
            }),
            Some(SlotEntry {
                is_lost: false,
                confirmed: Some(lsn),
                ..
            }) => Ok(parse_lsn(lsn)?),
            Some(_) => Err(Gap::SlotLost),
            None => Err(Gap::SlotDropped),
        },
    })
}
