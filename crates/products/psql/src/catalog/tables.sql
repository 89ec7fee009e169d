-- The rows of PostgreSQL 15's catalog that describe this node. `tables.rs` lists the tables that these queries read.
-- `builtin.rs` orders the columns, converts their types, and adds the missing ones as NULL.
-- Fixed ids: 2200 is the schema public, 10 the user, 5 the database, and 403 the access method btree.

CREATE VIEW pg_namespace AS
SELECT column1 AS oid, column2 AS nspname, 10 AS nspowner
FROM (VALUES (11, 'pg_catalog'), (2200, 'public'), (13000, 'information_schema'));

CREATE VIEW pg_database AS
SELECT 5 AS oid, current_database() AS datname, 10 AS datdba, 6 AS encoding, 'c' AS datlocprovider, false AS datistemplate,
    true AS datallowconn, -1 AS datconnlimit, 0 AS datfrozenxid, 0 AS datminmxid, 1663 AS dattablespace, 'C' AS datcollate, 'C' AS datctype;

CREATE VIEW pg_roles AS
SELECT 10 AS oid, getpgusername() AS rolname, false AS rolsuper, true AS rolinherit, false AS rolcreaterole, false AS rolcreatedb,
    true AS rolcanlogin, false AS rolreplication, -1 AS rolconnlimit, '********' AS rolpassword, false AS rolbypassrls;

CREATE VIEW pg_user AS
SELECT getpgusername() AS usename, 10 AS usesysid, false AS usecreatedb, false AS usesuper, false AS userepl, false AS usebypassrls,
    '********' AS passwd;

CREATE VIEW pg_settings AS
SELECT coalesce(name, key) AS name, coalesce(pg_in_unit(given, unit), given, setting) AS setting, unit, coalesce(context, 'user') AS context,
    coalesce(vartype, 'string') AS vartype, CASE WHEN given <> shown THEN 'session' ELSE 'default' END AS source, min_val, max_val, enumvals,
    boot_val, reset_val, false AS pending_restart
FROM exported_settings FULL JOIN own_settings ON lower(name) = key ORDER BY lower(coalesce(name, key));

CREATE VIEW pg_timezone_names AS
SELECT name, pg_zone_offset(name, 0) || ' seconds' AS utc_offset,
    pg_zone_offset(name, 0) > least(pg_zone_offset(name, 91), pg_zone_offset(name, 182), pg_zone_offset(name, 273)) AS is_dst
FROM exported_zones WHERE pg_zone_offset(name, 0) IS NOT NULL;

CREATE VIEW pg_cursors AS
SELECT name, is_holdable, is_binary, false AS is_scrollable FROM own_cursors;

-- A connection sees only itself.
CREATE VIEW pg_stat_activity AS
SELECT 5 AS datid, current_database() AS datname, pg_backend_pid() AS pid, 10 AS usesysid, getpgusername() AS usename,
    current_setting('application_name') AS application_name, 'active' AS state, 'client backend' AS backend_type;

CREATE VIEW pg_stat_database, pg_stat_database_conflicts AS
SELECT 5 AS datid, current_database() AS datname;

CREATE VIEW pg_stat_all_tables, pg_stat_user_tables, pg_statio_all_tables, pg_statio_user_tables AS
SELECT id AS relid, nsp AS schemaname, name AS relname FROM own_tables WHERE nsp = 'public' AND kind IN ('r', 'm');

CREATE VIEW pg_class AS
SELECT id AS oid, name AS relname, nsp_id AS relnamespace, 0 AS reltype, 0 AS reloftype, 10 AS relowner,
    CASE kind WHEN 'i' THEN 403 ELSE 0 END AS relam, 0 AS relfilenode, 0 AS reltablespace, 0 AS relpages,
    -1 AS reltuples, 0 AS relallvisible, 0 AS reltoastrelid, has_key AS relhasindex, false AS relisshared,
    'p' AS relpersistence, kind AS relkind, width AS relnatts, 0 AS relchecks, false AS relhasrules, false AS relhastriggers,
    false AS relhassubclass, false AS relrowsecurity, false AS relforcerowsecurity, true AS relispopulated, 'd' AS relreplident,
    false AS relispartition, 0 AS relrewrite, 0 AS relfrozenxid, 0 AS relminmxid
FROM (
    SELECT id, nsp_id, name, kind, width, key_width > 0 AS has_key FROM own_tables
    UNION ALL
    SELECT id + 1, nsp_id, name || '_pkey', 'i', key_width, false FROM own_tables WHERE key_width > 0
);

CREATE VIEW pg_attribute AS
SELECT table_id AS attrelid, name AS attname, type_id AS atttypid, -1 AS attstattarget, type_size AS attlen, place AS attnum,
    starts_with(type_name, '_') AS attndims, -1 AS attcacheoff, modifier AS atttypmod, type_size BETWEEN 1 AND 8 AS attbyval,
    'i' AS attalign, 'p' AS attstorage, '' AS attcompression, NOT may_be_null AS attnotnull, false AS atthasdef, false AS atthasmissing,
    '' AS attidentity, '' AS attgenerated, false AS attisdropped, true AS attislocal, 0 AS attinhcount, 0 AS attcollation
FROM own_columns;

CREATE VIEW pg_index AS
SELECT id + 1 AS indexrelid, id AS indrelid, key_width AS indnatts, key_width AS indnkeyatts, true AS indisunique,
    false AS indnullsnotdistinct, true AS indisprimary, false AS indisexclusion, true AS indimmediate, false AS indisclustered,
    true AS indisvalid, false AS indcheckxmin, true AS indisready, true AS indislive, false AS indisreplident, key_columns AS indkey,
    pg_zeros(key_columns) AS indclass, pg_zeros(key_columns) AS indoption, pg_zeros(key_columns) AS indcollation
FROM own_tables WHERE key_width > 0;

CREATE VIEW pg_indexes AS
SELECT nsp AS schemaname, name AS tablename, name || '_pkey' AS indexname, pg_get_indexdef(id + 1) AS indexdef
FROM own_tables WHERE key_width > 0;

CREATE VIEW pg_constraint AS
SELECT id + 1 AS oid, name || '_pkey' AS conname, 2200 AS connamespace, 'p' AS contype, false AS condeferrable,
    false AS condeferred, true AS convalidated, id AS conrelid, 0 AS contypid, id + 1 AS conindid, 0 AS conparentid,
    0 AS confrelid, ' ' AS confupdtype, ' ' AS confdeltype, ' ' AS confmatchtype, true AS conislocal, 0 AS coninhcount,
    true AS connoinherit, key_columns AS conkey
FROM own_tables WHERE key_width > 0;

-- A view depends on its inputs through a rule, which has the view's id here. 2618 is pg_rewrite, and 1259 pg_class.
CREATE VIEW pg_rewrite AS
SELECT id AS oid, '_RETURN' AS rulename, id AS ev_class, '1' AS ev_type, 'O' AS ev_enabled, true AS is_instead
FROM own_tables WHERE nsp = 'public' AND kind IN ('v', 'm');

CREATE VIEW pg_depend AS
SELECT 2618 AS classid, id AS objid, 0 AS objsubid, 1259 AS refclassid, input_id AS refobjid, 0 AS refobjsubid,
    CASE input_id WHEN id THEN 'i' ELSE 'n' END AS deptype
FROM own_inputs;

CREATE VIEW pg_foreign_server AS
SELECT 13001 AS oid, 'topics' AS srvname, 10 AS srvowner;

CREATE VIEW pg_foreign_table AS
SELECT id AS ftrelid, 13001 AS ftserver FROM own_tables WHERE kind = 'f';

CREATE VIEW pg_tables AS
SELECT nsp AS schemaname, name AS tablename, getpgusername() AS tableowner, key_width > 0 AS hasindexes, false AS hasrules,
    false AS hastriggers, false AS rowsecurity
FROM own_tables WHERE kind = 'r';

CREATE VIEW pg_views AS
SELECT nsp AS schemaname, name AS viewname, getpgusername() AS viewowner, pg_get_viewdef(id) AS definition
FROM own_tables WHERE kind = 'v';

CREATE VIEW pg_matviews AS
SELECT nsp AS schemaname, name AS matviewname, getpgusername() AS matviewowner, key_width > 0 AS hasindexes, true AS ispopulated,
    pg_get_viewdef(id) AS definition
FROM own_tables WHERE kind = 'm';

-- information_schema. Unlike PostgreSQL's, it has materialized views, because dashboards come for them.

CREATE VIEW information_schema_catalog_name AS
SELECT current_database() AS catalog_name;

CREATE VIEW character_sets AS
SELECT 'UTF8' AS character_set_name, 'UCS' AS character_repertoire, 'UTF8' AS form_of_use;

CREATE VIEW enabled_roles AS
SELECT getpgusername() AS role_name;

CREATE VIEW schemata AS
SELECT current_database() AS catalog_name, column1 AS schema_name, getpgusername() AS schema_owner
FROM (VALUES ('pg_catalog'), ('public'), ('information_schema'));

CREATE VIEW tables AS
SELECT current_database() AS table_catalog, nsp AS table_schema, name AS table_name,
    CASE kind WHEN 'r' THEN 'BASE TABLE' WHEN 'f' THEN 'FOREIGN' ELSE 'VIEW' END AS table_type,
    CASE WHEN kind = 'r' AND nsp = 'public' THEN 'YES' ELSE 'NO' END AS is_insertable_into, 'NO' AS is_typed
FROM own_tables;

CREATE VIEW views AS
SELECT current_database() AS table_catalog, nsp AS table_schema, name AS table_name, pg_get_viewdef(id) AS view_definition,
    'NONE' AS check_option, 'NO' AS is_updatable, 'NO' AS is_insertable_into, 'NO' AS is_trigger_updatable,
    'NO' AS is_trigger_deletable, 'NO' AS is_trigger_insertable_into
FROM own_tables WHERE kind IN ('v', 'm');

CREATE VIEW view_table_usage AS
SELECT current_database() AS view_catalog, 'public' AS view_schema, name AS view_name, current_database() AS table_catalog,
    'public' AS table_schema, input_name AS table_name
FROM own_inputs WHERE input_id <> id;

CREATE VIEW foreign_tables AS
SELECT current_database() AS foreign_table_catalog, nsp AS foreign_table_schema, name AS foreign_table_name,
    current_database() AS foreign_server_catalog, 'topics' AS foreign_server_name
FROM own_tables WHERE kind = 'f';

-- The user may read what the catalog shows. Each statement checks the other rights.
CREATE VIEW table_privileges, role_table_grants AS
SELECT getpgusername() AS grantor, getpgusername() AS grantee, current_database() AS table_catalog, nsp AS table_schema,
    name AS table_name, 'SELECT' AS privilege_type, 'NO' AS is_grantable, 'NO' AS with_hierarchy
FROM own_tables;

CREATE VIEW columns AS
SELECT current_database() AS table_catalog, nsp AS table_schema, table_name, name AS column_name, place AS ordinal_position,
    CASE WHEN may_be_null THEN 'YES' ELSE 'NO' END AS is_nullable,
    CASE WHEN starts_with(type_name, '_') THEN 'ARRAY' ELSE sql_type END AS data_type,
    CASE type_name WHEN 'text' THEN 1073741824 END AS character_octet_length,
    CASE type_name WHEN 'numeric' THEN nullif(modifier, -1) / 65536 WHEN 'int2' THEN 16 WHEN 'int4' THEN 32 WHEN 'int8' THEN 64
        WHEN 'float4' THEN 24 WHEN 'float8' THEN 53 END AS numeric_precision,
    CASE WHEN type_name = 'numeric' THEN 10 WHEN type_name IN ('int2', 'int4', 'int8', 'float4', 'float8') THEN 2 END AS numeric_precision_radix,
    CASE WHEN type_name = 'numeric' THEN nullif(modifier, -1) % 65536 - 4 WHEN type_name IN ('int2', 'int4', 'int8') THEN 0 END AS numeric_scale,
    CASE type_name WHEN 'timestamptz' THEN 6 WHEN 'date' THEN 0 END AS datetime_precision,
    current_database() AS udt_catalog, 'pg_catalog' AS udt_schema, type_name AS udt_name, place AS dtd_identifier,
    'NO' AS is_self_referencing, 'NO' AS is_identity, 'NO' AS identity_cycle, 'NEVER' AS is_generated, 'NO' AS is_updatable
FROM own_columns WHERE NOT is_repeated;

CREATE VIEW table_constraints AS
SELECT current_database() AS constraint_catalog, nsp AS constraint_schema, name || '_pkey' AS constraint_name,
    current_database() AS table_catalog, nsp AS table_schema, name AS table_name, 'PRIMARY KEY' AS constraint_type,
    'NO' AS is_deferrable, 'NO' AS initially_deferred, 'YES' AS enforced
FROM own_tables WHERE key_width > 0;

CREATE VIEW constraint_table_usage AS
SELECT current_database() AS constraint_catalog, nsp AS constraint_schema, name || '_pkey' AS constraint_name,
    current_database() AS table_catalog, nsp AS table_schema, name AS table_name
FROM own_tables WHERE key_width > 0;

CREATE VIEW key_column_usage AS
SELECT current_database() AS constraint_catalog, nsp AS constraint_schema, table_name || '_pkey' AS constraint_name,
    current_database() AS table_catalog, nsp AS table_schema, table_name, name AS column_name, key_place AS ordinal_position
FROM own_columns WHERE key_place > 0;

CREATE VIEW constraint_column_usage AS
SELECT current_database() AS constraint_catalog, nsp AS constraint_schema, table_name || '_pkey' AS constraint_name,
    current_database() AS table_catalog, nsp AS table_schema, table_name, name AS column_name
FROM own_columns WHERE key_place > 0;
