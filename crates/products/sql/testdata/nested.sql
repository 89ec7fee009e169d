-- Views over nested data, one a line. A comment at the end has the query for DuckDB, if that spells it differently.
SELECT * FROM n
SELECT id, user.name, n.user.home.city, m['a'] AS a, m[tags[1]] AS b, items[1].sku AS sku, items[-1] AS last, tags[0] AS zero, grid[2][1] AS g FROM n
SELECT id, tags[id % 3] AS t, array_length(items) AS l, cardinality(m) AS c, map_keys(m) AS ks, map_values(m) AS vs FROM n
SELECT id, 'a' = ANY (tags) AS p, 'a' <> ALL (tags) AS q, id < ANY (grid[1]) AS r FROM n WHERE tags IS NOT NULL AND grid[1] IS NOT NULL
SELECT id, ARRAY[id, NULL, items[1].qty] AS a, {'x': id, 'y': tags} AS r, ARRAY[user, NULL] AS u FROM n
SELECT id, coalesce(tags, ARRAY['none']) AS t, CASE WHEN id % 2 = 0 THEN user END AS u, user IS NULL AS missing FROM n
SELECT id, to_json(items) AS j, to_json(user) ->> 'name' AS name FROM n
SELECT id, p, sku, qty FROM n CROSS JOIN UNNEST(items) WITH ORDINALITY AS i (sku, qty, p) -- SELECT id, p, e.sku, e.qty FROM n, UNNEST(items) WITH ORDINALITY AS i (e, p)
SELECT sku, sum(qty) AS q, count(*) AS c, max(qty) AS m FROM n CROSS JOIN UNNEST(items) AS i (sku, qty) GROUP BY sku -- SELECT e.sku, sum(e.qty) AS q, count(*) AS c, max(e.qty) AS m FROM n, UNNEST(items) AS i (e) GROUP BY 1
SELECT e.sku, count(DISTINCT id) AS c FROM n, UNNEST(items) AS i (e) WHERE e.qty > 0 AND id > 0 GROUP BY e.sku
SELECT id, t, count(*) AS c FROM n LEFT JOIN UNNEST(tags) AS u (t) ON TRUE GROUP BY id, t
SELECT id, p, t FROM n LEFT JOIN UNNEST(tags) WITH ORDINALITY AS u (t, p) ON TRUE
SELECT id, k, v FROM n CROSS JOIN UNNEST(m) AS e (k, v) -- SELECT id, e.key AS k, e.value AS v FROM n, UNNEST(map_entries(m)) AS u (e)
SELECT id, y, x, cell FROM n, UNNEST(grid) WITH ORDINALITY AS r (line, y), UNNEST(line) WITH ORDINALITY AS c (cell, x)
SELECT 'all' AS k, count(*) AS c FROM n, UNNEST(tags) AS u (t)
SELECT t, count(*) AS c FROM (SELECT unnest(tags) AS t FROM n) GROUP BY t
SELECT n.id, p, o.tags FROM n CROSS JOIN UNNEST(items) WITH ORDINALITY AS i (e, p) LEFT JOIN n o ON o.id = e.qty
SELECT t, count(*) AS c FROM n JOIN n o ON o.id = n.items[1].qty JOIN UNNEST(o.tags) AS u (t) ON t <> 'b' GROUP BY t
SELECT n.id, o.id AS other, o.m FROM n JOIN n o ON n.user.name = o.user.name
SELECT n.id, o.id AS other FROM n JOIN n o ON n.tags = o.tags
SELECT user, count(*) AS c FROM n GROUP BY user
SELECT tags, m, count(items) AS c FROM n GROUP BY tags, m
SELECT user.name, array_agg(items ORDER BY id) AS every, array_agg(DISTINCT id % 3 ORDER BY id % 3) AS rests FROM n GROUP BY user.name
SELECT name, items FROM (SELECT *, row_number() OVER (PARTITION BY name ORDER BY id DESC) AS r FROM (SELECT id, user.name, items, m FROM n)) WHERE r = 1
SELECT k, count(*) AS c FROM (SELECT id % 2 AS k, array_agg(id) AS ids FROM n GROUP BY 1) g, UNNEST(ids) AS u (i) GROUP BY k
SELECT k, count(*) AS c FROM (SELECT DISTINCT k, i FROM (SELECT id % 2 AS k, array_agg(id % 3) AS ids FROM n GROUP BY 1) g, UNNEST(ids) AS u (i)) GROUP BY k
SELECT DISTINCT k FROM (SELECT k, unnest(ids) AS i FROM (SELECT id % 2 AS k, array_agg(id) AS ids FROM n GROUP BY 1))
SELECT k, a[1] + b[1] AS five FROM (SELECT id % 2 AS k, array_agg(id) AS a, array_agg(5 - id) AS b FROM n GROUP BY 1)
