//! Temporary keys from STS's `AssumeRole`, which `object_store` lacks.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use object_store::CredentialProvider;
use object_store::aws::{AwsAuthorizer, AwsCredential, AwsCredentialProvider};
use object_store::client::HttpRequestBody;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use reqwest::Url;
use tokio::sync::Mutex;
use tokio::time::Instant;

use super::StoreError;
use super::error::wrap;
use super::s3::sts_url;
use super::settings::Settings;
use super::transport::{Transport, element, refusal};

const LIFETIME: &str = "client.assume-role.timeout-sec";

pub(super) struct Role {
    arn: String,
    /// The identity that assumes the role.
    caller: AwsCredentialProvider,
    sts: Url,
    region: String,
    form: String,
    lifetime: Duration,
    transport: Transport,
    /// The keys, and when to replace them.
    session: Mutex<Option<(Arc<AwsCredential>, Instant)>>,
}

impl Role {
    pub(super) fn new(
        arn: &str,
        caller: AwsCredentialProvider,
        region: &str,
        settings: &Settings<'_>,
        transport: &Transport,
    ) -> Result<Self, StoreError> {
        let seconds = settings.property(&[LIFETIME]).unwrap_or("3600");
        let seconds: u16 = seconds.parse().map_err(|_| StoreError::Setting {
            setting: LIFETIME,
            expected: "a number up to 43200",
        })?;
        let mut form = format!("Action=AssumeRole&Version=2011-06-15&DurationSeconds={seconds}");
        let session_name = settings.property(&["client.assume-role.session-name"]);
        for (name, value) in [
            ("RoleArn", Some(arn)),
            ("RoleSessionName", session_name.or(Some("mainstem"))),
            (
                "ExternalId",
                settings.property(&["client.assume-role.external-id"]),
            ),
        ] {
            if let Some(value) = value {
                form.extend(["&", name, "="]);
                form.extend(utf8_percent_encode(value, NON_ALPHANUMERIC));
            }
        }
        Ok(Self {
            arn: arn.to_owned(),
            caller,
            sts: sts_url(settings, region)?,
            region: region.to_owned(),
            form,
            lifetime: Duration::from_secs(seconds.into()),
            transport: transport.clone(),
            session: Mutex::default(),
        })
    }

    async fn assume(&self, caller: &AwsCredential) -> Result<AwsCredential, StoreError> {
        let mut request = http::Request::post(self.sts.as_str())
            .header("content-type", "application/x-www-form-urlencoded")
            .body(HttpRequestBody::from(self.form.clone()))
            .map_err(StoreError::setup)?;
        AwsAuthorizer::new(caller, "sts", &self.region)
            .try_authorize(&mut request, None)
            .map_err(StoreError::setup)?;
        let response = self.transport.exchange(request).await?;
        if let Some(refusal) = refusal(&response) {
            let role = self.arn.clone();
            return Err(StoreError::Role { role, refusal });
        }
        let field = |name: &str| match element(response.body(), name) {
            Some(text) => Ok(text.to_owned()),
            None => Err(StoreError::Unusable {
                url: self.arn.clone(),
                cause: format!("the response of STS has no {name}"),
            }),
        };
        Ok(AwsCredential {
            key_id: field("AccessKeyId")?,
            secret_key: field("SecretAccessKey")?,
            token: Some(field("SessionToken")?),
        })
    }
}

#[async_trait]
impl CredentialProvider for Role {
    type Credential = AwsCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<AwsCredential>> {
        let mut session = self.session.lock().await;
        let now = Instant::now();
        if let Some((keys, renewal)) = &*session
            && now < *renewal
        {
            return Ok(keys.clone());
        }
        let caller = self.caller.get_credential().await?;
        let keys = Arc::new(self.assume(&caller).await.map_err(wrap)?);
        // The other half is left for requests in flight.
        *session = Some((keys.clone(), now + self.lifetime / 2));
        Ok(keys)
    }
}

/// Leaves the secrets out.
impl fmt::Debug for Role {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.arn)
    }
}
