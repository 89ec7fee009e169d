//! Files with records, settings and statements, as editors on other systems save them.

use crate::node::Node;

/// The same text with a byte-order mark, with CR alone, and in UTF-16.
fn forms(text: &str) -> [Vec<u8>; 3] {
    let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    let utf16 = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
    [windows.into(), text.replace('\n', "\r").into(), utf16]
}

#[test]
fn no_form_of_a_file_loses_a_line() {
    let [data, files] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let file = files.path().join("file");
    let path = file.to_str().unwrap();
    std::fs::write(&file, b"\xef\xbb\xbfnum.partitions=6\r# gr\xf6\xdfer\r").unwrap();
    let mut server = Node::server(data.path(), "127.0.0.1:0");
    server.args(["--config", path]);
    let node = Node::spawn(server);
    assert!(!node.banner.contains("unknown"), "{}", node.banner);

    // The node has no TLS, so only a client that misses the first line gets through.
    for form in forms("security.protocol=SSL\nclient.id=a\n") {
        std::fs::write(&file, &form).unwrap();
        let done = node.run_with(&["topic", "list", "--command-config", path], "");
        assert_ne!(done.code, Some(0), "{form:?}");
        assert!(done.err.contains("TLS"), "{done:?}");
    }
    for name in [
        "Security.Protocol",
        "security.protocol\u{a0}",
        "security_protocol",
    ] {
        std::fs::write(&file, format!("{name}=SSL")).unwrap();
        let done = node.run_with(&["topic", "list", "--command-config", path], "");
        assert!(done.err.contains("write security.protocol"), "{done:?}");
    }
    #[cfg(feature = "products")]
    for form in forms("-- note\nSELECT 1;\n") {
        std::fs::write(&file, &form).unwrap();
        let done = node.run_with(&["sql", path], "");
        assert_eq!(done.out, "1\n", "{done:?}");
    }
}

#[test]
fn produce_names_the_cause_before_it_sends() {
    let data = tempfile::tempdir().unwrap();
    let node = Node::start(data.path());
    let produce = ["produce", "t", "--format", "csv", "--quiet"];
    let done = node.run_with(&produce, "a,b\n1,2\n3,\"4\n5,6\n");
    assert_eq!(done.code, Some(1), "{done:?}");
    for part in ["line 3 opens a quote", "no record was sent"] {
        assert!(done.err.contains(part), "{done:?}");
    }
    let done = node.run_with(&produce, "a;b\n1;2\n3;2,5\n");
    assert_eq!(done.code, Some(0), "{done:?}");
    let read = node.must("consume t --until-end");
    assert_eq!(read.lines(), [r#"{"a":1,"b":2}"#, r#"{"a":3,"b":2.5}"#]);
}

#[cfg(feature = "products")]
#[test]
fn the_name_and_the_line_ends_of_a_file_hide_nothing() {
    let [data, files] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let node = Node::start(data.path());
    let proto = "syntax = \"proto3\";\r// A note\rmessage A { int32 id = 1; }\r";
    let connector =
        r#"{"name":"a","connector.class":"datagen","kafka.topic":"a","quickstart":"orders"}"#;
    for (command, name, text, code, message) in [
        ("schema register s", "A.PROTO", proto, 0, "version 1"),
        (
            "schema register s",
            "empty.avsc",
            "\n",
            1,
            "empty.avsc is empty",
        ),
        ("connector check", "A.JSON", connector, 0, ""),
        ("sql", "empty.sql", "", 0, "empty.sql is empty"),
        ("sql", "packed.sql", "PK\x03\x04", 1, "a ZIP archive"),
    ] {
        let file = files.path().join(name);
        std::fs::write(&file, text).unwrap();
        let done = node.run(&format!("{command} {}", file.display()));
        assert_eq!(done.code, Some(code), "{name}: {done:?}");
        assert!(
            format!("{}{}", done.out, done.err).contains(message),
            "{name}: {done:?}"
        );
    }
    assert!(node.must("schema get s").out.contains("message A"));
}
