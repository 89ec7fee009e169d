"""AWS Glue as a catalogue, on moto, and SigV4 for REST catalogues. PyIceberg reads the rows and writes beside us. botocore checks each signature."""

import contextlib
import hashlib
import json
import re
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pyarrow
import requests
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from harness import KILLS, Cluster, Worker, check, wait
from pyiceberg.catalog.glue import GlueCatalog
from pyiceberg.catalog.rest import RestCatalog
from pyiceberg.exceptions import CommitFailedException
from targets import PASSWORD, IcebergRest, Moto


class Front(BaseHTTPRequestHandler):
    """Does what AWS does and moto doesn't: it checks signatures, and refuses an update of an old version."""

    def serve(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if not self.is_signed(body):
            return self.reply(403, b'{"__type": "InvalidSignatureException"}')
        is_update = self.headers["X-Amz-Target"] == "AWSGlue.UpdateTable"
        if is_update and rivals and "Boto" not in self.headers.get("User-Agent", ""):
            rivals.pop()()
        with turn:
            if is_update:
                update = json.loads(body)
                table = direct.glue.get_table(DatabaseName=update["DatabaseName"], Name=update["TableInput"]["Name"])["Table"]
                if update["VersionId"] != table["VersionId"]:
                    conflicts.append(table["Name"])
                    return self.reply(400, b'{"__type": "ConcurrentModificationException"}')
            headers = {name: value for name, value in self.headers.items() if name.lower() != "host"}
            response = requests.request(self.command, self.server.target + self.path, data=body, headers=headers, timeout=120)
        return self.reply(response.status_code, response.content)

    def is_signed(self, body):
        found = re.fullmatch(r"AWS4-HMAC-SHA256 Credential=id/\d+/us-east-1/glue/aws4_request, ?SignedHeaders=(.*), ?Signature=(.*)", self.headers["Authorization"] or "")
        if not found:
            return False
        request = AWSRequest(self.command, f"http://{self.headers['Host']}{self.path}", {name: self.headers[name] for name in found[1].split(";")}, body)
        request.context["timestamp"] = self.headers["X-Amz-Date"]
        signer = SigV4Auth(Credentials("id", PASSWORD), "glue", "us-east-1")
        has_hash = self.headers.get("X-Amz-Content-SHA256") in (None, hashlib.sha256(body).hexdigest())
        return has_hash and signer.signature(signer.string_to_sign(request, signer.canonical_request(request)), request) == found[2]

    def reply(self, status, body):
        self.send_response_only(status)
        self.send_header("Content-Length", len(body))
        self.end_headers()
        with contextlib.suppress(BrokenPipeError):  # its worker was killed
            self.wfile.write(body)

    do_GET = do_POST = do_HEAD = serve


def front(target):
    server = ThreadingHTTPServer(("127.0.0.1", 0), Front)
    server.target = target
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return f"http://127.0.0.1:{server.server_port}"


def catalog(url):
    keys = {"client.access-key-id": "id", "client.secret-access-key": PASSWORD, "client.region": "us-east-1"}
    return GlueCatalog("glue", **keys, **{"glue.endpoint": url, "s3.endpoint": moto.url})


moto, cluster = Moto(), Cluster(options=("--no-sql-jobs",))
turn, conflicts, rivals = threading.Lock(), [], []
worker = Worker(cluster, Moto.CREDENTIALS | {"AWS_REGION": "us-east-1"})
url = front(moto.url)
direct, lake = catalog(moto.url), catalog(url)
GLUE = {"type": "glue", "glue.endpoint": url, "warehouse": "s3://lake/glue"}


def sink(name, table, place=GLUE):
    options = {f"iceberg.catalog.{key}": value for key, value in (place | {"s3.endpoint": moto.url, "s3.path-style-access": True}).items()}
    worker.put(name, options | {
        "connector.class": "org.apache.iceberg.connect.IcebergSinkConnector",
        "topics": name,
        "key.converter.schemas.enable": False,
        "value.converter.schemas.enable": False,
        "iceberg.tables": f"shop.{table}",
        "iceberg.tables.auto-create-enabled": True,
        "iceberg.tables.evolve-schema-enabled": True,
        "iceberg.control.commit.interval-ms": 100,
    })


def send(topic, ids, **more):
    cluster.produce(topic, [(None, json.dumps({"id": id} | more)) for id in ids])


def ids(table, count, where=lake):
    def has_all():
        found = where.table_exists(table) and where.load_table(table).scan().to_arrow()["id"].to_pylist()
        return found and len(found) >= count and sorted(found)

    return wait(f"{count} rows in {table}", has_all, seconds=300, pause=1)


def check_writers():
    for at, name in enumerate(["left", "right"]):
        send(name, [at])
        sink(name, "events")
    count = len(ids("shop.events", 2))

    def append(id):
        while True:
            with contextlib.suppress(CommitFailedException):
                return lake.load_table("shop.events").append(pyarrow.table({"id": [id]}))

    for kill in range(KILLS):
        # PyIceberg commits after our sink has read the table, and before its commit arrives.
        rivals.append(lambda id=count: append(id))
        send("left", range(count + 1, count + 500))
        send("right", range(count + 500, count + 1000), note="new")
        count += 1000
        wait("the rival's commit", lambda: not rivals)
        [worker, cluster][kill % 2].restart()
    check("two sinks and PyIceberg share a table, through kills", ids("shop.events", count), list(range(count)))
    check("Glue refused commits of an old version", len(conflicts) >= KILLS)
    entry = direct.glue.get_table(DatabaseName="shop", Name="events")["Table"]
    check("Glue's entry has the columns", [(it["Name"], it["Type"]) for it in entry["StorageDescriptor"]["Columns"]], [("id", "bigint"), ("note", "string")])


def check_sql():
    keys = f"'iceberg.catalog.s3.access-key-id' = 'id', 'iceberg.catalog.s3.secret-access-key' = '{PASSWORD}'"
    options = f"catalog = 'glue', url = '{url}', warehouse = 's3://lake/glue', table = 'shop.latest', iceberg.catalog.s3.endpoint = '{moto.url}', {keys}, mode = 'upsert', commit.interval.ms = 100"
    cluster.run("sql", "--quiet", "-e", f"""CREATE TABLE latest (id BIGINT PRIMARY KEY, n INT); INSERT INTO latest VALUES (1, 1), (2, 1), (1, 2);
        CREATE SINK to_glue FROM latest WITH (connector = 'iceberg', {options})""")
    check("SQL's sink upserts", ids("shop.latest", 2), [1, 2])
    cluster.run("reconcile", "to_glue", "--connect-url", worker.url)
    print("CHECK reconcile agrees")


def check_signatures():
    send("forged", [1])
    sink("forged", "forged", GLUE | {"glue.access-key-id": "id", "glue.secret-access-key": "wrong"})
    check("a wrong secret is reported", "InvalidSignatureException" in worker.trace("forged"))
    rest = IcebergRest(moto)
    send("signed", range(10))
    sink("signed", "signed", {"type": "rest", "uri": front(rest.url), "rest.sigv4-enabled": True, "rest.signing-name": "glue"})
    check("a REST catalogue takes signed requests", ids("shop.signed", 10, RestCatalog("rest", uri=rest.url, **rest.s3, **rest.KEYS)), list(range(10)))


check_sql()
check_writers()
check_signatures()
