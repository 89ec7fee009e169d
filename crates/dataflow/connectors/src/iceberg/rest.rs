//! A client of Iceberg's REST catalog API.

use std::fmt;
use std::sync::Arc;

use async_trait::async_trait;
use iceberg::table::Table;
use iceberg::{Error, ErrorKind, NamespaceIdent, Result, Runtime, TableCreation, TableIdent};
use mainstem_plugin::{Files, Properties};
use mainstem_sinks::{
    CredentialVendor, Loaded, Objects, RemoteCatalog, Signer, Update, read_metadata,
};
use reqwest::Client;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::sync::Mutex;

use super::catalog::RestOptions;
use crate::http::{self, HttpError, Response};

#[derive(Clone)]
pub(super) struct Rest {
    http: Client,
    options: RestOptions,
    /// The table whose credentials it renews.
    table: String,
    token: Arc<Mutex<Option<String>>>,
    signer: Option<Signer>,
    objects: Objects,
    /// A clone that renews the credentials of `objects`, which has only a weak reference to it.
    vendor: Option<Arc<dyn CredentialVendor>>,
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
struct TableResponse {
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
    pub(super) async fn open(http: Client, options: RestOptions, table: &str) -> Result<Self> {
        let token = Mutex::new(options.properties.get("token").cloned());
        let objects = Objects::new(Files::Below(Vec::new()), options.properties.clone());
        let signer = options
            .is_signed
            .then(|| Signer::of_rest(&options.properties));
        let mut rest = Self {
            signer: signer.transpose()?,
            http,
            options,
            table: table.to_owned(),
            token: Arc::new(token),
            vendor: None,
            objects,
        };
        if rest.token.lock().await.is_none() {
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
        let vendor = Arc::new(rest.clone());
        rest.objects
            .renew_with(Arc::downgrade(rest.vendor.insert(vendor)));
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
        let mut response = send(request.form(&form)).await?;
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

    /// The signature takes the header `Authorization`, so a token moves to another, as in Java's client.
    async fn send_signed(
        &self,
        signer: &Signer,
        url: &str,
        body: Option<&Value>,
    ) -> Result<Response> {
        let mut request = ::http::Request::get(url);
        if body.is_some() {
            request = request
                .method("POST")
                .header("content-type", "application/json");
        }
        if let Some(token) = &*self.token.lock().await {
            request = request.header("original-authorization", format!("Bearer {token}"));
        }
        let request = request.body(body.map(Value::to_string).unwrap_or_default());
        let mut request = request.map_err(|_| {
            Error::new(
                ErrorKind::Unexpected,
                "the catalog's URL, prefix or token can't be sent",
            )
        })?;
        request.headers_mut().extend(self.options.headers.clone());
        let (head, body) = signer.send(request).await?.into_parts();
        Ok(Response {
            status: head.status.as_u16(),
            headers: head.headers,
            body,
        })
    }

    async fn send(&self, url: &str, body: Option<&Value>) -> Result<Response> {
        if let Some(signer) = &self.signer {
            return self.send_signed(signer, url, body).await;
        }
        let mut request = match body {
            Some(body) => self.http.post(url).json(body),
            None => self.http.get(url),
        };
        if let Some(token) = &*self.token.lock().await {
            request = request.bearer_auth(token);
        }
        send(request.headers(self.options.headers.clone())).await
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

    /// Also takes the credentials that came with the table.
    fn table(&self, name: &TableIdent, loaded: TableResponse) -> Result<Table> {
        let metadata = read_metadata(&loaded.metadata)?;
        let credentials = loaded.storage_credentials.into_iter().flatten();
        let folder = format!("{}/", metadata.location());
        let closest = credentials
            .filter(|credential| folder.starts_with(&credential.prefix))
            .max_by_key(|credential| credential.prefix.len());
        let mut properties = self.options.properties.clone();
        properties.extend(loaded.config.into_iter().flatten());
        properties.extend(closest.into_iter().flat_map(|credential| credential.config));
        self.objects.grant(properties)?;
        Table::builder()
            .identifier(name.clone())
            .metadata(metadata)
            .metadata_location(loaded.metadata_location)
            .file_io(self.objects.file_io())
            .disable_cache()
            .runtime(Runtime::current())
            .build()
    }
}

#[async_trait]
impl RemoteCatalog for Rest {
    fn objects(&self) -> &Objects {
        &self.objects
    }

    async fn load(&self, name: &TableIdent) -> Result<Option<Loaded>> {
        let response = self.call(&self.table_url(name), None).await?;
        if response.status == 404 {
            return Ok(None);
        }
        let loaded: TableResponse = parse(&response)?;
        let refs = loaded.metadata["refs"].clone();
        let table = self.table(name, loaded)?;
        Ok(Some(Loaded { table, refs }))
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
            return Ok(theirs.table);
        }
        self.table(&name, parse(&response)?)
    }

    async fn update(&self, name: &TableIdent, update: &Update) -> Result<()> {
        let body = json!(update);
        let response = self.call(&self.table_url(name), Some(&body)).await?;
        if response.status == 400 {
            let refused = refusal(&response, "check the table, and the catalog's log");
            return Err(Error::new(ErrorKind::DataInvalid, refused.message()));
        }
        parse::<TableResponse>(&response).map(drop)
    }
}

#[async_trait]
impl CredentialVendor for Rest {
    async fn vend(&self) -> Result<()> {
        let name = TableIdent::from_strs(self.table.split('.'))?;
        self.load(&name).await.map(drop)
    }
}

/// Leaves the secrets out.
impl fmt::Debug for Rest {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_struct("Rest").finish_non_exhaustive()
    }
}

async fn send(request: reqwest::RequestBuilder) -> Result<Response> {
    let retried = |cause: HttpError| {
        Error::new(ErrorKind::Unexpected, cause.to_string()).with_retryable(true)
    };
    http::send(request).await.map_err(retried)
}

fn parse<T: DeserializeOwned>(response: &Response) -> Result<T> {
    let remedy = match response.status {
        200 => {
            // A proxy may respond with a page of its own while the catalog is down.
            let garbled = |_| {
                Error::new(
                    ErrorKind::Unexpected,
                    "the response isn't that of a REST catalog; check iceberg.catalog.uri",
                )
            };
            return serde_json::from_slice(&response.body)
                .map_err(|cause| garbled(cause).with_retryable(true));
        }
        401 | 403 | 419 => {
            "check iceberg.catalog.token or iceberg.catalog.credential, or for AWS iceberg.catalog.rest.*"
        }
        409 => "if this lasts, lower tasks.max or commit less often",
        429 | 500.. => "check the catalog's health",
        _ => "check iceberg.catalog.uri and iceberg.catalog.warehouse",
    };
    Err(refusal(response, remedy))
}

fn refusal(Response { status, body, .. }: &Response, remedy: &str) -> Error {
    let body: Value = serde_json::from_slice(body).unwrap_or_default();
    let cause = body["error"]["message"].as_str().unwrap_or_default();
    let answer = format!("the catalog returned {status} {cause:.500}");
    Error::new(
        ErrorKind::Unexpected,
        format!("{}; {remedy}", answer.trim_end()),
    )
    .with_retryable(http::is_transient(*status))
}
