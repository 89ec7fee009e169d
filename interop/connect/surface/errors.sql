-- Syntax and names
SELEC 1
SELECT 1 +
SELECT 'open
SELECT * FROM nope
SELECT * FROM public.nope
SELECT * FROM nope.events
SELECT nope.id FROM events
SELECT nope FROM events
SELECT e.nope FROM events e
SELECT nope FROM pg_class
SELECT id FROM events, readings
SELECT 1 FROM events e, readings e
SELECT nope(1)
SELECT * FROM nope(1)
SELECT lower(1, 2)
SELECT sum(city) FROM events
SELECT 1::nope
SELECT 'nope'::regclass
SELECT id FROM events ORDER BY 9
SELECT 1, 2 UNION SELECT 1
SELECT $1
SHOW nope
SET nope = 1 --! accepted
SELECT current_setting('nope') --! accepted
SET statement_timeout = 'soon'
SET server_version = '1' --! accepted
DEALLOCATE nope

-- The words in a name or a value don't choose the code.
SELECT * FROM "division by zero"
SELECT "permission denied" FROM events
SELECT 'there is no column'::int
SELECT 'divide by zero'::int

-- Types and grouping
SELECT city, count(*) FROM events
SELECT id, city FROM clicks, paid GROUP BY city
SELECT id FROM events WHERE count(*) > 1
SELECT sum(count(*)) FROM events
SELECT id FROM events WHERE row_number() OVER () = 1
SELECT id FROM events WHERE id
SELECT ok + 1 FROM events
SELECT id FROM events WHERE day = ok
SELECT id FROM events UNION SELECT day FROM events --! accepted
SELECT day::boolean FROM events

-- Values
SELECT 1 / 0
SELECT id % 0 FROM events
SELECT amount / 0 FROM events
SELECT 'a'::int
SELECT city::bigint FROM events
SELECT 'a'::numeric
SELECT 'a'::boolean
SELECT 'a'::date
SELECT 'a'::interval
SELECT '2024-02-30'::date --! refused 22007
SELECT 3000000000::int
SELECT 9223372036854775807 + id FROM events
SELECT 1000::numeric(3,1)
SELECT (SELECT id FROM events)
SELECT id FROM events LIMIT -1
SELECT city ~ '(' FROM events
SELECT date_trunc('nope', at) FROM events
SELECT substr('abc', 1, -1)

-- Changes
INSERT INTO nope VALUES (1)
INSERT INTO events (nope) VALUES (1)
INSERT INTO events (id, id) VALUES (100, 100)
INSERT INTO events (id) VALUES (100, 2)
INSERT INTO events (city) VALUES ('no key')
INSERT INTO events (id) VALUES (NULL)
INSERT INTO events (id, n) VALUES (100, 'a')
INSERT INTO events (id, n) VALUES (100, 3000000000) --! refused 22P02
INSERT INTO events (id, amount) VALUES (100, 123456789012) --! refused 22P02
INSERT INTO sales (city) VALUES ('a')
DELETE FROM nope WHERE id = 1
CREATE TABLE events (id BIGINT PRIMARY KEY)
CREATE VIEW paid AS SELECT id FROM events
CREATE TABLE t (id BIGINT PRIMARY KEY, id TEXT)
CREATE TABLE t (id nope PRIMARY KEY)
CREATE TABLE nope.t (id BIGINT PRIMARY KEY)
DROP TABLE nope
DROP VIEW nope
DROP TABLE events
ALTER VIEW nope RENAME TO other
ALTER VIEW paid RENAME TO events

SET statement_timeout = '200ms'
SELECT max(random()) FROM generate_series(1, 9999) a, generate_series(1, 9999) b, generate_series(1, 9999) c
