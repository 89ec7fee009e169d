name: semantic-search
owner: team-search
description: Follows a table of PostgreSQL, and keeps an embedding of each row in pgvector.

vars:
  host: localhost
  port: 5432
  database: library
  user: postgres
  password: ${env:PGPASSWORD}   # the node reads it from its own environment
  slot: semantic_search
  # Any server with OpenAI's API. For a private address, start the node with MAINSTEM_HTTP_SINK_NETWORKS=127.0.0.1.
  models: https://api.openai.com/v1
  model: text-embedding-3-small
  key: ${env:MAINSTEM_MODEL_KEY}

topics:
  raw.library.articles:
    key: article_id
    partitions: 3
    load: 100kB/s
    cleanup: compact

# postgres/tables.sql creates both tables. PostgreSQL needs wal_level=logical, and pgvector.
sources:
  library-db:
    connector.class: io.debezium.connector.postgresql.PostgresConnector
    database.hostname: ${host}
    database.port: ${port}
    database.user: ${user}
    database.password: ${password}
    database.dbname: ${database}
    slot.name: ${slot}
    publication.name: ${slot}
    topic.prefix: raw
    table.include.list: library.articles

sinks:
  library-vectors:
    connector.class: io.confluent.connect.jdbc.JdbcSinkConnector
    topics: serving.library.passages
    key.converter.schemas.enable: false
    value.converter.schemas.enable: false
    connection.url: jdbc:postgresql://${host}:${port}/${database}
    connection.user: ${user}
    connection.password: ${password}
    table.name.format: library.embeddings
    insert.mode: upsert
    pk.mode: record_key
    delete.enabled: true
    transforms: embed
    transforms.embed.type: mainstem.transforms.CallFunction
    transforms.embed.api: openai-embeddings
    transforms.embed.url: ${models}
    transforms.embed.model: ${model}
    transforms.embed.api.key: ${key}
    transforms.embed.fields: passage
    transforms.embed.result.field: embedding
    transforms.embed.calls.per.day: 100000   # each row costs money, and a replay pays again
    # A text that the model refuses must not stop the others.
    errors.tolerance: all
    errors.deadletterqueue.topic.name: dlq.library-vectors
    errors.deadletterqueue.context.headers.enable: true
