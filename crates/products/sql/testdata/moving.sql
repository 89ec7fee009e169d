-- Window functions in the order of event time, each compared with its batch answer. m has closed windows, and e has single events.
SELECT k, window_start, (x - avg(x) OVER w) / nullif(stddev(x) OVER w, 0) AS z, count(*) OVER w AS seen FROM m WINDOW w AS (PARTITION BY k ORDER BY window_start ROWS BETWEEN 4 PRECEDING AND 1 PRECEDING)
SELECT *, sum(x) OVER w AS s, min(n) OVER w AS low, max(x) OVER w AS high, sum(n) OVER w AS total FROM m WINDOW w AS (PARTITION BY k ORDER BY window_end RANGE BETWEEN INTERVAL '6' SECOND PRECEDING AND INTERVAL '2' SECOND PRECEDING)
SELECT k, window_start, lag(n) OVER w AS a, lag(n, 3, -1) OVER w AS b, avg(n) OVER (w RANGE INTERVAL '20' SECOND PRECEDING) AS c, first_value(x) OVER (w ROWS 2 PRECEDING) AS d FROM m WINDOW w AS (PARTITION BY k ORDER BY window_start)
SELECT k, window_start, avg(x) OVER (PARTITION BY k ORDER BY window_start ROWS 2 PRECEDING) AS own, sum(n) OVER (ORDER BY window_start RANGE INTERVAL '4' SECOND PRECEDING) AS everybody FROM m
SELECT window_start, avg(count(*)) OVER (ORDER BY window_start ROWS 2 PRECEDING) AS mean FROM {hop} WHERE {open} GROUP BY window_start
SELECT window_start, max(rise) AS rise FROM (SELECT window_start, n - lag(n) OVER (PARTITION BY k ORDER BY window_start) AS rise FROM m) GROUP BY window_start
SELECT ts, id, avg(sqrt(id)) FILTER (WHERE v > 0) OVER w AS mean, lag(v) OVER w AS before FROM e WINDOW w AS (PARTITION BY k % 2 ORDER BY ts, id ROWS 5 PRECEDING)
SELECT ts, count(*) OVER (ORDER BY ts RANGE INTERVAL '3' SECOND PRECEDING) AS n FROM e
SELECT ts, name, sum(v) OVER (PARTITION BY name, v ORDER BY ts RANGE INTERVAL '30' SECOND PRECEDING) AS s FROM e LEFT JOIN t USING (k)
SELECT k, window_start, median(x) OVER w AS middle, count(DISTINCT n) OVER w AS kinds, count(n) OVER (w) AS seen, last_value(n) OVER w AS latest FROM m WINDOW w AS (PARTITION BY k ORDER BY window_start RANGE BETWEEN INTERVAL '8' SECOND PRECEDING AND INTERVAL '2' SECOND PRECEDING)
SELECT window_start, avg(CAST(n AS DECIMAL(9,2))) OVER w AS mean, max(window_end) OVER w AS before FROM m WHERE k IS NOT NULL WINDOW w AS (ORDER BY window_start, k ROWS BETWEEN 3 PRECEDING AND 1 PRECEDING)
SELECT ts, id, count(v) OVER w AS n, avg(v) FILTER (WHERE id % 3 > 0) OVER w AS mean, round(var_pop(v) OVER w, 4) AS spread FROM e WINDOW w AS (PARTITION BY k ORDER BY ts RANGE INTERVAL '5' SECOND PRECEDING)
