//! The messages of the extended protocol. A statement is parsed once, and planned only when it runs, unless the client needs its types before.

use std::rc::Rc;

use datafusion::sql::sqlparser::ast::{self, Expr, LimitClause};
use mainstem_sql::Session;
use pgwire::api::Type;
use pgwire::messages::data::{NoData, ParameterDescription};
use pgwire::messages::extendedquery::{BindComplete, CloseComplete, ParseComplete};

use super::Connection;
use super::portal::{Portal, Promised, types_of};
use crate::cursor::Fetch;
use crate::error::{PsqlError, Result, check_limit};
use crate::limits::{PORTALS_MAX, PREPARED_BYTES_MAX, PREPARED_MAX};
use crate::lookup::Lookup;
use crate::parameters::{self, Parameter};
use crate::request::{Fields, Formats};
use crate::statement::{Action, Source, split};
use crate::values::read::{Value, read};
use crate::values::{array_of, type_of};

const STATEMENT: [u8; 1] = *b"S";

pub(super) struct Prepared {
    action: Action,
    lookup: Option<Rc<Lookup>>,
    source: Source,
    parameters: Vec<Parameter>,
    promised: Promised,
    /// What counts against [`PREPARED_BYTES_MAX`].
    bytes: usize,
}

impl Prepared {
    /// Gives each parameter a type. It is text if the planner finds no other.
    async fn infer(&mut self, session: &mut Session) -> Result<()> {
        if self.parameters.iter().all(|it| it.known.is_some()) {
            return Ok(());
        }
        let mut action = match self.action.clone() {
            Action::Declare(cursor) => cursor.query,
            other => other,
        };
        if let Some(query) = action.query() {
            parameters::unlist(query);
        }
        let found = match action {
            Action::Session(parsed) => Box::pin(session.parameter_types(parsed.statement)).await?,
            _ => Default::default(),
        };
        for (at, parameter) in self.parameters.iter_mut().enumerate() {
            let found = found
                .get(&format!("${}", at + 1))
                .map_or(Type::TEXT, type_of);
            let found = if parameter.is_list {
                array_of(&found)
            } else {
                found
            };
            parameter.known.get_or_insert(found);
        }
        Ok(())
    }

    fn with(&self, values: &[(Type, Value)]) -> Result<Action> {
        let mut action = self.action.clone();
        if let Some(query) = action.query() {
            parameters::bind(query, values)?;
        }
        Ok(action)
    }
}

impl Connection<'_> {
    pub(super) fn parse(&mut self, mut fields: Fields<'_>) -> Result<()> {
        let (name, text, declared) = (fields.text()?, fields.text()?, fields.list(Fields::int)?);
        if name.is_empty() {
            self.prepared.remove(name);
        } else if self.prepared.contains_key(name) {
            return Err(PsqlError::StatementExists(name.to_owned()));
        }
        self.source = Source {
            text: text.into(),
            start: 0,
        };
        let mut action = match &split(text)[..] {
            [] => Action::Empty,
            [range] => {
                self.source.start = range.start;
                self.recent.parse(&text[range.clone()])?
            }
            _ => {
                return Err(PsqlError::Unsupported(
                    "more than one statement in a prepared statement",
                ));
            }
        };
        let parameters = parameters::find(action.query(), &declared);
        let bytes = if name.is_empty() {
            0
        } else {
            name.len() + text.len() + parameters.len()
        };
        if !name.is_empty() {
            let others: usize = self.prepared.values().map(|it| it.bytes).sum();
            check_limit("prepared statements", self.prepared.len() + 1, PREPARED_MAX)?;
            check_limit(
                "bytes in prepared statements",
                others + bytes,
                PREPARED_BYTES_MAX,
            )?;
        }
        let prepared = Prepared {
            lookup: match &action {
                Action::Session(parsed) => Lookup::of(parsed),
                _ => None,
            },
            action,
            source: self.source.clone(),
            parameters,
            promised: Promised::default(),
            bytes,
        };
        self.prepared.insert(name.to_owned(), prepared);
        self.output.send(&ParseComplete::new())
    }

    pub(super) async fn bind(&mut self, mut fields: Fields<'_>) -> Result<()> {
        let (name, statement) = (fields.text()?, fields.text()?);
        let (formats, given) = (Formats::read(&mut fields)?, fields.list(Fields::value)?);
        let prepared = self
            .prepared
            .get_mut(statement)
            .ok_or_else(|| PsqlError::NoStatement(statement.to_owned()))?;
        self.source = prepared.source.clone();
        let wanted = prepared.parameters.len();
        if given.len() != wanted {
            return Err(PsqlError::Count {
                what: "parameters",
                wanted,
                given: given.len(),
            });
        }
        formats.check(wanted)?;
        if (0..wanted)
            .any(|at| prepared.parameters[at].needs_planner(given[at], formats.is_binary(at)))
        {
            prepared.infer(&mut self.session).await?;
        }
        let values = prepared
            .parameters
            .iter()
            .map(Parameter::sent_as)
            .enumerate()
            .map(
                |(at, wanted)| match read(&wanted, given[at], formats.is_binary(at)) {
                    Some(value) => Ok((wanted, value)),
                    None => Err(PsqlError::Parameter {
                        number: at + 1,
                        wanted,
                    }),
                },
            );
        let values = values.collect::<Result<Vec<_>>>()?;
        let action = match &prepared.lookup {
            Some(lookup) if Lookup::takes(&values) => Action::Lookup(lookup.bind(values).into()),
            _ => prepared.with(&values)?,
        };
        // FETCH, CLOSE and COMMIT must work while all cursors are open.
        let spare = matches!(action, Action::Fetch(_) | Action::Command(_));
        let mut portal = Portal::new(action, self.source.clone(), Formats::read(&mut fields)?);
        portal.promised = Some(prepared.promised.clone());
        self.portals
            .retain(|other, portal| other != name && portal.is_open());
        let count = self.portals.len() + 1 - usize::from(spare);
        check_limit("open results", count, PORTALS_MAX)?;
        self.portals.insert(name.to_owned(), portal);
        self.output.send(&BindComplete::new())
    }

    pub(super) async fn describe(&mut self, mut fields: Fields<'_>) -> Result<()> {
        if fields.take::<1>()? == STATEMENT {
            return Box::pin(self.describe_statement(fields.text()?)).await;
        }
        let (name, mut portal) = self.take_portal(fields.text()?)?;
        let promised = portal
            .promised
            .replace(Promised::default())
            .unwrap_or_default();
        match self.open(&mut portal).await? {
            Some(schema) => {
                promised.replace(Some(types_of(&schema)));
                self.output.columns(&schema, &portal.formats)?;
            }
            None => self.output.send(&NoData::new())?,
        }
        self.portals.insert(name, portal);
        Ok(())
    }

    /// The columns are those of the same query with NULLs and `LIMIT 0`.
    async fn describe_statement(&mut self, name: &str) -> Result<()> {
        let prepared = self
            .prepared
            .get_mut(name)
            .ok_or_else(|| PsqlError::NoStatement(name.to_owned()))?;
        self.source = prepared.source.clone();
        prepared.infer(&mut self.session).await?;
        let nulls: Vec<_> = prepared
            .parameters
            .iter()
            .map(|it| (it.sent_as(), Value::Null))
            .collect();
        let mut action = prepared.with(&nulls)?;
        if action.has_rows() {
            self.check_usable(&action)?;
        }
        self.output.send(&ParameterDescription::new(
            nulls.iter().map(|(it, _)| it.oid()).collect(),
        ))?;
        if let Action::Fetch(fetch @ Fetch { is_move: false, .. }) = &action {
            let (columns, _) = self.cursor_columns(&fetch.name).await?;
            return self.output.columns(&columns, &Formats::default());
        }
        if !action.has_rows() {
            return self.output.send(&NoData::new());
        }
        let is_explain = matches!(&action, Action::Session(it) if matches!(it.statement, mainstem_sql::Statement::Explain(_)));
        // The settings hold `EMIT CHANGES`, which takes no LIMIT.
        if let Some(query) = action
            .query()
            .filter(|it| it.settings.is_none() && !is_explain)
        {
            let limit = Some(Expr::value(ast::Value::Number("0".to_owned(), false)));
            query.limit_clause = Some(LimitClause::LimitOffset {
                limit,
                offset: None,
                limit_by: Vec::new(),
            });
            query.fetch = None;
        }
        let schema = self.start(action).await?.finish().await;
        if let Some(prepared) = self.prepared.get_mut(name) {
            prepared.promised.replace(Some(types_of(&schema)));
        }
        self.output.columns(&schema, &Formats::default())
    }

    pub(super) async fn execute(&mut self, mut fields: Fields<'_>) -> Result<()> {
        let (name, mut portal) = self.take_portal(fields.text()?)?;
        let limit = usize::try_from(fields.int()?).ok().filter(|it| *it > 0);
        self.open(&mut portal).await?;
        self.advance(&mut portal, limit.unwrap_or(usize::MAX))
            .await?;
        self.portals.insert(name, portal);
        Ok(())
    }

    pub(super) fn close(&mut self, mut fields: Fields<'_>) -> Result<()> {
        match (fields.take::<1>()?, fields.text()?) {
            (STATEMENT, name) => drop(self.prepared.remove(name)),
            (_, name) => drop(self.portals.remove(name)),
        }
        self.output.send(&CloseComplete::new())
    }

    /// The caller puts it back. So an error or a cancel drops it, which ends its query.
    pub(super) fn take_portal(&mut self, name: &str) -> Result<(String, Portal)> {
        self.portals
            .remove_entry(name)
            .ok_or_else(|| PsqlError::NoPortal(name.to_owned()))
    }
}
