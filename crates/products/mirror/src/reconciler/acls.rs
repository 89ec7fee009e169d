//! Copies the ACLs that concern the mirrored topics.
//!
//! Invariants: an ACL of the source allows nothing on another topic of this cluster, or on the groups and transactional ids of its jobs.
//! No step allows more than its start or its end. A link deletes only what it has created, or has adopted with its topics.

mod guards;

use std::collections::BTreeSet;

use mainstem_access::own_names::{CONNECTOR_GROUP_PREFIX, PREFIX, TOPICS};
use mainstem_access::{
    Acl, AclFilter, AclHost, Operation, Pattern, PatternType, Permission, Principal, Resource,
    ResourceType,
};
use mainstem_client::Cluster;
use mainstem_link::status::LinkStatus;
use mainstem_link::{Link, LinkCommand, LinkEntry};
use mainstem_metadata::MetadataImage;

use super::{Both, Findings};
use crate::error::{MirrorError, Side};
use crate::limits::ITEMS_PER_REQUEST;
use crate::source::SourceCluster;

/// What the source has that should follow, and what this cluster has. `None` if there is nothing to compare.
/// `copied` are the ACLs that links have created here.
pub(crate) async fn compare(
    (source, cluster): (&SourceCluster, &Cluster),
    (mirrored, others): (&[&str], &[&str]),
    copied: &[Acl],
    found: &mut Findings,
) -> Result<Option<(BTreeSet<Acl>, BTreeSet<Acl>)>, MirrorError> {
    let theirs = match source.cluster.acls_if_any(&AclFilter::default()).await {
        Err(error) if error.is_denied() => {
            found.problem("the source doesn't tell its ACLs, and may hide groups; allow DESCRIBE on the cluster, or choose --acls off");
            return Ok(None);
        }
        theirs => theirs.at_source()?,
    };
    let Some(theirs) = theirs else {
        return Ok(None);
    };
    let mut wanted = select(&theirs, mirrored, others);
    let principals = wanted
        .iter()
        .map(|it| it.principal.clone())
        .collect::<BTreeSet<_>>();
    let Some(ours) = cluster.acls_if_any(&AclFilter::default()).await.here()? else {
        let why = "its ACLs stay behind, because this cluster has none and allows everything";
        principals
            .iter()
            .for_each(|it| found.note_of(("principal", it.as_str()), why));
        return Ok(None);
    };
    for acl in theirs
        .iter()
        .filter(|it| principals.contains(&it.principal))
    {
        let why = match acl.pattern.kind {
            ResourceType::Cluster => "its ACLs on the cluster stay behind",
            ResourceType::Topic if !wanted.contains(acl) && covers_any(&acl.pattern, mirrored) => {
                "an ACL with a wildcard or a prefix is narrowed to the mirrored topics"
            }
            _ => continue,
        };
        found.note_of(("principal", acl.principal.as_str()), why);
    }
    let users = cluster
        .users()
        .await
        .here()?
        .into_iter()
        .map(|it| it.name)
        .collect::<BTreeSet<_>>();
    for principal in principals
        .iter()
        .filter(|it| it.name() != "*" && !users.contains(it.name()))
    {
        let why =
            "it has ACLs, but no password here; no API returns passwords: mainstem user create";
        found.note_of(("principal", principal.as_str()), why);
    }
    let named = theirs.iter().chain(&ours).map(|it| it.principal.clone());
    let named = named.chain(users.iter().map(|it| Principal::user(it)));
    let local = guards::Local {
        acls: Vec::from_iter(ours.iter().filter(|it| !copied.contains(it)).cloned()),
        groups: own_connector_groups(source, cluster).await?,
        principals: named.filter(|it| it.name() != "*").collect(),
    };
    for principal in guards::add(&mut wanted, &local) {
        let why = match principal.name() {
            "*" => {
                "its ACLs would open this cluster's own groups or transactional ids, so each known user gets them with DENYs"
            }
            _ => "its ACLs get DENYs for this cluster's own groups and transactional ids",
        };
        found.note_of(("principal", principal.as_str()), why);
    }
    Ok(Some((wanted, ours.into_iter().collect())))
}

/// The groups of connectors that the source doesn't have. The others belong to workers that may move here.
async fn own_connector_groups(
    source: &SourceCluster,
    cluster: &Cluster,
) -> Result<Vec<String>, MirrorError> {
    let here = cluster
        .groups()
        .await
        .here()?
        .into_iter()
        .map(|it| it.group);
    let mut own = here
        .filter(|it| it.starts_with(CONNECTOR_GROUP_PREFIX))
        .collect::<BTreeSet<_>>();
    if !own.is_empty() {
        for theirs in source.cluster.groups().await.at_source()? {
            own.remove(&theirs.group);
        }
    }
    Ok(own.into_iter().collect())
}

pub(super) async fn follow(
    both: Both<'_>,
    status: &LinkStatus,
    found: &mut Findings,
) -> Result<(), MirrorError> {
    let names = |follows: bool| {
        let chosen = status
            .topics
            .iter()
            .filter(move |it| it.1.phase().follows() == follows);
        Vec::from_iter(chosen.map(|it| it.0.as_str()))
    };
    let (mirrored, promoted, image) = (names(true), names(false), both.site.host().image());
    if !both.link.settings.copies_acls || mirrored.is_empty() {
        return Ok(());
    }
    let others = image.topics().map(|it| it.name.as_str());
    let others = Vec::from_iter(others.filter(|it| !status.topics.contains_key(*it)));
    let cluster = both.site.cluster().await?;
    adopt(both, &image, &others, found).await?;
    let image = both.site.host().image();
    let made_by =
        |link: &str| Vec::from_iter(LinkEntry::all(&image, link).iter().filter_map(from_memo));
    let copied = Vec::from_iter(Link::names(&image).flat_map(|it| made_by(it)));
    let compared = compare((both.source, cluster), (&mirrored, &others), &copied, found).await?;
    let Some((wanted, ours)) = compared else {
        return Ok(());
    };
    let made = made_by(both.name);
    // The source's rights are revoked once its topics have moved.
    let kept = select(&made, &promoted, &[]);
    let is_kept = |it: &Acl| {
        kept.contains(it)
            || (it.pattern.kind == ResourceType::Topic && covers_any(&it.pattern, &promoted))
    };
    let added = Vec::from_iter(wanted.difference(&ours).cloned());
    let removed = Vec::from_iter(
        made.iter()
            .filter(|it| !wanted.contains(it) && !is_kept(it))
            .cloned(),
    );
    let steps = [
        (&added, Permission::Deny, true),
        (&removed, Permission::Allow, false),
        (&added, Permission::Allow, true),
        (&removed, Permission::Deny, false),
    ];
    for (acls, permission, adds) in steps {
        let chosen = Vec::from_iter(
            acls.iter()
                .filter(|it| it.permission == permission)
                .cloned(),
        );
        for some in chosen.chunks(ITEMS_PER_REQUEST) {
            let memos = some.iter().map(to_memo).collect();
            let remember = |added, removed| {
                both.site
                    .order(both.name, LinkCommand::Remember { added, removed })
            };
            if adds {
                remember(memos, Vec::new()).await?;
                cluster.create_acls(some).await.here()?;
            } else {
                cluster.delete_acls(some).await.here()?;
                remember(Vec::new(), memos).await?;
            }
        }
    }
    Ok(())
}

/// Takes over the ACLs of the topics that a reversed link has turned into mirrors, so that a revocation at the source follows.
async fn adopt(
    both: Both<'_>,
    image: &MetadataImage,
    others: &[&str],
    found: &mut Findings,
) -> Result<(), MirrorError> {
    let mut removed = LinkEntry::all(image, both.name);
    removed.retain(|it| matches!(it, LinkEntry::Adopted(_)));
    let names = removed.iter().filter_map(|it| match it {
        LinkEntry::Adopted(name) => Some(name.as_str()),
        _ => None,
    });
    let names = Vec::from_iter(names);
    if names.is_empty() {
        return Ok(());
    }
    let ours = both
        .site
        .cluster()
        .await?
        .acls_if_any(&AclFilter::default())
        .await
        .here()?;
    let mut ours = ours.unwrap_or_default();
    // Each site has its own administrators, and its own user for the other site's link.
    let is_of_site = |it: &&Acl| {
        let is_wide = matches!(
            it.operation,
            Operation::All | Operation::Alter | Operation::DescribeConfigs
        );
        it.pattern.kind == ResourceType::Cluster && it.permission == Permission::Allow && is_wide
    };
    let of_site = ours
        .iter()
        .filter(is_of_site)
        .map(|it| it.principal.clone())
        .collect::<BTreeSet<_>>();
    for acl in ours.extract_if(.., |it| of_site.contains(&it.principal)) {
        if acl.pattern.kind == ResourceType::Topic && covers_any(&acl.pattern, &names) {
            let why = "it administers or mirrors this cluster, so its ACLs stay, even if the source revokes them";
            found.note_of(("principal", acl.principal.as_str()), why);
        }
    }
    let (selected, mut added) = (select(&ours, &names, others), Vec::new());
    for acl in &ours {
        if selected.contains(acl) {
            added.push(to_memo(acl));
        } else if acl.pattern.kind == ResourceType::Topic && covers_any(&acl.pattern, &names) {
            found.note_of(
                ("principal", acl.principal.as_str()),
                "its ACL with a wildcard or a prefix stays, even if the source revokes it",
            );
        }
    }
    for some in added.chunks(ITEMS_PER_REQUEST) {
        both.site
            .order(
                both.name,
                LinkCommand::Remember {
                    added: some.to_vec(),
                    removed: Vec::new(),
                },
            )
            .await?;
    }
    both.site
        .order(
            both.name,
            LinkCommand::Remember {
                added: Vec::new(),
                removed,
            },
        )
        .await
}

/// The ACLs on these topics, and those on groups and transactional ids of the same principals.
fn select(all: &[Acl], mirrored: &[&str], others: &[&str]) -> BTreeSet<Acl> {
    let mut wanted = BTreeSet::new();
    for acl in all
        .iter()
        .filter(|it| it.pattern.kind == ResourceType::Topic)
    {
        let reaches_further = || {
            let is_own = acl.pattern.name.starts_with(PREFIX)
                || covers_any(&acl.pattern, &TOPICS.map(|it| it.0));
            is_own || covers_any(&acl.pattern, others)
        };
        let mut covered = mirrored
            .iter()
            .filter(|it| acl.pattern.matches(Resource::topic(it)))
            .peekable();
        if covered.peek().is_some() && (acl.permission == Permission::Deny || !reaches_further()) {
            wanted.insert(acl.clone());
        } else {
            let on = |topic: &&str| Pattern::literal(ResourceType::Topic, topic);
            wanted.extend(covered.map(|it| Acl {
                pattern: on(it),
                ..acl.clone()
            }));
        }
    }
    let principals = wanted
        .iter()
        .map(|it| it.principal.clone())
        .collect::<BTreeSet<_>>();
    let has_everybody = principals.iter().any(|it| it.name() == "*");
    let is_reader = |it: &Principal| {
        has_everybody || principals.contains(it) || (it.name() == "*" && !principals.is_empty())
    };
    let beside = all.iter().filter(|it| {
        matches!(
            it.pattern.kind,
            ResourceType::Group | ResourceType::TransactionalId
        )
    });
    wanted.extend(beside.filter(|it| is_reader(&it.principal)).cloned());
    wanted
}

fn covers_any(pattern: &Pattern, topics: &[&str]) -> bool {
    topics.iter().any(|it| pattern.matches(Resource::topic(it)))
}

fn to_memo(acl: &Acl) -> LinkEntry {
    let codes = [
        acl.pattern.kind.code(),
        acl.pattern.pattern_type.code(),
        acl.operation.code(),
        acl.permission.code(),
    ];
    LinkEntry::Acl(
        codes,
        [
            &*acl.pattern.name,
            acl.principal.as_str(),
            acl.host.as_str(),
        ]
        .map(str::to_owned),
    )
}

fn from_memo(memo: &LinkEntry) -> Option<Acl> {
    let LinkEntry::Acl([kind, pattern_type, operation, permission], [name, principal, host]) = memo
    else {
        return None;
    };
    Some(Acl {
        pattern: Pattern::new(
            ResourceType::from_code(*kind)?,
            PatternType::from_code(*pattern_type)?,
            name,
        ),
        principal: Principal::stored(principal),
        host: AclHost::new(host),
        operation: Operation::from_code(*operation)?,
        permission: Permission::from_code(*permission)?,
    })
}
