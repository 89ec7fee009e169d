"""The OpenLineage events of every template. The official client's classes, which are generated from the schema, must take each of them.

With `OPENLINEAGE_SPEC` set to the folder `spec` of OpenLineage's repository, the JSON schemas judge too.
"""

import json
import os
import subprocess
from pathlib import Path

import jsonschema
import referencing
from harness import DIR, MAINSTEM, ROOT, check
from openlineage.client.generated import (
    base,
    column_lineage_dataset,
    job_type_job,
    processing_engine_run,
    schema_dataset,
)
from peers import Service

SCHEMAS = [json.loads(it.read_text()) for it in Path(os.environ.get("OPENLINEAGE_SPEC", DIR)).glob("**/*.json") if it.name.endswith(("Facet.json", "OpenLineage.json"))]
assert SCHEMAS or "OPENLINEAGE_SPEC" not in os.environ, "OPENLINEAGE_SPEC has no schemas"
REGISTRY = referencing.Registry().with_resources((it["$id"], referencing.Resource.from_contents(it)) for it in SCHEMAS if "$id" in it)


def lineage(template, *arguments):
    command = [MAINSTEM, "pipeline", "lineage", ROOT / "templates" / template, "--openlineage", "--bootstrap", "kafka:9092", *arguments]
    return subprocess.run(command, env=os.environ | {"OPENLINEAGE_API_KEY": "key"}, capture_output=True, text=True, check=False)


def judge(value, key, kind):
    assert value[key] == kind._get_schema(), value[key]
    if SCHEMAS:
        jsonschema.Draft202012Validator({"$ref": value[key]}, registry=REGISTRY, format_checker=jsonschema.FormatChecker()).validate(value)


def facet(value, kind):
    judge(value, "_schemaURL", kind)
    return kind(**{name: it for name, it in value.items() if not name.startswith("_")})


def summary(event):
    """The inputs and outputs of a job, and the origins of its columns."""
    judge(event, "schemaURL", base.JobEvent)
    inputs, outputs = [base.InputDataset(**it) for it in event["inputs"]], [base.OutputDataset(**it) for it in event["outputs"]]
    base.JobEvent(eventTime=event["eventTime"], producer=event["producer"], job=base.Job(**event["job"]), inputs=inputs, outputs=outputs)
    facet(event["job"]["facets"]["jobType"], job_type_job.JobTypeJobFacet)
    columns = {}
    for facets in (it.facets for it in outputs if it.facets):
        [schema_dataset.SchemaDatasetFacetFields(**it) for it in facet(facets["schema"], schema_dataset.SchemaDatasetFacet).fields]
        for name, origins in facet(facets["columnLineage"], column_lineage_dataset.ColumnLineageDatasetFacet).fields.items():
            columns[name] = [f"{(it := column_lineage_dataset.InputField(**origin)).name}:{it.field}" for origin in origins["inputFields"]]
    return [[f"{it.namespace} {it.name}" for it in side] for side in (inputs, outputs)], columns


jobs = {}
for template in sorted(it.name for it in (ROOT / "templates").iterdir()):
    events = [json.loads(line) for line in lineage(template).stdout.splitlines()]
    jobs |= {event["job"]["name"]: summary(event) for event in events}
    check(f"{template} has valid events{', also by the JSON schemas' * bool(SCHEMAS)}", bool(events))
KAFKA, POSTGRES = "kafka://kafka:9092", "postgres://localhost:5432"
check("a source connector", jobs["library-db"][0], [[f"{POSTGRES} library.library.articles"], [f"{KAFKA} raw.library.articles"]])
check("a sink connector", jobs["library-vectors"][0], [[f"{KAFKA} serving.library.passages"], [f"{POSTGRES} library.library.embeddings"]])
check("a view", sorted(jobs["passages"][1]["passage"]), ["raw.library.articles:body", "raw.library.articles:title"])
check("a sink", jobs["training_set"][1]["cents_1h"], ["curated.risk.payment-features:cents_1h"])
check("an insert", jobs["insert_into_scored_payments"][1]["score"], [f"curated.risk.payments-to-score:{it}" for it in ["cents", "cents_1h", "payments_1h"]])

taken = []
service = Service(lambda request: (taken.append(request) or 201, {}, b""))
check("the events are posted", lineage("semantic-search", "--post", f"{service.url}/api/v1/lineage").returncode, 0)
check("each with the token", [(it.path, it.headers["Authorization"], bool(summary(json.loads(it.body)))) for it in taken], [("/api/v1/lineage", "Bearer key", True)] * 3)
service.respond = lambda _: (401, {}, b"")
check("a refusal is reported", "took 0 of 3 events: status 401" in lineage("semantic-search", "--post", service.url).stderr)

for event in map(json.loads, lineage("semantic-search", "--run-events").stdout.splitlines()):
    judge(event, "schemaURL", base.RunEvent)
    facet(event["run"]["facets"]["processing_engine"], processing_engine_run.ProcessingEngineRunFacet)
    taken.append(base.RunEvent(eventTime=event["eventTime"], run=base.Run(**event["run"]), job=base.Job(**event["job"]), eventType=base.EventType(event["eventType"])))
check("each job can be a run", [it.eventType for it in taken[-3:]], [base.EventType.COMPLETE] * 3)
