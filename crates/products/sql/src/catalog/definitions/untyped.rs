//! Respells the definitions of release 0.5 and earlier, in which `JSONB`, `UUID` and others were names of TEXT. Pure.
//!
//! Each job then computes what it always has, so its state and its keys stay valid. This happens when a definition is read, because its job
//! runs before [the migration](super::migration).

use mainstem_syntax::statement::{with_column_types, without_domains};

use super::Definition;

pub(super) fn respell(definition: &mut Definition) {
    if let Some(next) = &mut definition.next {
        respell(&mut next.definition);
    }
    let mut statement = without_domains(&definition.statement);
    let declared = definition
        .schema
        .as_ref()
        .filter(|_| definition.topic().is_some());
    if let Some(typed) = declared.and_then(|it| with_column_types(&statement, &it.columns)) {
        statement = typed;
    }
    definition.statement = statement;
    for text in definition
        .schema
        .iter_mut()
        .flat_map(|it| it.computed.values_mut())
    {
        *text = without_domains(text);
    }
    let functions = definition.expansion_mut().into_iter();
    for text in functions.flat_map(|it| it.functions.values_mut()) {
        *text = without_domains(text);
    }
}
