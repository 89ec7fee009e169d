//! Checks that the repository is tidy, and that every rule detects a violation.

use super::cycles;
use super::documents::{changelog, links, paths};
use super::layers::banned;
use super::{checks, examples, markup, own_text, reachable, sleeping, text};

#[test]
fn the_repository_is_tidy() {
    let found = super::check(&crate::root()).unwrap();
    let text: Vec<String> = found
        .iter()
        .map(|finding| format!("{}: {}", finding.place, finding.what))
        .collect();
    assert!(found.is_empty(), "{}", text.join("\n"));
}

#[test]
fn a_search_of_our_own_text_is_found() {
    for (source, count) in [
        ("cause.contains(\"column\")", 1),
        ("self.cause.contains(Self::RECOVERED)", 1),
        ("error.to_string().starts_with(\"line \")", 1),
        ("let cut = message\n    .split_once(\"; \");", 1),
        ("run.error?.what.includes(\"read-only\")", 1),
        (
            "// Foreign text: it has no code.\nmessage.contains(\"full\")",
            0,
        ),
        (
            "// Stored text: it has no kind.\ncause.contains(\"column\")",
            0,
        ),
        ("policy.contains(\"compact\") && causes.contains(&cause)", 0),
        ("message.contains(name)", 0),
        ("#[cfg(test)]\nmod tests {\nerror.contains(\"a\")", 0),
    ] {
        assert_eq!(own_text::check("a.rs", source).len(), count, "{source}");
        assert_eq!(own_text::check("a/tests.rs", source), []);
    }
}

#[test]
fn every_rule_about_text_detects_a_violation() {
    let check = |path: &str, source: &str, word: &str| {
        let found = text::check(path, source);
        assert!(
            found.iter().any(|finding| finding.what.contains(word)),
            "{path} {word}: {found:?}"
        );
    };
    assert!(text::check("crates/a/src/b.rs", "//! Owns b.\n").is_empty());
    check("crates/a/src/b.rs", "fn f() {}\n", "start the file");
    check(
        "crates/a/src/b.rs",
        &format!("//! b\n{}", "x\n".repeat(900)),
        "the limit is 800",
    );
    assert!(
        text::check(
            "crates/a/src/generated/b.rs",
            &format!("//! b\n{}", "x\n".repeat(900))
        )
        .is_empty()
    );
    check("crates/a/src/utils.rs", "//! b\n", "name the file");
    for (head, tail) in [("FIX", "ME"), ("tod", "o!()"), ("#[ig", "nore]")] {
        check(
            "crates/a/src/b.rs",
            &format!("//! b\n{head}{tail}\n"),
            "found ",
        );
    }
    check(
        "crates/a/tests/it/main.rs",
        concat!("//! b\nbind(\"127.0.0.1:", "9092\");\n"),
        "fixed ports",
    );
    for port in ["0", "1"] {
        let source = format!("//! b\nconnect(\"127.0.0.1:{port}\");\n");
        assert!(text::check("crates/a/tests/it/main.rs", &source).is_empty());
    }
}

#[test]
fn pages_never_turn_text_into_markup() {
    for (source, findings) in [
        ("<td>{value}</td>", 0),
        ("cell.innerHTML = value;", 1),
        ("<td dangerouslySetInnerHTML={{ __html: value }} />", 1),
    ] {
        assert_eq!(
            markup::check("page.tsx", source).len(),
            findings,
            "{source}"
        );
    }
}

#[test]
fn tests_sleep_on_a_simulated_clock_only() {
    let check = |files: &[(&str, &str)]| {
        let files = files.iter();
        let files = files.map(|(path, source)| ((*path).to_owned(), (*source).to_owned()));
        let found = sleeping::check(&files.collect::<Vec<_>>()).into_iter();
        found.map(|finding| finding.place).collect::<Vec<_>>()
    };
    let (test, model) = ("crates/a/src/b/tests.rs", "crates/a/src/b/tests/model.rs");
    for call in [
        concat!("std::thread::", "sleep(x);"),
        concat!("tokio::time::", "sleep(x).await;"),
        concat!("tokio::time::", "sleep_until(x).await;"),
    ] {
        assert_eq!(check(&[(test, ""), (model, call)]), [format!("{model}:1")]);
        assert_eq!(check(&[("crates/a/src/b.rs", call)]), [""; 0]);
        let paused = "#[tokio::test(start_paused = true)]";
        assert_eq!(check(&[(test, paused), (model, call)]), [""; 0]);
        let other = "crates/a/src/other/tests.rs";
        assert_eq!(
            check(&[(test, paused), (other, call)]),
            [format!("{other}:1")]
        );
    }
}

#[test]
fn banned_words_are_found_in_code_but_not_in_comments() {
    let words = vec!["std::time".to_owned()];
    assert_eq!(banned("a.rs", "use std::time::Instant;\n", &words).len(), 1);
    assert!(banned("a.rs", "// not std::time\n", &words).is_empty());
}

fn circle(root: (&str, &str), files: &[(&str, &str)]) -> Option<String> {
    let mut imports = cycles::Imports::default();
    for (file, source) in files.iter().chain([&root]) {
        imports.add(file, source);
    }
    imports.check("x").map(|finding| finding.what)
}

#[test]
fn modules_that_import_each_other_are_found() {
    let library = ("lib.rs", "mod a;\npub use a::{A, f};\npub use c::E;");
    let check = |files: &[(&str, &str)]| circle(library, files);
    let (a, b) = (
        ("a.rs", "use crate::{limits, b::{C, D}};"),
        ("b/mod.rs", "use crate::c::E;"),
    );
    assert_eq!(
        check(&[a, b, ("c.rs", "// crate::a\nuse crate::limits;")]),
        None
    );
    let circle = check(&[a, b, ("c.rs", "fn f() { crate::a::g() }")]);
    let told = "a.rs imports b, b/mod.rs imports c, c.rs imports a";
    assert!(circle.unwrap().ends_with(told));
    let exported = check(&[a, b, ("c.rs", "use crate::{A, E};")]);
    assert!(exported.unwrap().ends_with(told));
}

#[test]
fn a_folder_hides_no_circle_of_its_visible_modules() {
    let visible = "pub mod a;\npub(crate) mod b;\npub(crate) use a::A;";
    for (folder, import, is_found) in [
        (visible, "use crate::f::a::A;", true),
        (visible, "use crate::{limits, f::{c, a::*}};", true),
        (visible, "fn g() { super::super::a::h() }", true),
        (visible, "use crate::f::A;", true),
        (visible, "use super::a;", false),
        (visible, "use crate::{a, f::Own};", false),
        ("mod a;\npub(crate) mod b;", "use crate::f::a::A;", false),
    ] {
        let files = [("f/a.rs", "use super::b::B;"), ("f/b/c.rs", import)];
        let told =
            "modules import each other in a circle: f/a.rs imports f::b, f/b/c.rs imports f::a";
        let found = circle(("f/mod.rs", folder), &files);
        assert_eq!(found.as_deref(), is_found.then_some(told), "{import}");
    }
}

#[test]
fn a_channel_needs_a_capacity_or_a_comment() {
    for (source, findings) in [
        ("let (a, b) = mpsc::unbounded_channel();", 1),
        ("let (a, b) = channel::<Vec<u8>>();", 1),
        ("let (a, b) = mpsc::unbounded();", 1),
        ("let (a, b) = mpsc::channel(AHEAD);", 0),
        ("let (a, b) = oneshot::channel();", 0),
        ("let (a, b) = watch::channel(());", 0),
        ("// Bound: one per file.\n// More.\nchannel();", 0),
        ("// Bound: one per file.\nchannel();\nchannel();", 1),
    ] {
        let found = super::queues::check("crates/x/src/a.rs", source);
        assert_eq!(found.len(), findings, "{source}");
    }
}

#[test]
fn paths_in_documents_must_exist() {
    let found = paths(
        "README.md",
        "see `docs/x.md` and `crates/there.rs`, not `other/y`\n",
        |path| path.contains("there"),
    );
    assert_eq!(found.len(), 1);
    assert_eq!(found[0].what, "docs/x.md does not exist");
}

#[test]
fn links_in_documents_must_lead_somewhere() {
    let text =
        "# A & b: c\n[1](#a--b-c) [2](x.md#one) [3](x.md#two)\n[4](y.md) [5](https://y.md)\n";
    let read = |path: &str| (path == "x.md").then(|| "## One\n".to_owned());
    let found: Vec<String> = links("README.md", text, read)
        .into_iter()
        .map(|finding| finding.what)
        .collect();
    assert_eq!(found, ["x.md#two leads nowhere", "y.md leads nowhere"]);
}

#[test]
fn every_page_must_be_reachable_from_the_readme() {
    let pages = [
        ("README.md", "[1](docs/sql/a.md#one) [2](docs/adr)"),
        ("docs/sql/a.md", "[1](../b.md) [2](#two)"),
        ("docs/b.md", "[1](sql/a.md)"),
        ("docs/adr/1.md", ""),
        ("docs/sql/alone.md", ""),
        ("docs/x.md", "[1](y.md)"),
        ("docs/y.md", "[1](x.md) [2](b.md)"),
    ];
    let pages = pages.map(|(path, text)| (path.into(), text.to_owned()));
    let found = reachable::check(&pages.into());
    let lost: Vec<String> = found.into_iter().map(|finding| finding.place).collect();
    assert_eq!(lost, ["docs/sql/alone.md", "docs/x.md", "docs/y.md"]);
}

#[test]
fn a_page_with_examples_needs_a_test_or_a_reason() {
    let check = |document: &str, text: &str, expected: Option<&str>| {
        let found = examples::check(document, text, r#"check("docs/run.md", 0);"#);
        assert_eq!(found.map(|it| it.place).as_deref(), expected, "{text}");
    };
    let (sh, json) = ("```sh\nls\n```\n", "```json\n1\n```\n");
    check("docs/run.md", sh, None);
    check("docs/a.md", json, None);
    check("docs/a.md", &format!("{json}{sh}"), Some("docs/a.md:4"));
    check("docs/a.md", "```sql skip\n```\n", Some("docs/a.md:1"));
    check("docs/a.md", "```\nls\n```\n", Some("docs/a.md:1"));
    let reason = "<!-- No test runs these examples: they need root. -->";
    check("docs/a.md", &format!("{reason}\n{sh}"), None);
}

#[test]
fn the_changelog_has_a_limit() {
    assert!(changelog(&"a".repeat(8000)).is_none());
    let long = "a".repeat(8001);
    for (before, is_too_long) in [
        ("", true),
        ("\n### Upgrade steps\n", false),
        ("\n### Upgrade steps\n\n### Changes\n", true),
        ("\n### Upgrade steps\n\n## 0.1\n", true),
    ] {
        let found = changelog(&format!("{before}{long}"));
        assert_eq!(found.is_some(), is_too_long, "{before}");
    }
}

#[test]
fn the_table_of_checks_follows_the_scripts() {
    let page = |rows: &str| format!("a\n\n| check | what it does |\n|---|---|\n{rows}\n| b |\n");
    let rows = [
        checks::row("one", "\"\"\"One line.\"\"\"\n").unwrap(),
        checks::row("two", "\"\"\"First.\n\nSecond.\n\"\"\"\n").unwrap(),
    ];
    assert_eq!(
        checks::with_rows(&page("| `gone` | Stale. |\n"), &rows.concat()),
        Some(page("| `one` | One line. |\n| `two` | First. |\n"))
    );
    assert_eq!(checks::row("bare", "import json\n"), None);
    assert_eq!(checks::with_rows("no table\n", ""), None);
}

#[test]
fn a_test_may_be_ignored_only_for_being_slow() {
    let findings = |line: &str| text::check("a.rs", &format!("//! A.\n{line}\n")).len();
    assert_eq!(findings(text::SLOW), 0);
    assert_eq!(findings(&text::SLOW.replace("slow", "flaky")), 1);
}

/// The packages that Cargo selects with these options, each with its features.
fn packages(options: &str) -> std::collections::BTreeSet<String> {
    let mut cargo = std::process::Command::new(env!("CARGO"));
    cargo.args(["tree", "--locked", "--prefix=none", "--format={p} {f}"]);
    let output = cargo.args(options.split(' ')).output().expect("cargo runs");
    assert!(output.status.success(), "{output:?}");
    let tree = String::from_utf8(output.stdout).expect("names are text");
    tree.lines().map(|line| line.replace(" (*)", "")).collect()
}

/// Everything above the log is an optional feature, so that work on the broker builds fast.
#[test]
fn a_build_without_sql_has_no_arrow() {
    let has_arrow = |options| packages(options).iter().any(|it| it.contains("arrow"));
    assert!(has_arrow("--package mainstem --edges normal"));
    assert!(!has_arrow(
        "--package mainstem --edges normal --no-default-features"
    ));
}

/// One more feature for a test would make Cargo build that dependency twice, and everything above it.
#[test]
fn the_tests_reuse_every_library_of_the_binary() {
    let binary = packages("--package mainstem --edges no-dev");
    let tests = packages("--workspace");
    let rebuilt = Vec::from_iter(binary.difference(&tests));
    assert!(rebuilt.is_empty(), "tests change features of {rebuilt:?}");
}
