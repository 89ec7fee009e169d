name: cdc-to-warehouse
owner: team-data
description: Follows two tables of a database, and keeps their rows and their history in Iceberg, and a report in SQLite.

vars:
  data: data
  source: io.debezium.connector.postgresql.PostgresConnector   # or mariadb-source, or mysql-source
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

# postgres/tables.sql or mariadb/tables.sql creates the tables.
# PostgreSQL needs wal_level=logical. MariaDB and MySQL need a binlog with binlog_format=ROW.
sources:
  store-db:
    connector.class: ${source}
    database.hostname: ${host}
    database.port: ${port}
    database.user: ${user}
    database.password: ${password}
    topic.prefix: raw
    table.include.list: store.customers,store.purchases
    # Only for PostgreSQL:
    database.dbname: ${database}
    slot.name: ${slot}
    publication.name: ${slot}

sinks:
  current_purchases:
    from: purchase_facts
    connector: iceberg          # one row for each purchase, as in the database
    warehouse: ${data}/lake
    table: store.current_purchases
    commit.interval.ms: 2000    # a longer interval leaves fewer files to merge
  purchase_history:
    from: purchase_facts
    connector: iceberg
    mode: append                # one row for each change
    warehouse: ${data}/lake
    table: store.purchases
    commit.interval.ms: 2000
  revenue_report:
    from: revenue_by_country
    connector: sqlite
    path: ${data}/reports.db

quality:
  purchases:
    - range: {column: amount, min: 0}
    - accepted_values: {column: status, values: [OPEN, PAID, REFUNDED]}
