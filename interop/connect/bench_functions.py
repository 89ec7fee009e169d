"""`cargo xtask bench functions`: how many rows a second one `INSERT INTO` passes through a service that takes 50 ms for a batch of 100."""

import json
import time

from harness import Cluster, Worker, wait
from peers import LOOPBACK, Request, Response, Service

ROWS = 400_000


def respond(request: Request) -> Response:
    began, count = time.monotonic(), request.body.count(b'{"id":')
    arrivals.append(began)
    time.sleep(0.05)
    return 200, {}, json.dumps({"results": [0.5] * count}).encode()


arrivals: list[float] = []
cluster, service = Cluster(options=("--no-sql-jobs",)), Service(respond)
Worker(cluster, LOOPBACK)
cluster.produce("payments", ((None, json.dumps({"id": id, "cents": id % 1000})) for id in range(ROWS)))
cluster.run("sql", "--quiet", "-e", "CREATE SOURCE payments (id BIGINT, cents BIGINT)")
for at, in_flight in enumerate([8, 16, 32]):
    arrivals.clear()
    service.by_key.clear()
    cluster.run("sql", "--quiet", "-e", f"""
        CREATE FUNCTION score{at}(id BIGINT, cents BIGINT) RETURNS DOUBLE LANGUAGE HTTP WITH (url = '{service.url}', max.in.flight.requests = {in_flight});
        CREATE SOURCE scored{at} (id BIGINT, score DOUBLE);
        INSERT INTO scored{at} SELECT id, score{at}(id, cents) AS score FROM payments""")
    wait("the last call", lambda: len(arrivals) >= ROWS / 100, seconds=300)
    cluster.run("sql", "--quiet", "--wait", "-e", f"SELECT * FROM scored{at} LIMIT 1")
    rate = ROWS / (time.monotonic() - arrivals[0])
    assert len(cluster.read(f"scored{at}")) == ROWS
    print(f"{in_flight} in flight: {rate:,.0f} rows a second, {rate / (in_flight * 2000):.0%} of what the service allows")
