name: database-report
owner: team-data
description: Captures every table of a database, and keeps a report in SQLite.

vars:
  data: data
  connector: postgres-cdc   # or mysql-cdc, or mariadb-cdc
  url: postgres://postgres:${env:PGPASSWORD}@localhost:5432/shop   # the node reads the password from its own environment

sinks:
  revenue_report:
    from: revenue
    connector: sqlite
    path: ${data}/reports.db
