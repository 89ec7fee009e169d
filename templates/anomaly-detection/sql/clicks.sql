-- A click may arrive up to 10 seconds after a newer one.
CREATE SOURCE "${prefix}clicks" (
    event_id TEXT NOT NULL, event_time TIMESTAMP, user_id BIGINT, page TEXT, status BIGINT,
    WATERMARK FOR event_time AS event_time - INTERVAL '10' SECOND
) WITH (topic = '${prefix}raw.web.clicks', format = 'json');

-- Browsers retry, so each event counts only once.
-- An alert must not wait for a partition without clicks, so idle.timeout skips it. Its next clicks can be late.
CREATE MATERIALIZED VIEW "${prefix}clicks_per_minute"
WITH (topic = '${prefix}curated.web.clicks-per-minute', idle.timeout = '${idle}', dedupe.within = '10 minutes') AS
WITH distinct_clicks AS (SELECT DISTINCT ON (event_id) event_id, event_time, status FROM "${prefix}clicks")
SELECT window_start, count(*) AS clicks, count(*) FILTER (WHERE status >= 500) AS errors
FROM TUMBLE(distinct_clicks, event_time, INTERVAL '1' MINUTE)
GROUP BY window_start;
