-- To create the tables: createdb library && psql library -f postgres/tables.sql
CREATE EXTENSION IF NOT EXISTS vector;
CREATE SCHEMA library;

CREATE TABLE library.articles (
    article_id bigint PRIMARY KEY,
    title text NOT NULL,
    body text,
    is_published boolean NOT NULL DEFAULT true,
    views bigint NOT NULL DEFAULT 0
);

-- Otherwise an update leaves out a long body that it didn't change.
ALTER TABLE library.articles REPLICA IDENTITY FULL;

-- For an index, give the column the length of your model's vectors, such as vector(1536).
CREATE TABLE library.embeddings (
    article_id bigint PRIMARY KEY,
    passage text NOT NULL,
    embedding vector NOT NULL
);
