-- Aggregates of the source s and the tables a and b. Each must equal its query, in whatever order the events and changes come.
SELECT a.x, count(*) AS n, count(s.x) AS texts, sum(s.id) AS total, avg(s.id) AS mean, min(s.x) AS low, max(s.id) AS high FROM s JOIN a ON s.k = a.id GROUP BY a.x
SELECT a.x, sum(s.id * a.k) AS total, avg(s.id + a.k) AS mean, count(a.k) AS n, max(a.k - s.id) AS high FROM s LEFT JOIN a ON s.k = a.id GROUP BY a.x
SELECT s.x, sum(CAST(s.id AS DOUBLE) / 4) AS own, avg(CAST(s.id AS DOUBLE)) AS mean, sum(CAST(a.k AS DOUBLE) / 2) AS other, round(var_pop(s.id), 6) AS spread FROM s JOIN a ON s.k = a.k GROUP BY s.x
SELECT a.id, sum(s.id * 1.25) AS total, avg(s.id * 0.5) AS mean, bool_or(s.id > 1) AS some, bool_and(a.k = s.id) AS each FROM a JOIN s ON s.k = a.id GROUP BY a.id
SELECT count(*) AS n, sum(s.id) FILTER (WHERE a.x = 'one') AS ones, count(*) FILTER (WHERE s.id > 1) AS late, avg(s.id) FILTER (WHERE a.k = 1) AS mean FROM s JOIN a ON s.k = a.id
SELECT a.x, b.x AS other, sum(s.id) AS total FROM s JOIN a ON s.k = a.id LEFT JOIN b ON b.id = a.k GROUP BY 1, 2
SELECT b.x, count(*) AS n FROM s LEFT JOIN a ON s.k = a.id JOIN b ON b.id = s.id % 2 WHERE a.x IS NULL OR a.k <> s.id GROUP BY b.x
SELECT s.id % 2 AS odd, upper(a.x) AS name, count(*) AS n FROM a RIGHT JOIN s ON s.k = a.id AND s.id >= a.k GROUP BY 1, 2 HAVING count(*) > 1
SELECT x, count(*) AS n FROM s WHERE EXISTS (SELECT 1 FROM a WHERE a.k = s.k) GROUP BY x
SELECT x, sum(id) AS n FROM s WHERE NOT EXISTS (SELECT 1 FROM a WHERE a.id = s.k AND a.x = 'one') GROUP BY x
SELECT x, count(*) AS n FROM s WHERE id = 0 OR EXISTS (SELECT 1 FROM a WHERE a.id = s.k) GROUP BY x
SELECT x, count(*) AS n FROM s WHERE id > (SELECT min(k) FROM a) GROUP BY x
SELECT m.high, count(*) AS n FROM s CROSS JOIN (SELECT max(k) AS high FROM a) m GROUP BY m.high
SELECT DISTINCT a.x FROM s JOIN a ON s.k = a.id
SELECT name, sum(twice) AS n FROM (SELECT a.x AS name, e.id * 2 AS twice FROM (SELECT * FROM s WHERE id > 0) e JOIN a USING (k)) j GROUP BY name
SELECT x, sum(id) AS n FROM (SELECT a.x, s.id FROM s JOIN a ON s.k = a.id UNION ALL SELECT x, id FROM s) GROUP BY x
SELECT b.x, count(*) AS n FROM (SELECT a.k FROM s JOIN a ON s.k = a.id UNION ALL SELECT k FROM s) u JOIN b ON b.id = u.k GROUP BY b.x
SELECT part, count(*) AS n FROM s JOIN a ON s.k = a.id CROSS JOIN UNNEST(ARRAY[a.k, s.id]) AS t (part) GROUP BY part
SELECT a.x, count(*) AS n FROM (SELECT DISTINCT ON (id, k) id, k FROM s) e JOIN a ON e.k = a.id GROUP BY a.x
SELECT a.x, last_value(s.id ORDER BY s.id) AS high, count(*) AS n FROM s JOIN a ON s.k = a.id GROUP BY a.x
SELECT a.x, first_value(s.id ORDER BY s.id) AS low FROM s JOIN a ON s.k = a.id GROUP BY a.x
SELECT t.n, count(*) AS events FROM s JOIN (SELECT k, count(*) AS n FROM a GROUP BY k) t ON t.k = s.k GROUP BY t.n
