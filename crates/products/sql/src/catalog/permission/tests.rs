//! Who may create, see and run what, against real ACLs.

use std::sync::{Arc, Mutex};

use mainstem_access::Operation::{All, Create, Read, Write};
use mainstem_access::ResourceType::Topic;
use mainstem_access::{
    Acl, AclSet, AuditEvent, Authority, AuthorizerPolicy, Login, LoginFuture, Pattern, Principal,
    Role, Surface,
};
use mainstem_dialect::computed::parse;
use mainstem_stdx::Secret;
use mainstem_syntax::statement::Statement;

use super::*;
use crate::define::Draft;
use crate::jobs::owners::Owners;

#[derive(Debug, Default)]
struct Node {
    acls: Mutex<AclSet>,
    audited: Mutex<Vec<AuditEvent>>,
}

impl Authority for Node {
    fn log_in<'a>(&'a self, _: &'a str, _: &'a Secret) -> LoginFuture<'a> {
        Box::pin(async { None })
    }

    fn is_current(&self, _: &Login) -> bool {
        false
    }

    fn allows(&self, caller: &Caller, operation: Operation, resource: Resource<'_>) -> bool {
        let acls = self.acls.lock().unwrap();
        AuthorizerPolicy::default()
            .decide(&acls, caller, operation, resource)
            .is_allowed()
    }

    fn audit(&self, event: AuditEvent) {
        self.audited.lock().unwrap().push(event);
    }
}

fn literal(user: &str, operation: Operation, topic: &str) -> Acl {
    Acl::allow(
        &Principal::user(user),
        operation,
        Pattern::literal(Topic, topic),
    )
}

/// `ann` has a few topics. `wild` has all but `secret`, and is no admin.
fn node() -> Arc<Node> {
    let mut acls = Role::Admin.acls(&Principal::user("root"));
    acls.extend([
        literal("ann", Read, "orders"),
        literal("ann", Read, "masked"),
        literal("ann", Write, "inbox"),
        literal("ann", Create, "inbox"),
        literal("ann", Create, "s"),
        literal("ann", All, "totals"),
        literal("ann", All, "dlq.totals"),
        literal("wild", All, "*"),
        Acl::deny(
            &Principal::user("wild"),
            All,
            Pattern::literal(Topic, "secret"),
        ),
    ]);
    let node = Node::default();
    for acl in acls {
        node.acls.lock().unwrap().insert(acl);
    }
    Arc::new(node)
}

fn rights(node: &Arc<Node>, user: &str) -> Permissions {
    let caller = Caller::new(Principal::user(user), [10, 0, 0, 5].into());
    Permissions::of(node.clone(), caller, Surface::Console)
}

fn draft(statement: &str, catalog: &Catalog) -> (String, Definition) {
    let directory = "/".as_ref();
    let draft = Draft {
        conventions: mainstem_dialect::meaning::Conventions::new(None),
        statement,
        directory,
        catalog,
    };
    match parse(statement).unwrap().remove(0).statement {
        Statement::CreateTopic { name, schema } => (name.text, draft.topic(schema)),
        Statement::CreateView {
            name,
            query,
            options,
        } => (
            name.text.clone(),
            draft.view(&name, query, options).unwrap().0,
        ),
        Statement::Insert {
            into,
            query,
            options,
        } => (
            "totals".to_owned(),
            draft.insert("totals", &into, query, options).unwrap().0,
        ),
        Statement::CreateSink {
            name,
            from,
            options,
        } => (
            name.text.clone(),
            draft.sink(&name, &from, options).unwrap().0,
        ),
        other => panic!("{other:?} defines nothing"),
    }
}

fn catalog() -> Catalog {
    let mut catalog = Catalog::default();
    for statement in [
        "CREATE SOURCE orders (n BIGINT, at TIMESTAMP, WATERMARK FOR at AS at - INTERVAL '1' SECOND)",
        "CREATE SOURCE inbox (n BIGINT)",
        "CREATE SOURCE alias (n BIGINT) WITH (topic = 'secret')",
        "CREATE SOURCE state (n BIGINT) WITH (topic = 'mainstem.masked.state')",
        "CREATE MATERIALIZED VIEW masked AS SELECT n % 10 AS n FROM alias",
    ] {
        let (name, definition) = draft(statement, &catalog);
        catalog.push(name, definition);
    }
    catalog
}

/// A user, a statement, and a part of the refusal. `VIEW` is short for `CREATE MATERIALIZED VIEW`.
const CREATIONS: &str = "
ann  | CREATE SOURCE s (n INT) WITH (topic = 'orders') |
ann  | CREATE SOURCE s (n INT) WITH (topic = 'inbox') |
ann  | CREATE SOURCE s (n INT) WITH (topic = 'secret') | READ on topic secret
ann  | CREATE SOURCE orders (n INT) |
ann  | CREATE SOURCE orders (n INT, iban AS 'mine') | WRITE on topic orders
ann  | CREATE SOURCE inbox (n INT, twice AS n * 2) |
ann  | CREATE SOURCE s (n INT, twice AS n * 2) WITH (topic = 'orders') |
ann  | CREATE SOURCE payouts (n INT) WITH (topic = 'inbox') | CREATE on topic payouts
ann  | CREATE TABLE payouts (n INT PRIMARY KEY) WITH (topic = 'inbox') | CREATE on topic payouts
ann  | VIEW payouts WITH (topic = 'totals', errors.deadletterqueue.topic.name = 'dlq.totals') AS SELECT n FROM orders | CREATE on topic payouts
wild | CREATE SOURCE secret (n INT) WITH (topic = 'inbox') | CREATE on topic secret
wild | CREATE SOURCE s (n INT) WITH (topic = 'mainstem.definitions') | only an admin
wild | CREATE SOURCE s (n INT) WITH (topic = 'mainstem.masked.state') | only an admin
ann  | VIEW totals AS SELECT n FROM orders |
ann  | VIEW totals AS SELECT n FROM masked |
ann  | VIEW totals AS SELECT n FROM inbox | READ on topic inbox
ann  | VIEW totals AS SELECT n FROM alias | READ on topic secret
ann  | VIEW totals AS SELECT n FROM orders UNION ALL SELECT n FROM alias | READ on topic secret
ann  | VIEW totals WITH (topic = 'payments') AS SELECT n FROM orders | WRITE on topic payments
ann  | VIEW totals WITH (errors.deadletterqueue.topic.name = 'secret') AS SELECT n FROM orders | WRITE on topic secret
ann  | VIEW totals AS SELECT window_start, count(*) AS n FROM TUMBLE(orders, at, INTERVAL '1' MINUTE) GROUP BY window_start | WRITE on topic late.totals
ann  | INSERT INTO inbox SELECT n FROM orders |
ann  | INSERT INTO alias SELECT n FROM orders | WRITE on topic secret
wild | VIEW v AS SELECT n FROM state | only an admin
wild | VIEW v WITH (topic = 'mainstem.definitions') AS SELECT n FROM orders | only an admin
wild | VIEW v WITH (topic = '_schemas') AS SELECT n FROM orders | only an admin
wild | VIEW definitions AS SELECT n FROM orders | is taken
wild | VIEW pipelines AS SELECT n FROM orders | is taken
wild | CREATE SOURCE s (n INT) WITH (topic = ':.:secret') | isn't a name of a topic
wild | VIEW v WITH (topic = ':.:secret', format = 'avro') AS SELECT n FROM orders | isn't a name of a topic
wild | CREATE SINK k FROM orders WITH (connector = 'sqlite', path = 'x.db') | only an admin
root | CREATE SINK k FROM orders WITH (connector = 'sqlite', path = 'x.db') |
root | VIEW v WITH (topic = '__mainstem_audit') AS SELECT n FROM orders | no job may write
";

#[test]
fn a_definition_needs_the_rights_for_all_its_topics() {
    let (node, catalog) = (node(), catalog());
    for line in CREATIONS.trim().lines() {
        let parts: Vec<_> = line.split('|').map(str::trim).collect();
        let (name, new) = draft(
            &parts[1].replace("VIEW", "CREATE MATERIALIZED VIEW"),
            &catalog,
        );
        match check_new(&rights(&node, parts[0]), (&name, &new), &catalog) {
            Ok(()) => assert_eq!(parts[2], "", "{line}"),
            Err(refusal) => {
                let is_expected = !parts[2].is_empty() && refusal.to_string().contains(parts[2]);
                assert!(is_expected, "{line}: {refusal}");
            }
        }
    }
}

#[test]
fn a_view_of_a_hidden_topic_shows_only_its_result() {
    let node = node();
    for user in ["ann", "wild"] {
        let shown = visible(&rights(&node, user), catalog());
        let names: Vec<_> = shown.in_order().into_iter().map(|(name, _)| name).collect();
        assert_eq!(names, ["orders", "inbox", "masked"]);
        let text = format!("{shown:?}");
        assert!(
            !text.contains("secret") && !text.contains("alias"),
            "{text}"
        );
    }
    assert!(
        visible(&rights(&node, "nobody"), catalog())
            .in_order()
            .is_empty()
    );
    assert_eq!(
        visible(&rights(&node, "root"), catalog()).in_order().len(),
        5
    );
}

#[test]
fn a_user_owns_a_limited_number_of_definitions() {
    let (ann, mut catalog) = (rights(&node(), "ann"), catalog());
    let (name, mut new) = draft("CREATE SOURCE s (n INT) WITH (topic = 'orders')", &catalog);
    new.owner = Some("User:ann@10.0.0.6".to_owned());
    for number in 0..OWNED_MAX {
        assert_eq!(check_new(&ann, (&name, &new), &catalog), Ok(()));
        catalog.push(number.to_string(), new.clone());
    }
    assert_eq!(
        check_new(&ann, (&name, &new), &catalog),
        Err(PermissionError::TooMany)
    );
}

#[test]
fn a_job_runs_only_while_its_owner_has_the_rights() {
    let (node, catalog) = (node(), catalog());
    let (name, mut job) = draft(
        "CREATE MATERIALIZED VIEW totals AS SELECT n FROM orders",
        &catalog,
    );
    assert_eq!(Owners::Unknown.admit((&name, &job), &catalog).err(), None);
    job.owner = Some("User:ann@10.0.0.5".to_owned());
    let objection = |owners: &Owners| owners.admit((&name, &job), &catalog).err();
    let of_node = Owners::OfNode(Some(node.clone()));
    assert_eq!(objection(&of_node), None);
    assert!(objection(&Owners::Unknown).is_some());
    node.acls
        .lock()
        .unwrap()
        .remove(&literal("ann", Read, "orders"));
    assert!(
        objection(&of_node)
            .unwrap()
            .contains("READ on topic orders")
    );
    assert_eq!(objection(&Owners::OfNode(None)), None);
    assert!(node.audited.lock().unwrap().is_empty());
}
