-- Views with windows, each compared with its batch answer. There, {open} leaves out the late rows.
SELECT window_start, count(*) AS n, sum(v) AS s FROM TUMBLE(o, ts, INTERVAL '10' SECOND) WHERE {open} GROUP BY window_start
SELECT k, window_end, avg(v) AS a, min(v) AS low, max(ts) AS high, count(*) FILTER (WHERE v > 1) AS n FROM {tumble} WHERE {open} GROUP BY k, window_start, window_end
SELECT w.window_time, sum(w.v * 2) AS s FROM {hop} w WHERE {open} GROUP BY w.window_time HAVING count(*) > 2
SELECT window_start, window_end, o.k, count(v) AS n FROM TABLE(HOP(TABLE o, DESCRIPTOR(ts), INTERVAL '5' SECOND, INTERVAL '10' SECOND)) WHERE {open} GROUP BY window_start, window_end, o.k
SELECT window_start, count(DISTINCT v) AS n, max(v) AS high FROM {tumble} WHERE {open} GROUP BY window_start
SELECT v % 2 AS odd, window_start, count(DISTINCT k) AS n, median(id) AS m, percentile_cont(0.5) WITHIN GROUP (ORDER BY v) AS p, last_value(v ORDER BY id) AS l FROM {hop} WHERE {open} GROUP BY 1, 2
SELECT DISTINCT k, window_start FROM {tumble} WHERE {open}
SELECT DISTINCT ON (k, window_start) k, window_start, id FROM {tumble} WHERE {open} ORDER BY k, window_start, id DESC

-- Top-N, and shares of a window.
SELECT * FROM (SELECT window_start, k, count(*) AS n, row_number() OVER (PARTITION BY window_start ORDER BY count(*) DESC, k) AS place FROM {hop} WHERE {open} GROUP BY k, window_start) WHERE place <= 2
SELECT window_end, k, id FROM (SELECT *, row_number() OVER (PARTITION BY k, window_start, window_end ORDER BY v, id) AS place FROM {tumble} WHERE {open}) WHERE place = 1
SELECT window_start, k, 100 * count(*) / sum(count(*)) OVER (PARTITION BY window_start) AS share FROM {tumble} WHERE {open} GROUP BY k, window_start

-- Event time passes through other operators.
WITH c AS (SELECT id, seen, ts AS at FROM o WHERE v > 0) SELECT window_start, count(*) AS n FROM TUMBLE(c, at, INTERVAL '7' SECOND) WHERE {open} GROUP BY 1
WITH c AS (SELECT id, seen, ts FROM o WHERE v > 1 UNION ALL SELECT id, seen, ts FROM o) SELECT window_start, count(*) AS n FROM TUMBLE(c, ts, INTERVAL '7' SECOND) WHERE {open} GROUP BY 1
WITH c AS (SELECT DISTINCT ON (id) * FROM o) SELECT window_start, sum(v) AS s FROM TUMBLE(c, ts, INTERVAL '7' SECOND) WHERE {open} GROUP BY 1
WITH c AS (SELECT o.*, name FROM o LEFT JOIN t ON o.k = t.k) SELECT name, window_start, count(*) AS n FROM HOP(c, ts, INTERVAL '3' SECOND, INTERVAL '6' SECOND) WHERE {open} GROUP BY 1, 2
SELECT name, window_start, median(v) AS m FROM {tumble} JOIN t USING (k) WHERE {open} GROUP BY 1, 2

-- Closed windows as input.
WITH m AS (SELECT window_start, k, count(*) AS n FROM {tumble} WHERE {open} GROUP BY 1, 2) SELECT window_start, max(n) AS n FROM TUMBLE(m, window_start, INTERVAL '25' SECOND) GROUP BY 1
WITH m AS (SELECT window_time, count(*) AS n FROM {hop} WHERE {open} GROUP BY 1) SELECT window_end, median(n) AS n FROM HOP(m, window_time, INTERVAL '10' SECOND, INTERVAL '20' SECOND) GROUP BY 1
SELECT m.*, name FROM (SELECT window_start, k, count(*) AS n FROM {tumble} WHERE {open} GROUP BY 1, 2) m LEFT JOIN t ON m.k = t.k EMIT FINAL
WITH m AS (SELECT window_start AS first, count(*) AS n FROM {hop} WHERE {open} GROUP BY 1) SELECT window_start, first, sum(n) AS n FROM HOP(m, first, INTERVAL '4' SECOND, INTERVAL '12' SECOND) GROUP BY 1, 2
SELECT window_start, sum(n) AS n FROM (SELECT window_start, count(*) AS n FROM {tumble} WHERE {open} GROUP BY 1 UNION ALL SELECT window_start, v FROM {tumble} WHERE {open}) GROUP BY 1

-- A new view keeps partial results for these, and an earlier one the rows.
SELECT k, window_start, bool_and(v > 0) AS a, bool_or(v > 1) AS b, first_value(v ORDER BY id) AS f, last_value(v ORDER BY ts, id) AS l FROM {hop} WHERE {open} GROUP BY 1, 2
