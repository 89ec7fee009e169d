//! Plain views: queries with a name. They store no rows, and run with the rights of their reader.

use std::collections::{BTreeMap, BTreeSet};

use datafusion::arrow::datatypes::SchemaRef;
use datafusion::sql::sqlparser::ast::Query;
use mainstem_syntax::error::{ErrorClass, SqlError};
use mainstem_syntax::statement::{
    Emit, FunctionDefinition, FunctionService, ObjectKind, expand_calls, inline, relations,
};

use crate::catalog::definitions::{Catalog, Definition, Details, Expansion, Heirs};
use crate::define::Draft;
use crate::plan::result_columns::columns_over;

/// What a query contains now.
pub(crate) struct Expanded {
    pub(crate) expansion: Expansion,
    /// The functions that services compute.
    pub(crate) services: Vec<FunctionService>,
}

impl Catalog {
    /// Puts the plain views that a query reads into it, and the bodies of the functions that it calls.
    pub(crate) fn expand(&self, query: &mut Query) -> Result<Expanded, SqlError> {
        let expanded = self.expand_with(query, &self.functions())?;
        let Some(FunctionService { name, .. }) = expanded.services.first() else {
            return Ok(expanded);
        };
        let error = SqlError::new(format!(
            "{name} calls a service, so only an INSERT INTO from a SOURCE can use it"
        ));
        Err(error.hint("a service may answer differently each time, so store its results: INSERT INTO scored SELECT ... FROM events"))
    }

    /// The same with these versions of the functions, which may be services.
    pub(crate) fn expand_with(
        &self,
        query: &mut Query,
        functions: &BTreeMap<&str, &str>,
    ) -> Result<Expanded, SqlError> {
        let mut names = BTreeSet::new();
        for name in relations(query) {
            if let Some(view) = self
                .get(&name.text)
                .filter(|it| it.kind() == ObjectKind::PlainView)
            {
                names.extend(view.views().iter().cloned().chain([name.text]));
            }
        }
        if !names.is_empty() {
            let mut views = self.in_order();
            views.retain(|(name, _)| names.contains(*name));
            let views = views
                .into_iter()
                .map(|(name, view)| (name, view.statement.as_str()));
            inline(query, &views.collect::<Vec<_>>())?;
        }
        let (called, mut services) = (expand_calls(query, functions)?, Vec::new());
        for name in &called {
            services.extend(FunctionDefinition::stored(functions[&**name])?.service);
        }
        let called = called.into_iter();
        Ok(Expanded {
            services,
            expansion: Expansion {
                views: names.into_iter().collect(),
                functions: called
                    .map(|name| (name.clone(), functions[&*name].to_owned()))
                    .collect(),
                heirs: Heirs::new(),
            },
        })
    }

    /// The columns of an expanded query. It reads no record.
    pub(crate) fn columns_of(&self, query: &Query) -> Result<SchemaRef, SqlError> {
        columns_over(query, &self.topics(), &[])
    }
}

impl Draft<'_> {
    pub(crate) fn plain_view(&self, mut query: Box<Query>) -> Result<Definition, SqlError> {
        if let Some(emit) = Emit::of(&query) {
            let error = SqlError::new(format!("a plain VIEW can't have {}", emit.clause()));
            return Err(error.hint("add it to the query that reads the view"));
        }
        let expansion = self.catalog.expand(&mut query)?.expansion;
        let (columns, mut names) = (self.catalog.columns_of(&query)?, BTreeSet::new());
        if let Some(twice) = columns
            .fields()
            .iter()
            .find(|it| !names.insert(it.name().clone()))
        {
            let error = SqlError::new(format!("column \"{}\" appears twice", twice.name()))
                .of(ErrorClass::ColumnTwice);
            return Err(error.hint("rename one of them with AS"));
        }
        Ok(Definition {
            reads: relations(&query)
                .into_iter()
                .map(|name| name.text)
                .collect(),
            ..self.definition(Details::PlainView(expansion))
        })
    }
}
