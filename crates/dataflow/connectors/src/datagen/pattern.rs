//! Reads a regular expression as a recipe for the strings that match it.

use regex_syntax::ParserBuilder;
use regex_syntax::hir::{Class, ClassUnicode, ClassUnicodeRange, Hir, HirKind, Look};

use super::limits::{CLASS_RANGES_MAX, OPEN_REPEATS_MAX, PATTERN_BYTES_MAX, PATTERN_DEPTH_MAX};
use super::recipe::Recipe;

#[derive(Debug, thiserror::Error)]
pub enum PatternError {
    #[error("it has more than {PATTERN_BYTES_MAX} bytes")]
    Long,
    #[error(transparent)]
    Invalid(Box<regex_syntax::Error>),
    #[error("boundaries and empty classes aren't supported")]
    Unsupported,
}

pub fn read(pattern: &str) -> Result<Recipe, PatternError> {
    if pattern.len() > PATTERN_BYTES_MAX {
        return Err(PatternError::Long);
    }
    let parsed = ParserBuilder::new()
        .nest_limit(PATTERN_DEPTH_MAX)
        .build()
        .parse(pattern);
    recipe(&parsed.map_err(|cause| PatternError::Invalid(cause.into()))?)
        .ok_or(PatternError::Unsupported)
}

fn recipe(pattern: &Hir) -> Option<Recipe> {
    let each = |parts: &[Hir]| parts.iter().map(recipe).collect::<Option<_>>();
    match pattern.kind() {
        HirKind::Empty | HirKind::Look(Look::Start | Look::End) => {
            Some(Recipe::Literal(Vec::new()))
        }
        HirKind::Look(_) => None,
        HirKind::Literal(text) => Some(Recipe::Literal(text.0.to_vec())),
        HirKind::Class(Class::Unicode(class)) => character(class),
        HirKind::Class(Class::Bytes(class)) => character(&class.to_unicode_class()?),
        HirKind::Repetition(it) => {
            let max = it.max.unwrap_or(it.min.saturating_add(OPEN_REPEATS_MAX));
            Some(Recipe::Repeat(
                it.min.into()..i128::from(max) + 1,
                recipe(&it.sub)?.into(),
            ))
        }
        HirKind::Capture(group) => recipe(&group.sub),
        HirKind::Concat(parts) => each(parts).map(Recipe::All),
        HirKind::Alternation(choices) => each(choices).map(Recipe::OneOf),
    }
}

/// Prefers printable ASCII, or `\d` would give the digits of every script.
fn character(class: &ClassUnicode) -> Option<Recipe> {
    let mut printable = ClassUnicode::new([ClassUnicodeRange::new(' ', '~')]);
    printable.intersect(class);
    let ranges = [printable.ranges(), class.ranges()]
        .into_iter()
        .find(|it| !it.is_empty())?;
    Some(Recipe::Character(
        ranges
            .iter()
            .take(CLASS_RANGES_MAX)
            .map(|it| it.start()..=it.end())
            .collect(),
    ))
}
