//! Finds the URL of each HTTP service, and where it comes from.

use super::{Global, Origin};
use crate::profile::http::Service;

/// For `mainstem config where`.
pub(crate) fn origins(global: &Global) -> [Origin; 4] {
    [
        (Service::Registry, Some("MAINSTEM_REGISTRY_URL")),
        (Service::Connect, Some("MAINSTEM_CONNECT_URL")),
        (Service::Console, Some("MAINSTEM_CONSOLE_URL")),
        (Service::Metrics, None),
    ]
    .map(|(service, variable)| {
        let (property, default) = service.names();
        let in_variable = variable
            .and_then(|name| Some((std::env::var(name).ok()?, format!("environment, {name}"))));
        let in_file = global
            .profile
            .get(property)
            .zip(global.command_config.as_ref());
        let in_file = in_file.map(|(url, file)| (url.to_owned(), file.display().to_string()));
        let chosen = in_variable.or(in_file);
        let (url, from) = chosen.unwrap_or_else(|| (default.to_owned(), "default".to_owned()));
        Origin {
            option: service.option().to_owned(),
            value: without_login(&url),
            from,
        }
    })
}

/// Hides `USER:PASSWORD`. It doesn't parse the URL, because an invalid one may have a password too.
fn without_login(url: &str) -> String {
    let Some((_, host)) = url.rsplit_once('@') else {
        return url.to_owned();
    };
    let mut schemes = ["http://", "https://"].into_iter();
    let scheme = schemes.find(|scheme| url.starts_with(scheme));
    format!("{}***@{host}", scheme.unwrap_or_default())
}
