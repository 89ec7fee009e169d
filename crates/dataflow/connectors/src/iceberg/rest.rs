//! A client of Iceberg's REST catalogue API.

use std::fmt;

use async_trait::async_trait;
use iceberg::table::Table;
use iceberg::{
    Error, ErrorKind, NamespaceIdent, Result, Runtime, TableCommit, TableCreation, TableIdent,
};
use mainstem_plugin::Properties;
use mainstem_sinks::{RemoteCatalog, read_metadata};
use reqwest::Client;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::sync::Mutex;

use super::catalog::RestOptions;
use super::objects::Objects;
use crate::http::{self, HttpError, Response};

/// The settings of a branch. An update that omits one erases it.
const RETENTION: [&str; 3] = [
    "min-snapshots-to-keep",
    "max-snapshot-age-ms",
    "max-ref-age-ms",
];

pub(super) struct Rest {
    http: Client,
    options: RestOptions,
    token: Mutex<Option<String>>,
    /// The refs of the table at its last load. Each commit loads the table first.
    refs: Mutex<Value>,
}

#[derive(Deserialize)]
struct ServerConfig {
    defaults: Properties,
    overrides: Properties,
}

#[derive(Deserialize)]
struct Grant {
    access_token: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
struct Loaded {
    metadata_location: String,
    metadata: Value,
    config: Option<Properties>,
    storage_credentials: Option<Vec<StorageCredential>>,
}

#[derive(Deserialize)]
struct StorageCredential {
    prefix: String,
    config: Properties,
}

impl Rest {
    /// Logs in, and merges the server's configuration with ours.
    pub(super) async fn open(http: Client, options: RestOptions) -> Result<Self> {
        let token = Mutex::new(options.properties.get("token").cloned());
        let mut rest = Self {
            http,
            options,
            token,
            refs: Mutex::default(),
        };
        if rest.token.get_mut().is_none() {
            rest.log_in().await?;
        }
        let mut url = rest.options.uri.clone();
        url.set_path(&format!("{}v1/config", url.path()));
        if let Some(warehouse) = rest.option("warehouse") {
            url.query_pairs_mut().append_pair("warehouse", warehouse);
        }
        let config: ServerConfig = parse(&rest.call(url.as_str(), None).await?)?;
        let layers = [config.defaults, rest.options.properties, config.overrides];
        rest.options.properties = layers.into_iter().flatten().collect();
        Ok(rest)
    }

    fn option(&self, name: &str) -> Option<&str> {
        self.options.properties.get(name).map(String::as_str)
    }

    /// Gets a token with OAuth's client credentials. Returns false if there are none.
    async fn log_in(&self) -> Result<bool> {
        let Some(credential) = self.option("credential") else {
            return Ok(false);
        };
        let mut form = vec![
            ("grant_type", "client_credentials"),
            ("scope", self.option("scope").unwrap_or("catalog")),
        ];
        match credential.split_once(':') {
            Some((id, secret)) => form.extend([("client_id", id), ("client_secret", secret)]),
            None => form.push(("client_secret", credential)),
        }
        let request = self
            .http
            .post(self.options.login.clone())
            .headers(self.options.headers.clone());
        let mut response = http::send(request.form(&form)).await?;
        if response.status != 200 {
            // It may repeat the secret.
            response.body.clear();
            return Err(refusal(
                &response,
                "check iceberg.catalog.credential, .scope and .oauth2-server-uri",
            ));
        }
        *self.token.lock().await = Some(parse::<Grant>(&response)?.access_token);
        Ok(true)
    }

    /// Replaces an expired token.
    async fn call(&self, url: &str, body: Option<&Value>) -> Result<Response> {
        let response = self.send(url, body).await?;
        if matches!(response.status, 401 | 419) && self.log_in().await? {
            return self.send(url, body).await;
        }
        Ok(response)
    }

    async fn send(&self, url: &str, body: Option<&Value>) -> Result<Response> {
        let mut request = match body {
            Some(body) => self.http.post(url).json(body),
            None => self.http.get(url),
        };
        if let Some(token) = &*self.token.lock().await {
            request = request.bearer_auth(token);
        }
        Ok(http::send(request.headers(self.options.headers.clone())).await?)
    }

    fn namespaces_url(&self) -> String {
        let uri = &self.options.uri;
        match self.option("prefix").unwrap_or_default() {
            "" => format!("{uri}v1/namespaces"),
            prefix => format!("{uri}v1/{prefix}/namespaces"),
        }
    }

    /// The routes allow no character in a name that has a meaning in a URL.
    fn tables_url(&self, namespace: &NamespaceIdent) -> String {
        format!("{}/{}/tables", self.namespaces_url(), namespace.join("%1F"))
    }

    fn table_url(&self, name: &TableIdent) -> String {
        format!("{}/{}", self.tables_url(name.namespace()), name.name())
    }

    /// Each commit loads its table, so credentials from the catalogue are always fresh.
    fn table(&self, name: &TableIdent, loaded: Loaded) -> Result<Table> {
        let metadata = read_metadata(&loaded.metadata)?;
        let credentials = loaded.storage_credentials.into_iter().flatten();
        let folder = format!("{}/", metadata.location());
        let closest = credentials
            .filter(|credential| folder.starts_with(&credential.prefix))
            .max_by_key(|credential| credential.prefix.len());
        let mut properties = self.options.properties.clone();
        properties.extend(loaded.config.into_iter().flatten());
        properties.extend(closest.into_iter().flat_map(|credential| credential.config));
        Table::builder()
            .identifier(name.clone())
            .metadata(metadata)
            .metadata_location(loaded.metadata_location)
            .file_io(Objects::file_io(self.http.clone(), properties)?)
            .runtime(Runtime::current())
            .build()
    }
}

#[async_trait]
impl RemoteCatalog for Rest {
    async fn load(&self, name: &TableIdent) -> Result<Option<Table>> {
        let response = self.call(&self.table_url(name), None).await?;
        if response.status == 404 {
            return Ok(None);
        }
        let loaded: Loaded = parse(&response)?;
        // The crate hides the refs, and drops those of a version 1 table.
        *self.refs.lock().await = loaded.metadata["refs"].clone();
        self.table(name, loaded).map(Some)
    }

    async fn create(&self, namespace: &NamespaceIdent, table: TableCreation) -> Result<Table> {
        for depth in 1..=namespace.len() {
            // It may exist, and we may lack the right to create it. Only the outcome for the table counts.
            let body = json!({"namespace": namespace[..depth]});
            self.call(&self.namespaces_url(), Some(&body)).await?;
        }
        let body = json!({
            "name": table.name,
            "schema": table.schema,
            "partition-spec": table.partition_spec,
            "properties": table.properties,
            "stage-create": false,
        });
        let response = self.call(&self.tables_url(namespace), Some(&body)).await?;
        let name = TableIdent::new(namespace.clone(), table.name);
        if response.status != 200
            && let Some(theirs) = self.load(&name).await?
        {
            return Ok(theirs);
        }
        self.table(&name, parse(&response)?)
    }

    async fn update(&self, mut commit: TableCommit) -> Result<Table> {
        let mut updates = json!(commit.take_updates());
        keep_retention(&mut updates, &*self.refs.lock().await);
        let body = json!({"requirements": commit.take_requirements(), "updates": updates});
        let name = commit.identifier();
        let response = self.call(&self.table_url(name), Some(&body)).await?;
        if response.status == 400 {
            let refused = refusal(&response, "check the table, and the catalogue's log");
            return Err(Error::new(ErrorKind::DataInvalid, refused.message()));
        }
        self.table(name, parse(&response)?)
    }
}

/// Leaves the secrets out.
impl fmt::Debug for Rest {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_struct("Rest").finish_non_exhaustive()
    }
}

impl From<HttpError> for Error {
    fn from(cause: HttpError) -> Self {
        Self::new(ErrorKind::Unexpected, cause.to_string()).with_retryable(true)
    }
}

/// The iceberg crate moves a branch with an update that has no retention.
pub(super) fn keep_retention(updates: &mut Value, refs: &Value) {
    for update in updates.as_array_mut().into_iter().flatten() {
        if update["action"] == "set-snapshot-ref"
            && let Some(stored) = update["ref-name"].as_str().and_then(|name| refs.get(name))
        {
            for setting in RETENTION.into_iter().filter(|name| !stored[name].is_null()) {
                update[setting] = stored[setting].clone();
            }
        }
    }
}

fn parse<T: DeserializeOwned>(response: &Response) -> Result<T> {
    let remedy = match response.status {
        200 => return Ok(serde_json::from_slice(&response.body)?),
        401 | 403 | 419 => "check iceberg.catalog.token or iceberg.catalog.credential",
        409 => "if this lasts, lower tasks.max or commit less often",
        429 | 500.. => "check the catalogue's health",
        _ => "check iceberg.catalog.uri and iceberg.catalog.warehouse",
    };
    Err(refusal(response, remedy))
}

fn refusal(Response { status, body, .. }: &Response, remedy: &str) -> Error {
    let body: Value = serde_json::from_slice(body).unwrap_or_default();
    let cause = body["error"]["message"].as_str().unwrap_or_default();
    let answer = format!("the catalogue returned {status} {cause:.500}");
    Error::new(
        ErrorKind::Unexpected,
        format!("{}; {remedy}", answer.trim_end()),
    )
    .with_retryable(http::is_transient(*status))
}
