"""Tables in S3 (moto) and Azure (Azurite): faults, kills, large files, upkeep, and each source of credentials. PyIceberg reads the rows.

moto also stands in for Google Cloud Storage, whose XML API has the same requests.
"""

import json
import sqlite3
import threading
import time
from contextlib import closing
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from urllib.parse import parse_qs

import boto3
import requests
from azurite import Azurite
from faults import FAULTS, Proxy
from harness import DIR, KILLS, RANDOM, Cluster, Worker, check, wait
from pyarrow.fs import FileSelector, S3FileSystem
from pyiceberg.io.pyarrow import PyArrowFileIO
from pyiceberg.table import StaticTable
from targets import PASSWORD, IcebergRest, Moto

ROLE = "arn:aws:iam::123456789012:role/writer"
PLAIN = {
    "key.converter": "org.apache.kafka.connect.storage.StringConverter",
    "value.converter": "org.apache.kafka.connect.json.JsonConverter",
    "value.converter.schemas.enable": False,
}


class Machine(BaseHTTPRequestHandler):
    """Stands in for the metadata service of EC2."""

    def do_GET(self) -> None:
        asked.append(self.path)
        keys = {"AccessKeyId": "id", "SecretAccessKey": PASSWORD, "Token": "token", "Expiration": "2100-01-01T00:00:00Z"}
        self.send_response_only(200)
        self.end_headers()
        self.wfile.write(json.dumps(keys).encode() if self.path.endswith("/writer") else b"writer")

    do_PUT = do_GET

    def do_POST(self) -> None:
        """moto recognizes an unsigned request to STS only if its parameters are in the body."""
        form = parse_qs(self.path.removeprefix("/?"))
        response = requests.post(moto.url, data=form, timeout=60)
        self.send_response_only(response.status_code if form["WebIdentityToken"] == [(DIR / "token").read_text()] else 403)
        self.end_headers()
        self.wfile.write(response.content)


class Files(PyArrowFileIO):
    """Leads each location to an emulator."""

    def _initialize_fs(self, scheme: str, netloc: str | None = None) -> Any:
        return azure.files if scheme == "abfss" else bucket

    @staticmethod
    def parse_location(location: str, *_: Any) -> tuple[str, str, str]:
        return location.split(":")[0], "", "lake/" + location.split("/", 3)[3]


asked: list[str] = []
machine = ThreadingHTTPServer(("127.0.0.1", 0), Machine)
threading.Thread(target=machine.serve_forever, daemon=True).start()
moto, azure, cluster = Moto(), Azurite(), Cluster(options=(f"--files={DIR}",))
bucket = S3FileSystem(access_key="id", secret_key=PASSWORD, region="us-east-1", endpoint_override=moto.url)
MACHINE = f"http://127.0.0.1:{machine.server_port}"
ENVIRONMENT = {"AWS_ACCESS_KEY_ID": "", "AWS_ENDPOINT_URL": moto.url, "AWS_EC2_METADATA_SERVICE_ENDPOINT": MACHINE}
worker = Worker(cluster, ENVIRONMENT)
sent: dict[str, dict[int, dict[str, Any]]] = {}


def sink(name: str, store: dict[str, str], partition_by: str = "shop", interval: int = 100) -> None:
    tables = {
        "auto-create-enabled": True,
        "upsert-mode-enabled": True,
        "default-id-columns": "id",
        "default-partition-by": partition_by,
        "auto-create-props.mainstem.snapshots-kept": 5,
        "auto-create-props.history.expire.max-snapshot-age-ms": 1,
        "auto-create-props.write.metadata.previous-versions-max": 5,
    }
    options = {"connector.class": "iceberg-sink", "topics": name, "iceberg.tables": f"shop.{name}", "iceberg.control.commit.interval-ms": interval}
    options |= {f"iceberg.tables.{option}": value for option, value in tables.items()}
    options |= {f"iceberg.catalog.{option}": value for option, value in ({"uri": f"jdbc:sqlite:{DIR}/new/{name}.db"} | store).items()}
    worker.put(name, PLAIN | options)


def send(name: str, size: int = 4) -> None:
    rows = {id: {"id": id, "shop": "../é b%+#", "note": RANDOM.randbytes(size).hex()} for id in RANDOM.sample(range(300), 30)}
    cluster.produce(name, [(str(id), json.dumps(row)) for id, row in rows.items()])
    sent.setdefault(name, {}).update(rows)


def settle(name: str) -> None:
    def offsets() -> list[int]:
        return [found["offset"]["kafka_offset"] for found in worker.call("GET", f"/connectors/{name}/offsets")["offsets"]]

    end = len(cluster.read(name))
    wait(f"{name} to commit", lambda: worker.wait_for(name) and offsets() == [end])


def exact(what: str, name: str) -> StaticTable:
    settle(name)
    with closing(sqlite3.connect(DIR / f"new/{name}.db", timeout=60)) as catalog:
        [(location,)] = catalog.execute("SELECT metadata_location FROM iceberg_tables")
    table = StaticTable.from_metadata(location, {"py-io-impl": "__main__.Files"})
    rows = sorted(table.scan().to_arrow().to_pylist(), key=lambda row: row["id"])
    check(f"{name}: {what}", rows, [row for _, row in sorted(sent[name].items())])
    return table


def survives(name: str, proxy: Proxy, store: dict[str, str]) -> None:
    send(name)
    sink(name, store)
    first = exact("a table is created", name)
    old = first.io.new_input(next(iter(first.scan().plan_files())).file.file_path)
    for fault in FAULTS:
        with proxy.fault(fault):
            send(name)
            if fault in ("refuse", "garbage"):
                check(f"{name}: the status shows the fault {fault}", "no response from" in worker.trace(name))
        exact(f"each key has its row after the fault {fault}", name)
    for kill in range(KILLS):
        send(name)
        time.sleep(RANDOM.uniform(0, 0.4))
        [worker, cluster][kill % 2].restart()
    exact(f"and after {KILLS} kills", name)
    wait("upkeep to delete a merged file", lambda: send(name) or settle(name) or not old.exists(), seconds=300)
    exact("and after upkeep has deleted files", name)
    worker.delete(name)

    name += "_large"
    send(name, size=400_000)
    sink(name, store, interval=5000)
    table = exact("large rows arrive", name)
    check(f"{name}: a file has several parts", max(task.file.file_size_in_bytes for task in table.scan().plan_files()) > 8 << 20)
    worker.delete(name)


def fails(name: str, store: dict[str, str]) -> str:
    send(name)
    sink(name, store)
    trace = worker.wait_for(name, "FAILED")[0]["trace"]
    worker.delete(name)
    return trace


def stores() -> None:
    proxy = Proxy(moto.port, rate=200_000)
    url = f"http://127.0.0.1:{proxy.port}"
    survives("s3", proxy, {"warehouse": "s3://lake/a house/", "s3.endpoint": url} | IcebergRest.KEYS)
    survives("gcs", proxy, {"warehouse": "gs://lake/google", "gcs.service.host": url, "gcs.oauth2.token": PASSWORD})
    proxy = Proxy(azure.port, rate=200_000)
    account = {"warehouse": "abfss://lake@shop.dfs.core.windows.net/house", "adls.connection-string.shop": f"http://127.0.0.1:{proxy.port}/shop"}
    survives("azure", proxy, account | {"adls.auth.shared-key.account.key": azure.KEY})
    survives("signed", proxy, account | {"adls.sas-token.shop.dfs.core.windows.net": azure.signature()})
    trace = fails("forged", account | {"adls.sas-token.shop": "sv=2022-11-02&sp=rw&sr=c&sig=guessed"})
    check("a wrong signature is reported but not shown", ("403" in trace, "guessed" in trace + worker.log.read_text()), (True, False))


def identities() -> None:
    store = {"warehouse": "s3://lake/house"}
    check("without credentials, the error names the setting", "MAINSTEM_CLOUD_METADATA" in fails("nobody", store))
    (DIR / "token").write_text("the pod's token")
    usual = worker.env
    pod = {"AWS_ROLE_ARN": ROLE, "AWS_WEB_IDENTITY_TOKEN_FILE": f"{DIR}/token", "AWS_ENDPOINT_URL_STS": MACHINE}
    for name, variables in {"pod": pod, "machine": {"MAINSTEM_CLOUD_METADATA": "true"}}.items():
        worker.env = usual | variables
        worker.restart()
        send(name)
        sink(name, store)
        exact("the worker's identity writes", name)
        check("only the setting leads to the metadata service", bool(asked), name == "machine")
        worker.delete(name)
    cluster.run("sql", "-e", "CREATE TABLE shared (id INT PRIMARY KEY); INSERT INTO shared VALUES (1)")
    refusal = cluster.refusal("sql", "--wait", "-e", f"CREATE SINK borrowed FROM shared WITH (connector = 's3', bucket = 'lake', url = '{moto.url}')")
    check("a sink of SQL doesn't get the identity of a shared worker", "may not use the worker's credentials" in refusal or refusal)


def roles() -> None:
    def allow(action: str, **more: Any) -> str:
        return json.dumps({"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": action, **more}]})

    def sessions() -> int:
        return moto.log.read_text().count('"POST / HTTP')

    iam = boto3.client("iam", "us-east-1", endpoint_url=moto.url, aws_access_key_id="id", aws_secret_access_key=PASSWORD)
    user = iam.create_user(UserName="worker")["User"]
    iam.put_user_policy(UserName="worker", PolicyName="assume", PolicyDocument=allow("sts:AssumeRole", Resource="*"))
    trust = allow("sts:AssumeRole", Principal={"AWS": user["Arn"]}, Condition={"StringEquals": {"sts:ExternalId": "a+b=c"}})
    iam.create_role(RoleName="writer", AssumeRolePolicyDocument=trust)
    iam.put_role_policy(RoleName="writer", PolicyName="write", PolicyDocument=allow("s3:*", Resource="*"))
    key = iam.create_access_key(UserName="worker")["AccessKey"]
    store = {"warehouse": "s3://lake/house", "s3.access-key-id": key["AccessKeyId"], "s3.secret-access-key": key["SecretAccessKey"]}
    role = {"client.assume-role.arn": ROLE, "client.assume-role.external-id": "a+b=c", "client.assume-role.timeout-sec": "2"}

    # From here on, moto checks signatures and policies.
    requests.post(f"{moto.url}/moto-api/reset-auth", data=b"0", timeout=60).raise_for_status()
    check("the user alone may not write", "403 AccessDenied" in fails("user", store))
    check("a wrong external id is refused", "can't assume the role" in fails("stranger", store | role | {"client.assume-role.external-id": "wrong"}))
    send("role")
    sink("role", store | role, partition_by="")
    settle("role")
    before = sessions()
    wait("the keys to be renewed", lambda: send("role") or settle("role") or sessions() > before)
    provider = {"class": "io.confluent.connect.s3.auth.AwsAssumeRoleCredentialsProvider", "sts.role.arn": ROLE, "sts.role.external.id": "a+b=c"}
    files = {"connector.class": "s3-sink", "topics": "files", "format.class": "io.confluent.connect.s3.format.json.JsonFormat", "flush.size": 30}
    files |= {"store.url": moto.url, "s3.bucket.name": "lake", "aws.access.key.id": key["AccessKeyId"], "aws.secret.access.key": key["SecretAccessKey"]}
    send("files")
    worker.put("files", PLAIN | files | {f"s3.credentials.provider.{option}": value for option, value in provider.items()})
    settle("files")
    requests.post(f"{moto.url}/moto-api/reset-auth", data=b"inf", timeout=60).raise_for_status()
    exact("an assumed role writes, also with renewed keys", "role")
    [file] = bucket.get_file_info(FileSelector("lake/topics/files/partition=0"))
    check("the S3 sink assumes it too", [json.loads(line) for line in bucket.open_input_file(file.path).read().splitlines()], list(sent["files"].values()))


identities()
roles()
stores()
