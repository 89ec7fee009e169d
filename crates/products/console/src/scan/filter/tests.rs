//! The filter language, on one record.

use mainstem_client::Record;

use super::*;
use crate::record::Decoder;

async fn outcome(text: &str, value: &str) -> String {
    let record = Record {
        topic: "orders".into(),
        partition: 0,
        offset: 0,
        growths: 0,
        timestamp: 0,
        key: Some("o-1".into()),
        value: Some(value.to_owned().into()),
        headers: vec![("app.name".into(), Some("shop".into()))],
    };
    let record = Decoder::new(None).decode(&record).await;
    match Filter::new(None, text) {
        Ok(filter) => format!("{:?}", filter.judge(&record)),
        Err(error) => error.to_string(),
    }
}

#[tokio::test]
async fn filters_match_or_name_their_mistake() {
    let value = r#"{"id":9007199254740993,"status":"Paid twice","items":[{"price":2.5}],"key":"é","gift":null}"#;
    for (text, expected) in [
        ("", "Yes"),
        ("TWICE o-1 shop", "Yes"),
        ("'twice paid'", "No"),
        ("id=9007199254740993", "Yes"),
        ("id = 9007199254740992", "No"),
        ("status = 'Paid twice' AND items[0].price < 10", "Yes"),
        ("items.0.price < '10'", "No"),
        ("status > 1", "Unknown"),
        ("status = 1", "No"),
        ("id = 1 and key = o-1 or status ~ paid", "Yes"),
        ("key = o-1 value.key = é header.app.name = shop", "Yes"),
        (
            "gift = null missing = null missing != 1 value != null",
            "Yes",
        ),
        ("gift = 'null'", "No"),
        ("id >=", "The filter ends too early."),
        ("a or", "The filter ends too early."),
        ("a = 'b", "The filter has no closing '."),
        ("f(a)", "The filter needs a word or quoted text at: (a)"),
        ("a)", "The filter needs a word or quoted text at: )"),
        ("()", "The filter needs a word or quoted text at: )"),
        ("id in (1, 2", "The filter has no closing )."),
        (
            "(((((((((((((((((a",
            "The filter has more than 16 levels of parentheses.",
        ),
        ("status LIKE 'P%i_e' value.key like '_'", "Yes"),
        (
            "status LIKE 'p%' or status like 'Paid' or gift like %",
            "No",
        ),
        ("status ILIKE 'p%' and value.key ilike 'É'", "Yes"),
        (r"status NOT LIKE 'Paid\_%'", "Yes"),
        ("key IN (o-2,'o-1') and id not in (1, 2)", "Yes"),
        ("id = 1 and (key = o-1 or status ~ paid)", "No"),
        ("not id = 1 and NOT (id = 2 or id = 3)", "Yes"),
        ("not (status > 1)", "Unknown"),
        ("gift IS NULL and id is not null", "Yes"),
        ("items.0.price between 2.5 and 3", "Yes"),
        ("items.0.price between 1 and 2", "No"),
        ("not found", "No"),
        ("logged in", "No"),
    ] {
        assert_eq!(outcome(text, value).await, expected, "{text}");
    }
}

#[tokio::test]
async fn an_unreadable_value_is_unknown_unless_another_term_decides() {
    for (text, value, expected) in [
        ("price > 400", "price=500", "Unknown"),
        ("price != 400", r#"{"price":500"#, "Unknown"),
        ("price = null", "", "Unknown"),
        ("price > 400", r#"{"price":"NaN"}"#, "Unknown"),
        ("price > 400", r#"{"price":"Infinity"}"#, "Yes"),
        ("price > 400", r#"{"price":null}"#, "No"),
        ("price > 400", "500", "No"),
        ("price > 400 and key = o-2", "text", "No"),
        ("price > 400 and key = o-1", "text", "Unknown"),
        ("price > 400 or key = o-1", "text", "Yes"),
        ("price > 400 or key = o-2", "text", "Unknown"),
        ("value = text", "text", "Yes"),
    ] {
        assert_eq!(outcome(text, value).await, expected, "{text}: {value}");
    }
}

#[test]
fn numbers_are_compared_exactly() {
    // Ascending. The spellings in one entry are equal.
    let ladder = [
        "-1e400",
        "-10 -1E+1 -10.00",
        "-9.99",
        "-1e-400",
        "0 -0 0.000 0e9",
        "1e-400",
        "0.05 .05 5e-2",
        "0.1",
        "0.10000000000000000001",
        "7 +7 007 7. 0.7e1",
        "100 1e2",
        "12345678901234567890.123456788",
        "12345678901234567890.123456789",
        "340282366920938463463374607431768211456",
        "340282366920938463463374607431768211457",
    ];
    let ranked = ladder.iter().enumerate();
    let ranked = ranked.flat_map(|(rank, texts)| texts.split(' ').map(move |text| (rank, text)));
    for (rank, text) in ranked.clone() {
        for (other_rank, other) in ranked.clone() {
            let found = Number::parse(other).unwrap().place_of(text);
            assert_eq!(found, Some(rank.cmp(&other_rank)), "{text} and {other}");
        }
    }
    for word in ["", "-", ".", "e5", "1e", "1.2.3", "--1", "0x10", "inf"] {
        assert!(Number::parse(word).is_none(), "{word}");
    }
}
