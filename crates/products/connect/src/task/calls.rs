//! The functions that the transforms of a task call, and the count of their calls.

use std::collections::BTreeMap;

use mainstem_jobs::{CallUsage, JobError, JobLog, PendingCalls};
use mainstem_plugin::{Call, Context, Error, Function};

use super::outbox::Outbox;
use super::stages::Stages;
use super::{Task, TaskError, lock};
use crate::topics::offsets::{Object, Offsets};

const SPENT: &str = "spent";

/// Where the topic of offsets has the counts of a connector. Under the connector's own name, they would pass for offsets of its source.
pub(super) fn counts_of(connector: &str) -> Offsets {
    Offsets::new(&format!("mainstem.calls/{connector}"))
}

pub(super) struct Calls<'a> {
    task: &'a Task,
    counts: Offsets,
    /// By the index of the transform.
    functions: BTreeMap<usize, Called>,
}

struct Called {
    function: Box<dyn Function>,
    /// Its entry among the counts.
    key: Object,
    spent: CallUsage,
}

impl<'a> Calls<'a> {
    pub(super) async fn connect(
        task: &'a Task,
        stages: &mut Stages,
        counts: Offsets,
    ) -> Result<Self, Error> {
        lock(&task.answers).note_start();
        let (mut functions, stored) = (BTreeMap::new(), counts.all());
        for (at, step) in task.plan.transforms.iter().enumerate() {
            let Some(caller) = stages.caller(at) else {
                continue;
            };
            let context = Context {
                connector: format!("{}\0{}", task.id.connector, step.name),
                ..task.context()
            };
            let key = Object::from_iter([
                ("task".to_owned(), task.id.index.into()),
                ("transform".to_owned(), step.name.as_str().into()),
            ]);
            let own = stored.iter().find(|it| it.partition == key);
            let spent = own.and_then(|it| CallUsage::parse(it.offset.get(SPENT)?.as_str()?));
            let function = caller.connect(context).await?;
            functions.insert(
                at,
                Called {
                    function,
                    key,
                    spent: spent.unwrap_or_default(),
                },
            );
        }
        Ok(Self {
            task,
            counts,
            functions,
        })
    }

    /// How many records to gather for the calls. `None` if no transform makes any.
    pub(super) fn round(&self) -> Option<usize> {
        let all = self.functions.values();
        all.map(|it| it.spent.round(&*it.function)).min()
    }

    /// Answers the calls of a transform.
    pub(super) async fn answer(
        &mut self,
        log: &mut impl JobLog,
        transform: usize,
        calls: &mut [Call],
    ) -> Result<(), JobError> {
        let (task, counts) = (self.task, &self.counts);
        let Called {
            function,
            key,
            spent,
        } = self
            .functions
            .get_mut(&transform)
            .expect("each caller has its function");
        let store = async |spent: CallUsage| {
            let count = Object::from_iter([(SPENT.to_owned(), spent.to_string().into())]);
            let entries = [counts.entry(key, Some(count))];
            Outbox::default()
                .commit(task, log, &entries)
                .await
                .map_err(|error| match error {
                    TaskError::Log(error) => JobError::Log(error),
                    other => JobError::Body(other.into()),
                })
        };
        lock(&task.answers).recall(transform, calls);
        let questions = PendingCalls {
            name: &format!("the transform {}", task.plan.transforms[transform].name),
            function: &**function,
            calls: &mut *calls,
        };
        let answered = questions.answer(&task.status, spent, store).await;
        lock(&task.answers).keep(transform, calls);
        answered
    }
}
