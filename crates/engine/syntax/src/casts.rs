//! Names the columns in the error of a cast. The executor names only the value.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use sqlparser::ast::{CastKind, Expr, Query};

use crate::error_text::ErrorText;
use crate::limits::CAST_COLUMNS_MAX;
use crate::statement::{normal, type_meaning};
use crate::walk;

/// The columns that a query casts, each with the first word of its target type.
#[derive(Clone, Debug, Default)]
pub struct Casts(BTreeSet<(String, String)>);

impl Casts {
    pub fn of(query: &Query) -> Self {
        let mut found = BTreeSet::new();
        let _ = walk::expressions(query, |expr| {
            if let Expr::Cast {
                kind: CastKind::Cast | CastKind::DoubleColon,
                expr,
                data_type,
                ..
            } = expr
            {
                let target = type_meaning(data_type).map(|it| it.to_string());
                let target = first_word(&target.unwrap_or_default()).to_owned();
                let _ = walk::expressions(expr, |part| {
                    let column = match part {
                        Expr::Identifier(name) => Some(name),
                        Expr::CompoundIdentifier(parts) => parts.last(),
                        _ => None,
                    };
                    found.extend(column.map(|it| (normal(it.clone()), target.clone())));
                    ControlFlow::<()>::Continue(())
                });
            }
            ControlFlow::<()>::Continue(())
        });
        Self(found)
    }

    /// Adds the columns that may have caused an error, if a cast has failed.
    pub fn name(&self, message: &str) -> String {
        let is_cast = [
            ErrorText::CastFailed,
            ErrorText::CannotCast,
            ErrorText::ParseFailed,
        ];
        if self.0.is_empty() || !is_cast.iter().any(|it| it.is_in(message)) {
            return message.to_owned();
        }
        let target = ErrorText::CastTarget.parts(message);
        let target = target.map(|[_, target]| first_word(target));
        let is_known = self.0.iter().any(|(_, it)| Some(&**it) == target);
        let casts = self.0.iter();
        let casts = casts.filter(|(_, it)| !is_known || Some(&**it) == target);
        let columns = BTreeSet::from_iter(casts.map(|(name, _)| format!("\"{name}\"")));
        let more = (columns.len() > CAST_COLUMNS_MAX).then(|| "another".to_owned());
        let columns = Vec::from_iter(columns.into_iter().take(CAST_COLUMNS_MAX).chain(more));
        format!("{message}, in column {}", columns.join(" or "))
    }
}

fn first_word(text: &str) -> &str {
    text.split([' ', '(']).next().unwrap_or_default()
}
