//! Subjects as text, and the rules that map them to users.

use super::super::{MappingRules, subject};
use super::*;

const CN: &[u8] = &[0x55, 4, 3];
const O: &[u8] = &[0x55, 4, 10];
const EMAIL: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 9, 1];
const UTF8: u8 = 0x0c;

/// An OID, and the tag and bytes of its value.
type Attribute<'a> = (&'a [u8], u8, &'a [u8]);

#[test]
fn subjects_are_printed_as_in_java() {
    let cases: [(&[&[Attribute<'_>]], &str); 8] = [
        (
            &[
                &[(CN, UTF8, b"alice,b")],
                &[(O, UTF8, "Ä".as_bytes())],
                &[(EMAIL, 0x16, b"a@b.c")],
            ],
            r"1.2.840.113549.1.9.1=#16056140622e63,O=Ä,CN=alice\,b",
        ),
        (&[&[(CN, UTF8, b"a"), (O, UTF8, b"b")]], "CN=a+O=b"),
        (&[&[(CN, UTF8, b"  a b ")]], r"CN=\ \ a b\ "),
        (&[&[(CN, UTF8, br#"=+<>#;"\"#)]], r#"CN=\=\+\<\>\#\;\"\\"#),
        (&[&[(CN, UTF8, b"admin\0x")]], r"CN=admin\00x"),
        (&[&[(CN, UTF8, b"\xff")]], "CN=#0c01ff"),
        (&[&[(CN, 0x1e, b"\0j\0\xf6")]], "CN=jö"),
        (&[], ""),
    ];
    let attribute = |(oid, tag, value): &Attribute<'_>| {
        element(
            SEQUENCE,
            &[&element(0x06, &[oid]), &element(*tag, &[value])],
        )
    };
    for (parts, expected) in cases {
        let part = |part: &&[Attribute<'_>]| {
            element(
                0x31,
                &[&part.iter().flat_map(attribute).collect::<Vec<u8>>()],
            )
        };
        let name = element(
            SEQUENCE,
            &[&parts.iter().flat_map(part).collect::<Vec<u8>>()],
        );
        assert_eq!(subject::print(&name).as_deref(), Some(expected));
    }
}

#[test]
fn the_first_rule_that_matches_the_whole_subject_applies() {
    let cases = [
        ("DEFAULT", "CN=Ann,O=x", "CN=Ann,O=x"),
        ("RULE:^CN=(.*?),O=x$/$1/L, DEFAULT", "CN=Ann,O=x", "ann"),
        (
            "RULE:^CN=(.*?),O=x$/$1/L,\n DEFAULT",
            "CN=Ann,O=y",
            "CN=Ann,O=y",
        ),
        ("RULE:CN=a/x/,RULE:CN=(a|ab)$/$1/U", "CN=ab", "AB"),
        ("RULE:CN=ann/admin/", "CN=anna", "no rule"),
        ("RULE:^CN=(.*),O=(.*)$/$2_$1@x/", "CN=a,O=b", "b_a@x"),
        (r"RULE:^CN=(.*)$/$12$2\$1/", "CN=a", "a2$2$1"),
        (r"RULE:^CN=(?<user>.*)\/.*$/${user}\/x/", "CN=a/b", "a/x"),
        (r"RULE:^CN=(\w+)$/$1/", "CN=jörg", "no rule"),
        ("RULE:.*/x/", "CN=a", "xx"),
        ("", "CN=a", "no rule"),
    ];
    for (rules, subject, expected) in cases {
        let name = MappingRules::parse(rules).unwrap().name_of(subject);
        assert_eq!(name.as_deref().unwrap_or("no rule"), expected, "{rules}");
    }
    for (rules, expected) in [
        ("default", "isn't DEFAULT"),
        ("RULE:a/b", "isn't DEFAULT"),
        ("RULE:(?!a).*/b/", "lookaround"),
    ] {
        assert_has(
            &MappingRules::parse(rules).unwrap_err().to_string(),
            expected,
        );
    }
}
