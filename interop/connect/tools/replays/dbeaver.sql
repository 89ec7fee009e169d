-- DBeaver 24.2: connecting, the navigator, and the data of a table.
-- The statements follow its source code. They weren't recorded, and their white space differs.

SET application_name = 'DBeaver 24.2.4 - Main'

SELECT current_schema(),session_user

--! names
SHOW search_path

--! columns datname datallowconn datistemplate encoding
--! with SELECT 'mainstem'::text
SELECT db.oid,db.* FROM pg_catalog.pg_database db WHERE datname=?

--! columns datname
--! rows datname mainstem
SELECT db.oid,db.* FROM pg_catalog.pg_database db WHERE 1 = 1 AND datallowconn AND NOT datistemplate ORDER BY db.datname

--! columns name setting
--! with SELECT 'standard_conforming_strings'::text
select * from pg_catalog.pg_settings where name=?

--! names
@getSQLKeywords

--! names
SELECT version()

SELECT reltype FROM pg_catalog.pg_class WHERE 1<>1 LIMIT 1

--! names
SELECT * FROM pg_catalog.pg_enum WHERE 1<>1 LIMIT 1

--! columns nspname
--! rows nspname public pg_catalog information_schema
SELECT n.oid,n.*,d.description FROM pg_catalog.pg_namespace n
LEFT OUTER JOIN pg_catalog.pg_description d ON d.objoid=n.oid AND d.objsubid=0 AND d.classoid='pg_namespace'::regclass ORDER BY nspname

--! columns oid typname typlen typtype typcategory typelem typarray base_type_name
--! rows typname bool int4 int8 float8 numeric text date timestamptz interval json _int8 _float8 _text
SELECT t.oid,t.*,c.relkind,format_type(nullif(t.typbasetype, 0), t.typtypmod) as base_type_name, d.description FROM pg_catalog.pg_type t
LEFT OUTER JOIN pg_catalog.pg_type et ON et.oid=t.typelem LEFT OUTER JOIN pg_catalog.pg_class c ON c.oid=t.typrelid
LEFT OUTER JOIN pg_catalog.pg_description d ON t.oid=d.objoid
WHERE t.typname IS NOT NULL AND (c.relkind IS NULL OR c.relkind = 'c') AND (et.typcategory IS NULL OR et.typcategory <> 'C')

--! columns TYPE_NAME DATA_TYPE
--! rows TYPE_NAME bool int4 int8 float8 numeric text date timestamptz interval json _int8 _float8 _text
@getTypeInfo

--! columns relname relkind relispartition description partition_expr partition_key
--! with SELECT oid::bigint FROM pg_namespace WHERE nspname = 'public'
SELECT c.oid,c.*,d.description,pg_catalog.pg_get_expr(c.relpartbound, c.oid) as partition_expr,  pg_catalog.pg_get_partkeydef(c.oid) as partition_key
FROM pg_catalog.pg_class c LEFT OUTER JOIN pg_catalog.pg_description d ON d.objoid=c.oid AND d.objsubid=0 AND d.classoid='pg_class'::regclass
WHERE c.relnamespace=? AND c.relkind not in ('i','I','c')

--! names
--! with SELECT oid::bigint FROM pg_namespace WHERE nspname = 'public'
select c.oid,pg_catalog.pg_total_relation_size(c.oid) as total_rel_size,pg_catalog.pg_relation_size(c.oid) as rel_size FROM pg_class c WHERE c.relnamespace=?

--! columns relname attname attnum atttypid atttypmod attnotnull def_value
--! rows attname id at city amount x n ok day
--! with SELECT oid::bigint FROM pg_class WHERE relname = 'events'
SELECT c.relname,a.*,pg_catalog.pg_get_expr(ad.adbin, ad.adrelid, true) as def_value,dsc.description,dep.objid
FROM pg_catalog.pg_attribute a INNER JOIN pg_catalog.pg_class c ON (a.attrelid=c.oid)
LEFT OUTER JOIN pg_catalog.pg_attrdef ad ON (a.attrelid=ad.adrelid AND a.attnum = ad.adnum)
LEFT OUTER JOIN pg_catalog.pg_description dsc ON (c.oid=dsc.objoid AND a.attnum = dsc.objsubid)
LEFT OUTER JOIN pg_depend dep on dep.refobjid = a.attrelid AND dep.deptype = 'i' and dep.refobjsubid = a.attnum and dep.classid = dep.refclassid
WHERE NOT a.attisdropped AND c.relkind not in ('i','I','c') AND c.oid=? ORDER BY a.attnum

--! columns conname contype tabrelname consrc_copy
--! with SELECT oid::bigint FROM pg_class WHERE relname = 'events'
SELECT c.oid,c.*,t.relname as tabrelname,rt.relnamespace as refnamespace,d.description,
  case when c.contype='c' then "substring"(pg_get_constraintdef(c.oid), 7) else null end consrc_copy
FROM pg_catalog.pg_constraint c INNER JOIN pg_catalog.pg_class t ON t.oid=c.conrelid LEFT OUTER JOIN pg_catalog.pg_class rt ON rt.oid=c.confrelid
LEFT OUTER JOIN pg_catalog.pg_description d ON d.objoid=c.oid AND d.objsubid=0 AND d.classoid='pg_constraint'::regclass
WHERE c.conrelid=? ORDER BY c.oid

--! columns relname tabrelname indisprimary indisunique indnatts pred_expr expr
--! with SELECT oid::bigint FROM pg_class WHERE relname = 'events'
SELECT i.*,i.indkey as keys,c.relname,c.relnamespace,c.relam,c.reltablespace,tc.relname as tabrelname,dsc.description,
  pg_catalog.pg_get_expr(i.indpred, i.indrelid) as pred_expr,pg_catalog.pg_get_expr(i.indexprs, i.indrelid, true) as expr,
  pg_catalog.pg_relation_size(i.indexrelid) as index_rel_size,pg_catalog.pg_stat_get_numscans(i.indexrelid) as index_num_scans
FROM pg_catalog.pg_index i INNER JOIN pg_catalog.pg_class c ON c.oid=i.indexrelid INNER JOIN pg_catalog.pg_class tc ON tc.oid=i.indrelid
LEFT OUTER JOIN pg_catalog.pg_description dsc ON i.indexrelid=dsc.objoid
WHERE i.indrelid=? ORDER BY c.relname

--! with SELECT oid::bigint FROM pg_class WHERE relname = 'events'
SELECT DISTINCT connamespace FROM pg_catalog.pg_constraint WHERE confrelid=?

--! names
--! with SELECT oid::bigint FROM pg_class WHERE relname = 'events'
SELECT i.*,c.relnamespace FROM pg_catalog.pg_inherits i,pg_catalog.pg_class c WHERE i.inhrelid=? AND c.oid=i.inhparent ORDER BY i.inhseqno

--! columns proname
--! with SELECT oid::bigint FROM pg_namespace WHERE nspname = 'public'
SELECT p.oid as poid,p.*,pg_catalog.pg_get_expr(p.proargdefaults, 0) as arg_defaults,d.description FROM pg_catalog.pg_proc p
LEFT OUTER JOIN pg_catalog.pg_description d ON d.objoid=p.oid and d.classoid='pg_proc'::regclass AND d.objsubid = 0
WHERE p.pronamespace=? ORDER BY p.proname

--! columns rolname rolcanlogin
--! rows rolname postgres
SELECT a.oid,a.*,pd.description FROM pg_catalog.pg_roles a left join pg_catalog.pg_shdescription pd on a.oid = pd.objoid ORDER BY a.rolname

--! names
SELECT t.oid,t.*,pg_tablespace_location(t.oid) loc FROM pg_catalog.pg_tablespace t ORDER BY t.oid

--! names
SELECT c.oid,c.* FROM pg_catalog.pg_collation c ORDER BY c.oid

--! names
SELECT am.oid,am.* FROM pg_catalog.pg_am am ORDER BY am.oid

--! names
SELECT c.contoencoding as encid,pg_catalog.pg_encoding_to_char(c.contoencoding) as encname FROM pg_catalog.pg_conversion c GROUP BY c.contoencoding ORDER BY 2

--! names
SELECT e.oid, cfg.tbls, n.nspname as schema_name, e.* FROM pg_catalog.pg_extension e join pg_namespace n on n.oid =e.extnamespace
left join (select ARRAY_AGG(ns.nspname || '.' ||  cls.relname) tbls, oid_ext
  from (select unnest(e1.extconfig) oid , e1.oid oid_ext from pg_catalog.pg_extension e1 ) c
  join pg_class cls on cls.oid = c.oid join pg_namespace ns on ns.oid = cls.relnamespace group by oid_ext) cfg on cfg.oid_ext = e.oid
ORDER BY e.oid

--! names
SELECT db.datname,pg_database_size(db.oid) FROM pg_catalog.pg_database db

SET search_path = public,"$user"

SELECT e.* FROM public.events AS e

SELECT r.* FROM public.readings AS r

SELECT s.* FROM public.sales AS s WHERE city = 'Lyon' ORDER BY s."at" DESC

SELECT COUNT(*) FROM public.paid AS p
