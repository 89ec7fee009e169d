//! Reads the options `iceberg.catalog` and `iceberg.catalog.*`.

use mainstem_plugin::{Config, Context, Error, Files, InvalidOption, Properties};
use mainstem_sinks::{Glue, Lake, LakeOptions, LakeWriter, Objects, TableName, WORKER_CREDENTIALS};
use reqwest::Url;
use reqwest::header::{HeaderMap, HeaderName};

use super::limits::REQUEST_TIMEOUT;
use super::rest::Rest;
use super::routes::{self, Routes};
use crate::failure::failure;
use crate::http;

pub(super) const WAREHOUSE: &str = "iceberg.catalog.warehouse";
pub(super) const URI: &str = "iceberg.catalog.uri";
pub(super) const LOGIN: &str = "iceberg.catalog.oauth2-server-uri";
const TYPE: &str = "iceberg.catalog.type";
const CLASS: &str = "iceberg.catalog.catalog-impl";
const FACTORY: &str = "iceberg.catalog.client.factory";
const IO: &str = "iceberg.catalog.io-impl";
const IO_CLASSES: &[&str] = &[
    "org.apache.iceberg.io.ResolvingFileIO",
    "org.apache.iceberg.hadoop.HadoopFileIO",
    "org.apache.iceberg.aws.s3.S3FileIO",
    "org.apache.iceberg.gcp.gcs.GCSFileIO",
    "org.apache.iceberg.azure.adlsv2.ADLSFileIO",
];
const REST_CLASS: &str = "org.apache.iceberg.rest.RESTCatalog";
const GLUE_CLASS: &str = "org.apache.iceberg.aws.glue.GlueCatalog";
const AUTH: &str = "iceberg.catalog.rest.auth.type";

/// Options that select an implementation, and the values that mean ours.
type Implementations = &'static [(&'static str, &'static [&'static str])];

const SQLITE: Implementations = &[
    (TYPE, &["jdbc", "sql"]),
    (CLASS, &["org.apache.iceberg.jdbc.JdbcCatalog"]),
    (IO, IO_CLASSES),
];
const REST: Implementations = &[(TYPE, &["rest"]), (CLASS, &[REST_CLASS]), (IO, IO_CLASSES)];
const GLUE: Implementations = &[(TYPE, &["glue"]), (CLASS, &[GLUE_CLASS]), (IO, IO_CLASSES)];

const UNSUPPORTED: &[(&str, &str)] = &[
    ("iceberg.catalog.audience", ""),
    ("iceberg.catalog.resource", ""),
    ("iceberg.catalog.client.assume-role.tags.", ""),
    ("iceberg.catalog.client.credentials-provider", ""),
    (FACTORY, "org.apache.iceberg.aws.AssumeRoleAwsClientFactory"),
    ("iceberg.catalog.glue.lakeformation-enabled", "false"),
    ("iceberg.catalog.lock-impl", ""),
    ("iceberg.catalog.s3.access-points.", ""),
    ("iceberg.catalog.s3.acl", ""),
    ("iceberg.catalog.s3.remote-signing-enabled", "false"),
    ("iceberg.catalog.s3.sse.", "none"),
    ("iceberg.catalog.s3.write.", "false"),
];

pub(super) enum Catalog {
    Sqlite(SqliteOptions),
    Rest(Box<RestOptions>),
    Glue(Properties),
}

pub(super) struct SqliteOptions {
    name: String,
    /// The local folder. With a bucket, it has only the catalog.
    warehouse: String,
    file: Option<String>,
    bucket: Option<String>,
    properties: Properties,
}

#[derive(Clone)]
pub(super) struct RestOptions {
    pub(super) uri: Url,
    pub(super) login: Url,
    pub(super) headers: HeaderMap,
    /// True if requests need the signature of AWS.
    pub(super) is_signed: bool,
    /// The options `iceberg.catalog.*` without that prefix, as a catalog names them.
    pub(super) properties: Properties,
}

impl Catalog {
    pub(super) fn read(config: &Config) -> Result<Self, InvalidOption> {
        let is = |name, class| {
            config.text(TYPE).eq_ignore_ascii_case(name) || config.text(CLASS) == class
        };
        let (is_rest, is_glue) = (is("rest", REST_CLASS), is("glue", GLUE_CLASS));
        let implementations = match (is_rest, is_glue) {
            (true, _) => REST,
            (_, true) => GLUE,
            _ => SQLITE,
        };
        for (option, supported) in implementations {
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
            false if is_glue => Self::glue(config)?,
            false => Self::Sqlite(SqliteOptions::read(config)?),
        })
    }

    fn glue(config: &Config) -> Result<Self, InvalidOption> {
        check_store(config)?;
        let table = only_table(config, "Glue commits one table at a time")?;
        let is_legal =
            |it: char| it.is_ascii_lowercase() || it.is_ascii_digit() || "._".contains(it);
        if table.is_some_and(|it| it.split('.').count() != 2 || !it.chars().all(is_legal)) {
            return Err(InvalidOption::new(
                routes::TABLES,
                "in Glue, a table is DATABASE.TABLE, with small letters, digits and _",
            ));
        }
        if config
            .get(WAREHOUSE)
            .is_some_and(|it| !it.is_empty() && !Objects::is_remote(it))
        {
            return Err(InvalidOption::new(
                WAREHOUSE,
                "for Glue, it is a URL in a bucket, such as s3://lake/tables",
            ));
        }
        const ENDPOINT: &str = "iceberg.catalog.glue.endpoint";
        config
            .get(ENDPOINT)
            .map(|url| http::base_url(ENDPOINT, url))
            .transpose()?;
        Ok(Self::Glue(properties(config)))
    }

    /// The local folder of the tables, or of their catalog.
    pub(super) fn warehouse(self) -> Option<String> {
        match self {
            Self::Sqlite(options) => Some(options.warehouse),
            Self::Rest(_) | Self::Glue(..) => None,
        }
    }

    /// True if a commit can change only one table.
    pub(super) fn is_remote(&self) -> bool {
        !matches!(self, Self::Sqlite(_))
    }

    /// What the catalog calls a table. Glue has no nested namespaces, so `shop.sales.orders` is `shop.sales__orders` there.
    pub(super) fn stored_name(&self, table: &str) -> String {
        match (self, table.split_once('.')) {
            (Self::Glue(_), Some((database, rest))) => {
                format!("{database}.{}", rest.replace('.', "__"))
            }
            _ => table.to_owned(),
        }
    }

    /// The lake of a remote catalog has only `table`.
    pub(super) async fn open(&self, context: &Context, table: &str) -> Result<Lake, Error> {
        let (table, connector) = (self.stored_name(table), &context.connector);
        let lake = match self {
            Self::Sqlite(options) => Lake::open(&options.permit(&context.files)?, connector).await,
            Self::Rest(options) => {
                let rest = Rest::open(http::client(REQUEST_TIMEOUT)?, *options.clone(), &table);
                let rest = rest.await.map_err(|cause| failure(cause.into()))?;
                Lake::remote(Box::new(rest), &table, connector)
            }
            Self::Glue(properties) => {
                let glue = Glue::new(properties.clone()).map_err(|cause| failure(cause.into()))?;
                Lake::remote(Box::new(glue), &table, connector)
            }
        };
        lake.map_err(failure)
    }
}

impl RestOptions {
    fn read(config: &Config) -> Result<Self, InvalidOption> {
        check_store(config)?;
        // The API has a request for several tables, but Apache's own server applies it table by table.
        only_table(
            config,
            "not every REST catalog commits several tables atomically",
        )?;
        let uri = http::base_url(URI, config.text(URI))?;
        let login = uri
            .join(config.get(LOGIN).unwrap_or("v1/oauth/tokens"))
            .map_err(|_| InvalidOption::new(LOGIN, "expected a URL"))?;
        let mut headers = HeaderMap::new();
        for (name, value) in config.with_prefix("iceberg.catalog.header.") {
            let header = name.parse::<HeaderName>().ok().zip(value.parse().ok());
            if header.is_none_or(|(name, value)| headers.try_insert(name, value).is_err()) {
                let option = format!("iceberg.catalog.header.{name}");
                return Err(InvalidOption::new(&option, "expected a valid HTTP header"));
            }
        }
        Ok(Self {
            uri,
            login,
            headers,
            is_signed: config.text(AUTH) == "sigv4"
                || config.boolean("iceberg.catalog.rest.sigv4-enabled"),
            properties: properties(config),
        })
    }
}

impl SqliteOptions {
    fn read(config: &Config) -> Result<Self, InvalidOption> {
        let (location, file) = (
            config.text(WAREHOUSE),
            config.get(URI).map(file).transpose()?,
        );
        let bucket = Objects::is_remote(location).then(|| location.to_owned());
        let warehouse = if bucket.is_some() {
            check_store(config)?;
            let remedy = "set it to jdbc:sqlite:FILE, because the catalog can't be in a bucket";
            let file = file
                .as_ref()
                .ok_or_else(|| InvalidOption::new(URI, remedy))?;
            file.rfind('/').map_or(".", |slash| &file[..=slash])
        } else {
            local_path(location)
        };
        if warehouse.is_empty() {
            return Err(InvalidOption::new(
                WAREHOUSE,
                "set it to the folder of the tables; for a topic with mainstem.table, start the nodes with --files DIR",
            ));
        }
        Ok(Self {
            name: config.text("iceberg.catalog").to_owned(),
            warehouse: warehouse.to_owned(),
            file,
            bucket,
            properties: properties(config),
        })
    }

    /// The lake checks its paths when it is opened.
    fn lake(&self, files: &Files) -> LakeOptions {
        let usual = LakeOptions::within(self.warehouse.as_ref(), files);
        LakeOptions {
            name: self.name.clone(),
            catalog: self.file.as_ref().map_or(usual.catalog, Into::into),
            bucket: self.bucket.clone(),
            properties: self.properties.clone(),
            ..usual
        }
    }

    /// Like [`Self::lake`], but a refusal names its option.
    fn permit(&self, files: &Files) -> Result<LakeOptions, InvalidOption> {
        let mut options = self.lake(files);
        let option = if self.bucket.is_some() {
            URI
        } else {
            WAREHOUSE
        };
        options.warehouse = files.permit(option, &self.warehouse)?;
        options.catalog = match &self.file {
            Some(file) => files.permit(URI, file)?,
            None => LakeOptions::at(&options.warehouse).catalog,
        };
        Ok(options)
    }
}

/// Where an Iceberg sink writes. `None` if another system has the catalog.
pub fn lake_writer(connector: &str, config: &Config, files: &Files) -> Option<LakeWriter> {
    let Ok(Catalog::Sqlite(options)) = Catalog::read(config) else {
        return None;
    };
    let tables = Vec::from_iter(
        config
            .list(routes::TABLES)
            .into_iter()
            .map(TableName::dotted),
    );
    Some(LakeWriter {
        job: format!("connector:{connector}"),
        lake: options.lake(files),
        tables: (!tables.is_empty()).then_some(tables),
        elsewhere: None,
    })
}

/// `None` if each topic has its own table, which can then hold that topic's positions.
fn only_table<'a>(config: &'a Config, why: &str) -> Result<Option<&'a str>, InvalidOption> {
    match config.list(routes::TABLES)[..] {
        [table] => Ok(Some(table)),
        [] if Routes::read(config)?.is_by_topic() => Ok(None),
        _ => Err(InvalidOption::new(
            routes::TABLES,
            format!("name one table, and use a connector for each: {why}"),
        )),
    }
}

fn properties(config: &Config) -> Properties {
    let mut properties = config.with_prefix("iceberg.catalog.");
    properties.retain(|_, value| !value.is_empty());
    let may_use = config.boolean(WORKER_CREDENTIALS).to_string();
    properties.insert(WORKER_CREDENTIALS.to_owned(), may_use);
    properties
}

/// Checks the options that concern object storage.
fn check_store(config: &Config) -> Result<(), InvalidOption> {
    const ROLE: &str = "iceberg.catalog.client.assume-role.arn";
    crate::unsupported::refuse(config, UNSUPPORTED)?;
    if !config.text(FACTORY).is_empty() && config.text(ROLE).is_empty() {
        return Err(InvalidOption::new(
            ROLE,
            "set it to the role that the factory assumes",
        ));
    }
    match config.text(WAREHOUSE) {
        url if url.contains("://") => {
            Objects::check(url).map_err(|cause| InvalidOption::new(WAREHOUSE, cause.to_string()))
        }
        _ => Ok(()),
    }
}

/// Fails for a location of a table on local disk that the worker may not use.
pub(super) fn permit(files: &Files, location: &str) -> Result<(), InvalidOption> {
    match Objects::is_remote(location) {
        true => Ok(()),
        false => files.permit(routes::TABLES, local_path(location)).map(drop),
    }
}

/// The path in `file:///a`, `file:/a` or `/a`.
fn local_path(location: &str) -> &str {
    let path = location
        .strip_prefix("file://")
        .or(location.strip_prefix("file:"));
    path.unwrap_or(location)
}

/// Reads the URI as Java or PyIceberg writes it. The message names only its scheme, because the rest may have a password.
fn file(uri: &str) -> Result<String, InvalidOption> {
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

fn unsupported(option: &str, what: &str) -> InvalidOption {
    let remedy = "use iceberg.catalog.type=rest or glue, or the uri jdbc:sqlite:FILE";
    InvalidOption::new(option, format!("{what} isn't supported; {remedy}"))
}
