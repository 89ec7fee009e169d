//! Checks the certificate of the database that a connector reaches.

use futures::future::BoxFuture;
use mainstem_plugin::Context;
use mainstem_sinks::DatabaseServer;

/// See [`mainstem_plugin::Extras::has_trusted_certificate`].
pub(crate) fn is_trusted(context: Context) -> BoxFuture<'static, bool> {
    let server = server(&context);
    Box::pin(async move {
        match server {
            Some(server) => server.has_trusted_certificate().await,
            None => false,
        }
    })
}

fn server(Context { config, files, .. }: &Context) -> Option<DatabaseServer> {
    let (source, sink) = (
        config.with_prefix("database."),
        config.with_prefix("connection."),
    );
    let permit = |path: &str| files.permit_path(path.as_ref()).ok();
    if let Some(url) = sink.get("url").filter(|it| it.starts_with("jdbc:")) {
        let in_url = url
            .split(['?', '&'])
            .find_map(|it| it.strip_prefix("sslrootcert="));
        return DatabaseServer::of_url(
            url,
            in_url
                .or(sink.get("sslrootcert").map(String::as_str))
                .and_then(permit),
        );
    }
    let is_postgres = source.contains_key("dbname");
    let port = source.get("port").and_then(|it| it.trim().parse().ok());
    Some(DatabaseServer {
        is_postgres,
        host: source.get("hostname")?.clone(),
        port: port.unwrap_or(if is_postgres { 5432 } else { 3306 }),
        roots: source.get("sslrootcert").and_then(|it| permit(it)),
    })
}
