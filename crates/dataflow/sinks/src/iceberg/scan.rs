//! Reads one Parquet file of a table, in the table's current columns. It applies no deletes, so the order of the rows gives their positions.
//!
//! Invariant: a value is found by the id of its field, at every level. The reader of the iceberg crate does that only at the top level.

use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::{Array, ArrayRef, RecordBatch, StructArray, UInt32Array, make_array};
use arrow_cast::{CastOptions, cast_with_options};
use arrow_schema::{DataType, Field, FieldRef, Fields};
use arrow_select::take::take;
use futures::StreamExt;
use futures::stream::BoxStream;
use iceberg::arrow::{ArrowFileReader, schema_to_arrow_schema};
use iceberg::io::FileMetadata;
use iceberg::spec::{DataFile, DataFileFormat, Literal, MappedField, SchemaRef, Transform};
use iceberg::table::Table;
use iceberg::{Error, ErrorKind};
use parquet::arrow::arrow_reader::{ArrowReaderOptions, RowSelection};
use parquet::arrow::{PARQUET_FIELD_ID_META_KEY, ParquetRecordBatchStreamBuilder, ProjectionMask};

use super::{defaults, widen};
use crate::SinkError;
use crate::limits::{SCAN_BYTES, SCAN_ROWS_MAX};

pub(super) type Batches = BoxStream<'static, Result<RecordBatch, SinkError>>;
type Reader = ParquetRecordBatchStreamBuilder<ArrowFileReader>;
/// The ids of the fields of one level, for files that have only names.
type Names = [Arc<MappedField>];

/// Gives the columns of a file the table's current form.
struct Reshaper {
    schema: SchemaRef,
    /// The values of identity partitions, by the ids of their columns. An imported file may lack these.
    constants: Vec<(i32, Literal)>,
}

/// All rows of a data file. `columns` are ids of fields at the top level.
pub(super) async fn rows(
    table: &Table,
    file: &DataFile,
    spec_id: i32,
    columns: &[i32],
) -> Result<Batches, SinkError> {
    read(table, (file, spec_id), columns, open(table, file).await?)
}

/// Like [`rows`], but only at these positions, which must rise.
pub(super) async fn rows_at(
    table: &Table,
    (file, spec_id): (&DataFile, i32),
    columns: &[i32],
    positions: impl Iterator<Item = u32>,
) -> Result<Batches, SinkError> {
    let ranges = positions.map(|row| row as usize..row as usize + 1);
    let selection = RowSelection::from_consecutive_ranges(ranges, file.record_count() as usize);
    let reader = open(table, file).await?.with_row_selection(selection);
    read(table, (file, spec_id), columns, reader)
}

pub(super) async fn open(table: &Table, file: &DataFile) -> Result<Reader, SinkError> {
    if file.file_format() != DataFileFormat::Parquet {
        return Err(unreadable(file, "it isn't a Parquet file"));
    }
    let size = file.file_size_in_bytes();
    let input = table.file_io().new_input(file.file_path())?;
    let input = ArrowFileReader::new(FileMetadata { size }, input.reader().await?);
    // Other writers record Arrow types of their own choice, such as large lists.
    let options = ArrowReaderOptions::new().with_skip_arrow_metadata(true);
    let reader = Reader::new_with_options(input, options).await;
    let reader =
        reader.map_err(|cause| Error::from(cause).with_context("file", file.file_path()))?;
    if u64::try_from(reader.metadata().file_metadata().num_rows()) != Ok(file.record_count()) {
        return Err(unreadable(file, "its manifest has another number of rows"));
    }
    let groups = reader.metadata().row_groups().iter();
    let widths = groups.map(|group| {
        // A dictionary hides the size of repeated values.
        let texts = group
            .columns()
            .iter()
            .filter_map(|column| column.unencoded_byte_array_data_bytes());
        texts
            .fold(0, i64::saturating_add)
            .max(group.total_byte_size())
            / group.num_rows().max(1)
    });
    let rows = SCAN_BYTES / widths.fold(1, i64::max) as usize;
    Ok(reader.with_batch_size(rows.clamp(1, SCAN_ROWS_MAX)))
}

pub(super) fn unreadable(file: &DataFile, why: &str) -> SinkError {
    let message = format!("{} can't be read: {why}", file.file_path());
    Error::new(ErrorKind::DataInvalid, message).into()
}

pub(super) fn field_id(field: &Field) -> Option<i32> {
    field
        .metadata()
        .get(PARQUET_FIELD_ID_META_KEY)?
        .parse()
        .ok()
}

fn read(
    table: &Table,
    (file, spec_id): (&DataFile, i32),
    columns: &[i32],
    reader: Reader,
) -> Result<Batches, SinkError> {
    let metadata = table.metadata();
    let mapping = metadata.table_properties().default_name_mapping()?;
    let names = mapping.iter().flat_map(|mapping| mapping.fields());
    let names = Vec::from_iter(names.cloned().map(Arc::new));
    let stored = reader.schema().fields();
    if names.is_empty() && stored.iter().all(|field| field_id(field).is_none()) {
        return Err(unreadable(
            file,
            "it has no field ids, and the table has no name mapping",
        ));
    }
    let roots = columns.iter().filter_map(|id| find(stored, *id, &names));
    let mask = ProjectionMask::roots(reader.parquet_schema(), roots);
    let all = schema_to_arrow_schema(metadata.current_schema())?;
    let wanted = columns.iter().filter_map(|id| find(all.fields(), *id, &[]));
    let wanted = Arc::new(all.project(&Vec::from_iter(wanted))?);
    let fields = metadata
        .partition_spec_by_id(spec_id)
        .into_iter()
        .flat_map(|spec| spec.fields());
    let constants = fields
        .zip(file.partition().clone())
        .filter(|(field, _)| field.transform == Transform::Identity)
        .filter_map(|(field, value)| Some((field.source_id, value?)));
    let reshaper = Reshaper {
        schema: metadata.current_schema().clone(),
        constants: constants.collect(),
    };
    let batches = reader.with_projection(mask).build().map_err(Error::from)?;
    let batches = batches.map(move |batch| {
        let stored = StructArray::from(batch.map_err(Error::from)?);
        let columns = reshaper.fields(&stored, wanted.fields(), &names)?;
        Ok(RecordBatch::try_new(wanted.clone(), columns)?)
    });
    Ok(batches.boxed())
}

impl Reshaper {
    fn fields(
        &self,
        stored: &StructArray,
        wanted: &Fields,
        names: &Names,
    ) -> Result<Vec<ArrayRef>, SinkError> {
        let column = |field: &FieldRef| {
            let id = field_id(field).expect("the fields of a table have ids");
            match find(stored.fields(), id, names) {
                Some(at) => self.column(stored.column(at), field, names),
                None => self.missing(id, stored.len()),
            }
        };
        wanted.iter().map(column).collect()
    }

    fn column(
        &self,
        stored: &ArrayRef,
        wanted: &Field,
        names: &Names,
    ) -> Result<ArrayRef, SinkError> {
        let mapped = names
            .iter()
            .find(|name| name.field_id() == field_id(wanted));
        let names = mapped.map_or(&[][..], |mapped| mapped.fields());
        let child: ArrayRef = match (stored.data_type(), wanted.data_type()) {
            (old, new) if old == new => return Ok(stored.clone()),
            (DataType::Struct(_), DataType::Struct(fields)) => {
                let columns = self.fields(stored.as_struct(), fields, names)?;
                let nulls = stored.nulls().cloned();
                return Ok(Arc::new(StructArray::try_new(
                    fields.clone(),
                    columns,
                    nulls,
                )?));
            }
            (DataType::List(_), DataType::List(item)) => {
                self.column(stored.as_list::<i32>().values(), item, names)?
            }
            (DataType::Map(..), DataType::Map(entry, _)) => {
                let DataType::Struct(fields) = entry.data_type() else {
                    unreachable!("the entries of an Arrow map are structs");
                };
                let parts = stored.as_map().entries().columns().iter().zip(fields);
                let parts = parts.map(|(part, field)| self.column(part, field, names));
                let parts = parts.collect::<Result<_, _>>()?;
                Arc::new(StructArray::try_new(fields.clone(), parts, None)?)
            }
            (_, new) => {
                // By default, a value that doesn't fit would become null.
                let strict = CastOptions {
                    safe: false,
                    ..CastOptions::default()
                };
                return Ok(cast_with_options(stored, new, &strict)?);
            }
        };
        let array = stored
            .to_data()
            .into_builder()
            .data_type(wanted.data_type().clone());
        Ok(make_array(array.child_data(vec![child.to_data()]).build()?))
    }

    fn missing(&self, id: i32, rows: usize) -> Result<ArrayRef, SinkError> {
        let field = self
            .schema
            .field_by_id(id)
            .expect("the field is from this schema");
        let constant = self.constants.iter().find(|(source, _)| *source == id);
        let value = constant
            .map(|(_, value)| value)
            .or(field.initial_default.as_ref());
        let one = defaults::many(
            field,
            &[value.map(|value| widen::promoted(value, &field.field_type))],
        )?;
        Ok(take(&one, &UInt32Array::from(vec![0; rows]), None)?)
    }
}

fn find(fields: &Fields, id: i32, names: &Names) -> Option<usize> {
    let mapped = names.iter().find(|name| name.field_id() == Some(id));
    fields.iter().position(|field| match field_id(field) {
        Some(own) => own == id,
        None => mapped.is_some_and(|mapped| mapped.names().contains(field.name())),
    })
}
