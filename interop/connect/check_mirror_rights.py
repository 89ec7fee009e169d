"""A mirror of Apache Kafka with logins and ACLs: OAUTHBEARER with a provider, narrow rights, the ACLs that follow, and a share group."""

import base64
import json
import subprocess
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from harness import DIR, check, wait
from mirrors import APACHE, Apache, Site

MODULES = "org.apache.kafka.common.security"
tokens = []


class Provider(BaseHTTPRequestHandler):
    """Gives out unsigned tokens that last eight seconds. Apache's default validator takes them."""

    def do_POST(self):
        form = self.rfile.read(int(self.headers["content-length"])).decode()
        is_known = self.headers["authorization"] == "Basic " + base64.b64encode(b"mirror:s3cret").decode() and form == "grant_type=client_credentials&scope=kafka"
        parts = [{"alg": "none"}, {"sub": "mirror", "iat": int(time.time()) - 1, "exp": int(time.time()) + 8}]
        tokens.append(".".join(base64.urlsafe_b64encode(json.dumps(it).encode()).decode().rstrip("=") for it in parts) + ".")
        self.send_response(200 if is_known else 401)
        self.end_headers()
        self.wfile.write(json.dumps({"access_token": tokens[-1], "expires_in": 6} if is_known else {"error": "invalid_client"}).encode())

    def log_message(self, *_):
        pass


provider = ThreadingHTTPServer(("127.0.0.1", 0), Provider)
threading.Thread(target=provider.serve_forever, daemon=True).start()
ADMIN = f'{MODULES}.plain.PlainLoginModule required username="admin" password="admin"'
source = Apache(
    more={
        "listener.security.protocol.map": "CLIENTS:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
        "sasl.enabled.mechanisms": "PLAIN,OAUTHBEARER",
        "sasl.mechanism.inter.broker.protocol": "PLAIN",
        "listener.name.clients.plain.sasl.jaas.config": f'{ADMIN} user_admin="admin";',
        "listener.name.clients.oauthbearer.sasl.jaas.config": f'{MODULES}.oauthbearer.OAuthBearerLoginModule required unsecuredLoginStringClaim_sub="unused";',
        "connections.max.reauth.ms": 60_000,
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "super.users": "User:admin;User:ANONYMOUS",
    }
)
source.login = {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN", "sasl.username": "admin", "sasl.password": "admin"}
(DIR / "admin").write_text(f"security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config={ADMIN};\n")


def tool(name, line):
    command = [*APACHE, f"org.apache.kafka.tools.{name}", "--bootstrap-server", source.bootstrap, "--command-config", DIR / "admin", *line.split()]
    return subprocess.run(command, check=True, capture_output=True, text=True, timeout=120).stdout


def acl(line):
    tool("AclCommand", line)


def ours(principal):
    rows = site.must("acl", "list")
    return sorted(json.dumps(it) for it in rows if principal in json.dumps(it))


(shared := DIR / "shared").mkdir()
site = Site(1, "--secure", "--files", str(shared))
wait("the admin's file", (site.dirs[0] / "admin.properties").exists)
site.options = ["--command-config", str(site.dirs[0] / "admin.properties")]
wait("the node", lambda: site.attempt("topic", "create", "app-own")[0] == 0)
source.create("app-orders", "unreadable", "undescribed")
source.write("app-orders", "abcde")
acl("--add --allow-principal User:mirror --operation Describe --topic * --group *")
acl("--add --allow-principal User:mirror --operation Read --topic app-orders --topic undescribed")
acl("--add --allow-principal User:mirror --operation DescribeConfigs --topic app-orders --topic unreadable")
acl("--add --allow-principal User:ann --operation Read --topic app- --group app- --resource-pattern-type prefixed")
acl("--add --deny-principal User:bob --operation All --topic *")
tool("consumer.group.ShareGroupCommand", "--reset-offsets --group queue --topic app-orders --to-latest --execute")


def settings(secret):
    lines = ["security.protocol=SASL_PLAINTEXT", "sasl.mechanism=OAUTHBEARER", f"sasl.oauthbearer.token.endpoint.url=http://127.0.0.1:{provider.server_port}/token"]
    lines.append(f'sasl.jaas.config={MODULES}.oauthbearer.OAuthBearerLoginModule required clientId="mirror" clientSecret="{secret}" scope="kafka" extension_pool="a";')
    (DIR / "source").write_text("\n".join(lines))
    return ["--from", source.bootstrap, "--from-config", DIR / "source"]


check("a provider's refusal is named", "401 Unauthorized: invalid_client" in site.attempt("mirror", "create", "old", *settings("wrong"), "--dry-run")[2])
code, _, err = site.attempt("mirror", "create", "old", *settings("s3cret"))
check("a mirror stores no secret", (code, "placeholder" in err, "s3cret" in err), (2, True, False))
code, rows, _ = site.attempt("mirror", "create", "old", *settings("s3cret"), "--dry-run")
blocked = {it["name"]: it["detail"].split("; ")[1] for it in rows if it["verdict"] == "blocked"}
missing = {"": "allow DESCRIBE on the cluster, or choose --acls off", "unreadable": "allow READ on it", "undescribed": "allow DESCRIBE_CONFIGS on it"}
check("a dry run names the missing rights", (code, blocked), (1, missing))

acl("--add --allow-principal User:mirror --operation Describe --cluster")
(DIR / "private").write_text("s3cret\n")
(shared / "secret").write_text("s3cret\n")
code, _, err = site.attempt("mirror", "create", "old", *settings(f"${{file:{DIR}/private}}"), "--topics", "app-.*")
check("a node reads only the files that it shares", (code, "--files" in err), (1, True))
site.must("mirror", "alter", "old", *settings(f"${{file:{shared}/secret}}"))
site.reaches("old", "app-orders", "current")
wait("the ACLs", lambda: len(ours("ann")) == 2, pause=1)
check("a prefix that covers a topic of this cluster is narrowed", ["app-orders" in it for it in ours("ann") if "opic" in it], [True])
check("a DENY follows whole", ['"*"' in it or "topic:*" in it for it in ours("bob")], [True])
check("a missing user is named", "User:ann" in site.attempt("mirror", "status", "old")[2])
wait("the share group", lambda: any(5 in it.values() for it in site.attempt("group", "describe", "queue")[1]), pause=1)

site.must("acl", "allow", "ann", "write", "topic:app-orders")
acl("--remove --force --allow-principal User:ann --operation Read --topic app- --resource-pattern-type prefixed")
wait("the removal", lambda: len(ours("ann")) == 1, pause=1)
check("only the link's own ACLs are deleted", "write" in ours("ann")[0].lower())
before = len(tokens)
wait("three further tokens", lambda: len(tokens) >= before + 3)
source.write("app-orders", "f")
wait("a record", lambda: site.attempt("reconcile", "old", "--from-config", DIR / "source")[1][0]["records"] == 6, pause=1)
check("it copies on while tokens expire", site.topics("old")["app-orders"]["state"], "current")
acl("--remove --force --allow-principal User:mirror --operation Read --topic app-orders")
check("a right that is revoked later is named", "TOPIC_AUTHORIZATION_FAILED" in site.reaches("old", "app-orders", "failing"))
