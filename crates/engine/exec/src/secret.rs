//! Secrets in options: references that the worker resolves, and what is hidden when a statement is shown.
//!
//! Definitions are stored in a topic, so anyone who can read the cluster can read a password in them. `${env:NAME}` and
//! `${file:/path}` keep it where the job runs.

use std::os::unix::fs::FileTypeExt;
use std::path::{Path, PathBuf};

use mainstem_connectors::CONNECTORS;
use mainstem_plugin::OptionType;
use mainstem_security::Files;
use mainstem_security::providers::{ProviderScope, ReadError, read_property, read_whole};
use mainstem_security::redact::Secrets;
use mainstem_sinks::{MysqlServer, PostgresServer, SinkError, without_ssl_mode};
use mainstem_syntax::hide;

/// Sinks that others create may read only environment variables with this prefix.
const SHARED: &str = "MAINSTEM_";

/// Where a secret is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reference {
    /// An environment variable.
    Variable(String),
    /// The content of a file, without the line break at its end. Or `PATH:KEY`, a property in a file.
    File(PathBuf),
}

impl std::fmt::Display for Reference {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Variable(name) => write!(out, "${{env:{name}}}"),
            Self::File(path) => write!(out, "${{file:{}}}", path.display()),
        }
    }
}

impl Reference {
    fn parse(text: &str) -> Result<Self, String> {
        match text.split_once(':') {
            Some(("env", name)) if !name.is_empty() => Ok(Self::Variable(name.to_owned())),
            Some(("file", path)) if Path::new(path).is_absolute() => Ok(Self::File(path.into())),
            Some(("file", _)) => Err(format!("the path in ${{{text}}} must be absolute")),
            _ => Err(format!(
                "${{{text}}} isn't known; use ${{env:NAME}} or ${{file:/path}}"
            )),
        }
    }

    /// True if this machine lacks the secret. A named pipe isn't tried, because a read would empty it.
    pub fn is_missing(&self, files: &Files) -> bool {
        !matches!(self, Self::File(path) if is_pipe(&path.to_string_lossy()))
            && self.read(files).is_err()
    }

    /// Reads the secret from this machine.
    fn read(&self, files: &Files) -> Result<String, SinkError> {
        let failed = |cause: String| SinkError::Secret {
            reference: self.to_string(),
            cause,
        };
        match self {
            Self::Variable(name) => {
                std::env::var(name).map_err(|_| failed("the variable isn't set".to_owned()))
            }
            Self::File(path) => read_file(&path.to_string_lossy(), &Shared(files))
                .map_err(|error| failed(error.to_string())),
        }
    }
}

/// A path may contain a colon, so a file with the whole name comes first.
fn read_file(place: &str, scope: &Shared<'_>) -> Result<String, ReadError> {
    match read_whole(place, scope) {
        // Some password managers serve a secret through a named pipe.
        Err(ReadError::NoFile) if is_pipe(place) => {
            let path = scope.permit_file(place).map_err(ReadError::Refused)?;
            let text = mainstem_stdx::text::read(std::fs::File::open(path)?)?;
            Ok(text.trim_end_matches(['\r', '\n']).to_owned())
        }
        Err(ReadError::NoFile) => {
            // The longest name of a file wins, because a key may contain a colon, too.
            let mut splits = place
                .rmatch_indices(':')
                .map(|(at, _)| (&place[..at], &place[at + 1..]));
            let found = splits.find(|(path, _)| Path::new(path).is_file());
            let (path, key) = found.ok_or(ReadError::NoFile)?;
            read_property(path, key, scope)
        }
        whole => whole,
    }
}

fn is_pipe(path: &str) -> bool {
    std::fs::metadata(path).is_ok_and(|file| file.file_type().is_fifo())
}

/// What a worker shares with sinks.
struct Shared<'a>(&'a Files);

impl ProviderScope for Shared<'_> {
    fn permit_file(&self, path: &str) -> Result<PathBuf, String> {
        self.0.permit_path(Path::new(path))
    }

    fn permit_variable(&self, name: &str) -> Result<(), String> {
        check_secret(self.0, &Reference::Variable(name.to_owned()))
    }
}

/// Checks whether a sink may use a secret of this machine. It could send the secret anywhere.
pub fn check_secret(files: &Files, secret: &Reference) -> Result<(), String> {
    match (files, secret) {
        (Files::Anywhere, _) => Ok(()),
        (Files::Below(_), Reference::File(path)) => {
            files.permit_path(path).map(drop).map_err(|_| {
                format!(
                    "this worker can't read {secret}; allow it with --files DIR when you start it"
                )
            })
        }
        (Files::Below(_), Reference::Variable(name)) if name.starts_with(SHARED) => Ok(()),
        (Files::Below(_), Reference::Variable(_)) => Err(format!(
            "others can create sinks here, too, so {secret} needs a name that starts with {SHARED}"
        )),
    }
}

/// True if a connector or a function declares an option as secret.
pub(crate) fn is_password(option: &str) -> bool {
    let mut options = CONNECTORS
        .iter()
        .flat_map(|it| it.options)
        .chain(mainstem_outbound::function::OPTIONS);
    // SQL has no such option without a dot, and a query may have such a column.
    option.contains('.')
        && options.any(|known| known.kind == OptionType::Password && known.covers(option))
}

/// Hides the secrets in a statement, so that it can be shown. See [`hide::secrets`].
pub fn hide_passwords(text: &str) -> String {
    hide::secrets(text, is_password)
}

/// Hides only what is certainly a password.
pub fn hide_sure_passwords(text: &str) -> String {
    hide::passwords(text, is_password)
}

/// A URL or another option, with references to secrets.
#[derive(Clone, PartialEq, Eq)]
pub struct SecretUrl {
    /// Each text is followed by a reference.
    parts: Vec<(String, Reference)>,
    rest: String,
}

/// The URL may have a password.
impl std::fmt::Debug for SecretUrl {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str("SecretUrl")
    }
}

impl SecretUrl {
    pub fn parse(url: &str) -> Result<Self, String> {
        let (mut parts, mut rest) = (Vec::new(), url);
        while let Some((before, after)) = rest.split_once("${") {
            let (reference, after) = after.split_once('}').ok_or("\"${\" needs a \"}\"")?;
            parts.push((before.to_owned(), Reference::parse(reference)?));
            rest = after;
        }
        Ok(Self {
            parts,
            rest: rest.to_owned(),
        })
    }

    /// A text in which `${` is no reference.
    pub fn literal(text: &str) -> Self {
        Self {
            parts: Vec::new(),
            rest: text.to_owned(),
        }
    }

    pub fn references(&self) -> impl Iterator<Item = &Reference> {
        self.parts.iter().map(|(_, reference)| reference)
    }

    /// The URL with the secrets of this machine.
    pub fn resolve(&self, files: &Files) -> Result<String, SinkError> {
        self.resolve_into(files, &mut Secrets::default())
    }

    /// Like [`Self::resolve`], and collects the secrets.
    pub(crate) fn resolve_into(
        &self,
        files: &Files,
        secrets: &mut Secrets,
    ) -> Result<String, SinkError> {
        self.with(|reference| {
            let secret = reference.read(files)?;
            secrets.add(&secret, &reference.to_string());
            Ok(secret)
        })
    }

    /// The text with a word in place of each secret.
    pub(crate) fn with_stand_ins(&self) -> String {
        self.with(|_| Ok("1".to_owned())).unwrap_or_default()
    }

    /// The URL with a word in place of each secret, to check the rest of it.
    pub(crate) fn example(&self, scheme: &str) -> String {
        match self.is_whole() {
            true => format!("{scheme}://host/database"),
            false => self.with_stand_ins(),
        }
    }

    /// See [`database_of`].
    pub(crate) fn database(&self) -> String {
        let written = self.with(|reference| Ok(reference.to_string()));
        let written = written.unwrap_or_default();
        // A reference in the login may have a slash, which would end the host.
        if let Ok(server) = MysqlServer::from_url(&without_login(&written), None) {
            return server.to_string();
        }
        match PostgresServer::from_url(&mainstem_sinks::with_optional_tls(&written), None) {
            Ok(server) => server.database(),
            Err(_) if !written.starts_with("postgres") => without_login(&written),
            // The whole URL or its port is a secret, so only the text can be compared.
            Err(_) => without_ssl_mode(&written),
        }
    }

    /// True if the whole URL is a secret.
    fn is_whole(&self) -> bool {
        let before = self.parts.iter().map(|(before, _)| before.len());
        self.parts.len() == 1 && self.rest.len() + before.sum::<usize>() == 0
    }

    fn with(
        &self,
        mut secret: impl FnMut(&Reference) -> Result<String, SinkError>,
    ) -> Result<String, SinkError> {
        let mut url = String::new();
        for (before, reference) in &self.parts {
            url.push_str(before);
            let secret = secret(reference)?;
            match url.contains("://") {
                true => url.extend(secret.bytes().map(encoded)),
                false => url.push_str(&secret),
            }
        }
        Ok(url + &self.rest)
    }
}

/// Names the database of a sink's URL, without reading its secrets. Another login or `sslmode` gives the same name.
pub fn database_of(url: &str) -> String {
    SecretUrl::parse(url).map_or_else(|_| url.to_owned(), |url| url.database())
}

/// Example: `redis://cache` for `redis://app:password@cache/`.
fn without_login(url: &str) -> String {
    let Some((scheme, rest)) = url.split_once("://") else {
        return without_ssl_mode(url);
    };
    let place = rest.rsplit('@').next().unwrap_or(rest);
    format!("{scheme}://{}", place.trim_end_matches('/'))
}

/// A byte in a part of a URL. Example: `%40` for `@`.
fn encoded(byte: u8) -> String {
    match byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'.' | b'_' | b'~') {
        true => char::from(byte).to_string(),
        false => format!("%{byte:02X}"),
    }
}

#[cfg(test)]
mod tests {
    use super::{Files, SecretUrl, database_of};

    #[test]
    fn errors_hide_every_password_of_a_sink() {
        let options = super::CONNECTORS.iter().flat_map(|it| it.options);
        let options = options.chain(mainstem_outbound::function::OPTIONS);
        for option in options.filter(|it| super::is_password(it.name)) {
            assert!(super::hide::may_be_password(option.name), "{}", option.name);
        }
    }

    #[test]
    fn a_secret_may_come_through_a_named_pipe() {
        let pipe = std::env::temp_dir().join(format!("mainstem-pipe-{}", std::process::id()));
        let made = std::process::Command::new("mkfifo").arg(&pipe).status();
        assert!(made.expect("runs").success());
        let url = SecretUrl::parse(&format!("${{file:{}}}", pipe.display())).expect("valid");
        let writer = std::thread::spawn(move || std::fs::write(&pipe, "s3cret\n").map(|()| pipe));
        assert_eq!(url.resolve(&Files::Anywhere).expect("a secret"), "s3cret");
        std::fs::remove_file(writer.join().expect("ends").expect("writes")).expect("removes");
    }

    #[test]
    fn only_the_server_and_the_name_identify_a_database() {
        let shop = "postgres://db:5432/shop";
        for (url, wanted) in [
            ("postgres://app:${file:/run/password}@db/shop", shop),
            ("postgresql://other@db:5432/shop?sslmode=verify-full", shop),
            ("postgres://?host=db&dbname=shop&connect_timeout=3", shop),
            ("postgres://shop@db", shop),
            (
                "mariadb://app:${file:/run/password}@db/shop?sslmode=required",
                "mysql://db:3306/shop",
            ),
            ("postgres://db:1/shop", "postgres://db:1/shop"),
            ("postgres://a,b:1/c", "postgres://a:5432,b:1/c"),
            ("postgres://a/c?hostaddr=::1", "postgres://::1:5432/c"),
            ("postgres://db/${env:A}", "postgres://db:5432/${env:A}"),
            (
                "postgres://db/shop?options=-csearch_path%3Da",
                "postgres://db:5432/shop?options=-csearch_path=a",
            ),
            ("${env:A}", "${env:A}"),
        ] {
            assert_eq!(database_of(url), wanted, "{url}");
        }
        let secret_port = "postgres://db:${env:PORT}/shop";
        let with_tls = format!("{secret_port}?sslmode=require");
        assert_eq!(database_of(&with_tls), database_of(secret_port));
    }

    #[test]
    fn a_reference_names_a_property_unless_a_file_has_its_whole_name() {
        let dir = std::env::temp_dir().join(format!("mainstem-keys-{}", std::process::id()));
        std::fs::create_dir_all(&dir).expect("a directory");
        std::fs::write(dir.join("db"), "password = one\nuser=app\n").expect("a file");
        std::fs::write(dir.join("db:user"), "key=two\n").expect("a file");
        let files = Files::Below(vec![dir.clone()]);
        for (place, wanted) in [
            ("db:password", Some("one")),
            ("db:user", Some("key=two")),
            ("db:user:key", Some("two")),
            ("db:missing", None),
        ] {
            let url = SecretUrl::parse(&format!("${{file:{}/{place}}}", dir.display()));
            let resolved = url.expect("valid").resolve(&files).ok();
            assert_eq!(resolved.as_deref(), wanted, "{place}");
        }
        std::fs::remove_dir_all(&dir).expect("removes");
    }

    #[test]
    fn references_are_resolved_where_the_sink_runs() {
        let dir = std::env::temp_dir().join(format!("mainstem-secret-{}", std::process::id()));
        std::fs::write(&dir, "p@ss/wörd\n").expect("a file");
        let reference = format!("${{file:{}}}", dir.display());
        let url = SecretUrl::parse(&format!("postgres://app:{reference}@db/app")).expect("valid");
        let resolved = url.resolve(&Files::Anywhere).expect("a secret");
        assert_eq!(resolved, "postgres://app:p%40ss%2Fw%C3%B6rd@db/app");
        assert_eq!(url.example("postgres"), "postgres://app:1@db/app");
        // The whole URL can be secret.
        let whole = SecretUrl::parse(&reference).expect("valid");
        assert_eq!(
            whole.resolve(&Files::Anywhere).expect("a secret"),
            "p@ss/wörd"
        );
        let refused = url.resolve(&Files::Below(Vec::new())).expect_err("refused");
        assert!(refused.to_string().contains("may not use"), "{refused}");
        std::fs::remove_file(&dir).expect("removes");
        let missing = url
            .resolve(&Files::Anywhere)
            .expect_err("no file")
            .to_string();
        assert!(missing.starts_with(&format!("{reference} can't be read where the job runs: ")));
        for (url, wanted) in [
            (
                "${env:NO_SUCH_VARIABLE}",
                "${env:NO_SUCH_VARIABLE} can't be read where the job runs: the variable isn't set",
            ),
            (
                "${vault:x}",
                "${vault:x} isn't known; use ${env:NAME} or ${file:/path}",
            ),
            ("${file:x}", "the path in ${file:x} must be absolute"),
            ("${env:x", "\"${\" needs a \"}\""),
        ] {
            let resolved = SecretUrl::parse(url).and_then(|url| {
                url.resolve(&Files::Anywhere)
                    .map_err(|error| error.to_string())
            });
            assert_eq!(resolved, Err(wanted.to_owned()));
        }
    }
}
