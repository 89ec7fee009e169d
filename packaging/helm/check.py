"""Helm lints and renders the chart. Its defaults must equal kubernetes.yaml, and each value must change only what it names."""

import difflib
import json
import os
import re
import subprocess
import tomllib
from pathlib import Path
from typing import Any

import yaml

ROOT = Path(__file__).resolve().parents[2]
CHART = ROOT / "packaging/helm/mainstem"
MANIFESTS = (ROOT / "packaging/cluster/kubernetes.yaml").read_text()
VERSION = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["package"]["version"]

SPEC = "StatefulSet spec"
CLAIM = f"{SPEC} volumeClaimTemplates 0 spec"
POD = f"{SPEC} template spec"
NODE = f"{POD} containers 0"
ANTI_AFFINITY = f"{POD} affinity podAntiAffinity"
ZONE = {"preferredDuringSchedulingIgnoredDuringExecution": [{"weight": 1, "preference": {"matchExpressions": [{"key": "ssd", "operator": "Exists"}]}}]}
ZONE_LABEL = {"fieldPath": "metadata.labels['topology.kubernetes.io/zone']"}
TOLERATIONS = [{"key": "dedicated", "operator": "Equal", "value": "log", "effect": "NoSchedule"}]

# Values, and their changes to the manifests. None removes a field, and a path that ends with + extends a list.
CHANGES: list[tuple[str, dict[str, Any]]] = [
    ("image: {repository: 'hub.example:5000/ms'}", {f"{NODE} image": f"hub.example:5000/ms:{VERSION}"}),
    ("image: {tag: '1.0', pullPolicy: Always}", {f"{NODE} image": "registry.example/mainstem:1.0", f"{NODE} imagePullPolicy": "Always"}),
    ("image: {pullSecrets: [hub, '1']}", {f"{POD} imagePullSecrets": [{"name": "hub"}, {"name": "1"}]}),
    ("replicas: 5", {f"{SPEC} replicas": 5}),
    ("storage: {size: 1.5Ti, class: fast}", {f"{CLAIM} resources requests storage": "1.5Ti", f"{CLAIM} storageClassName": "fast"}),
    ("resources: {requests: {cpu: 0.5, memory: 4200M}}", {f"{NODE} resources requests": {"cpu": 0.5, "memory": "4200M"}}),
    ("resources: {requests: {memory: 16Gi}, limits: null}", {f"{NODE} resources": {"requests": {"cpu": "1", "memory": "16Gi"}}}),
    (
        "properties: {a.ms: 604800000, b: false, c: 0.5, d: -1, e: '9223372036854775807', f: '${env:X}, \"y\": #z', g: ''}",
        {f"{NODE} args +": [f"--set={it}" for it in ("a.ms=604800000", "b=false", "c=0.5", "d=-1", "e=9223372036854775807", 'f=${env:X}, "y": #z', "g=")]},
    ),
    ("extraArgs: [--no-sql-jobs, '--connect-env=DB_*', '--files=/a b']", {f"{NODE} args +": ["--no-sql-jobs", "--connect-env=DB_*", "--files=/a b"]}),
    ("env: {A: 10000000, B: true}", {f"{NODE} env +": [{"name": "A", "value": "10000000"}, {"name": "B", "value": "true"}]}),
    ("secrets: {clusterKey: other}", {f"{POD} volumes 0 secret secretName": "other"}),
    ("secrets: {env: [aws]}", {f"{NODE} envFrom": [{"secretRef": {"name": "aws"}}]}),
    (
        "secrets: {files: [db.example]}",
        {
            f"{NODE} volumeMounts +": [{"name": "secret-0", "mountPath": "/etc/secrets/db.example", "readOnly": True}],
            f"{POD} volumes +": [{"name": "secret-0", "secret": {"secretName": "db.example", "defaultMode": 0o440}}],
        },
    ),
    ("serviceAccountName: lake", {f"{POD} serviceAccountName": "lake"}),
    ("podLabels: {team: data}", {f"{SPEC} template metadata labels team": "data"}),
    ("podAnnotations: {scrape: 'true'}", {f"{SPEC} template metadata annotations": {"scrape": "true"}}),
    ("onePodPerMachine: false", {f"{POD} affinity": None}),
    (f"nodeAffinity: {json.dumps(ZONE)}", {f"{POD} affinity nodeAffinity": ZONE}),
    (f"{{onePodPerMachine: false, nodeAffinity: {json.dumps(ZONE)}}}", {f"{POD} affinity nodeAffinity": ZONE, ANTI_AFFINITY: None}),
    ("zoneAsRack: true", {f"{NODE} args +": ["--set=broker.rack=$(NODE_ZONE)"], f"{NODE} env +": [{"name": "NODE_ZONE", "valueFrom": {"fieldRef": ZONE_LABEL}}]}),
    ("nodeSelector: {disk: ssd}", {f"{POD} nodeSelector": {"disk": "ssd"}}),
    (f"tolerations: {json.dumps(TOLERATIONS)}", {f"{POD} tolerations": TOLERATIONS}),
    ("priorityClassName: high", {f"{POD} priorityClassName": "high"}),
    ("{global: {a: b}, properties: null, podLabels: null, env: null}", {}),
]

# Values, and a part of their error.
MISTAKES = [
    ("replicaCount: 3", "'replicaCount' not allowed"),
    ("image: {tags: x}", "'tags' not allowed"),
    ("storage: {className: x}", "'className' not allowed"),
    ("resources: {limit: {}}", "'limit' not allowed"),
    ("resources: {limits: {memroy: 1Gi}}", "'memroy' not allowed"),
    ("secrets: {file: []}", "'file' not allowed"),
    ("tolerations: [{efect: NoSchedule}]", "'efect' not allowed"),
    ("nodeAffinity: {required: {}}", "'required' not allowed"),
    ("image: {tag: 1.10}", "/image/tag"),
    ("image: {pullPolicy: always}", "/image/pullPolicy"),
    ("storage: {size: 100GB}", "/storage/size"),
    ("storage: {size: 100}", "/storage/size"),
    ("resources: {limits: {memory: 4096m}}", "/resources/limits/memory"),
    ("secrets: {env: [My_Secret]}", "/secrets/env/0"),
    ("secrets: {files: [a, a]}", "/secrets/files"),
    ("podAnnotations: {scrape: true}", "/podAnnotations/scrape"),
    ("replicas: 3.5", "/replicas"),
    ("replicas: 2", "replicas must be at least 3"),
    ("image: {repository: 'hub.example/ms:1'}", "Put that into image.tag"),
    ("resources: {requests: {memory: 4300M}}", "exceeds resources.limits.memory, 4Gi"),
    ("podLabels: {app.kubernetes.io/name: x}", "the Service selects the pods by it"),
    ("properties: {node.id: 1}", "properties can't have node.id"),
    ("properties: {log.dirs: /data}", "properties can't have log.dirs"),
    ("properties: {num: {partitions: 6}}", "escape the dots"),
    ("properties: {log.retention.ms: 9223372036854775807}", "Put it in quotes"),
    ("{zoneAsRack: true, properties: {broker.rack: a}}", "Remove yours"),
    ("env: {MAINSTEM_CLUSTER: x}", "env can't have MAINSTEM_CLUSTER"),
    ("extraArgs: [--insecure]", "extraArgs can't have --insecure"),
    ("extraArgs: ['--http=off']", "extraArgs can't have --http=off"),
    ("extraArgs: ['--set=node.id=1']", "Use the value properties"),
    ("extraArgs: ['--state-memory 1GiB']", "as one word"),
    ("extraArgs: [-onode.id=1]", "as one word"),
]


def helm(*arguments: object, values: str = "") -> subprocess.CompletedProcess[str]:
    """Helm gets no configuration of a cluster."""
    command = ["helm", *map(str, arguments), "--values=-"]
    return subprocess.run(command, input=values, env=os.environ | {"KUBECONFIG": os.devnull}, capture_output=True, text=True, check=False)


def objects(text: str) -> dict[str, Any]:
    documents = list(yaml.safe_load_all(text))
    by_kind = {it["kind"]: it for it in documents}
    assert len(by_kind) == len(documents), "two objects have the same kind"
    return by_kind


def changed(changes: dict[str, Any]) -> dict[str, Any]:
    manifests = objects(MANIFESTS)
    for path, value in changes.items():
        *parents, last = path.split()
        place: Any = manifests
        for key in parents:
            place = place[int(key) if key.isdigit() else key]
        if last == "+":
            place.extend(value)
        elif value is None:
            del place[last]
        else:
            place[last] = value
    return manifests


def render(values: str, *options: str, release: str = "mainstem") -> dict[str, Any]:
    done = helm("template", release, CHART, *options, values=values)
    assert done.returncode == 0, f"{values}\n{done.stderr}"
    return objects(done.stdout)


def check_rendering(values: str, expected: dict[str, Any], *options: str, release: str = "mainstem") -> None:
    found = render(values, *options, release=release)
    # As text, because Python takes True for 1.
    left, right = (json.dumps(it, indent=1, sort_keys=True).splitlines() for it in (expected, found))
    assert left == right, "\n".join([f"{release} with the values {values!r} {options} differs:", *difflib.unified_diff(left, right, lineterm="")])


def check_error(values: str, error: str, *options: str, release: str = "mainstem") -> None:
    done = helm("template", release, CHART, *options, values=values)
    assert done.returncode != 0 and error in done.stderr, f"{values!r} must fail with {error!r}, but Helm printed: {done.stderr}"


def main() -> None:
    chart = yaml.safe_load((CHART / "Chart.yaml").read_text())
    assert chart["version"] == chart["appVersion"] == VERSION, f"Chart.yaml must have the version {VERSION}"
    (example,) = re.findall(r"^```yaml skip\n(.*?)^```", (ROOT / "docs/how-to/kubernetes.md").read_text(), re.DOTALL | re.MULTILINE)
    for values in ("", example):
        lint = helm("lint", "--strict", CHART, values=values)
        assert lint.returncode == 0, lint.stdout + lint.stderr
        render(values)
    print("helm lint passes, with the defaults and with the example of the docs")

    check_rendering("", objects(MANIFESTS))
    print("the defaults render kubernetes.yaml")
    # Every name but those of the container, the image and the paths.
    renamed = re.sub(r"(?<!- name: )(?<!/)\bmainstem\b", "events", MANIFESTS)
    check_rendering("", objects(renamed), release="events")
    check_rendering("", changed({f"{NODE} args +": ["--set=a.ms=604800000"]}), r"--set=properties.a\.ms=604800000")
    for values, changes in CHANGES:
        check_rendering(values, changed(changes))
    untried = set(yaml.safe_load((CHART / "values.yaml").read_text())) - {name for values, _ in CHANGES for name in yaml.safe_load(values)}
    assert not untried, f"CHANGES has no row for {untried}"
    print(f"{len(CHANGES)} sets of values change only what they name")

    for values, error in MISTAKES:
        check_error(values, error)
    for release in ("a.b", "1st", "a" * 53):
        check_error("", "becomes a host name", release=release)
    check_error("", "requires kubeVersion", "--kube-version=1.30.0")
    check_error("zoneAsRack: true", "needs Kubernetes 1.35", "--kube-version=1.34.2-eks")
    print(f"{len(MISTAKES)} mistakes in values are rejected")


if __name__ == "__main__":
    main()
