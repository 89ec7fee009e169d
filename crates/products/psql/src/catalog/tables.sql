-- The tables of PostgreSQL 15's catalog that describe this node. `relations.rs` fills own_tables and own_columns.
-- Fixed ids: 2200 is the schema public, 10 the user, and 403 the access method btree.

CREATE VIEW pg_namespace AS
SELECT column1 AS oid, column2 AS nspname, 10 AS nspowner, NULL::TEXT AS nspacl
FROM (VALUES (11, 'pg_catalog'), (2200, 'public'), (13000, 'information_schema'));

CREATE VIEW pg_database AS
SELECT 5 AS oid, current_database() AS datname, 10 AS datdba, 6 AS encoding, 'c' AS datlocprovider, false AS datistemplate,
    true AS datallowconn, -1 AS datconnlimit, 1663 AS dattablespace, 'C' AS datcollate, 'C' AS datctype,
    NULL::TEXT AS daticulocale, NULL::TEXT AS datacl;

CREATE VIEW pg_roles AS
SELECT 10 AS oid, getpgusername() AS rolname, false AS rolsuper, true AS rolinherit, false AS rolcreaterole, false AS rolcreatedb,
    true AS rolcanlogin, false AS rolreplication, -1 AS rolconnlimit, NULL::TIMESTAMP AS rolvaliduntil, false AS rolbypassrls;

CREATE VIEW pg_settings AS
SELECT name, setting FROM own_settings;

CREATE VIEW pg_type AS
SELECT * FROM exported_types;

CREATE VIEW pg_class AS
SELECT id AS oid, name AS relname, 2200 AS relnamespace, 0 AS reltype, 0 AS reloftype, 10 AS relowner,
    CASE kind WHEN 'i' THEN 403 ELSE 0 END AS relam, 0 AS relfilenode, 0 AS reltablespace, 0 AS relpages,
    CAST(-1 AS REAL) AS reltuples, 0 AS relallvisible, 0 AS reltoastrelid, has_key AS relhasindex, false AS relisshared,
    'p' AS relpersistence, kind AS relkind, width AS relnatts, 0 AS relchecks, false AS relhasrules, false AS relhastriggers,
    false AS relhassubclass, false AS relrowsecurity, false AS relforcerowsecurity, true AS relispopulated, 'd' AS relreplident,
    false AS relispartition, NULL::TEXT AS relacl, NULL::TEXT AS reloptions, NULL::TEXT AS relpartbound
FROM (
    SELECT id, name, kind, width, key_width > 0 AS has_key FROM own_tables
    UNION ALL
    SELECT id + 1, name || '_pkey', 'i', key_width, false FROM own_tables WHERE key_width > 0
);

CREATE VIEW pg_attribute AS
SELECT table_id AS attrelid, name AS attname, type_id AS atttypid, -1 AS attstattarget, type_size AS attlen,
    place::SMALLINT AS attnum, CAST(starts_with(type_name, '_') AS INT) AS attndims, modifier AS atttypmod, 'p' AS attstorage,
    '' AS attcompression, NOT may_be_null AS attnotnull, false AS atthasdef, '' AS attidentity, '' AS attgenerated,
    false AS attisdropped, true AS attislocal, 0 AS attinhcount, 0 AS attcollation, NULL::TEXT AS attacl,
    NULL::TEXT AS attoptions, NULL::TEXT AS attfdwoptions
FROM own_columns;

CREATE VIEW pg_index AS
SELECT id + 1 AS indexrelid, id AS indrelid, key_width AS indnatts, key_width AS indnkeyatts, true AS indisunique,
    false AS indnullsnotdistinct, true AS indisprimary, false AS indisexclusion, true AS indimmediate, false AS indisclustered,
    true AS indisvalid, true AS indisready, true AS indislive, false AS indisreplident, key_columns AS indkey,
    pg_zeros(key_columns) AS indclass, pg_zeros(key_columns) AS indoption, pg_zeros(key_columns) AS indcollation,
    NULL::TEXT AS indexprs, NULL::TEXT AS indpred
FROM own_tables WHERE key_width > 0;

CREATE VIEW pg_constraint AS
SELECT id + 1 AS oid, name || '_pkey' AS conname, 2200 AS connamespace, 'p' AS contype, false AS condeferrable,
    false AS condeferred, true AS convalidated, id AS conrelid, 0 AS contypid, id + 1 AS conindid, 0 AS conparentid,
    0 AS confrelid, ' ' AS confupdtype, ' ' AS confdeltype, ' ' AS confmatchtype, true AS conislocal, key_columns AS conkey,
    pg_zeros(NULL) AS confkey, NULL::TEXT AS conbin
FROM own_tables WHERE key_width > 0;

CREATE VIEW pg_foreign_server AS
SELECT 13001 AS oid, 'topics' AS srvname, 10 AS srvowner;

CREATE VIEW pg_foreign_table AS
SELECT id AS ftrelid, 13001 AS ftserver, NULL::TEXT AS ftoptions FROM own_tables WHERE kind = 'f';

CREATE VIEW pg_tables AS
SELECT 'public' AS schemaname, name AS tablename, getpgusername() AS tableowner, NULL::TEXT AS tablespace,
    key_width > 0 AS hasindexes, false AS hasrules, false AS hastriggers, false AS rowsecurity
FROM own_tables WHERE kind = 'r';

CREATE VIEW pg_views AS
SELECT 'public' AS schemaname, name AS viewname, getpgusername() AS viewowner, pg_get_viewdef(id) AS definition
FROM own_tables WHERE kind = 'v';

CREATE VIEW pg_matviews AS
SELECT 'public' AS schemaname, name AS matviewname, getpgusername() AS matviewowner, NULL::TEXT AS tablespace,
    key_width > 0 AS hasindexes, true AS ispopulated, pg_get_viewdef(id) AS definition
FROM own_tables WHERE kind = 'm';

-- information_schema. Unlike PostgreSQL's, it has materialized views, because dashboards come for them.

CREATE VIEW schemata AS
SELECT current_database() AS catalog_name, column1 AS schema_name, getpgusername() AS schema_owner
FROM (VALUES ('pg_catalog'), ('public'), ('information_schema'));

CREATE VIEW tables AS
SELECT current_database() AS table_catalog, 'public' AS table_schema, name AS table_name,
    CASE kind WHEN 'r' THEN 'BASE TABLE' WHEN 'f' THEN 'FOREIGN' ELSE 'VIEW' END AS table_type,
    CASE kind WHEN 'r' THEN 'YES' ELSE 'NO' END AS is_insertable_into
FROM own_tables;

CREATE VIEW views AS
SELECT current_database() AS table_catalog, 'public' AS table_schema, name AS table_name, pg_get_viewdef(id) AS view_definition
FROM own_tables WHERE kind IN ('v', 'm');

CREATE VIEW columns AS
SELECT current_database() AS table_catalog, 'public' AS table_schema, table_name, name AS column_name, place AS ordinal_position,
    NULL::TEXT AS column_default, CASE WHEN may_be_null THEN 'YES' ELSE 'NO' END AS is_nullable,
    CASE WHEN starts_with(type_name, '_') THEN 'ARRAY' ELSE format_type(type_id, -1) END AS data_type,
    NULL::INT AS character_maximum_length,
    CASE type_name WHEN 'numeric' THEN modifier / 65536 WHEN 'int4' THEN 32 WHEN 'int8' THEN 64 WHEN 'float8' THEN 53 END AS numeric_precision,
    CASE type_name WHEN 'numeric' THEN modifier % 65536 - 4 WHEN 'int4' THEN 0 WHEN 'int8' THEN 0 END AS numeric_scale,
    CASE type_name WHEN 'timestamptz' THEN 6 WHEN 'date' THEN 0 END AS datetime_precision,
    NULL::TEXT AS collation_name, 'pg_catalog' AS udt_schema, type_name AS udt_name, 'NO' AS is_identity, 'NEVER' AS is_generated
FROM own_columns;

CREATE VIEW table_constraints AS
SELECT current_database() AS constraint_catalog, 'public' AS constraint_schema, name || '_pkey' AS constraint_name,
    current_database() AS table_catalog, 'public' AS table_schema, name AS table_name, 'PRIMARY KEY' AS constraint_type
FROM own_tables WHERE key_width > 0;

CREATE VIEW key_column_usage AS
SELECT current_database() AS constraint_catalog, 'public' AS constraint_schema, table_name || '_pkey' AS constraint_name,
    current_database() AS table_catalog, 'public' AS table_schema, table_name, name AS column_name, key_place AS ordinal_position
FROM own_columns WHERE key_place > 0;
