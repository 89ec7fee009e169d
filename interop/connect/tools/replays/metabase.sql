-- Metabase, as of its revision 001915e9: connecting, the sync of tables and fields, and questions.
-- The statements follow its source code, which builds them at run time. They weren't recorded, so details of their spelling may differ.

SELECT 1

--! names
@getDatabaseProductVersion

show timezone;

SET SESSION CHARACTERISTICS AS TRANSACTION ISOLATION LEVEL READ UNCOMMITTED

@getSchemas

--! columns role schema table select
with table_privileges as (
 select NULL as role, t.schemaname as schema, t.objectname as table,
   pg_catalog.has_any_column_privilege(current_user, '"' || replace(t.schemaname, '"', '""') || '"' || '.' || '"' || replace(t.objectname, '"', '""') || '"',  'update') as update,
   pg_catalog.has_any_column_privilege(current_user, '"' || replace(t.schemaname, '"', '""') || '"' || '.' || '"' || replace(t.objectname, '"', '""') || '"',  'select') as select,
   pg_catalog.has_any_column_privilege(current_user, '"' || replace(t.schemaname, '"', '""') || '"' || '.' || '"' || replace(t.objectname, '"', '""') || '"',  'insert') as insert,
   pg_catalog.has_table_privilege(current_user, '"' || replace(t.schemaname, '"', '""') || '"' || '.' || '"' || replace(t.objectname, '"', '""') || '"',  'delete') as delete
 from (
   select schemaname, tablename as objectname from pg_catalog.pg_tables
   union select schemaname, viewname as objectname from pg_catalog.pg_views
   union select schemaname, matviewname as objectname from pg_catalog.pg_matviews
 ) t
 where t.schemaname !~ '^pg_' and t.schemaname <> 'information_schema' and pg_catalog.has_schema_privilege(current_user, t.schemaname, 'usage')
)
select t.* from table_privileges t

--! columns schema name type description
--! with SELECT '^pg_'::text
--! with SELECT 'information_schema'::text
--! with SELECT 'public'::text
SELECT "n"."nspname" AS "schema", "c"."relname" AS "name",
  CASE "c"."relkind" WHEN 'r' THEN 'TABLE' WHEN 'p' THEN 'PARTITIONED TABLE' WHEN 'v' THEN 'VIEW' WHEN 'f' THEN 'FOREIGN TABLE' WHEN 'm' THEN 'MATERIALIZED VIEW' ELSE NULL END AS "type",
  "d"."description" AS "description", NULLIF("stat"."n_live_tup", 0) AS "estimated_row_count"
FROM "pg_catalog"."pg_class" AS "c" INNER JOIN "pg_catalog"."pg_namespace" AS "n" ON "c"."relnamespace" = "n"."oid"
LEFT JOIN "pg_catalog"."pg_description" AS "d" ON ("c"."oid" = "d"."objoid") AND ("d"."objsubid" = 0) AND ("d"."classoid" = 'pg_class'::regclass)
LEFT JOIN "pg_stat_user_tables" AS "stat" ON ("n"."nspname" = "stat"."schemaname") AND ("c"."relname" = "stat"."relname")
WHERE ("c"."relnamespace" = "n"."oid") AND ("n"."nspname" !~ ?) AND ("n"."nspname" <> ?) AND c.relkind in ('r', 'p', 'v', 'f', 'm') AND ("n"."nspname" IN (?))
ORDER BY "type" ASC, "schema" ASC, "name" ASC

SELECT nspname, typname FROM pg_type t JOIN pg_namespace n ON n.oid = t.typnamespace WHERE t.oid IN (SELECT DISTINCT enumtypid FROM pg_enum e)

--! without table-name sales
--! with SELECT 'ALWAYS'::text
--! with SELECT 'public'::text
--! with SELECT 'public'::text
SELECT "c"."column_name" AS "name",
  CASE WHEN "c"."udt_schema" IN ('public', 'pg_catalog') THEN FORMAT('%s', "c"."udt_name") ELSE FORMAT('"%s"."%s"', "c"."udt_schema", "c"."udt_name") END AS "database-type",
  "c"."ordinal_position" - 1 AS "database-position", "c"."table_schema" AS "table-schema", "c"."table_name" AS "table-name", "pk"."column_name" IS NOT NULL AS "pk?",
  COL_DESCRIPTION(CAST(CAST(FORMAT('%I.%I', CAST("c"."table_schema" AS TEXT), CAST("c"."table_name" AS TEXT)) AS REGCLASS) AS OID), "c"."ordinal_position") AS "field-comment",
  (("column_default" IS NULL) OR (LOWER("column_default") = 'null')) AND ("is_nullable" = 'NO')
    AND NOT ((("column_default" IS NOT NULL) AND ("column_default" LIKE '%nextval(%')) OR ("is_identity" <> 'NO')) AS "database-required",
  "column_default" AS "database-default",
  (("column_default" IS NOT NULL) AND ("column_default" LIKE '%nextval(%')) OR ("is_identity" <> 'NO') AS "database-is-auto-increment",
  "is_generated" = ? AS "database-is-generated", "is_nullable" = 'YES' AS "database-is-nullable"
FROM "information_schema"."columns" AS "c"
LEFT JOIN (SELECT "tc"."table_schema", "tc"."table_name", "kc"."column_name" FROM "information_schema"."table_constraints" AS "tc"
  INNER JOIN "information_schema"."key_column_usage" AS "kc"
  ON ("tc"."constraint_name" = "kc"."constraint_name") AND ("tc"."table_schema" = "kc"."table_schema") AND ("tc"."table_name" = "kc"."table_name")
  WHERE "tc"."constraint_type" = 'PRIMARY KEY') AS "pk"
ON ("c"."table_schema" = "pk"."table_schema") AND ("c"."table_name" = "pk"."table_name") AND ("c"."column_name" = "pk"."column_name")
WHERE c.table_schema !~ '^information_schema|catalog_history|pg_' AND ("c"."table_schema" IN (?))
UNION ALL
SELECT "pa"."attname" AS "name",
  CASE WHEN "ptn"."nspname" IN ('public', 'pg_catalog') THEN FORMAT('%s', "pt"."typname") ELSE FORMAT('"%s"."%s"', "ptn"."nspname", "pt"."typname") END AS "database-type",
  "pa"."attnum" - 1 AS "database-position", "pn"."nspname" AS "table-schema", "pc"."relname" AS "table-name", FALSE AS "pk?",
  COL_DESCRIPTION("pc"."oid", "pa"."attnum") AS "field-comment", FALSE AS "database-required", NULL AS "database-default",
  FALSE AS "database-is-auto-increment", FALSE AS "database-is-generated", FALSE AS "database-is-nullable"
FROM "pg_catalog"."pg_class" AS "pc" INNER JOIN "pg_catalog"."pg_namespace" AS "pn" ON "pn"."oid" = "pc"."relnamespace"
INNER JOIN "pg_catalog"."pg_attribute" AS "pa" ON "pa"."attrelid" = "pc"."oid" INNER JOIN "pg_catalog"."pg_type" AS "pt" ON "pt"."oid" = "pa"."atttypid"
INNER JOIN "pg_catalog"."pg_namespace" AS "ptn" ON "ptn"."oid" = "pt"."typnamespace"
WHERE ("pc"."relkind" = 'm') AND ("pa"."attnum" >= 1) AND ("pn"."nspname" IN (?))
ORDER BY "table-schema" ASC, "table-name" ASC, "database-position" ASC

--! rows table-name sales
--! columns name database-position
--! with SELECT 'ALWAYS'::text
--! with SELECT 'public'::text
--! with SELECT 'public'::text
SELECT "c"."column_name" AS "name",
  CASE WHEN "c"."udt_schema" IN ('public', 'pg_catalog') THEN FORMAT('%s', "c"."udt_name") ELSE FORMAT('"%s"."%s"', "c"."udt_schema", "c"."udt_name") END AS "database-type",
  "c"."ordinal_position" - 1 AS "database-position", "c"."table_schema" AS "table-schema", "c"."table_name" AS "table-name", "pk"."column_name" IS NOT NULL AS "pk?",
  COL_DESCRIPTION(CAST(CAST(FORMAT('%I.%I', CAST("c"."table_schema" AS TEXT), CAST("c"."table_name" AS TEXT)) AS REGCLASS) AS OID), "c"."ordinal_position") AS "field-comment",
  (("column_default" IS NULL) OR (LOWER("column_default") = 'null')) AND ("is_nullable" = 'NO')
    AND NOT ((("column_default" IS NOT NULL) AND ("column_default" LIKE '%nextval(%')) OR ("is_identity" <> 'NO')) AS "database-required",
  "column_default" AS "database-default",
  (("column_default" IS NOT NULL) AND ("column_default" LIKE '%nextval(%')) OR ("is_identity" <> 'NO') AS "database-is-auto-increment",
  "is_generated" = ? AS "database-is-generated", "is_nullable" = 'YES' AS "database-is-nullable"
FROM "information_schema"."columns" AS "c"
LEFT JOIN (SELECT "tc"."table_schema", "tc"."table_name", "kc"."column_name" FROM "information_schema"."table_constraints" AS "tc"
  INNER JOIN "information_schema"."key_column_usage" AS "kc"
  ON ("tc"."constraint_name" = "kc"."constraint_name") AND ("tc"."table_schema" = "kc"."table_schema") AND ("tc"."table_name" = "kc"."table_name")
  WHERE "tc"."constraint_type" = 'PRIMARY KEY') AS "pk"
ON ("c"."table_schema" = "pk"."table_schema") AND ("c"."table_name" = "pk"."table_name") AND ("c"."column_name" = "pk"."column_name")
WHERE c.table_schema !~ '^information_schema|catalog_history|pg_' AND ("c"."table_schema" IN (?))
UNION ALL
SELECT "pa"."attname" AS "name",
  CASE WHEN "ptn"."nspname" IN ('public', 'pg_catalog') THEN FORMAT('%s', "pt"."typname") ELSE FORMAT('"%s"."%s"', "ptn"."nspname", "pt"."typname") END AS "database-type",
  "pa"."attnum" - 1 AS "database-position", "pn"."nspname" AS "table-schema", "pc"."relname" AS "table-name", FALSE AS "pk?",
  COL_DESCRIPTION("pc"."oid", "pa"."attnum") AS "field-comment", FALSE AS "database-required", NULL AS "database-default",
  FALSE AS "database-is-auto-increment", FALSE AS "database-is-generated", FALSE AS "database-is-nullable"
FROM "pg_catalog"."pg_class" AS "pc" INNER JOIN "pg_catalog"."pg_namespace" AS "pn" ON "pn"."oid" = "pc"."relnamespace"
INNER JOIN "pg_catalog"."pg_attribute" AS "pa" ON "pa"."attrelid" = "pc"."oid" INNER JOIN "pg_catalog"."pg_type" AS "pt" ON "pt"."oid" = "pa"."atttypid"
INNER JOIN "pg_catalog"."pg_namespace" AS "ptn" ON "ptn"."oid" = "pt"."typnamespace"
WHERE ("pc"."relkind" = 'm') AND ("pa"."attnum" >= 1) AND ("pn"."nspname" IN (?))
ORDER BY "table-schema" ASC, "table-name" ASC, "database-position" ASC

--! with SELECT 'public'::text
SELECT "fk_ns"."nspname" AS "fk-table-schema", "fk_table"."relname" AS "fk-table-name", "fk_column"."attname" AS "fk-column-name",
  "pk_ns"."nspname" AS "pk-table-schema", "pk_table"."relname" AS "pk-table-name", "pk_column"."attname" AS "pk-column-name"
FROM "pg_constraint" AS "c" INNER JOIN "pg_class" AS "fk_table" ON "c"."conrelid" = "fk_table"."oid"
INNER JOIN "pg_namespace" AS "fk_ns" ON "c"."connamespace" = "fk_ns"."oid" INNER JOIN "pg_attribute" AS "fk_column" ON "c"."conrelid" = "fk_column"."attrelid"
INNER JOIN "pg_class" AS "pk_table" ON "c"."confrelid" = "pk_table"."oid" INNER JOIN "pg_namespace" AS "pk_ns" ON "pk_table"."relnamespace" = "pk_ns"."oid"
INNER JOIN "pg_attribute" AS "pk_column" ON "c"."confrelid" = "pk_column"."attrelid"
WHERE fk_ns.nspname !~ '^information_schema|catalog_history|pg_' AND ("c"."contype" = 'f'::char) AND ("fk_column"."attnum" = ANY(c.conkey))
  AND ("pk_column"."attnum" = ANY(c.confkey)) AND ("fk_ns"."nspname" IN (?))
ORDER BY "fk-table-schema" ASC, "fk-table-name" ASC

SELECT TRUE AS "_" FROM "public"."sales" WHERE 1 <> 1 LIMIT 0

SELECT "public"."events"."id" AS "id", "public"."events"."at" AS "at", SUBSTRING("public"."events"."city", 1, 1234) AS "substring1" FROM "public"."events" LIMIT 10000

SELECT "public"."events"."city" AS "city" FROM "public"."events" GROUP BY "public"."events"."city" ORDER BY "public"."events"."city" ASC LIMIT 1000

-- Metabase:: userID: 1 queryType: MBQL
SELECT DATE_TRUNC('minute', "public"."events"."at") AS "at", COUNT(*) AS "count", SUM("public"."events"."amount") AS "sum" FROM "public"."events"
GROUP BY DATE_TRUNC('minute', "public"."events"."at") ORDER BY DATE_TRUNC('minute', "public"."events"."at") ASC

-- Metabase:: userID: 1 queryType: MBQL
SELECT CAST(CAST("public"."events"."at" AS date) AS timestamptz) AS "at", COUNT(*) AS "count", SUM("public"."events"."amount") AS "sum" FROM "public"."events"
GROUP BY CAST(CAST("public"."events"."at" AS date) AS timestamptz) ORDER BY CAST(CAST("public"."events"."at" AS date) AS timestamptz) ASC

-- Metabase:: userID: 1 queryType: MBQL
SELECT (DATE_TRUNC('week', ("public"."events"."at" + INTERVAL '1 day')) + INTERVAL '-1 day') AS "at", COUNT(*) AS "count", SUM("public"."events"."amount") AS "sum" FROM "public"."events"
GROUP BY (DATE_TRUNC('week', ("public"."events"."at" + INTERVAL '1 day')) + INTERVAL '-1 day') ORDER BY (DATE_TRUNC('week', ("public"."events"."at" + INTERVAL '1 day')) + INTERVAL '-1 day') ASC

-- Metabase:: userID: 1 queryType: MBQL
SELECT DATE_TRUNC('month', "public"."sales"."at") AS "at", COUNT(*) AS "count", SUM("public"."sales"."amount") AS "sum" FROM "public"."sales"
GROUP BY DATE_TRUNC('month', "public"."sales"."at") ORDER BY DATE_TRUNC('month', "public"."sales"."at") ASC

-- Metabase:: userID: 1 queryType: MBQL
SELECT CAST(DATE_TRUNC('quarter', "public"."events"."day") AS date) AS "at", COUNT(*) AS "count", SUM("public"."events"."amount") AS "sum" FROM "public"."events"
GROUP BY CAST(DATE_TRUNC('quarter', "public"."events"."day") AS date) ORDER BY CAST(DATE_TRUNC('quarter', "public"."events"."day") AS date) ASC

-- Metabase:: userID: 1 queryType: MBQL
SELECT CAST(extract(hour from "public"."events"."at") AS integer) AS "at", COUNT(*) AS "count", SUM("public"."events"."amount") AS "sum" FROM "public"."events"
GROUP BY CAST(extract(hour from "public"."events"."at") AS integer) ORDER BY CAST(extract(hour from "public"."events"."at") AS integer) ASC

-- Metabase:: userID: 1 queryType: MBQL
SELECT COALESCE(NULLIF((CAST(extract(dow from "public"."events"."at") AS integer) + 1) % 7, 0), 7) AS "at", COUNT(*) AS "count", SUM("public"."events"."amount") AS "sum" FROM "public"."events"
GROUP BY COALESCE(NULLIF((CAST(extract(dow from "public"."events"."at") AS integer) + 1) % 7, 0), 7) ORDER BY COALESCE(NULLIF((CAST(extract(dow from "public"."events"."at") AS integer) + 1) % 7, 0), 7) ASC

--! with SELECT TIMESTAMPTZ '2024-03-01 00:00:00+00'
--! with SELECT '%ly%'::text
-- Metabase:: userID: 1 queryType: MBQL
SELECT COUNT(*) AS "count" FROM "public"."events"
WHERE ("public"."events"."at" >= ?) AND ("public"."events"."at" < DATE_TRUNC('month', (NOW() + INTERVAL '-1 month'))) AND (LOWER("public"."events"."city") LIKE ?)

-- Metabase:: userID: 1 queryType: MBQL
SELECT (FLOOR(("public"."events"."x" / 2.5)) * 2.5) AS "x", CAST(SUM("public"."events"."n") AS DOUBLE PRECISION) / NULLIF(CAST(COUNT(*) AS DOUBLE PRECISION), 0.0) AS "share" FROM "public"."events"
GROUP BY (FLOOR(("public"."events"."x" / 2.5)) * 2.5) ORDER BY (FLOOR(("public"."events"."x" / 2.5)) * 2.5) ASC

SET SESSION TIMEZONE TO 'America/Denver';

-- Metabase:: userID: 1 queryType: MBQL
SELECT CAST(CAST("public"."events"."at" AS date) AS timestamptz) AS "at", COUNT(*) AS "count", SUM("public"."events"."amount") AS "sum" FROM "public"."events"
GROUP BY CAST(CAST("public"."events"."at" AS date) AS timestamptz) ORDER BY CAST(CAST("public"."events"."at" AS date) AS timestamptz) ASC

-- Metabase:: userID: 1 queryType: MBQL
SELECT DATE_TRUNC('month', "public"."events"."at") AS "at", COUNT(*) AS "count", SUM("public"."events"."amount") AS "sum" FROM "public"."events"
GROUP BY DATE_TRUNC('month', "public"."events"."at") ORDER BY DATE_TRUNC('month', "public"."events"."at") ASC
