"""A real Kubernetes control plane, and an imitation of the rest: the kubelets, a storage driver and DNS."""

import base64
import json
import os
import re
import ssl
import time
import urllib.error
import urllib.request
from collections import deque
from pathlib import Path
from typing import Any

from hosts import (
    GATEWAY,
    WORK,
    Container,
    Mount,
    plug,
    publish,
    sh,
    spawn,
    succeeds,
    unplug,
    wait,
)

Json = dict[str, Any]
SERVER = "https://127.0.0.1:6443"
NAMESPACE = "streams"
OWN = f"/api/v1/namespaces/{NAMESPACE}"
DNS_LAG_SECONDS = 15


def api(path: str, method: str = "GET", body: Json | None = None) -> Json:
    kind = "application/strategic-merge-patch+json" if method == "PATCH" else "application/json"
    headers = {"Authorization": "Bearer trial", "Content-Type": kind}
    request = urllib.request.Request(SERVER + path, json.dumps(body).encode() if body else None, headers, method=method)
    with urllib.request.urlopen(request, context=ssl.create_default_context(cafile=WORK / "apiserver.crt")) as response:
        return json.load(response)


def start_control_plane() -> None:
    sh(f"openssl genrsa -out {WORK}/accounts.key; echo trial,trial,1,system:masters > {WORK}/tokens")
    spawn("etcd", f"etcd --data-dir {WORK}/etcd --log-level error")
    spawn(
        "kube-apiserver",
        f"""kube-apiserver --etcd-servers http://127.0.0.1:2379 --cert-dir {WORK} --token-auth-file {WORK}/tokens
        --bind-address 127.0.0.1 --advertise-address {GATEWAY} --disable-admission-plugins TaintNodesByCondition
        --service-account-issuer trial --service-account-key-file {WORK}/accounts.key --service-account-signing-key-file {WORK}/accounts.key""",
    )
    sh(f"""
        kubectl config set-cluster trial --server {SERVER} --certificate-authority {WORK}/apiserver.crt
        kubectl config set-credentials trial --token trial
        kubectl config set-context trial --cluster trial --user trial --namespace {NAMESPACE}
        kubectl config use-context trial
    """)
    wait("the API server", lambda: succeeds("kubectl get --raw /readyz"))
    options = "--kubeconfig .kube/config --leader-elect=false --secure-port 0"
    # The machines send no heartbeats.
    spawn("kube-controllers", f"kube-controller-manager {options} --controllers=*,-nodelifecycle")
    spawn("kube-scheduler", f"kube-scheduler {options}")
    api("/api/v1/namespaces", "POST", {"metadata": {"name": NAMESPACE, "labels": {"pod-security.kubernetes.io/enforce": "restricted"}}})
    for number in range(8):
        volume = {"capacity": {"storage": "1Ti"}, "accessModes": ["ReadWriteOnce"], "hostPath": {"path": "/unused"}}
        api("/api/v1/persistentvolumes", "POST", {"metadata": {"name": f"disk-{number}"}, "spec": volume})


def add_machine(name: str) -> None:
    status = {"capacity": {"cpu": "16", "memory": "64Gi", "pods": "10"}}
    api("/api/v1/nodes", "POST", {"metadata": {"name": name, "labels": {"kubernetes.io/hostname": name}}, "status": status})


def may_evict(pod: str) -> bool:
    try:
        api(f"{OWN}/pods/{pod}/eviction?dryRun=All", "POST", {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod}})
    except urllib.error.HTTPError as error:
        if error.code != 429:
            raise
        return False
    return True


def directory(pod: Json, name: str) -> Path:
    """A volume belongs to root and the fsGroup. A claim's outlives the pod."""
    [volume] = [it for it in pod["spec"]["volumes"] if it["name"] == name]
    claim, secret = volume.get("persistentVolumeClaim"), volume.get("secret")
    owner = api(f"{OWN}/persistentvolumeclaims/{claim['claimName']}") if claim else pod
    path = WORK / "volumes" / owner["metadata"]["uid"] / name
    sh(f"install -d --mode=2775 --group={pod['spec']['securityContext'].get('fsGroup', 0)} {path}")
    if claim:
        (path / "lost+found").mkdir(exist_ok=True)
    if secret:
        for file, content in api(f"{OWN}/secrets/{secret['secretName']}")["data"].items():
            (path / f"..{file}").write_bytes(base64.b64decode(content))
            os.chmod(path / f"..{file}", secret["defaultMode"])
            (path / file).symlink_to(f"..{file}")
    return path


def container(pod: Json) -> Container:
    metadata, [spec], security = pod["metadata"], pod["spec"]["containers"], pod["spec"]["securityContext"]
    assert not pod["spec"]["enableServiceLinks"] and "command" not in spec, "the trial imitates neither"
    fields = {f"metadata.labels['{name}']": value for name, value in metadata["labels"].items()}
    fields["metadata.namespace"] = metadata["namespace"]
    variables: dict[str, str] = {}

    def expand(text: str) -> str:
        return re.sub(r"\$\((\w+)\)", lambda found: variables[found[1]], text)

    for it in spec["env"]:
        variables[it["name"]] = expand(it["value"]) if "value" in it else fields[it["valueFrom"]["fieldRef"]["fieldPath"]]
    mounts = [Mount(directory(pod, it["name"]), it["mountPath"], it.get("readOnly", False)) for it in spec["volumeMounts"]]
    arguments = [expand(it) for it in spec["args"]]
    return Container(pod["spec"]["hostname"], plug(), arguments, variables, mounts, security["runAsUser"], security["runAsGroup"])


class Pod:
    """Stricter than a kubelet: a crash, or a liveness probe that would restart the node, ends the trial."""

    def __init__(self, pod: Json) -> None:
        [self.spec] = pod["spec"]["containers"]
        self.path = f"{OWN}/pods/{pod['metadata']['name']}"
        self.container = container(pod)
        self.container.start()
        self.due = {it: time.monotonic() + self.spec[it].get("initialDelaySeconds", 0) for it in ("livenessProbe", "readinessProbe")}
        self.failures = {"livenessProbe": 0, "readinessProbe": self.spec["readinessProbe"]["failureThreshold"]}
        self.is_ready: bool | None = None
        self.is_stopping = False

    def passes(self, kind: str) -> bool:
        probe = self.spec[kind]
        if time.monotonic() >= self.due[kind]:
            self.due[kind] = time.monotonic() + probe["periodSeconds"]
            get = probe["httpGet"]
            [port] = [it["containerPort"] for it in self.spec["ports"] if it["name"] == get["port"]]
            try:
                urllib.request.urlopen(f"{get['scheme']}://{self.container.address}:{port}{get['path']}", timeout=probe["timeoutSeconds"]).close()
                self.failures[kind] = 0
            except OSError:
                self.failures[kind] += 1
        return self.failures[kind] < probe["failureThreshold"]

    def step(self, is_deleted: bool) -> None:
        code = self.container.process.poll()
        assert not code, f"{self.container.name} exited with {code}"
        if is_deleted and code == 0:
            unplug(self.container.address)
            api(self.path, "DELETE", {"gracePeriodSeconds": 0})
            return
        if is_deleted and not self.is_stopping:
            self.is_stopping = True
            self.container.terminate()
        assert self.passes("livenessProbe"), f"{self.container.name} failed its liveness probe"
        is_ready = self.passes("readinessProbe")
        if is_ready != self.is_ready:
            self.is_ready = is_ready
            status = {"phase": "Running", "podIP": self.container.address, "conditions": [{"type": "Ready", "status": str(is_ready)}]}
            api(f"{self.path}/status", "PATCH", {"status": status})


def dns_records() -> dict[str, str]:
    return {
        f"{it['hostname']}.{part['metadata']['labels']['kubernetes.io/service-name']}.{NAMESPACE}.svc": it["addresses"][0]
        for part in api(f"/apis/discovery.k8s.io/v1/namespaces/{NAMESPACE}/endpointslices")["items"]
        for it in part["endpoints"] or []
        if it["conditions"]["ready"]
    }


def run_pods() -> None:
    pods: dict[str, Pod] = {}
    records: deque[tuple[float, dict[str, str]]] = deque()
    while True:
        for pod in api(f"{OWN}/pods?fieldSelector=spec.nodeName!=")["items"]:
            uid = pod["metadata"]["uid"]
            if uid not in pods:
                pods[uid] = Pod(pod)
            pods[uid].step("deletionTimestamp" in pod["metadata"])
        records.append((time.monotonic() + DNS_LAG_SECONDS, dns_records()))
        while records[0][0] < time.monotonic():
            publish(records.popleft()[1])
        time.sleep(0.5)
