//! Maps a few records to rows, and compares them with the tables of the database.

use mainstem_plugin::{Context, Error, Finding, Sample, Trial, Tried};
use mainstem_sinks::{SinkError, Survey, Table};

use super::{Mapper, Settings, Url, failure, permits, url};

pub(super) const TRIAL: Trial = Trial {
    scope: "The trial covers the login, and the names of tables and columns. Types, constraints and the right to write show at the first write.",
    run: |context, sample| Box::pin(run(context, sample)),
};

async fn run(context: Context, sample: Sample) -> Result<Tried, Error> {
    let mut mapper = Mapper::new(Settings::read(&context.config)?);
    let partitions = sample.iter().map(|(origin, _)| &origin.partition);
    mapper
        .inputs
        .extend(partitions.map(|it| (it.topic.to_string(), it.index)));
    let mut tried = Tried::putting(sample, |origin, record| {
        mapper.change(&origin, &record).map(drop)
    });
    tried.findings = match survey(&context, &mut mapper.tables).await {
        Ok(errors) => errors.into_iter().map(finding).collect(),
        Err(error) => vec![Finding::new(error)],
    };
    Ok(tried)
}

async fn survey(context: &Context, tables: &mut [Table]) -> Result<Vec<SinkError>, Error> {
    let (files, permits) = (&context.files, permits(&context.config));
    let survey = match Url::read(&context.config)? {
        Url::Sqlite(file) => Survey::sqlite(&files.permit(url::OPTION, &file)?),
        Url::Postgres(url) => Survey::postgres(&url.permit(files)?).await,
    };
    let (mut survey, mut errors) = (survey.map_err(failure)?, Vec::new());
    for table in &mut *tables {
        errors.extend(survey.check(table, permits).await.err());
    }
    if !permits.may_add_columns {
        errors.extend(
            tables
                .iter()
                .find_map(|it| Survey::check_new(tables, it).err()),
        );
    }
    Ok(errors)
}

fn finding(error: SinkError) -> Finding {
    match error {
        SinkError::NoTable { .. } => Finding::new(error).fixed_by("auto.create", "true"),
        SinkError::NoColumn { .. } => Finding::new(error).fixed_by("auto.evolve", "true"),
        _ => Finding::new(failure(error)),
    }
}
