"""For `cargo xtask bench sql`: runs a query over orders on one thread, from JSON to JSON. Arguments: input, output, query.

Prints the CPU-seconds of the query, without the start of Python and DuckDB.
"""

import sys
import time

import duckdb

COLUMNS = "{order_id: 'BIGINT', customer: 'TEXT', amount: 'DECIMAL(12,2)'}"

source, target, query = sys.argv[1:]
database = duckdb.connect(config={"threads": 1})
database.execute("SET enable_progress_bar = false")
database.execute(f"CREATE VIEW all_orders AS FROM read_json('{source}', format = 'newline_delimited', columns = {COLUMNS})")
began = time.process_time()
database.execute(f"COPY ({query}) TO '{target}' (FORMAT json)")
print(time.process_time() - began)
