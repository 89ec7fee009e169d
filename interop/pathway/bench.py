"""For `cargo xtask bench sql --only pathway`: runs one of the four basic queries in Pathway. Arguments: bootstrap, case, result topic.

It reads the topics to their ends, on one thread and without persistence. Prints the CPU-seconds of the run, without the start of Python.
"""

import sys
import time
from datetime import timedelta

import pathway as pw

BOOTSTRAP, CASE, RESULT = sys.argv[1:]
KAFKA = {"bootstrap.servers": BOOTSTRAP, "group.id": RESULT, "auto.offset.reset": "earliest"}
KINDS: dict[str, type] = {"order_id": int, "customer": str, "amount": float, "status": str, "ts": str}


def read(topic: str, *names: str) -> pw.Table:
    """The events that close the last windows have only an id and a time."""
    schema = pw.schema_builder({name: pw.column_definition(dtype=KINDS[name], default_value=KINDS[name]()) for name in names})
    rows = pw.io.kafka.read(KAFKA, topic=topic, format="json", schema=schema, mode="static")
    return rows.with_columns(ts=pw.this.ts.dt.strptime("%Y-%m-%d %H:%M:%S%.f")) if "ts" in names else rows


def query() -> pw.Table:
    this, left, right = pw.this, pw.left, pw.right
    if CASE in ("Filter", "Join"):
        orders = read("orders", "order_id", "customer", "amount")
        if CASE == "Filter":
            return orders.filter(this.amount > 50).select(this.order_id, this.amount)
        joined = orders.join_left(read("payments", "order_id", "status"), left.order_id == right.order_id)
        return joined.select(left.order_id, left.customer, left.amount, status=pw.coalesce(right.status, "PENDING"))
    timed = read("timed_orders", "order_id", "customer", "amount", "ts")
    if CASE == "Window":
        windows = timed.windowby(this.ts, window=pw.temporal.tumbling(timedelta(minutes=1)), instance=this.customer)
        return windows.reduce(window_start=this._pw_window_start, customer=this._pw_instance, n=pw.reducers.count())
    payments = read("timed_payments", "order_id", "status", "ts")
    within = pw.temporal.interval(timedelta(0), timedelta(seconds=10))
    pairs = timed.interval_join(payments, timed.ts, payments.ts, within, timed.order_id == payments.order_id)
    return pairs.select(left.order_id, left.amount, right.status)


pw.io.kafka.write(query(), {"bootstrap.servers": BOOTSTRAP}, RESULT, format="json")
began = time.process_time()
pw.run(monitoring_level=pw.MonitoringLevel.NONE)
print(time.process_time() - began)
