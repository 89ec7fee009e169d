"""ClickHouse's interface for HTTP in front of chdb, which is ClickHouse as a library. Arguments: a port and a folder.

It passes statements, settings and data on unchanged. A statement runs with the privileges of its user, but no password is checked.
"""

import base64
import re
import sys
import tempfile
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import parse_qsl, urlsplit

import chdb

PORT, CONFIG = int(sys.argv[1]), Path(f"{sys.argv[2]}.xml")
CONFIG.write_text(f"""<clickhouse>
    <access_control_improvements><allow_impersonate_user>1</allow_impersonate_user></access_control_improvements>
    <users_config>{CONFIG}</users_config>
    <users><default><no_password/><access_management>1</access_management></default></users>
    <profiles><default/></profiles>
</clickhouse>""")
FOLDER = f"{sys.argv[2]}?config-file={CONFIG}"
# The engine lives as long as a connection does.
KEEPER, TURN = chdb.connect(FOLDER), threading.Lock()


def run(body: bytes, settings: dict[str, str], user: str) -> bytes:
    connection = chdb.connect(FOLDER)
    try:
        connection.query(f"USE `{settings.pop('database', 'default')}`")
        if user != "default":
            connection.query(f"EXECUTE AS `{user}`")
        settings.pop("wait_end_of_query", None)
        for name, value in settings.items():
            escaped = value.replace("\\", "\\\\").replace("'", "\\'")
            connection.query(f"SET {name} = '{escaped}'")
        if insert := re.match(rb"(INSERT INTO .*?) FORMAT (RowBinary\w*)\n", body, re.DOTALL):
            # chdb's `send_insert` reports success for an insert that the engine refuses.
            with tempfile.NamedTemporaryFile(buffering=0) as file:
                file.write(body[insert.end() :])
                connection.query(f"{insert[1].decode()} FROM INFILE '{file.name}' FORMAT {insert[2].decode()}")
            return b""
        query = re.fullmatch(r"(.*?)(?: FORMAT (\w+))?\s*", body.decode(), re.DOTALL)
        assert query
        return bytes(connection.query(query[1], query[2] or "TabSeparated").bytes())
    finally:
        connection.close()


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_POST(self) -> None:
        length = int(self.headers["Content-Length"])
        body, headers = self.rfile.read(length), {}
        if len(body) < length:
            raise ConnectionResetError
        login = base64.b64decode(self.headers.get("Authorization", "").removeprefix("Basic ")).decode()
        try:
            with TURN:
                result = run(body, dict(parse_qsl(urlsplit(self.path).query)), login.partition(":")[0] or "default")
        except RuntimeError as error:
            code = re.search(r"Code: (\d+)", str(error))
            result, headers = str(error).encode(), {"X-ClickHouse-Exception-Code": code[1] if code else "0"}
        self.send_response_only(500 if headers else 200)
        for name, value in {**headers, "Content-Length": str(len(result))}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(result)


ThreadingHTTPServer(("127.0.0.1", PORT), Handler).serve_forever()
