-- Joins of the sources a and b. The numbers say how many seconds a row of each may be behind the watermark; "-": no row is late.
-- `5s` is an interval, and {pair} has the ids and times of both sides.
9 0 SELECT {pair} FROM a JOIN b ON a.k = b.k AND b.ts BETWEEN a.ts AND a.ts + 9s
9 0 SELECT {pair} FROM a LEFT JOIN b ON a.k = b.k AND b.ts BETWEEN a.ts AND a.ts + 9s
0 4 SELECT {pair} FROM a RIGHT JOIN b ON a.k = b.k AND b.ts BETWEEN a.ts - 4s AND a.ts + 9s
0 0 SELECT {pair} FROM a FULL JOIN b ON a.k = b.k AND b.ts BETWEEN a.ts - 4s AND a.ts + 9s AND a.v <> b.v

-- Ways to write a bound
9 4 SELECT {pair} FROM a, b WHERE a.k = b.k AND a.ts <= b.ts + 4s AND b.ts - 9s <= a.ts
8 3 SELECT {pair} FROM a JOIN b USING (k) WHERE b.ts > a.ts - 4s AND a.ts + 9s > b.ts
0 15 SELECT {pair} FROM a JOIN b ON a.k = b.k AND b.ts BETWEEN a.ts - 15s AND a.ts - 3s
0 0 SELECT {pair} FROM a FULL JOIN b ON a.k = b.k AND b.ts BETWEEN a.ts + 3s AND a.ts + 15s
9 0 SELECT {pair} FROM a JOIN b ON a.k = b.k AND b.ts >= a.ts AND b.ts - a.ts <= 9s AND b.ts <= a.ts + 20s
9 0 SELECT {pair} FROM a LEFT JOIN b ON a.k = b.k WHERE b.ts BETWEEN a.ts AND a.ts + 9s
0 0 SELECT {pair} FROM a JOIN b ON a.ts = b.ts
2 0 SELECT {pair} FROM a LEFT JOIN b ON b.ts = a.ts + 2s

-- Keys and other conditions
9 0 SELECT {pair} FROM a LEFT JOIN b ON a.k + 1 = b.k AND b.ts BETWEEN a.ts AND a.ts + 9s AND a.v > 0 AND b.v < 2
30 0 SELECT {pair} FROM a LEFT JOIN b ON a.k = b.k AND a.k = b.v AND b.ts BETWEEN a.ts AND a.ts + 30s
0 0 SELECT {pair} FROM a FULL JOIN b ON CAST(a.k AS TEXT) = CAST(b.k AS TEXT) AND a.v = b.v AND b.ts BETWEEN a.ts AND a.ts + 30s
9 0 SELECT {pair} FROM a JOIN b ON (a.k IS NOT DISTINCT FROM b.k) AND b.ts BETWEEN a.ts AND a.ts + 9s
9 0 SELECT {pair} FROM a JOIN b ON a.k = b.k AND b.ts BETWEEN a.ts AND a.ts + 9s AND coalesce(a.v, 1) + b.id > 9
9 9 SELECT {pair} FROM a JOIN a AS b ON a.k = b.k AND b.ts BETWEEN a.ts - 9s AND a.ts + 9s
9 0 SELECT a.k FROM (SELECT * FROM a UNION ALL SELECT * FROM a) a JOIN b ON a.k = b.k AND b.ts BETWEEN a.ts AND a.ts + 9s

-- Rows with and without a partner
9 0 SELECT a.id FROM a LEFT JOIN b ON a.k = b.k AND b.ts BETWEEN a.ts AND a.ts + 9s WHERE b.id IS NULL
9 0 SELECT id FROM a WHERE NOT EXISTS (SELECT 1 FROM b WHERE a.k = b.k AND b.ts BETWEEN a.ts AND a.ts + 9s)
9 4 SELECT id FROM a WHERE EXISTS (SELECT 1 FROM b WHERE a.k = b.k AND b.ts BETWEEN a.ts - 4s AND a.ts + 9s)

-- Other stages before and after
- - SELECT {pair}, c.id AS third FROM a JOIN b ON a.k = b.k AND b.ts BETWEEN a.ts AND a.ts + 9s JOIN a c ON c.v = b.v AND c.ts BETWEEN b.ts - 6s AND b.ts + 3s
- - SELECT {pair}, c.id AS third FROM a LEFT JOIN b ON a.k = b.k AND b.ts BETWEEN a.ts AND a.ts + 9s FULL JOIN b c ON c.v = a.v AND c.ts BETWEEN a.ts - 6s AND a.ts
- - SELECT {pair}, c.id AS third FROM a LEFT JOIN b ON a.k = b.k AND b.ts BETWEEN a.ts AND a.ts + 9s LEFT JOIN a c ON c.v = b.v AND c.ts BETWEEN b.ts AND b.ts + 9s
- - , j AS (SELECT a.ts FROM a JOIN b ON b.ts BETWEEN a.ts AND a.ts + 9s JOIN a c ON c.ts BETWEEN b.ts AND b.ts + 9s) SELECT window_start, count(*) AS n FROM TUMBLE(j, ts, 2s) GROUP BY 1
9 0 , j AS (SELECT a.ts, b.id FROM a LEFT JOIN b ON a.k = b.k AND b.ts BETWEEN a.ts AND a.ts + 9s) SELECT window_start, count(*) AS n, count(id) AS paid FROM TUMBLE(j, ts, 5s) GROUP BY 1
9 4 , j AS (SELECT b.ts FROM a JOIN b ON b.ts BETWEEN a.ts - 4s AND a.ts + 9s) SELECT window_start, count(*) AS n FROM HOP(j, ts, 2s, 4s) GROUP BY 1
9 0 SELECT b.v, count(*) AS n FROM a LEFT JOIN b ON a.k = b.k AND b.ts BETWEEN a.ts AND a.ts + 9s GROUP BY 1 EMIT CHANGES
- - , m AS (SELECT window_start, k, count(*) AS n FROM TUMBLE(a, ts, 10s) GROUP BY 1, 2) SELECT m.*, p.n AS before FROM m LEFT JOIN m p ON m.k = p.k AND p.window_start = m.window_start - 10s
- - SELECT x.window_end, count(*) AS n FROM TUMBLE(a, ts, 10s) x JOIN TUMBLE(b, ts, 10s) y ON x.window_start = y.window_start AND x.window_end = y.window_end GROUP BY 1
- - SELECT x.window_start, y.window_start AS other, count(*) AS n FROM TUMBLE(a, ts, 10s) x JOIN TUMBLE(b, ts, 10s) y ON y.ts BETWEEN x.ts AND x.ts + 9s GROUP BY 1, 2
9 0 SELECT window_end, count(*) AS n FROM a JOIN TUMBLE(b, ts, 2s) y ON y.ts BETWEEN a.ts AND a.ts + 9s GROUP BY 1
9 0 SELECT {pair}, t.name, u.name AS other FROM a LEFT JOIN t ON t.k = a.v JOIN b ON a.k = b.k AND b.ts BETWEEN a.ts AND a.ts + 9s LEFT JOIN t u ON u.k = b.v
- - , j AS (SELECT ts, v, name FROM a JOIN t USING (k)), m AS (SELECT window_start, name, max(v) AS v FROM TUMBLE(j, ts, 10s) GROUP BY 1, 2) SELECT m.*, t.name AS other FROM m LEFT JOIN t ON t.k = m.v
9 0 SELECT {pair} FROM (SELECT DISTINCT ON (id) * FROM (SELECT * FROM a UNION ALL SELECT * FROM a)) a JOIN b ON a.k = b.k AND b.ts BETWEEN a.ts AND a.ts + 9s
9 0 SELECT DISTINCT ON (a.id) a.id, a.ts FROM a JOIN b ON b.ts BETWEEN a.ts AND a.ts + 9s
