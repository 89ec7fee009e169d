//! Tests the error codes.

use mainstem_protocol::ErrorCode;

#[test]
fn codes_have_no_gaps_and_unknown_ones_are_server_errors() {
    let codes: Vec<i16> = ErrorCode::ALL.iter().map(|error| error.code()).collect();
    assert_eq!(codes, (-1..=136).collect::<Vec<i16>>());
    for error in ErrorCode::ALL {
        assert_eq!(ErrorCode::from_code(error.code()), *error);
    }
    assert_eq!(ErrorCode::from_code(9999), ErrorCode::UnknownServerError);
}
