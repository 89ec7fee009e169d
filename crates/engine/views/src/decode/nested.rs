//! Fills an ARRAY, ROW or MAP from JSON. Each part is a column of its own, so it follows the rules of any other column.

use std::borrow::Cow;
use std::collections::BTreeMap;

use mainstem_rows::scalar::array;
use mainstem_rows::schema::{Column, ColumnType, TopicSchema};
use serde_json::value::RawValue;

use super::json::{self, Fields};
use super::logical_type::LogicalType;
use super::loss::Loss;
use super::mapping::{Mapping, Origin};
use super::value::{Scalar, ScalarValue, convert};
use super::{DecodeErrorCause, field};
use crate::limits::{NESTED_VALUES_MAX, NESTED_VALUES_PER_BYTE, NESTED_VALUES_PER_PART};

/// The fields of a ROW, or else the one column of all elements or values.
#[derive(Debug)]
pub(super) struct Parts {
    /// Their names are paths, such as `items[].qty`.
    pub(super) columns: Vec<Column>,
    pub(super) mapping: Mapping,
    /// The values that Arrow stores for each element, even for a NULL.
    pub(super) width: usize,
    /// See [`ColumnType::parts`].
    count: usize,
}

/// A type in the schema that a record was written with.
pub(super) trait Written: Copy {
    /// See [`Origin::is_from_connect`].
    const MAY_BE_FROM_CONNECT: bool = true;

    fn meaning(self) -> Option<LogicalType>;
    /// A field, or without a name the elements or values.
    fn part(self, name: Option<&str>) -> Option<Self>;
    /// What the writer calls a field, if it was renamed.
    fn other_name(self, _: &str) -> Option<String> {
        None
    }
}

struct Reading<'r> {
    topic: &'r TopicSchema,
    note: &'r mut dyn FnMut(Loss),
    /// How many more values the column may have.
    room: usize,
}

impl Parts {
    /// `None` unless the column is nested.
    pub(super) fn of<W: Written>(column: &Column, written: Option<W>) -> Option<Self> {
        let parts: Vec<(Option<&str>, &ColumnType)> = match &column.column_type {
            ColumnType::Row(fields) => fields
                .iter()
                .map(|(name, it)| (Some(&**name), it))
                .collect(),
            ColumnType::Array(inner) | ColumnType::Map(_, inner) => vec![(None, &**inner)],
            _ => return None,
        };
        let (mut columns, mut origins) = (Vec::new(), Vec::new());
        for (name, column_type) in parts {
            let step = name.map_or_else(|| "[]".to_owned(), |name| format!(".{name}"));
            let part = Column {
                name: column.name.clone() + &step,
                column_type: column_type.clone(),
                nullable: true,
            };
            let other_name = written.and_then(|it| it.other_name(name?));
            let written = written.and_then(|it| it.part(name));
            origins.push(Origin {
                field: other_name.unwrap_or_else(|| name.unwrap_or_default().to_owned()),
                meaning: written.and_then(Written::meaning),
                header: None,
                default: None,
                is_from_connect: W::MAY_BE_FROM_CONNECT && written.is_some(),
                is_absent: false,
                parts: Self::of(&part, written),
            });
            columns.push(part);
        }
        Some(Self {
            width: columns.iter().map(|it| width(&it.column_type)).sum(),
            count: column.column_type.parts(),
            columns,
            mapping: origins.into_iter().collect(),
        })
    }

    /// `None` if the field has another shape than the column.
    pub(super) fn value<'a>(
        &self,
        topic: &TopicSchema,
        column: &Column,
        scalar: Scalar<'a>,
        note: &mut dyn FnMut(Loss),
    ) -> Result<Option<ScalarValue<'a>>, DecodeErrorCause> {
        let room = |json: &str| {
            (json.len() * NESTED_VALUES_PER_BYTE + self.count * NESTED_VALUES_PER_PART)
                .min(NESTED_VALUES_MAX)
        };
        match scalar {
            Scalar::Null => Ok(Some(ScalarValue::Null)),
            Scalar::Nested(json) => Reading {
                topic,
                note,
                room: room(json),
            }
            .nested(column, self, json),
            Scalar::Text(text)
                if self.mapping.origins().iter().any(|it| it.is_from_connect)
                    && text.ends_with('}')
                    && matches!(column.column_type, ColumnType::Array(_)) =>
            {
                if array::has_shape(&text) {
                    note(Loss::Shape);
                }
                Ok(self.items(topic, &text).map(ScalarValue::into_owned))
            }
            // CSV and a JSON column of a database have JSON in a string.
            Scalar::Text(json) => {
                let value = Reading {
                    topic,
                    note,
                    room: room(&json),
                }
                .nested(column, self, &json)?;
                Ok(value.map(ScalarValue::into_owned))
            }
            Scalar::Boolean(_) | Scalar::Number(_) => Ok(None),
        }
    }

    /// Reads PostgreSQL's text of an array. A source sends that if a list can't hold the value.
    fn items<'a>(&self, topic: &TopicSchema, text: &'a str) -> Option<ScalarValue<'a>> {
        let item = |it: Option<Cow<'a, str>>| {
            convert(
                it.map_or(Scalar::Null, Scalar::Text),
                &self.columns[0].column_type,
                topic.time_unit,
            )
        };
        let items = array::items(text, ',')?.into_iter().map(item);
        items.collect::<Option<_>>().map(ScalarValue::Nested)
    }
}

fn width(column_type: &ColumnType) -> usize {
    match column_type {
        ColumnType::Row(fields) => 1 + fields.iter().map(|(_, it)| width(it)).sum::<usize>(),
        _ => 1,
    }
}

impl Reading<'_> {
    fn nested<'a>(
        &mut self,
        column: &Column,
        parts: &Parts,
        json: &'a str,
    ) -> Result<Option<ScalarValue<'a>>, DecodeErrorCause> {
        let mut values = Vec::new();
        if let ColumnType::Array(_) = column.column_type {
            let Ok(all) = serde_json::from_str::<Vec<&RawValue>>(json) else {
                return Ok(None);
            };
            self.spend(column, all.len() * parts.width)?;
            for raw in all {
                values.push(self.part(parts, 0, json::scalar(raw.get())?)?);
            }
            return Ok(Some(ScalarValue::Nested(values.into())));
        }
        let Ok(fields) = Fields::parse(json.as_bytes()) else {
            return Ok(None);
        };
        if let ColumnType::Map(keys, _) = &column.column_type {
            self.spend(column, fields.0.len() * (1 + parts.width))?;
            return self.map(keys, parts, fields);
        }
        let (count, found) = (fields.0.len(), fields.find(parts.mapping.names())?);
        if found.iter().flatten().count() < count {
            (self.note)(Loss::Fields);
        }
        for (at, scalar) in found.into_iter().enumerate() {
            values.push(self.part(parts, at, scalar.unwrap_or(Scalar::Null))?);
        }
        Ok(Some(ScalarValue::Nested(values.into())))
    }

    /// Sorts the entries, so that equal maps are equal values. Of two with the same key, the last one counts.
    fn map<'a>(
        &mut self,
        keys: &ColumnType,
        parts: &Parts,
        fields: Fields<'a>,
    ) -> Result<Option<ScalarValue<'a>>, DecodeErrorCause> {
        let mut entries = BTreeMap::new();
        for (name, raw) in fields.0 {
            let Some(key) = convert(Scalar::Text(name.clone()), keys, self.topic.time_unit) else {
                return Ok(None);
            };
            let order = match key {
                ScalarValue::Int(number) => (number.into(), Cow::default()),
                ScalarValue::BigInt(number) => (number, Cow::default()),
                _ => (0, name),
            };
            let value = self.part(parts, 0, json::scalar(raw.get())?)?;
            entries.insert(order, ScalarValue::Nested([key, value].into()));
        }
        Ok(Some(ScalarValue::Nested(entries.into_values().collect())))
    }

    fn part<'a>(
        &mut self,
        parts: &Parts,
        at: usize,
        scalar: Scalar<'a>,
    ) -> Result<ScalarValue<'a>, DecodeErrorCause> {
        let (column, origin) = (&parts.columns[at], &parts.mapping.origins()[at]);
        let value = match (&origin.parts, &scalar) {
            (Some(inner), Scalar::Nested(json)) => self.nested(column, inner, json)?,
            (Some(inner), Scalar::Text(json)) if self.topic.null.as_deref() != Some(&**json) => {
                self.nested(column, inner, json)?
                    .map(ScalarValue::into_owned)
            }
            _ => return field::value(self.topic, column, origin, scalar, &mut *self.note),
        };
        value.ok_or_else(|| field::unfit(self.topic, column, origin, Some(scalar)))
    }

    fn spend(&mut self, column: &Column, values: usize) -> Result<(), DecodeErrorCause> {
        let too_many = || DecodeErrorCause::TooManyValues {
            column: column.name.clone(),
        };
        self.room = self.room.checked_sub(values).ok_or_else(too_many)?;
        Ok(())
    }
}
