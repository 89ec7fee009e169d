//! What a form needs: the classes, and their options with problems. Connect echoes the values; a form never does.

use axum::http::Method;
use mainstem_monitor::connect::secrets::{KeepError, Properties, SecretConfig};
use mainstem_monitor::connect::{ConnectorTrial, items, text};
use mainstem_monitor::model::ConnectorKind;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::config::{secrets_of, stored};
use super::error::without_secrets;
use crate::console::UserConsole;
use crate::http::{ApiError, Json};

#[derive(Serialize, JsonSchema)]
pub(super) struct ConnectorPlugins {
    plugins: Vec<ConnectorPlugin>,
}

#[derive(Serialize, JsonSchema)]
struct ConnectorPlugin {
    class: String,
    kind: ConnectorKind,
}

#[derive(Deserialize, JsonSchema)]
pub(super) struct ConnectorDraft {
    /// At least `connector.class`.
    config: Properties,
    /// The connector whose secrets stand in for `[hidden]`.
    existing: Option<String>,
}

#[derive(Serialize, JsonSchema)]
pub(super) struct ConnectorForm {
    /// They depend on the draft: each transform adds its own.
    options: Vec<ConnectorOption>,
    warnings: Vec<String>,
}

#[derive(Default, Serialize, JsonSchema)]
struct ConnectorOption {
    name: String,
    group: Option<String>,
    /// Empty for an option that the class doesn't declare.
    doc: String,
    default: Option<String>,
    is_required: bool,
    is_secret: bool,
    /// The value may name several choices, with commas.
    is_list: bool,
    choices: Vec<String>,
    errors: Vec<String>,
}

pub(super) async fn plugins(console: UserConsole) -> Result<Json<ConnectorPlugins>, ApiError> {
    let listed = console
        .connect()?
        .call(Method::GET, &["connector-plugins"], "", None)
        .await?;
    let plugin = |plugin: &Value| ConnectorPlugin {
        class: text(&plugin["class"]).to_owned(),
        kind: ConnectorKind::deserialize(&plugin["type"]).unwrap_or_default(),
    };
    let mut plugins: Vec<_> = items(&listed).map(plugin).collect();
    // Connect lists each installed version.
    plugins.dedup_by(|one, other| one.class == other.class);
    Ok(Json(ConnectorPlugins { plugins }))
}

pub(super) async fn validate(
    console: UserConsole,
    Json(draft): Json<ConnectorDraft>,
) -> Result<Json<ConnectorForm>, ApiError> {
    let kept = draft.stored(&console).await?.keep(&draft.config);
    let config = json!(kept.as_ref().unwrap_or(&draft.config));
    let secrets = secrets_of(&console, &config).await?;
    let checked = console.connect()?.validate(&config).await;
    let mut form = ConnectorForm::new(
        &checked.map_err(|error| without_secrets(error, &secrets))?,
        &secrets,
    );
    if let Err(error) = kept {
        form.ask_again(&error);
    }
    Ok(Json(form))
}

pub(super) async fn try_out(
    console: UserConsole,
    Json(draft): Json<ConnectorDraft>,
) -> Result<Json<ConnectorTrial>, ApiError> {
    let kept = draft.stored(&console).await?.keep(&draft.config);
    let config = json!(kept.map_err(ApiError::bad_request)?);
    let secrets = secrets_of(&console, &config).await?;
    let tried = console.connect()?.try_out(&config).await;
    let mut trial = tried.map_err(|error| without_secrets(error, &secrets))?;
    let messages = trial.problems.iter_mut().map(|it| &mut it.message);
    for message in messages.chain(&mut trial.notes) {
        *message = secrets.hide(message);
    }
    Ok(Json(trial))
}

impl ConnectorDraft {
    async fn stored(&self, console: &UserConsole) -> Result<SecretConfig, ApiError> {
        match &self.existing {
            Some(name) => stored(console, name).await,
            None => Ok(SecretConfig::default()),
        }
    }
}

impl ConnectorForm {
    fn new(checked: &Value, secrets: &SecretConfig) -> Self {
        Self {
            options: items(&checked["configs"])
                .map(|row| ConnectorOption::new(row, secrets))
                .collect(),
            warnings: texts(&checked["warnings"], secrets),
        }
    }

    fn ask_again(&mut self, error: &KeepError) {
        let (KeepError::Edited { option: name } | KeepError::Redirected { option: name, .. }) =
            error;
        let errors = vec![error.to_string()];
        match self.options.iter_mut().find(|option| option.name == *name) {
            Some(option) => option.errors = errors,
            None => self.options.push(ConnectorOption {
                name: name.clone(),
                errors,
                ..ConnectorOption::default()
            }),
        }
    }
}

impl ConnectorOption {
    fn new(row: &Value, secrets: &SecretConfig) -> Self {
        let (definition, value) = (&row["definition"], &row["value"]);
        let field = |name: &str| {
            definition[name]
                .as_str()
                .filter(|text| !text.is_empty())
                .map(str::to_owned)
        };
        let kind = text(&definition["type"]);
        Self {
            name: field("name").unwrap_or_else(|| text(&value["name"]).to_owned()),
            group: field("group"),
            doc: field("documentation").unwrap_or_default(),
            default: field("default_value").filter(|_| kind != "PASSWORD"),
            is_required: definition["required"] == true,
            is_secret: kind == "PASSWORD",
            is_list: kind == "LIST",
            choices: match kind {
                "BOOLEAN" => vec![true.to_string(), false.to_string()],
                _ => texts(&value["recommended_values"], secrets),
            },
            errors: texts(&value["errors"], secrets),
        }
    }
}

fn texts(list: &Value, secrets: &SecretConfig) -> Vec<String> {
    items(list).map(|item| secrets.hide(text(item))).collect()
}

#[cfg(test)]
mod tests {
    use mainstem_monitor::connect::ConnectError;

    use super::*;

    #[test]
    fn no_echo_of_a_secret_survives() {
        let url = "x://app:s3cr3t@db";
        let secrets = SecretConfig::new(&json!({ "url": url }), &[]);
        let value =
            json!({"name": "url", "value": url, "errors": [url], "recommended_values": [url]});
        let checked = json!({"configs": [{"value": value}], "warnings": [url]});
        let refusal = ConnectError::Refused {
            status: axum::http::StatusCode::BAD_REQUEST,
            message: url.to_owned(),
        };
        let errors = [
            ApiError::from(refusal.clone()),
            without_secrets(refusal, &secrets),
        ];
        let shown = json!([ConnectorForm::new(&checked, &secrets), errors]);
        assert_eq!(shown[0]["options"][0]["errors"][0], "x://app:[hidden]@db");
        assert!(!shown.to_string().contains("s3cr3t"), "{shown}");
    }
}
