//! The filter language, on one record.

use mainstem_client::Record;

use super::*;
use crate::record::Decoder;

#[tokio::test]
async fn filters_match_or_name_their_mistake() {
    let value = r#"{"id":9007199254740993,"status":"Paid twice","items":[{"price":2.5}],"key":"é","gift":null}"#;
    let record = Record {
        topic: "orders".into(),
        partition: 0,
        offset: 0,
        timestamp: 0,
        key: Some("o-1".into()),
        value: Some(value.into()),
        headers: vec![("app.name".into(), Some("shop".into()))],
    };
    let record = Decoder::new(None).decode(&record).await;
    for (text, expected) in [
        ("", "true"),
        ("TWICE o-1 shop", "true"),
        ("'twice paid'", "false"),
        ("id=9007199254740993", "true"),
        ("id = 9007199254740992", "false"),
        ("status = 'Paid twice' AND items[0].price < 10", "true"),
        ("items.0.price < '10'", "false"),
        ("status > 1", "false"),
        ("id = 1 and key = o-1 or status ~ paid", "true"),
        ("key = o-1 value.key = é header.app.name = shop", "true"),
        (
            "gift = null missing = null missing != 1 value != null",
            "true",
        ),
        ("gift = 'null'", "false"),
        ("id >=", "The filter ends too early."),
        ("a or", "The filter ends too early."),
        ("a = 'b", "The filter has no closing '."),
        ("(a)", "The filter needs a word or quoted text at: (a)"),
    ] {
        let outcome = match Filter::new(None, text) {
            Ok(filter) => filter.matches(&record).to_string(),
            Err(error) => error.to_string(),
        };
        assert_eq!(outcome, expected, "{text}");
    }
}
