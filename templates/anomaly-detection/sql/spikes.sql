-- Compares each minute with the ten before it. The z-score is the distance from their average, in standard deviations.
CREATE MATERIALIZED VIEW "${prefix}error_spikes" WITH (topic = '${prefix}serving.web.error-spikes') AS
WITH compared AS (
    SELECT window_start, clicks, errors,
        count(*) OVER earlier AS minutes,
        avg(errors) OVER earlier AS usual,
        -- Ten equal minutes have a deviation of 0.
        greatest(stddev(errors) OVER earlier, 1) AS deviation
    FROM "${prefix}clicks_per_minute"
    WINDOW earlier AS (ORDER BY window_start ROWS BETWEEN 10 PRECEDING AND 1 PRECEDING)
)
SELECT window_start, clicks, errors, round(usual, 1) AS usual, round((errors - usual) / deviation, 1) AS z_score
FROM compared
WHERE minutes >= 3 AND errors >= 5 AND errors - usual >= 4 * deviation;
