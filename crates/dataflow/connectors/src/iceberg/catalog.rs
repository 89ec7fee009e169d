//! Reads the options `iceberg.catalog` and `iceberg.catalog.*`.

use mainstem_plugin::{Config, Context, Error, Files, Problem, Properties};
use mainstem_sinks::{Lake, LakeOptions};
use reqwest::Url;
use reqwest::header::{HeaderMap, HeaderName};

use super::limits::REQUEST_TIMEOUT;
use super::rest::Rest;
use super::{objects, routes};
use crate::failure::failure;
use crate::http;

pub(super) const WAREHOUSE: &str = "iceberg.catalog.warehouse";
pub(super) const URI: &str = "iceberg.catalog.uri";
pub(super) const LOGIN: &str = "iceberg.catalog.oauth2-server-uri";
const TYPE: &str = "iceberg.catalog.type";
const CLASS: &str = "iceberg.catalog.catalog-impl";
const IO: &str = "iceberg.catalog.io-impl";
const ANY_IO: &str = "org.apache.iceberg.io.ResolvingFileIO";
const REST_CLASS: &str = "org.apache.iceberg.rest.RESTCatalog";

/// Options that select an implementation, and the values that mean ours.
type Implementations = &'static [(&'static str, &'static [&'static str])];

const SQLITE: Implementations = &[
    (TYPE, &["jdbc", "sql"]),
    (CLASS, &["org.apache.iceberg.jdbc.JdbcCatalog"]),
    (IO, &["org.apache.iceberg.hadoop.HadoopFileIO", ANY_IO]),
];
const REST: Implementations = &[
    (TYPE, &["rest"]),
    (CLASS, &[REST_CLASS]),
    (IO, &["org.apache.iceberg.aws.s3.S3FileIO", ANY_IO]),
];

const UNSUPPORTED: &[(&str, &str)] = &[
    ("iceberg.catalog.audience", ""),
    ("iceberg.catalog.resource", ""),
    ("iceberg.catalog.client.assume-role.", ""),
    ("iceberg.catalog.client.credentials-provider", ""),
    ("iceberg.catalog.client.factory", ""),
    ("iceberg.catalog.rest.auth.type", "oauth2"),
    ("iceberg.catalog.rest.sigv4-enabled", "false"),
    ("iceberg.catalog.s3.access-points.", ""),
    ("iceberg.catalog.s3.acl", ""),
    ("iceberg.catalog.s3.remote-signing-enabled", "false"),
    ("iceberg.catalog.s3.sse.", "none"),
    ("iceberg.catalog.s3.write.", "false"),
];

pub(super) enum Catalog {
    Sqlite(SqliteOptions),
    Rest(Box<RestOptions>),
}

pub(super) struct SqliteOptions {
    name: String,
    warehouse: String,
    file: Option<String>,
}

#[derive(Clone)]
pub(super) struct RestOptions {
    pub(super) uri: Url,
    pub(super) login: Url,
    pub(super) headers: HeaderMap,
    /// The options `iceberg.catalog.*` without that prefix, as a catalogue names them.
    pub(super) properties: Properties,
    table: String,
}

impl Catalog {
    pub(super) fn read(config: &Config) -> Result<Self, Problem> {
        let is_rest =
            config.text(TYPE).eq_ignore_ascii_case("rest") || config.text(CLASS) == REST_CLASS;
        for (option, supported) in if is_rest { REST } else { SQLITE } {
            if let Some(value) = config.get(option)
                && !supported
                    .iter()
                    .any(|ours| ours.eq_ignore_ascii_case(value))
            {
                return Err(unsupported(option, value));
            }
        }
        Ok(match is_rest {
            true => Self::Rest(Box::new(RestOptions::read(config)?)),
            false => Self::Sqlite(SqliteOptions::read(config)?),
        })
    }

    /// The local folder of the tables.
    pub(super) fn warehouse(self) -> Option<String> {
        match self {
            Self::Sqlite(options) => Some(options.warehouse),
            Self::Rest(_) => None,
        }
    }

    pub(super) async fn open(&self, context: &Context) -> Result<Lake, Error> {
        let lake = match self {
            Self::Sqlite(options) => {
                Lake::open(&options.permit(&context.files)?, &context.connector).await
            }
            Self::Rest(options) => {
                let rest = Rest::open(http::client(REQUEST_TIMEOUT)?, *options.clone()).await;
                let rest = rest.map_err(|cause| failure(cause.into()))?;
                Lake::remote(Box::new(rest), &options.table, &context.connector)
            }
        };
        lake.map_err(failure)
    }
}

impl RestOptions {
    fn read(config: &Config) -> Result<Self, Problem> {
        crate::unsupported::refuse(config, UNSUPPORTED)?;
        // The API has a request for several tables, but Apache's own server applies it table by table.
        let [table] = config.list(routes::TABLES)[..] else {
            let message = "name one table, and use a connector for each: not every REST catalogue commits several tables atomically";
            return Err(Problem::new(routes::TABLES, message));
        };
        if let Some((scheme, _)) = config.text(WAREHOUSE).split_once("://")
            && !objects::is_s3(scheme)
        {
            return Err(unsupported(WAREHOUSE, scheme));
        }
        let uri = http::base_url(URI, config.text(URI))?;
        let login = uri
            .join(config.get(LOGIN).unwrap_or("v1/oauth/tokens"))
            .map_err(|_| Problem::new(LOGIN, "expected a URL"))?;
        let mut headers = HeaderMap::new();
        for (name, value) in config.with_prefix("iceberg.catalog.header.") {
            let header = name.parse::<HeaderName>().ok().zip(value.parse().ok());
            if header.is_none_or(|(name, value)| headers.try_insert(name, value).is_err()) {
                let option = format!("iceberg.catalog.header.{name}");
                return Err(Problem::new(&option, "expected a valid HTTP header"));
            }
        }
        let mut properties = config.with_prefix("iceberg.catalog.");
        properties.retain(|_, value| !value.is_empty());
        Ok(Self {
            uri,
            login,
            headers,
            properties,
            table: table.to_owned(),
        })
    }
}

impl SqliteOptions {
    fn read(config: &Config) -> Result<Self, Problem> {
        let warehouse = local_path(WAREHOUSE, config.text(WAREHOUSE))?.to_owned();
        if warehouse.is_empty() {
            return Err(Problem::new(
                WAREHOUSE,
                "set it to the folder of the tables",
            ));
        }
        Ok(Self {
            name: config.text("iceberg.catalog").to_owned(),
            warehouse,
            file: config.get(URI).map(file).transpose()?,
        })
    }

    fn permit(&self, files: &Files) -> Result<LakeOptions, Problem> {
        let mut options = LakeOptions::within(&files.permit(WAREHOUSE, &self.warehouse)?, files);
        options.name.clone_from(&self.name);
        if let Some(file) = &self.file {
            options.catalog = files.permit(URI, file)?;
        }
        Ok(options)
    }
}

/// The path in `file:///a`, `file:/a` or `/a`.
pub(super) fn local_path<'a>(option: &str, location: &'a str) -> Result<&'a str, Problem> {
    match location.split_once("://") {
        Some(("file", path)) => Ok(path),
        Some((scheme, _)) => Err(unsupported(option, scheme)),
        None => Ok(location.strip_prefix("file:").unwrap_or(location)),
    }
}

/// Reads the URI as Java or PyIceberg writes it. The message names only its scheme, because the rest may have a password.
fn file(uri: &str) -> Result<String, Problem> {
    match uri
        .strip_prefix("jdbc:sqlite:")
        .or(uri.strip_prefix("sqlite:///"))
    {
        Some(file) => crate::sqlite_file::read(URI, file),
        None => {
            let scheme = uri.trim_start_matches("jdbc:").split_once(':');
            Err(unsupported(
                URI,
                scheme.map_or("this URI", |(scheme, _)| scheme),
            ))
        }
    }
}

fn unsupported(option: &str, what: &str) -> Problem {
    let remedy = "use iceberg.catalog.type=rest with a warehouse in S3, or the uri jdbc:sqlite:FILE with a warehouse on local disk";
    Problem::new(option, format!("{what} isn't supported; {remedy}"))
}
