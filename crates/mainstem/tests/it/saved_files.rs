//! Files with settings and statements, as editors on other systems save them.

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
    #[cfg(feature = "products")]
    for form in forms("-- note\nSELECT 1;\n") {
        std::fs::write(&file, &form).unwrap();
        let done = node.run_with(&["sql", path], "");
        assert_eq!(done.out, "1\n", "{done:?}");
    }
}
