//! Requests to a server that gives one prepared response.

use rusty_s3::UrlStyle;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;

use super::*;
use crate::s3::store::OPTION_NAMES;

/// Uploads `abc`. Returns the head of the request, and the outcome.
async fn put(status: u16, headers: &str, body: &str) -> (String, Result<(), S3Error>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let client = Client {
        http: reqwest::Client::builder().no_proxy().build().unwrap(),
        bucket: Bucket::new(url.parse().unwrap(), UrlStyle::Path, "b", "us-east-1").unwrap(),
        credentials: Credentials::new("id", "secret"),
        option_names: &OPTION_NAMES,
    };
    let serve = async {
        let mut socket = BufReader::new(listener.accept().await.unwrap().0);
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            assert!(socket.read_line(&mut head).await.unwrap() > 0);
        }
        socket.read_exact(&mut [0; 3]).await.unwrap();
        let length = body.len();
        let response =
            format!("HTTP/1.1 {status} X\r\n{headers}content-length: {length}\r\n\r\n{body}");
        socket.write_all(response.as_bytes()).await.unwrap();
        head
    };
    futures::join!(serve, client.put("k", &[], Bytes::from_static(b"abc")))
}

#[tokio::test]
async fn an_upload_has_a_signed_checksum() {
    let (head, outcome) = put(200, "", "").await;
    outcome.unwrap();
    // RFC 1321 has this digest.
    assert!(
        head.contains("content-md5: kAFQmDzST7DWlj99KOF/cg=="),
        "{head}"
    );
    assert!(head.contains("SignedHeaders=content-md5%3Bhost"), "{head}");
}

#[tokio::test]
async fn errors_name_their_cause() {
    #[rustfmt::skip]
    let cases = [
        (301, "x-amz-bucket-region: eu-west-1\r\n", "", "set s3.region=eu-west-1", false),
        (400, "x-amz-bucket-region: eu-west-1\r\n", "", "set s3.region=eu-west-1", false),
        (400, "x-amz-bucket-region: us-east-1\r\n", "", "haven't expired", false),
        (400, "", "<Code>ExpiredToken</Code>", "renew the credentials", false),
        (400, "", "<Code>BadDigest</Code>", "BadDigest", true),
        (403, "", "<Code>RequestTimeTooSkewed</Code>", "clock", false),
        (403, "", "", "s3:PutObject", false),
    ];
    for (status, headers, body, expected, is_transient) in cases {
        let error = put(status, headers, body).await.1.unwrap_err();
        assert!(error.to_string().contains(expected), "{error}");
        assert_eq!(error.is_transient(), is_transient, "{error}");
    }
}

#[test]
fn a_region_has_the_domain_of_its_partition() {
    for (region, domain) in [
        ("eu-west-1", "amazonaws.com"),
        ("us-gov-west-1", "amazonaws.com"),
        ("cn-north-1", "amazonaws.com.cn"),
        ("eusc-de-east-1", "amazonaws.eu"),
        ("us-isob-east-1", "sc2s.sgov.gov"),
    ] {
        assert_eq!(
            aws_endpoint(region),
            format!("https://s3.{region}.{domain}")
        );
    }
}
