//! Tests confirmation prompts.

use crate::node::Node;
use crate::terminal::Terminal;

/// Presses keys at the confirmation of `topic delete`. Returns the exit code, and whether the topic still exists.
fn delete_and_press(keys: &[&str]) -> (Option<i32>, bool) {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    node.must("topic create victim");
    let mut terminal = Terminal::new();
    let mut command = terminal.run(&node.command(&["topic", "delete", "victim"]));
    let mut child = command.spawn().unwrap();
    terminal.wait_for("delete topic victim and its 0 records. Go on? [y/N] ");
    for key in keys {
        terminal.press(key);
    }
    let code = child.wait().unwrap().code();
    (code, node.must("topic list").out.contains("victim"))
}

#[test]
fn only_a_yes_deletes() {
    assert_eq!(delete_and_press(&["y\n"]), (Some(0), false));
    assert_eq!(delete_and_press(&["n\n"]), (Some(1), true));
    // Enter, and Ctrl-D.
    assert_eq!(delete_and_press(&["\n"]), (Some(1), true));
    assert_eq!(delete_and_press(&["\x04"]), (Some(1), true));
}

#[test]
fn ctrl_c_cancels_and_later_keys_do_not_count() {
    assert_eq!(delete_and_press(&["\x03", "y\n"]), (Some(130), true));
}

#[test]
fn a_file_with_a_warning_is_sent_only_after_a_yes() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(&dir.path().join("data"));
    let file = dir.path().join("a.csv");
    std::fs::write(&file, "a,b\n1,2\na,b\n").unwrap();
    for (key, records) in [("n\n", 0), ("y\n", 1)] {
        let mut terminal = Terminal::new();
        let mut command = terminal.run(&node.command(&["produce", "t", file.to_str().unwrap()]));
        let mut child = command.spawn().unwrap();
        terminal.wait_for("[y/N] ");
        terminal.press(key);
        child.wait().unwrap();
        assert_eq!(node.run("consume t --until-end").lines().len(), records);
    }
}
