"""Starts a node from a properties file with many TLS listeners, and connects with Java, kcat and OpenSSL.

Usage, in an empty directory: interop.py CLASS_PATH [MAINSTEM]. Without the binary, the node is Apache Kafka.
"""

import socket
import struct
import subprocess
import sys
import time
from pathlib import Path

HERE = Path(__file__).resolve().parent
JAVA = ["java", "-Xmx256m", "-XX:TieredStopAtLevel=1", "-Dfile.encoding=UTF-8", "-cp", sys.argv[1]]
MAINSTEM = sys.argv[2] if len(sys.argv) > 2 else None
API_VERSIONS = struct.pack(">ihhih", 10, 18, 0, 1, 0)


def run(*command, **options):
    done = subprocess.run(command, capture_output=True, timeout=300, **options)
    assert done.returncode == 0, f"{command[0]} failed:\n{done.stdout.decode()}{done.stderr.decode()}"
    return done.stdout.decode()


def check(what, holds):
    assert holds, what
    print("CHECK", what, flush=True)


def eventually(condition):
    deadline = time.monotonic() + 120
    while not condition():
        if time.monotonic() > deadline:
            return False
        time.sleep(0.2)
    return True


def free_ports(names):
    sockets = {name: socket.create_server(("127.0.0.1", 0)) for name in names}
    ports = {name: held.getsockname()[1] for name, held in sockets.items()}
    for held in sockets.values():
        held.close()
    return ports


def inline(file):
    return " \\\n  ".join(Path(file).read_text().splitlines())


def listeners():
    """The ssl.* properties of each listener. Those without a type are declared as JKS."""
    pem = {"keystore.type": "PEM", "key.password": "key-secret"}
    password = {"keystore.password": "store-secret"}
    pkcs12 = {"keystore.location": "node.p12", **password}
    required = {"client.auth": "required", "truststore.password": "store-secret"}
    found = {
        "JKS": {"keystore.location": "node.jks", "key.password": "key-secret", "truststore.location": "trust.jks", **password, **required},
        "PKCS12": {"truststore.location": "trust.p12", **pkcs12, **required, "client.auth": "requested"},
        "LEGACY": {"keystore.location": "legacy.p12", "keystore.type": "PKCS12", **password},
        "INLINE": {
            "keystore.key": inline("3des.key"),
            "keystore.certificate.chain": inline("node.crt"),
            "truststore.type": "PEM",
            "truststore.certificates": inline("ca.crt"),
            "client.auth": "required",
            "principal.mapping.rules": "RULE:^CN=(.*?),O=Example$/$1/L,DEFAULT",
            **pem,
        },
        "RELOADED": {"truststore.location": "both.pem", "truststore.type": "PEM", "client.auth": "required", **pkcs12},
    }
    # Apache Kafka on Java 17 can't read this key.
    return found | ({"AES": {"keystore.location": "aes.pem", **pem}} if MAINSTEM else {})


def write_properties(tls, ports):
    lines = [
        "process.roles=broker,controller",
        "node.id=1",
        "log.dirs=data",
        "offsets.topic.replication.factor=1",
        f"controller.quorum.voters=1@localhost:{ports['CONTROLLER']}",
        "controller.listener.names=CONTROLLER",
        "listeners=" + ",".join(f"{name}://127.0.0.1:{port}" for name, port in ports.items()),
        "advertised.listeners=" + ",".join(f"{name}://localhost:{port}" for name, port in ports.items()),
        "listener.security.protocol.map=" + ",".join(f"{name}:{'SSL' if name in tls else 'PLAINTEXT'}" for name in ports),
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "super.users=User:ANONYMOUS;User:CN=Alice,O=Example",
    ]
    lines += [f"listener.name.{name.lower()}.ssl.{key}={value}" for name in tls for key, value in tls[name].items()]
    Path("server.properties").write_text("\n".join(lines) + "\n")


def start():
    if MAINSTEM:
        command = [MAINSTEM, "server", "--config", "server.properties", "--http", "off", "--registry", "off", "--connect", "off"]
    else:
        run(*JAVA, "kafka.tools.StorageTool", "format", "-t", "bWFpbnN0ZW0tdGxzLXRlcw", "-c", "server.properties")
        command = [*JAVA, "-Xmx512m", "kafka.Kafka", "server.properties"]
    return subprocess.Popen(command, stdout=open("node.log", "w"), stderr=subprocess.STDOUT)


def s_client(port, *options):
    """Returns OpenSSL's report, or None if a request gets no response."""
    command = ["openssl", "s_client", "-connect", f"127.0.0.1:{port}", "-CAfile", "ca.crt", "-verify_return_error", "-nocommands", *options]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, bufsize=0) as client:
        client.stdin.write(API_VERSIONS)
        printed = b""
        while b"\0\0\0\1\0\0" not in printed:
            more = client.stdout.read(65_536)
            if not more:
                return None
            printed += more
        return (printed + client.communicate(timeout=60)[0]).decode(errors="replace")


def openssl(tls, ports):
    alice = ["-cert", "alice.pem"]
    for name in tls:
        check(f"OpenSSL connects to {name}", all(s_client(ports[name], version, *alice) for version in ["-tls1_2", "-tls1_3"]))
    check("TLS 1.1 is rejected", not s_client(ports["LEGACY"], "-tls1_1", "-cipher", "ALL:@SECLEVEL=0"))
    if MAINSTEM:
        for suite in ["ECDHE-RSA-AES128-SHA", "AES128-GCM-SHA256"]:
            check(f"{suite} is rejected", not s_client(ports["LEGACY"], "-tls1_2", "-cipher", suite))
    with socket.create_connection(("127.0.0.1", ports["LEGACY"])) as plain:
        plain.sendall(API_VERSIONS)
        try:
            reply = plain.recv(100)
        except ConnectionResetError:
            reply = b""
        check("a client without TLS isn't served", reply == b"" if MAINSTEM else not reply.startswith(b"\0"))


def kcat(ports):
    options = ["security.protocol=SSL", "ssl.ca.location=ca.crt", "ssl.certificate.location=alice.crt", "ssl.key.location=alice.key"]
    command = ["kcat", "-b", f"localhost:{ports['JKS']}", "-t", "lines", *(word for option in options for word in ["-X", option])]
    lines = "".join(f"{at:0500}\n" for at in range(10_000))
    run(*command, "-P", input=lines.encode())
    check("kcat reads what it wrote", run(*command, "-C", "-e", "-q") == lines)


def removed_authority(ports):
    port, gone = ports["RELOADED"], ["-cert", "gone.pem"]
    # Apache Kafka doesn't resume OpenSSL's session here, so that part would prove nothing.
    versions = ["-tls1_2", "-tls1_3"] if MAINSTEM else []
    assert s_client(port, *gone)
    for version in versions:
        assert s_client(port, version, *gone, "-sess_out", f"session{version}")
        # A session of TLS 1.3 can be resumed only once, so this saves the next one.
        resumed = s_client(port, version, "-sess_in", f"session{version}", "-sess_out", f"session{version}")
        check(f"a session is resumed with {version}", resumed and "Reused" in resumed)
    Path("both.pem").write_text(Path("ca.crt").read_text())
    # Apache Kafka reloads a store only on request.
    alter = ["--alter", "--broker", "1", "--add-config", "listener.name.reloaded.ssl.truststore.location=both.pem"]
    run(*JAVA, "org.apache.kafka.tools.ConfigCommand", "--bootstrap-server", f"localhost:{ports['PLAINTEXT']}", *alter)
    check("a removed authority's client is rejected", eventually(lambda: not s_client(port, *gone)))
    for version in versions:
        check(f"its session isn't resumed with {version}", not s_client(port, version, "-sess_in", f"session{version}"))
    check("other clients are still served", s_client(port, "-cert", "alice.pem"))


def main():
    run(HERE / "certificates.sh")
    tls = listeners()
    ports = free_ports(["PLAINTEXT", "CONTROLLER", *tls])
    write_properties(tls, ports)
    node = start()
    try:
        eventually(lambda: node.poll() is not None or s_client(ports["LEGACY"]))
        assert node.poll() is None, "the node didn't start"
        openssl(tls, ports)
        kcat(ports)
        print(run(*JAVA, HERE / "Tls.java", *(f"{name}={port}" for name, port in ports.items())), end="")
        removed_authority(ports)
        check("the log has no password", "-secret" not in Path("node.log").read_text())
    except BaseException:
        print(Path("node.log").read_text()[-5_000:], file=sys.stderr)
        raise
    finally:
        node.kill()
        node.wait()


main()
