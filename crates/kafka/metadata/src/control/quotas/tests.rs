//! Valid and invalid quotas, and their precedence.

use mainstem_protocol::messages::alter_client_quotas_request::EntityData;

use super::*;
use crate::Changed;

/// Reads `user=alice client-id producer_byte_rate:5 consumer_byte_rate:-`. A type without a name is the default, and `-` removes a value.
fn entry(text: &str) -> EntryData {
    let mut entry = EntryData::default();
    for word in text.split_whitespace() {
        match (word.split_once('='), word.split_once(':')) {
            (None, Some((key, value))) => entry.ops.push(OpData {
                key: Str::from(key),
                value: value.parse().unwrap_or_default(),
                remove: value == "-",
            }),
            (named, _) => entry.entity.push(EntityData {
                entity_type: Str::from(named.map_or(word, |(kind, _)| kind)),
                entity_name: named.map(|(_, name)| Str::from(name)),
            }),
        }
    }
    entry
}

/// Returns the number of records, and the error messages.
fn alter(image: &mut MetadataImage, entries: &[&str]) -> (usize, String) {
    let request = AlterClientQuotasRequest {
        entries: entries.iter().copied().map(entry).collect(),
        validate_only: false,
    };
    let Decision { records, response } = alter_client_quotas(image, &request);
    for record in &records {
        image.apply(record, &mut Changed::default()).unwrap();
    }
    let mut copy = MetadataImage::default();
    for record in image.records() {
        copy.apply(&record, &mut Changed::default()).unwrap();
    }
    assert_eq!(copy, *image);
    let failed = response
        .entries
        .iter()
        .filter(|entry| entry.error_code != 0);
    let messages = failed.map(|entry| {
        assert_eq!(entry.error_code, ErrorCode::InvalidRequest.code());
        entry.error_message.as_deref().unwrap()
    });
    (records.len(), messages.collect())
}

#[test]
fn invalid_entries_change_nothing() {
    for (text, expected) in [
        ("producer_byte_rate:1", "Invalid empty client quota entity"),
        ("planet=mars", "Unhandled client quota entity type: planet"),
        ("user=", "Empty user not supported"),
        ("ip user", "Invalid quota entity combination"),
        ("ip=abc-123", "abc-123 is not a valid IP"),
        ("ip producer_byte_rate:1", "Invalid configuration key"),
        (
            "user connection_creation_rate:1",
            "Invalid configuration key",
        ),
        (
            "user consumer_byte_rate:1 speed:1",
            "Invalid configuration key speed",
        ),
        ("user request_percentage:0", "greater than 0"),
        ("user request_percentage:-1", "greater than 0"),
        ("user request_percentage:NaN", "finite"),
        ("user controller_mutation_rate:inf", "finite"),
        ("user producer_byte_rate:1.5", "fractional"),
        ("user producer_byte_rate:1e19", "too large for a LONG"),
        ("ip connection_creation_rate:3e9", "too large for an INT"),
        (
            "user producer_byte_rate:1 producer_byte_rate:2",
            "duplicate entity",
        ),
    ] {
        let (records, message) = alter(&mut MetadataImage::default(), &[text]);
        assert!(
            records == 0 && message.contains(expected),
            "{text}: {message}"
        );
    }
}

#[test]
fn only_changes_become_records() {
    let mut image = MetadataImage::default();
    for (text, records, entities) in [
        (
            "user=a client-id producer_byte_rate:5 request_percentage:0.5",
            2,
            1,
        ),
        (
            "client-id user=a producer_byte_rate:5 request_percentage:1",
            1,
            1,
        ),
        ("ip=::1 connection_creation_rate:5", 1, 2),
        ("user=a producer_byte_rate:- speed:-", 0, 2),
        (
            "user=a client-id producer_byte_rate:- request_percentage:-",
            2,
            1,
        ),
    ] {
        assert_eq!(
            alter(&mut image, &[text]),
            (records, String::new()),
            "{text}"
        );
        assert_eq!(image.quotas().iter().count(), entities, "{text}");
    }
}

#[test]
fn the_most_specific_entity_with_the_key_applies() {
    let by_precedence = [
        ("user=a client-id=c", true, true),
        ("user=a client-id", true, true),
        ("user=a", true, false),
        ("user client-id=c", true, true),
        ("user client-id", true, true),
        ("user", true, false),
        ("client-id=c", false, true),
        ("client-id", false, true),
    ];
    let mut image = MetadataImage::default();
    alter(
        &mut image,
        &[
            "user=b producer_byte_rate:99",
            "client-id consumer_byte_rate:77",
        ],
    );
    for (value, (entity, is_per_user, is_per_client_id)) in
        (1..).zip(by_precedence.into_iter().rev())
    {
        alter(
            &mut image,
            &[&format!("{entity} producer_byte_rate:{value}")],
        );
        let keys = [QuotaKey::Produce, QuotaKey::Fetch, QuotaKey::Request];
        let [produce, fetch, request] = image.quotas().of_client(&"a".into(), &"c".into(), keys);
        let expected = crate::AppliedQuota {
            value: f64::from(value),
            is_per_user,
            is_per_client_id,
        };
        assert_eq!(produce, Some(expected), "{entity}");
        assert_eq!(
            (fetch.map(|quota| quota.value), request),
            (Some(77.0), None)
        );
    }
}
