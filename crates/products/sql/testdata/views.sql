-- Queries whose result doesn't depend on the order of rows, one per line.
-- Our own tests compare the views with DataFusion, and `cargo xtask interop duckdb` with DuckDB.

-- One table
SELECT * FROM a
SELECT id, upper(x) AS x FROM a WHERE x <> 'two'
SELECT id, CASE WHEN x IS NULL THEN 'none' WHEN k > 1 THEN 'many' ELSE x END AS y FROM b

-- Joins by primary key
SELECT a.id, a.x, coalesce(b.x, 'none') AS y FROM a LEFT JOIN b ON a.id = b.id
SELECT a.id, b.x FROM a JOIN b ON a.id = b.id AND a.x = b.x
SELECT b.id, a.x FROM a RIGHT JOIN b ON a.id = b.id WHERE b.x IS NOT NULL
SELECT coalesce(a.id, b.id) AS id, a.x, b.x AS y FROM a FULL JOIN b ON a.id = b.id
SELECT a.id, b.id AS other, a.x, b.x AS y FROM a FULL JOIN b ON a.id = b.id
SELECT l.k, r.k AS other, l.n, r.n AS m FROM (SELECT k, count(*) AS n FROM a WHERE k IS NOT NULL GROUP BY k) l FULL JOIN (SELECT k, count(*) AS n FROM b GROUP BY k) r ON l.k = r.k
SELECT l.k, r.id, l.x, r.x AS y FROM (SELECT k, max(x) AS x FROM a GROUP BY k) l FULL JOIN b AS r ON l.x = r.x
SELECT a.id, a.x, b.x AS y, c.x AS z, c.k FROM a JOIN b ON a.id = b.id LEFT JOIN c ON b.id = c.id
WITH t AS (SELECT id AS j, upper(x) AS x FROM a) SELECT t.j, t.x, b.x AS y FROM t JOIN b ON t.j = b.id

-- Joins by other columns
SELECT a.id, b.id AS other, a.k, b.x FROM a JOIN b ON a.k = b.k
SELECT a.id, b.x FROM a LEFT JOIN b ON a.k = b.id
SELECT a.id, b.id AS other, b.x FROM a FULL JOIN b ON a.k = b.id
SELECT a.id, boss.x AS boss FROM a LEFT JOIN a AS boss ON a.k = boss.id
SELECT c.id, c.k, a.x, b.x AS y FROM c LEFT JOIN a ON c.id = a.id JOIN b ON c.k = b.id
SELECT c.id, c.k, b.x FROM c JOIN b ON c.id = b.id AND c.k = b.k
SELECT a.id, b.id AS other FROM a JOIN b ON a.k + 1 = b.id
SELECT a.id, b.x FROM a JOIN b ON a.k = b.id AND a.k = b.k
SELECT a.id, b.x FROM a JOIN b ON a.id = b.id AND a.id = b.k
SELECT a.id, b.x FROM a LEFT JOIN b ON a.k = b.id AND a.x = b.x
SELECT a.id, a.x FROM a LEFT SEMI JOIN b ON a.id = b.k
SELECT a.id, a.x FROM a LEFT ANTI JOIN b ON a.id = b.k
SELECT id FROM a WHERE k IN (SELECT id FROM b WHERE x = 'one')
SELECT id, x FROM a WHERE EXISTS (SELECT 1 FROM c WHERE c.id = a.id AND c.x = a.x) OR x = 'two'

-- Groups
SELECT k, count(*) AS n FROM a GROUP BY k
SELECT x, count(*) AS n, count(k) AS ks, sum(k) AS total, min(k) AS low, max(id) AS high, avg(id) AS mean FROM a GROUP BY x
SELECT k, count(DISTINCT x) AS xs FROM a GROUP BY k
SELECT k, count(DISTINCT x) AS xs, count(DISTINCT id) AS ids, sum(id) AS total FROM a GROUP BY k
SELECT k, count(*) AS n FROM a GROUP BY k HAVING count(*) > 1
SELECT k % 2 AS odd, sum(id) AS total FROM a WHERE x IS NOT NULL GROUP BY k % 2
SELECT k, sum(id) FILTER (WHERE x = 'one') AS ones FROM a GROUP BY k
SELECT coalesce(b.x, 'none') AS status, count(*) AS n FROM a LEFT JOIN b ON a.id = b.id GROUP BY 1
SELECT a.id, t.n FROM a JOIN (SELECT k, count(*) AS n FROM b GROUP BY k) t ON a.id = t.k
SELECT a.k, b.x, count(*) AS n FROM a JOIN b ON a.k = b.k GROUP BY a.k, b.x
SELECT n, count(*) AS ks FROM (SELECT k, count(*) AS n FROM c GROUP BY k) GROUP BY n
SELECT DISTINCT x FROM a
SELECT DISTINCT ON (k) k, id, x FROM a ORDER BY k, id

-- Windows
SELECT k, id, x FROM (SELECT *, row_number() OVER (PARTITION BY k ORDER BY x DESC, id) AS n FROM a) WHERE n = 1
SELECT k, id, n FROM (SELECT *, row_number() OVER (PARTITION BY k ORDER BY id) AS n FROM a) WHERE n <= 2
SELECT id, sum(id) OVER (PARTITION BY k) AS total, rank() OVER (PARTITION BY k ORDER BY x) AS place FROM a
SELECT k, id FROM (SELECT *, row_number() OVER (PARTITION BY k, id % 2 ORDER BY id) AS n FROM a) WHERE n = 1
SELECT id, lag(x) OVER (PARTITION BY k ORDER BY id) AS previous FROM b

-- Unions
SELECT 'a' AS origin, id, x FROM a UNION ALL SELECT 'b', id, x FROM b
SELECT k FROM a UNION SELECT k FROM b
SELECT k, count(*) AS n FROM (SELECT k FROM a UNION ALL SELECT k FROM b) GROUP BY k
SELECT a.id, u.x FROM a JOIN (SELECT id, x, 'b' AS t FROM b UNION ALL SELECT id, x, 'a' FROM a) u ON a.id = u.id WHERE u.t = 'a'

-- Subqueries that don't use the outer row
SELECT id FROM a WHERE k > (SELECT avg(k) FROM a)
SELECT id FROM a WHERE k <> (SELECT k FROM b WHERE id = 1)
SELECT id, k - (SELECT max(k) FROM b) AS gap, (SELECT count(*) FROM c) AS n FROM a
SELECT id FROM a WHERE k NOT IN (SELECT k FROM b)

-- One stored row stands for the others of its key
SELECT a.id, count(b.id) AS n FROM a LEFT JOIN b ON a.id = b.k GROUP BY a.id
SELECT c.id, c.k, a.id AS other FROM c LEFT JOIN a ON c.k = a.k AND a.x <> 'two'
SELECT id FROM a WHERE EXISTS (SELECT 1 FROM c WHERE c.id = a.id AND c.x <> 'two')
SELECT a.id, b.id AS b, c.k FROM a LEFT JOIN b ON a.id = b.k LEFT JOIN c ON a.id = c.id
SELECT k, bool_and(x = 'two') AS every_one, bool_or(id > 1) AS some_one FROM b GROUP BY k
SELECT a.id, best.id AS best FROM a, LATERAL (SELECT id FROM b WHERE b.k = a.k AND x <> 'two' ORDER BY id DESC LIMIT 2) AS best
