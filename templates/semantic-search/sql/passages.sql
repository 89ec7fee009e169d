CREATE TABLE articles (
    article_id BIGINT PRIMARY KEY,
    title TEXT,
    body TEXT,
    is_published BOOLEAN
) WITH (topic = 'raw.library.articles', format = 'debezium');

-- The text that the model gets. The view changes only if this text does, so an update of another column costs no call.
-- A model reads a limited length.
CREATE MATERIALIZED VIEW passages WITH (topic = 'serving.library.passages') AS
SELECT article_id, left(concat_ws('. ', title, body), 1000) AS passage
FROM articles
WHERE is_published;
