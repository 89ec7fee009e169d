//! Placeholders with the providers that a file declares.

use super::*;

const DECLARED: &str = "config.providers=f, dir,env,vault
config.providers.f.class=org.apache.kafka.common.config.provider.FileConfigProvider
config.providers.f.param.allowed.paths=/nowhere,DIR/open
config.providers.dir.class=org.apache.kafka.common.config.provider.DirectoryConfigProvider
config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider
config.providers.env.param.allowlist.pattern=CARGO_PKG|CARGO_PKG_N.*
config.providers.vault.class=org.example.Vault";

#[test]
fn placeholders_read_only_what_their_provider_allows() {
    let dir = tempfile::tempdir().unwrap();
    let at = |text: &str| text.replace("DIR", dir.path().to_str().unwrap());
    std::fs::create_dir(at("DIR/open")).unwrap();
    let secrets = "a=old\r\na = x\\\n  y \nb:${f:DIR/open/db:a}\nc \\ud83d\\ude00\n";
    std::fs::write(at("DIR/open/db"), secrets).unwrap();
    std::fs::write(at("DIR/token"), "a=HIDDEN\n").unwrap();
    std::os::unix::fs::symlink(at("DIR/token"), at("DIR/open/link")).unwrap();
    let given: Vec<_> = properties::read(&at(DECLARED)).collect();
    let providers = Providers::declared(|wanted| {
        let found = given.iter().find(|(name, _)| name == wanted);
        found.map(|(_, value)| value.as_str())
    });
    let cases = [
        ("ä${f:DIR/open/db:a}${f:DIR/open/db:c}.", Ok("äxy 😀.")),
        ("${f:DIR/open/db:b}", Ok("${f:DIR/open/db:a}")),
        ("${dir:DIR:token}", Ok("a=HIDDEN")),
        (
            "${1}${x:y}${env:CARGO_PKG_NAME}${",
            Ok("${1}${x:y}mainstem-security${"),
        ),
        ("${f:DIR/open/db:d}", Err("no such key")),
        ("${f:DIR/token:a}", Err("allowed.paths")),
        ("${f:DIR/open/../token:a}", Err("allowed.paths")),
        ("${f:DIR/open/link:a}", Err("allowed.paths")),
        ("${dir:/dev:zero}", Err("no such file")),
        ("${env:CARGO_PKG}", Err("no such variable")),
        ("${env:CARGO_PKG_VERSION}", Err("allowlist.pattern")),
        ("${vault:db:password}", Err("config.providers.vault.class")),
    ];
    for (value, expected) in cases {
        match (providers.resolve(&at(value)), expected) {
            (Ok(found), Ok(expected)) => assert_eq!(found, expected),
            (Err(error), Err(words)) => assert!(error.to_string().contains(words), "{error}"),
            (found, _) => panic!("{value}: {found:?}"),
        }
    }
    let files = providers.files(&at("${dir:DIR:token}${env:A}${f:/a:b}"));
    assert_eq!(files, [at("DIR/token"), at("/a")].map(PathBuf::from));
}
