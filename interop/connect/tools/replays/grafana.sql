-- Grafana's data source for PostgreSQL, as of its revision 12f912ab: the editor's lists, and panels with their macros expanded.
-- The statements follow its source code. They weren't recorded, and their white space differs.
-- Unlike PostgreSQL, a node lists materialized views in `information_schema`, so that the tool offers them.

-- ping

SELECT current_setting('server_version_num')::int/100 as version

SELECT extversion FROM pg_extension WHERE extname = 'timescaledb'

SELECT schema_name AS "name" FROM information_schema.schemata
WHERE schema_name NOT IN ('information_schema', 'pg_catalog', 'pg_toast', '_timescaledb_cache', '_timescaledb_catalog', '_timescaledb_internal', '_timescaledb_config', 'timescaledb_information', 'timescaledb_experimental')
ORDER BY schema_name

--! without table sales
SELECT quote_ident(table_name) AS "table" FROM information_schema.tables WHERE quote_ident(table_schema) = 'public' ORDER BY 1

--! without table sales
SELECT CASE WHEN quote_ident(table_schema) IN (SELECT CASE WHEN trim(s[i]) = '"$user"' THEN user ELSE trim(s[i]) END
  FROM generate_series(array_lower(string_to_array(current_setting('search_path'),','),1), array_upper(string_to_array(current_setting('search_path'),','),1)) as i,
  string_to_array(current_setting('search_path'),',') s)
  THEN quote_ident(table_name) ELSE quote_ident(table_schema) || '.' || quote_ident(table_name) END AS "table"
FROM information_schema.tables
WHERE quote_ident(table_schema) NOT IN ('information_schema', 'pg_catalog', '_timescaledb_cache', '_timescaledb_catalog', '_timescaledb_internal', '_timescaledb_config', 'timescaledb_information', 'timescaledb_experimental')
ORDER BY CASE WHEN quote_ident(table_schema) IN (SELECT CASE WHEN trim(s[i]) = '"$user"' THEN user ELSE trim(s[i]) END
  FROM generate_series(array_lower(string_to_array(current_setting('search_path'),','),1), array_upper(string_to_array(current_setting('search_path'),','),1)) as i,
  string_to_array(current_setting('search_path'),',') s) THEN 0 ELSE 1 END, 1

SELECT quote_ident(column_name) AS "column", data_type AS "type" FROM information_schema.columns
WHERE CASE WHEN array_length(parse_ident('events'),1) = 2
  THEN quote_ident(table_schema) = (parse_ident('events'))[1] AND quote_ident(table_name) = (parse_ident('events'))[2]
  ELSE quote_ident(table_name) = 'events' AND quote_ident(table_schema) IN (SELECT CASE WHEN trim(s[i]) = '"$user"' THEN user ELSE trim(s[i]) END
  FROM generate_series(array_lower(string_to_array(current_setting('search_path'),','),1), array_upper(string_to_array(current_setting('search_path'),','),1)) as i,
  string_to_array(current_setting('search_path'),',') s) END

SELECT quote_ident(column_name) AS "column", data_type AS "type" FROM information_schema.columns
WHERE CASE WHEN array_length(parse_ident('public.paid'),1) = 2
  THEN quote_ident(table_schema) = (parse_ident('public.paid'))[1] AND quote_ident(table_name) = (parse_ident('public.paid'))[2]
  ELSE quote_ident(table_name) = 'public.paid' AND quote_ident(table_schema) IN (SELECT CASE WHEN trim(s[i]) = '"$user"' THEN user ELSE trim(s[i]) END
  FROM generate_series(array_lower(string_to_array(current_setting('search_path'),','),1), array_upper(string_to_array(current_setting('search_path'),','),1)) as i,
  string_to_array(current_setting('search_path'),',') s) END

SELECT floor(extract(epoch from at)/300)*300 AS "time", city AS metric, sum(amount) FROM sales WHERE at BETWEEN '2024-02-21T00:00:00Z' AND '2024-04-02T10:11:12.345Z' GROUP BY 1, 2 ORDER BY 1, 2

SELECT floor(extract(epoch from "at")/0.5)*0.5 AS "time", AVG(x), COUNT(id) FROM events WHERE at BETWEEN '2024-02-21T00:00:00Z' AND '2024-04-02T10:11:12.345Z' GROUP BY "time" ORDER BY "time" LIMIT 50

SELECT at AS "time", x FROM paid WHERE at BETWEEN '2024-02-21T00:00:00Z' AND '2024-04-02T10:11:12.345Z' AND city IN ('Lyon','L''Aquila') ORDER BY 1

SELECT extract(epoch from at) as "time", n FROM events WHERE at >= '2024-03-01T00:00:00Z' AND id IN ('12','13') ORDER BY 1

SELECT d AS "time", count(e.id) FROM generate_series(date_trunc('day', '2024-02-20T10:00:00Z'::timestamptz), '2024-02-27T00:00:00Z', '1 day') d
LEFT JOIN events e ON date_trunc('day', e.at) = d GROUP BY 1 ORDER BY 1

SELECT DISTINCT city AS __text, city AS __value FROM events
