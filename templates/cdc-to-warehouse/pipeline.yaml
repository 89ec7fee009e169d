name: cdc-to-warehouse
owner: team-data
description: Follows two PostgreSQL tables, and keeps their history in Iceberg and a report in SQLite.

vars:
  data: data
  host: localhost
  port: 5432
  database: store
  user: postgres
  password: ${env:PGPASSWORD}   # the node reads it from its own environment
  slot: cdc_to_warehouse

# Compaction keeps the last change of each row, so a new reader can always rebuild the table.
topics:
  raw.store.customers:
    key: customer_id
    partitions: 3
    load: 100kB/s
    cleanup: compact
  raw.store.purchases:
    key: purchase_id
    partitions: 3
    load: 1MB/s
    cleanup: compact

# postgres/tables.sql creates the tables. The server needs wal_level=logical.
sources:
  store-db:
    connector.class: io.debezium.connector.postgresql.PostgresConnector
    database.hostname: ${host}
    database.port: ${port}
    database.dbname: ${database}
    database.user: ${user}
    database.password: ${password}
    slot.name: ${slot}
    publication.name: ${slot}
    topic.prefix: raw
    table.include.list: store.customers,store.purchases
    value.converter.replace.null.with.default: false

sinks:
  purchase_history:
    from: purchase_facts
    connector: iceberg
    warehouse: ${data}/lake
    table: store.purchases
    commit.interval.ms: 2000    # use minutes in production: each commit adds a file
  revenue_report:
    from: revenue_by_country
    connector: sqlite
    path: ${data}/reports.db
    refill: true                # after the view changes, empty the table and fill it again

quality:
  purchases:
    - range: {column: amount, min: 0}
    - accepted_values: {column: status, values: [OPEN, PAID, REFUNDED]}
