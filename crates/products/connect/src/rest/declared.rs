//! Keeps the API from changing a connector that a SQL statement declares. The nodes would undo the change, or report on the connector as before.

use super::{Call, Reply, kind};
use crate::error::RequestError;
use crate::plan::options::SQL_AT;
use crate::topics::configs::Definition;

#[derive(Clone, Copy)]
pub(super) enum Edit {
    Options,
    Offsets,
    Stop,
    Delete,
}

pub(super) fn check_undeclared(
    call: &Call,
    name: &str,
    stored: &Definition,
    edit: Edit,
) -> Reply<()> {
    if !stored.properties.contains_key(SQL_AT) {
        return Ok(());
    }
    let kind = match kind(&call.service, &stored.properties) {
        "source" => "SOURCE",
        _ => "SINK",
    };
    let statements = match edit {
        Edit::Options if kind == "SOURCE" => format!("CREATE OR REPLACE SOURCE {name} WITH (...)"),
        Edit::Options | Edit::Offsets => {
            format!("DROP {kind} {name}, and then CREATE {kind} {name}")
        }
        Edit::Stop => format!("PAUSE {name}"),
        Edit::Delete => format!("DROP {kind} {name}"),
    };
    let name = name.to_owned();
    Err(RequestError::DeclaredInSql { name, statements })
}
