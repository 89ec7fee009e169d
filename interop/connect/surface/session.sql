-- The settings that clients read
SHOW search_path --! gives public
SHOW DateStyle
SHOW IntervalStyle
SHOW client_encoding
SHOW server_encoding
SHOW standard_conforming_strings
SHOW integer_datetimes
SHOW max_index_keys
SHOW default_transaction_isolation
SHOW bytea_output
SHOW extra_float_digits
SHOW lc_collate
SHOW in_hot_standby
SELECT current_setting('server_version_num')::int / 10000 AS major, current_setting('nope', true)
SELECT name, setting, unit, vartype, context FROM pg_settings WHERE name IN ('statement_timeout', 'standard_conforming_strings') ORDER BY name

SET statement_timeout = '1.5s'
SHOW statement_timeout --! gives 1.5s
SET statement_timeout TO 60000
SELECT setting FROM pg_settings WHERE name = 'statement_timeout'
SELECT current_setting('statement_timeout') --! gives 60000
SET statement_timeout TO DEFAULT
SHOW statement_timeout
SELECT set_config('jit', 'off', false)
SHOW jit
SET app.tenant = 'a'
SELECT current_setting('app.tenant')
SET search_path TO "$user", public
SHOW search_path --! gives public
SET client_min_messages TO warning
SET NAMES 'UTF8'
SET lock_timeout = '2s'
SET idle_in_transaction_session_timeout = 0
SET ROLE NONE
RESET ROLE
SET SESSION AUTHORIZATION DEFAULT
RESET ALL
DISCARD PLANS
DEALLOCATE ALL

--! options -c application_name=a\ b -c statement_timeout=5s
SHOW application_name
SHOW statement_timeout

-- The names of columns
SELECT (SELECT count(*) FROM events), CASE WHEN true THEN 1 END, ARRAY[1], 1::bigint, true, -1
SELECT EXISTS (SELECT 1) --! refused 0A000
SELECT "count", "max" FROM (SELECT count(*), max(x) FROM events) s
WITH s AS (SELECT lower(city), id::text FROM events WHERE id = 1) SELECT * FROM s
SELECT CASE WHEN ok THEN 0 ELSE id END, trim(city), substring(city FROM 2), extract(year FROM at), (id) FROM events WHERE id = 1
SELECT * FROM current_schema()
SELECT * FROM current_database() AS d
SELECT user, current_user, session_user, current_role, current_catalog, current_schema, current_schemas(true), current_schemas(false)
SELECT mainstem.public.events.id, public.events.city FROM mainstem.public.events WHERE id = 1
