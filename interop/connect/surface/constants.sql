-- A quoted constant has no type until its place gives it one.
SELECT true = 'f', 't' = true, false = 'no', true <> 'off', true = ' TRUE ', true = '1'
SELECT 1 WHERE 't'
SELECT NOT 'f', 't' AND true, 'f' OR false, 'yes' IS TRUE
SELECT CASE WHEN 't' THEN 1 END AS a, CASE true WHEN 'f' THEN 1 WHEN 't' THEN 2 END AS b
SELECT count(*) FROM events WHERE ok = 't'
SELECT count(*) FROM events WHERE ok IN ('f')
SELECT count(*) FROM events WHERE ok IS DISTINCT FROM 'true'
SELECT count(*) FILTER (WHERE 'true') FROM events JOIN readings ON 't' HAVING 't'
SELECT count(*) FROM events WHERE id > '9'
SELECT count(*) FROM events WHERE '9' < id AND n <= '2'
SELECT count(*) FROM events WHERE id BETWEEN '9' AND '11'
SELECT count(*) FROM events WHERE id IN ('1', '07', 30) OR id NOT IN ('1', ' 2 ')
SELECT count(*) FROM events WHERE amount > '20.505' AND x <= '7.5e0'
SELECT id FROM events WHERE id = '3'
SELECT id FROM events WHERE (id, ok) = ('4', 't')
SELECT id FROM events WHERE '2' IN (SELECT id FROM readings) AND id = 1
SELECT count(*) FROM events WHERE day < '2024-03-01' AND at >= '2024-02-21T01:00:00+01:00'
SELECT count(*) FROM events WHERE at < 'infinity' --! refused 22007
SELECT count(*) FROM events WHERE at > '-infinity' --! refused 22007
SELECT count(*) FROM events WHERE at < 'now' --! refused 22007
SELECT count(*) FROM events WHERE day < 'today' --! refused 22007
SELECT count(*) FROM events WHERE at > 'epoch' --! refused 22007
SELECT id + '1' AS a, '2' * x AS b, amount - '0.5' AS c, id / '2' AS d, id % '2' AS e FROM events WHERE id = 5
SELECT at + '1 day' AS a, day - '2024-02-01' AS b FROM events WHERE id = 5
SELECT at - '2024-02-20' FROM events WHERE id = 5 --! gives 24:04:20
SELECT coalesce(n, '0'), coalesce(amount, '1.5'), coalesce(ok, 'f'), coalesce(day, '2000-01-01') FROM events WHERE id = 7
SELECT nullif(id, '5'), greatest(id, '10'), least(x, '0.5'), greatest(at, '2030-01-01') FROM events WHERE id = 5
SELECT CASE WHEN ok THEN id ELSE '10' END AS a, CASE WHEN ok THEN '2020-01-01' ELSE day END AS b FROM events WHERE id IN (3, 4) ORDER BY 1
SELECT 9 AS a UNION ALL SELECT '10' ORDER BY 1
SELECT true AS a UNION SELECT 't'
SELECT * FROM (VALUES (9, true), ('10', 'f')) v (a, b) ORDER BY a
SELECT id FROM events ORDER BY id LIMIT '2' OFFSET '1'
SELECT round(amount, '1'), left(city, '2'), repeat('a', '3'), abs('-2.5'), sqrt('4'), lpad(city, '7', '.') FROM events WHERE id = 5
SELECT id, lag(id, '2', '0') OVER (ORDER BY id), ntile('2') OVER (ORDER BY id) FROM events WHERE id < 4 ORDER BY id
SELECT '10' < '9' AS texts, 'a' AS alone, '1' || '2' AS joined, 'n' || 1 AS mixed, NULL AS nothing
SELECT 'a' = 'a' COLLATE "C" AS a, 'B' < 'a' COLLATE pg_catalog."C" AS b
SELECT city FROM events WHERE id < 4 ORDER BY city COLLATE "C"
SELECT true = 'maybe'
SELECT count(*) FROM events WHERE id = 'one'
SELECT count(*) FROM events WHERE id = '1.5'
SELECT count(*) FROM events WHERE at > 'soon'

-- Arrays
SELECT '{1,2}'::bigint[], '{ 1 , NULL }'::int[], '{}'::text[], '{t,f}'::boolean[], CAST('{0.5,-1e3}' AS double precision[])
SELECT '{a,"b c","","NULL",NULL,"d\"e\\",f\,g}'::text[]
SELECT '{2024-02-29}'::date[], '{"2024-02-29 12:00:00+01"}'::timestamptz[], '{1.50}'::numeric(5,2)[]
SELECT id FROM events WHERE id = ANY('{1,2}') ORDER BY id
SELECT id FROM events WHERE id = ANY('{1,2}'::bigint[]) ORDER BY id
SELECT count(*) FROM events WHERE city = ANY('{Lyon,"L''Aquila"}')
SELECT count(*) FROM events WHERE id <> ALL('{1,2}') AND id > ANY('{50,55}')
SELECT 1 = ANY('{}') AS a, 1 = ANY('{2,NULL}') AS b, 1 <> ALL('{2,NULL}') AS c, 1 = ANY(NULL) AS d
SELECT count(*) FROM events WHERE city LIKE ANY('{T%,Z%}') --! refused 0A000
SELECT id FROM readings WHERE counts = '{1,2}'
SELECT id FROM readings WHERE counts @> '{2}' AND tags && '{"a b",z}' AND scores <@ '{0.5,2.25,3}'
SELECT id FROM readings WHERE '2' = ANY(counts)
SELECT ARRAY[1, '2'] AS a, array_append(counts, '4') AS b FROM readings WHERE id = 1
SELECT counts || '{3}' FROM readings WHERE id = 1 --! gives [1, 2]{3}
SELECT counts || '{3}'::bigint[] AS joined FROM readings WHERE id = 1
SELECT coalesce(counts, '{}') FROM readings ORDER BY id
SELECT * FROM unnest('{1,2}'::int[])
SELECT '{1,2'::int[]
SELECT '{a}'::int[]

-- Series and intervals
SELECT * FROM generate_series(1, '3') AS s (n)
SELECT * FROM generate_series(1, '3') --! gives 1|2|3
SELECT * FROM generate_series(1::int, 5::int, '2') AS s (n)
SELECT g FROM generate_series('2024-02-27'::timestamptz, '2024-03-01T00:00:00Z', '1 day') g
SELECT g FROM generate_series('2024-02-28', TIMESTAMPTZ '2024-02-28 01:00+00', INTERVAL '30 minutes') g
SELECT g::date FROM generate_series(DATE '2024-01-01', DATE '2024-03-01', '1 month') g
SELECT generate_series(1, 2) --! refused 42883
SELECT INTERVAL '5 minutes' * floor(x) AS a, x * INTERVAL '1 hour' AS b, INTERVAL '1 day' / x AS c FROM events WHERE id = 10
SELECT INTERVAL '1 month' * 1.5 AS a, INTERVAL '1 day' * 0.5::float8 AS b, INTERVAL '1 second' * -2 AS c, INTERVAL '1 hour' / 3 AS d
SELECT id * INTERVAL '1 day' AS a, amount * INTERVAL '1 second' AS b, n * '1 minute'::interval AS c FROM events WHERE id IN (5, 7) ORDER BY id
SELECT INTERVAL '90 minutes' > '1 hour' AS a, date_bin('5 minutes', at, '2000-01-01') FROM events WHERE id = 5
SELECT count(*) FROM events WHERE at - TIMESTAMPTZ '2024-02-21 00:00+00' > '10 days'
SELECT INTERVAL '1 day' / 0

-- Writes
INSERT INTO events VALUES ('100', '2024-02-29 12:00:00+01', 'a', '1.50', '1e3', '7', 't', '2024-02-29')
SELECT * FROM events WHERE id = 100
INSERT INTO readings VALUES (3, '{0.5}', '{1,NULL}', '{a,"b c"}')
SELECT * FROM readings WHERE id = 3
DELETE FROM events AS e WHERE e.id = '100' AND e.ok = 'yes'
