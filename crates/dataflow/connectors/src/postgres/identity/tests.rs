//! Which tables may be published or altered. `interop/connect/check_identities.py` lets PostgreSQL judge the same rules.

use super::*;
use crate::postgres::catalog::Published;
use crate::postgres::publication::conflicts;
use crate::postgres::tests::config;

/// The table `s.t`: its identity's code, its primary key, and the kind of its generated column `g`.
fn table(identity: char, key: &str, generated: Option<char>) -> TableEntry {
    let key = (!key.is_empty()).then(|| KeyEntry {
        name: "t_pkey".to_owned(),
        is_primary: true,
        is_chosen: false,
        is_usable: true,
        columns: names(key),
    });
    TableEntry {
        oid: 7,
        schema: "s".to_owned(),
        name: "t".to_owned(),
        identity,
        keys: Vec::from_iter(key),
        generated: BTreeMap::from_iter(generated.map(|kind| ("g".to_owned(), kind))),
        ..TableEntry::default()
    }
}

fn names(letters: &str) -> Vec<String> {
    letters.chars().map(String::from).collect()
}

fn publication(name: &str, columns: &str, filtered: &str) -> PublicationEntry {
    let (columns, filtered) = (names(columns), names(filtered));
    PublicationEntry {
        name: name.to_owned(),
        needs_identity: true,
        tables: BTreeMap::from([(7, Listing { columns, filtered })]),
        ..PublicationEntry::default()
    }
}

fn settings(options: &str) -> Settings {
    Settings::new(&config(options)).unwrap()
}

#[test]
fn a_table_is_published_only_if_updates_keep_working() {
    use ReplicaIdentityError::{Generated, NoIdentity};
    let full = "replica.identity.autoset.values=.*:FULL";
    for (options, table, expected) in [
        ("", table('d', "a", Some('v')), None),
        ("", table('f', "", None), None),
        ("", table('d', "", None), Some(NoIdentity)),
        ("", table('i', "a", None), Some(NoIdentity)),
        ("", table('n', "a", None), Some(NoIdentity)),
        ("", table('f', "a", Some('s')), Some(Generated)),
        ("", table('f', "a", Some('v')), Some(Generated)),
        ("", table('d', "ag", Some('s')), Some(Generated)),
        (full, table('d', "", None), None),
        (full, table('d', "a", Some('s')), None),
        (full, table('d', "", Some('s')), Some(Generated)),
    ] {
        let settings = settings(options);
        let survey = Survey::new(&settings, vec![table], Vec::new());
        assert_eq!(survey.blockers().get(&7).copied(), expected);
    }
}

#[test]
fn an_identity_is_set_only_if_every_publication_allows_it() {
    use ReplicaIdentityError::{ColumnList, NoIdentity, RowFilter};
    for (wanted, table, (columns, filtered), expected) in [
        ("FULL", table('d', "a", None), ("", "a"), None),
        ("FULL", table('d', "a", None), ("ab", ""), Some(ColumnList)),
        ("DEFAULT", table('f', "a", None), ("", "a"), None),
        ("DEFAULT", table('f', "a", None), ("", "b"), Some(RowFilter)),
        ("DEFAULT", table('f', "", None), ("", ""), Some(NoIdentity)),
    ] {
        let settings = settings(&format!(
            "publication.autocreate.mode=no_tables replica.identity.autoset.values=.*:{wanted}"
        ));
        let theirs = publication("theirs", columns, filtered);
        let survey = Survey::new(&settings, vec![table], vec![theirs]);
        let verdict = survey.autoset(&survey.tables[0]).unwrap();
        assert_eq!(verdict.err(), expected, "{wanted} {columns} {filtered}");
    }
}

#[test]
fn a_partition_must_send_the_key_of_its_root() {
    for (root_key, leaf_key, is_unfit) in [
        ("a", "a", false),
        ("", "", false),
        ("", "a", true),
        ("a", "b", true),
    ] {
        let root = TableEntry {
            is_partitioned: true,
            published: Some(Published {
                columns: None,
                rows: None,
            }),
            ..table('d', root_key, None)
        };
        let leaf = TableEntry {
            oid: 8,
            parent: Some(7),
            ..table('d', leaf_key, None)
        };
        let settings = settings("");
        let survey = Survey::new(&settings, vec![root, leaf], Vec::new());
        assert_eq!(
            survey.unfit_roots().contains(&7),
            is_unfit,
            "{root_key} {leaf_key}"
        );
    }
}

#[test]
fn two_tables_never_share_a_topic() {
    for (second, is_published, expected) in [
        ("表", false, "none"),
        ("用户", false, "withheld"),
        ("用户", true, "fails"),
    ] {
        let named = |oid, name: &str, is_published: bool| TableEntry {
            oid,
            name: name.to_owned(),
            published: is_published.then_some(Published {
                columns: None,
                rows: None,
            }),
            ..table('d', "a", None)
        };
        let settings = settings("");
        let tables = vec![named(7, "订单", true), named(8, second, is_published)];
        let found = match conflicts(&settings, &Survey::new(&settings, tables, Vec::new())) {
            Ok(found) if found.is_empty() => "none",
            Ok(_) => "withheld",
            Err(error) => {
                assert!(error.to_string().contains("s.订单 and s.用户"));
                "fails"
            }
        };
        assert_eq!(found, expected);
    }
}

#[test]
fn a_partition_endangers_its_root() {
    let root = TableEntry {
        is_partitioned: true,
        ..table('f', "", None)
    };
    let leaf = TableEntry {
        oid: 8,
        name: "leaf".to_owned(),
        is_partition: true,
        parent: Some(7),
        ..table('d', "", None)
    };
    let settings = settings("publication.name=ours table.include.list=other");
    let survey = Survey::new(
        &settings,
        vec![root, leaf],
        vec![publication("ours", "", "")],
    );
    assert_eq!(Vec::from_iter(survey.blockers().into_keys()), [7, 8]);
    let [warning] = &survey.warnings()[..] else {
        panic!("{:?}", survey.warnings());
    };
    assert!(warning.starts_with("s.leaf: UPDATE and DELETE fail while the publication ours"));
}
