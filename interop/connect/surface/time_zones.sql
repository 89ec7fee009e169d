-- The spellings
SHOW timezone
SET TIME ZONE 'America/Denver'
SHOW TIME ZONE
SET timezone = 'asia/tokyo'
SELECT current_setting('TimeZone'), TIMESTAMPTZ '2024-01-01 00:00+00' AS t
SET SESSION timezone TO "Europe/Berlin"
SELECT set_config('timezone', 'Asia/Kolkata', false)
SELECT TIMESTAMPTZ '2024-01-01 00:00+00' AS t
SET TIME ZONE -7 --! zone Etc/GMT+7
SELECT TIMESTAMPTZ '2024-01-01 00:00+00' AS t --! zone Etc/GMT+7
-- Sequelize sends this spelling when it connects. So an offset with minutes only gives a warning, and the zone stays.
SET TIME ZONE INTERVAL '+05:30' HOUR TO MINUTE --! accepted
SELECT TIMESTAMPTZ '2024-01-01 00:00+00' AS t --! gives 2023-12-31 17:00:00-07
-- POSIX counts to the west. JDBC sends this spelling.
SET TIME ZONE 'GMT-02:00' --! zone Etc/GMT-2
SELECT TIMESTAMPTZ '2024-01-01 00:00+00' AS t --! zone Etc/GMT-2
SET TIME ZONE 'Etc/UTC' --! zone UTC
SET TIME ZONE DEFAULT
SET TIME ZONE 'Mars/Olympus'
SET TIME ZONE 'Asia/Tokyo'
SET TIME ZONE LOCAL
BEGIN
SET LOCAL TIME ZONE 'Asia/Tokyo'
SELECT at FROM events WHERE id = 0
COMMIT
BEGIN
SET TIME ZONE 'Asia/Tokyo'
ROLLBACK
SELECT at FROM events WHERE id = 0

--! options -c timezone=America/Denver
SELECT at, at::date FROM events WHERE id = 3
SET TIME ZONE 'UTC'
RESET timezone
SELECT at::date, count(*) FROM events GROUP BY 1 ORDER BY 1

-- Clocks in Denver change on 2024-03-10 and 2024-11-03.
SET TIME ZONE 'America/Denver'
SELECT id, at, day FROM events WHERE id IN (3, 27) ORDER BY id
SELECT at FROM events WHERE id = 27 --! extended
SELECT at::text FROM events WHERE id = 27
SELECT array_agg(at ORDER BY id) FROM events WHERE id IN (3, 27)
COPY (SELECT at FROM events WHERE id = 27) TO STDOUT
COPY (SELECT at FROM events WHERE id = 27) TO STDOUT (FORMAT binary)
SELECT CAST(at AS date) AS a, date(at) AS b, day::timestamptz AS c, at::time AS d FROM events WHERE id = 27
SELECT date_trunc('hour', at) AS h, date_trunc('day', at) AS d, date_trunc('week', at) AS w, date_trunc('month', at) AS m, date_trunc('year', at) AS y FROM events WHERE id = 27
SELECT date_trunc('day', at, 'Asia/Tokyo') AS a, date_trunc('month', day) AS b FROM events WHERE id = 27
SELECT date_trunc('day', at), sum(orders) FROM sales GROUP BY 1 ORDER BY 1
SELECT at::date, count(*) FROM paid GROUP BY 1 ORDER BY 1
SELECT to_char(at, 'YYYY-MM-DD HH24:MI:SS') AS a, to_char(at, 'Dy HH12 AM OF') AS b, to_char(day, 'YYYY-MM-DD HH24') AS c FROM events WHERE id = 27
SELECT extract(hour FROM at) AS h, extract(day FROM at) AS d, extract(dow FROM at) AS w, date_part('doy', at) AS y, extract(epoch FROM at) AS e FROM events WHERE id = 27
SELECT extract(timezone FROM at) AS s, extract(timezone_hour FROM at) AS h FROM events WHERE id = 27
SELECT extract(day FROM day) AS d, extract(epoch FROM day) AS e FROM events WHERE id = 27
SELECT count(*) FROM events WHERE at < '2024-02-20 17:00'
SELECT count(*) FROM events WHERE at BETWEEN '2024-03-11' AND '2024-03-11 18:00:00'
SELECT count(*) FROM events WHERE at < '2024-02-21 00:00Z'
SELECT count(*) FROM events WHERE at < DATE '2024-02-21'
SELECT count(*) FROM events WHERE at < TIMESTAMP '2024-02-20 17:00'
SELECT count(*) FROM events WHERE at >= day
SELECT '2024-07-01 12:00'::timestamptz AS a, TIMESTAMPTZ '2024-01-01' AS b
SELECT '2024-07-01 12:00 Asia/Tokyo'::timestamptz --! refused 22007
SELECT (day::text || ' 08:00')::timestamptz AS a FROM events WHERE id = 27
SELECT to_timestamp(0) AS a, to_timestamp('2024-07-01 12:00:00.000000', 'YYYY-MM-DD HH24:MI:SS.US') AS b
SELECT make_timestamptz(2024, 7, 1, 12, 0, 0)
SELECT current_date = now()::date AS a, current_date = (now() AT TIME ZONE 'America/Denver')::date AS b
SELECT TIMESTAMPTZ '2024-03-10 02:30' AS skipped, TIMESTAMPTZ '2024-11-03 01:30' AS repeated
SELECT TIMESTAMPTZ '2024-03-09 12:00' + INTERVAL '1 day' AS a, TIMESTAMPTZ '2024-03-09 12:00' + INTERVAL '24 hours' AS b
SELECT at + INTERVAL '1 month' AS a, at - INTERVAL '7 days' AS b FROM events WHERE id IN (3, 27) ORDER BY id
SELECT TIMESTAMPTZ '2024-03-11' - TIMESTAMPTZ '2024-03-10' AS a
SELECT date_trunc('hour', TIMESTAMPTZ '2024-11-03 07:30Z') AS a, date_trunc('hour', TIMESTAMPTZ '2024-11-03 08:30Z') AS b, date_trunc('day', TIMESTAMPTZ '2024-11-03 20:00Z') AS c
SELECT g FROM generate_series(TIMESTAMPTZ '2024-03-09', '2024-03-12', '1 day') g
SELECT date_bin('1 day', at, '2024-01-01') FROM events WHERE id = 27
SELECT to_char(at AT TIME ZONE 'Asia/Tokyo', 'MM-DD HH24:MI') AS a, (at AT TIME ZONE 'UTC')::date AS b, extract(hour FROM at AT TIME ZONE 'UTC') AS c FROM events WHERE id = 27
SELECT to_char(timezone('Asia/Tokyo', at), 'MM-DD HH24:MI') AS a, to_char(at::timestamp, 'MM-DD HH24:MI') AS b FROM events WHERE id = 27
SELECT TIMESTAMP '2024-07-01 12:00' AT TIME ZONE 'Asia/Tokyo' AS a, timezone('UTC', TIMESTAMP '2024-07-01 12:00') AS b
SELECT date_trunc('day', at AT TIME ZONE 'Asia/Tokyo') AT TIME ZONE 'Asia/Tokyo' AS a FROM events WHERE id = 27
-- A local time that is printed as an instant would be shifted twice.
SELECT at AT TIME ZONE 'Asia/Tokyo' AS a, TIMESTAMP '2024-07-01 12:00' AS b FROM events WHERE id = 27 --! gives 2024-03-12 09:01:00-06|2024-07-01 12:00:00-06
SELECT at AT TIME ZONE 'Mars/Olympus' FROM events --! refused 42000

-- Offsets that aren't whole hours, and a day without a midnight
SET TIME ZONE 'Asia/Kathmandu'
SELECT at, date_trunc('hour', at), extract(minute FROM at) FROM events WHERE id = 3
SET TIME ZONE 'America/Sao_Paulo'
SELECT date_trunc('day', TIMESTAMPTZ '2018-11-04 12:00Z') AS a, DATE '2018-11-04'::timestamptz AS b
SELECT TIMESTAMPTZ '1900-01-01 00:00Z' AS a

-- Writes use the zone too.
SET TIME ZONE 'Asia/Tokyo'
INSERT INTO events (id, at, day) VALUES (100, '2024-07-01 08:00', '2024-07-01')
COPY events (id, at) FROM STDIN --! input '101\t2024-07-01 08:00\n'
INSERT INTO events (id, at) VALUES (102, '2024-07-02 08:00')
DELETE FROM events WHERE at::date = '2024-07-02'
SET TIME ZONE 'UTC'
SELECT id, at, day FROM events WHERE id >= 100 ORDER BY id
