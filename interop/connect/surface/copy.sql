CREATE TABLE texts (id BIGINT PRIMARY KEY, t TEXT)
INSERT INTO texts VALUES (1, ''), (2, NULL), (3, 'a,b'), (4, 'say "hi"'), (5, E'tab\there'), (6, E'two\nlines\r'), (7, E'back\\slash'), (8, E'\\N')
INSERT INTO texts VALUES (9, E'\\.'), (10, 'é😀'), (11, ' padded '), (12, 'NULL'), (13, 'a|b;c''d'), (14, chr(8) || chr(11) || chr(12) || chr(1))

-- To the client
COPY (SELECT * FROM texts ORDER BY id) TO STDOUT
COPY (SELECT * FROM texts ORDER BY id) TO STDOUT (FORMAT csv)
COPY (SELECT * FROM texts ORDER BY id) TO STDOUT (FORMAT binary)
COPY (SELECT t FROM texts ORDER BY id) TO STDOUT (FORMAT csv)
COPY (SELECT * FROM texts ORDER BY id) TO STDOUT WITH (FORMAT text, DELIMITER '|', NULL 'nil', HEADER)
COPY (SELECT id AS "a,b", t FROM texts ORDER BY id) TO STDOUT (FORMAT 'csv', HEADER True, DELIMITER ';', NULL 'NULL')
COPY (SELECT * FROM texts ORDER BY id) TO STDOUT (FORMAT csv, QUOTE '''', ESCAPE '\', ENCODING 'UTF8')
COPY (SELECT * FROM texts ORDER BY id) TO STDOUT (FORMAT csv, FORCE_QUOTE *)
COPY (SELECT * FROM texts ORDER BY id) TO STDOUT (FORMAT csv, FORCE_QUOTE (t), HEADER false)
COPY (SELECT * FROM texts ORDER BY id) TO STDOUT WITH CSV HEADER
COPY (SELECT * FROM texts ORDER BY id) TO STDOUT DELIMITER AS E'\t' NULL AS '' CSV
COPY (SELECT * FROM events WHERE id < 9 ORDER BY id) TO STDOUT
COPY (SELECT * FROM events WHERE id < 9 ORDER BY id) TO STDOUT (FORMAT csv, HEADER)
COPY (SELECT * FROM events WHERE id < 9 ORDER BY id) TO STDOUT (FORMAT "binary") --! extended
COPY (SELECT * FROM readings ORDER BY id) TO STDOUT
COPY (SELECT * FROM readings ORDER BY id) TO STDOUT (FORMAT csv)
COPY (SELECT * FROM readings ORDER BY id) TO STDOUT WITH BINARY
COPY (SELECT 'NaN'::float8, '-Infinity'::float8, 1e15::float8, INTERVAL '1 day 2 hours') TO STDOUT
COPY (SELECT id FROM events WHERE false) TO STDOUT (FORMAT binary)
COPY (SELECT id FROM events WHERE false) TO STDOUT (FORMAT csv, HEADER)
COPY (SELECT NULL FROM readings) TO STDOUT (FORMAT binary)
COPY (SELECT relname FROM pg_class WHERE relname = 'events') TO STDOUT
COPY texts TO STDOUT --! unordered
COPY "public"."events" (city, "id") TO STDOUT (FORMAT csv) --! unordered
COPY (SELECT g FROM generate_series(1, 20000) g ORDER BY g) TO STDOUT
SELECT 1 AS a; COPY (SELECT 2) TO STDOUT; SELECT 3 AS b

-- From the client
CREATE TABLE a (id BIGINT PRIMARY KEY, t TEXT)
COPY a FROM STDIN --! pipe COPY texts TO STDOUT
COPY a FROM STDIN (FORMAT csv, HEADER) --! pipe COPY (SELECT id + 20, t FROM texts) TO STDOUT (FORMAT csv, HEADER)
COPY public.a FROM STDIN WITH (FORMAT binary) --! pipe COPY (SELECT id + 40, t FROM texts) TO STDOUT (FORMAT binary)
COPY a (t, id) FROM STDIN CSV DELIMITER ';' QUOTE '''' ESCAPE '\' --! pipe COPY (SELECT t, id + 60 FROM texts) TO STDOUT CSV DELIMITER ';' QUOTE '''' ESCAPE '\'
SELECT * FROM a ORDER BY id

CREATE TABLE b (id BIGINT PRIMARY KEY, t TEXT)
COPY b FROM STDIN --! input '1\t\\x41\\101\\q\n2\tno line end'
COPY b FROM STDIN --! input '3\twindows\r\n4\t\\N\r\n'
COPY b FROM STDIN --! input '5\tlast\n\\.\n'
COPY b FROM STDIN (FORMAT csv) --! input '6,""\r\n7,\r\n"8",a"b,c"d\r\n'
COPY b FROM STDIN (FORMAT csv, NULL 'NA') --! input '9,NA\n10,"NA"\n11,\n'
COPY b FROM STDIN (FORMAT csv, FORCE_NULL (t)) --! input '12,""\n'
COPY b FROM STDIN (FORMAT csv, FORCE_NOT_NULL (t)) --! input '13,\n'
COPY b (id) FROM STDIN --! input ' 14 \n'
COPY b FROM STDIN --! input ''
COPY b FROM STDIN --! extended
SELECT * FROM b ORDER BY id

CREATE TABLE c (id BIGINT PRIMARY KEY, at TIMESTAMPTZ, city TEXT, amount DECIMAL(10,2), x DOUBLE PRECISION, n INT, ok BOOLEAN, day DATE)
COPY c FROM STDIN (FORMAT binary) --! pipe COPY (SELECT * FROM events WHERE id < 10) TO STDOUT (FORMAT binary)
COPY c FROM STDIN --! pipe COPY (SELECT * FROM events WHERE id BETWEEN 10 AND 14) TO STDOUT
COPY c FROM STDIN CSV --! input '20,2024-02-29T12:00:00.5+05:30,a,-1.5,1e-3,+7,yes,2024-02-29\n21,2024-02-29,b,1,-0.5,0,0,1969-12-31\n'
SELECT * FROM c ORDER BY id
COPY c (id) FROM STDIN --! pipe COPY (SELECT generate_series(1000, 20999)) TO STDOUT
SELECT count(*), max(id) FROM c
COPY readings FROM STDIN --! pipe COPY (SELECT id + 10, scores, counts, tags FROM readings WHERE id < 3) TO STDOUT
COPY readings FROM STDIN BINARY --! pipe COPY (SELECT id + 20, scores, counts, tags FROM readings WHERE id < 3) TO STDOUT BINARY
SELECT * FROM readings ORDER BY id
COPY clicks FROM STDIN --! input 'home\t12\nhome\t12\n'
SELECT page, count(*) FROM clicks GROUP BY page ORDER BY page

-- Bad input writes no row, and the connection goes on.
CREATE TABLE d (id BIGINT PRIMARY KEY, t TEXT)
INSERT INTO d VALUES (0, 'first')
COPY d FROM STDIN --! input '1\tgood\nx\tbad\n'
COPY d FROM STDIN --! input '1\n'
COPY d FROM STDIN --! input '1\ta\tb\n'
COPY d FROM STDIN --! input '\\N\ta\n'
COPY d FROM STDIN --! input b'1\t\xff\n'
COPY d FROM STDIN CSV --! input '1,"open\n'
COPY d FROM STDIN BINARY --! input b'no signature at all, only words'
COPY d FROM STDIN BINARY --! input b'PGCOPY\n\xff\r\n\0\0\0\0\0\0\0\0\0\0\2\0\0\0\x08\0\0'
COPY d FROM STDIN BINARY --! pipe COPY (SELECT 1::bigint) TO STDOUT BINARY
SELECT count(*) FROM d
COPY nope FROM STDIN
COPY d (nope) FROM STDIN
COPY nope TO STDOUT
COPY d TO STDOUT (FORMAT xml)
COPY d TO STDOUT (nope true)
COPY d TO STDOUT (DELIMITER 'ab')
BEGIN
COPY d FROM STDIN --! input 'x\ty\n'
SELECT 1
ROLLBACK
