//! Translates Confluent's options for the address and the credentials of a bucket.

use mainstem_plugin::{Config, InvalidOption, OptionDef, OptionType, Properties};
use mainstem_sinks::{Objects, OptionNames, WORKER_CREDENTIALS, aws_endpoint};

use crate::http;

pub(super) const PROVIDER: &str = "s3.credentials.provider.class";
pub(super) const ROLE: &str = "s3.credentials.provider.sts.role.arn";
pub(super) const SESSION_NAME: &str = "s3.credentials.provider.sts.role.session.name";
pub(super) const EXTERNAL_ID: &str = "s3.credentials.provider.sts.role.external.id";
const ASSUME_ROLE: &str = "io.confluent.connect.s3.auth.AwsAssumeRoleCredentialsProvider";
const PROVIDERS: [&str; 3] = [
    "com.amazonaws.auth.DefaultAWSCredentialsProviderChain",
    "software.amazon.awssdk.auth.credentials.DefaultCredentialsProvider",
    ASSUME_ROLE,
];

pub(super) const OPTION_NAMES: OptionNames = OptionNames {
    bucket: "s3.bucket.name",
    region: "s3.region",
    endpoint: "store.url",
    credentials: "aws.access.key.id and aws.secret.access.key, or the worker's AWS_* variables",
    rights: "s3:ListBucket, s3:GetObject and s3:PutObject",
    conditional_writes: Some("enable.conditional.writes"),
};

/// The Iceberg sink has it too.
pub(crate) const WORKER_OPTION: OptionDef = OptionDef::new(
    WORKER_CREDENTIALS,
    OptionType::Boolean,
    "true",
    "Whether the connector may use the worker's credentials for an object store.",
);

/// Each option, and its name in Iceberg.
const PROPERTIES: [(&str, &str); 8] = [
    (WORKER_CREDENTIALS, WORKER_CREDENTIALS),
    ("s3.region", "client.region"),
    ("s3.path.style.access.enabled", "s3.path-style-access"),
    ("aws.access.key.id", "s3.access-key-id"),
    ("aws.secret.access.key", "s3.secret-access-key"),
    (ROLE, "client.assume-role.arn"),
    (SESSION_NAME, "client.assume-role.session-name"),
    (EXTERNAL_ID, "client.assume-role.external-id"),
];

/// The URL of the bucket, and the properties that open it.
pub(super) fn read(config: &Config) -> Result<(String, Properties), InvalidOption> {
    check_credentials(config)?;
    let OptionNames {
        bucket,
        region,
        endpoint,
        ..
    } = OPTION_NAMES;
    let name = config.text(bucket).trim_matches('/');
    if name.contains('/') {
        return Err(InvalidOption::new(
            bucket,
            "put the directory into topics.dir",
        ));
    }
    let url = format!("s3://{name}");
    Objects::check(&url).map_err(|cause| InvalidOption::new(bucket, cause.to_string()))?;
    let endpoint = match config.text(endpoint) {
        "" => aws_endpoint("s3", config.text(region))
            .map_err(|cause| InvalidOption::new(region, cause.to_string()))?,
        text => http::base_url(endpoint, text)?.into(),
    };
    let mut properties = Properties::from([("s3.endpoint".to_owned(), endpoint)]);
    properties
        .extend(PROPERTIES.map(|(option, name)| (name.to_owned(), config.text(option).to_owned())));
    Ok((url, properties))
}

/// To ignore a provider or one of its options would write as someone else.
fn check_credentials(config: &Config) -> Result<(), InvalidOption> {
    const PREFIX: &str = "s3.credentials.provider.";
    if config.text("aws.access.key.id").is_empty()
        != config.text("aws.secret.access.key").is_empty()
    {
        return Err(InvalidOption::new(
            "aws.secret.access.key",
            "set it together with aws.access.key.id",
        ));
    }
    for (rest, value) in config.with_prefix(PREFIX) {
        let (option, value) = (format!("{PREFIX}{rest}"), value.trim());
        let is_supported = match option.as_str() {
            PROVIDER => PROVIDERS
                .iter()
                .any(|class| class.eq_ignore_ascii_case(value)),
            other => [ROLE, SESSION_NAME, EXTERNAL_ID].contains(&other),
        };
        if !is_supported && !value.is_empty() {
            return Err(InvalidOption::new(
                &option,
                "this option isn't supported; remove it",
            ));
        }
    }
    if config.text(PROVIDER).eq_ignore_ascii_case(ASSUME_ROLE) && config.text(ROLE).is_empty() {
        return Err(InvalidOption::new(
            ROLE,
            "set it to the role that the provider assumes",
        ));
    }
    Ok(())
}
