-- Text
SELECT format('%s, %s!', 'a', 1), format('%I.%I', 'public', 'My "t"'), format('%L %L', 'it''s', NULL), format('%2$s %1$s %%', 'a', 'b')
SELECT format('[%5s][%-5s][%s]', 'a', 'b', NULL), format(NULL, 1), format('%s %s', true, DATE '2024-02-29')
SELECT format('%s: %s', city, amount) FROM events WHERE id IN (3, 7) ORDER BY id
SELECT quote_ident('a'), quote_ident('A'), quote_ident('select'), quote_ident('a b'), quote_ident('at'), quote_ident('user')
SELECT quote_literal('it''s'), quote_literal(E'a\\b'), quote_literal(42), quote_nullable(NULL), quote_nullable('a')
SELECT parse_ident('public.Events'), parse_ident('"A.b"."c""d"'), (parse_ident('a.b'))[2]
SELECT concat('a', NULL, 1), concat_ws('-', 'a', NULL, 'b'), initcap('ab cd'), reverse('abc'), translate('abc', 'ab', 'x')
SELECT length('é😀'), octet_length('é'), char_length('ab'), bit_length('a'), strpos('abc', 'c'), position('b' IN 'abc'), ascii('a'), chr(233)
SELECT split_part('a,b,c', ',', -1), btrim('xax', 'x'), ltrim('  a'), rpad('a', 3, '.'), right('abc', -1), starts_with('abc', 'ab')
SELECT overlay('abcd' PLACING 'x' FROM 2 FOR 2), substring('abc123' FROM '[0-9]+'), "substring"('abcdef', 3), trim(BOTH '"' FROM '"a"')
SELECT md5('a'), to_hex(255)
SELECT sha256('a') --! gives ca978112ca1bbdcafac231b39a23dc4da786eff8147c4e72b9807785afee48bb
SELECT regexp_replace('a1b2', '\d', '_', 'g'), regexp_match('a1', '([a-z])(\d)'), regexp_like('a', 'A', 'i'), regexp_count('aaa', 'a')
SELECT regexp_split_to_array('a  b', '\s+') --! refused 42883
SELECT * FROM regexp_split_to_table('a,b', ',') --! refused 42883
SELECT regexp_matches('a1b2', '[a-z]\d', 'g') --! refused 42883
SELECT 'abc' SIMILAR TO 'a%' AS a, 'A' ~* 'a' AS b, 'a' OPERATOR(pg_catalog.~) '^a$' AS c
SELECT 'a_c' LIKE 'a#_c' ESCAPE '#' --! refused 42000
SELECT $$it's$$ AS a, $x$ $$ $x$ AS b, E'\x41\n' AS c, U&'\00e9' AS d

-- Numbers
SELECT ceil(1.5), floor(-1.5), round(2.5), trunc(2.78, 1), sign(-2), mod(7, 3), power(2, 10), gcd(12, 18), lcm(4, 6), cbrt(27)
SELECT div(7, 2)
SELECT width_bucket(x, 0, 10, 5) FROM events WHERE id IN (0, 10, 59) ORDER BY id
SELECT num_nulls(1, NULL), num_nonnulls(1, NULL)
SELECT pg_size_pretty(123456789::bigint)

-- Times
SELECT make_date(2024, 2, 29), make_time(1, 2, 3), to_date('29.02.2024', 'DD.MM.YYYY'), to_timestamp(1.5)
SELECT make_interval(days => 1, mins => 5), make_interval(0, 1)
SELECT age(TIMESTAMPTZ '2024-03-01', TIMESTAMPTZ '2023-01-31') --! refused 42883
SELECT justify_hours(INTERVAL '27 hours') --! refused 42883
SELECT justify_days(INTERVAL '35 days') --! refused 42883
SELECT extract(isodow FROM at), extract(isoyear FROM at), date_part('quarter', at) FROM events WHERE id = 1
SELECT isfinite(at) FROM events WHERE id = 1 --! refused 42883
SELECT (DATE '2024-01-01', DATE '2024-02-01') OVERLAPS (DATE '2024-01-15', DATE '2024-03-01') --! refused 0A000
SELECT clock_timestamp() > '2020-01-01' AS a, statement_timestamp() > '2020-01-01' AS b, transaction_timestamp() > '2020-01-01' AS c, localtimestamp IS NOT NULL AS d

-- Arrays
SELECT array_lower(counts, 1), array_upper(counts, 1), array_length(counts, 1), cardinality(counts), array_ndims(counts) FROM readings ORDER BY id
SELECT array_dims(counts) FROM readings --! refused 42883
SELECT array_lower('{}'::int[], 1), array_length('{}'::int[], 1), cardinality('{}'::int[]), array_lower(ARRAY[1], 2)
SELECT counts[1], counts[3], tags[2] FROM readings WHERE id = 1
SELECT counts[2:2] FROM readings WHERE id = 1 --! refused 42000
SELECT array_append(counts, 3), array_prepend(0, counts), array_cat(counts, counts), counts || counts AS joined FROM readings WHERE id = 1
SELECT array_remove(ARRAY[1, 2, 1], 1), array_position(ARRAY['a', 'b'], 'b')
SELECT array_replace(ARRAY[1, 2, 1], 1, 3) --! refused 42883
SELECT array_positions(ARRAY[1, 2, 1], 1) --! refused 42883
SELECT array_to_string(ARRAY[1, NULL, 2], ','), array_to_string(ARRAY['a', NULL], ',', '*'), string_to_array('a,,b', ','), string_to_array('', ',')
SELECT ARRAY[1, 2] @> ARRAY[1] AS a, ARRAY[1] <@ ARRAY[2] AS b, ARRAY[1, 2] && ARRAY[2] AS c
SELECT ARRAY[1, 2]::text --! gives [1, 2]
SELECT ARRAY(SELECT id FROM readings ORDER BY id DESC) --! refused 42883
SELECT * FROM unnest(ARRAY['a', 'b']) WITH ORDINALITY AS u (value, n)
SELECT * FROM unnest(ARRAY[1, 2], ARRAY['a']) AS u (a, b)
SELECT id, tag FROM readings, unnest(tags) AS tag ORDER BY 1, 2
SELECT generate_subscripts(ARRAY['a', 'b'], 1)

-- Aggregates
SELECT bool_and(ok), bool_or(ok), every(ok), bit_or(id), string_agg(city, ',' ORDER BY id) FROM events WHERE id < 3
SELECT percentile_cont(0.5) WITHIN GROUP (ORDER BY x), stddev(x), var_pop(x), corr(x, id) FROM events
SELECT percentile_disc(0.5) WITHIN GROUP (ORDER BY x) FROM events --! refused 42883
SELECT mode() WITHIN GROUP (ORDER BY n) FROM events --! refused 42883

-- JSON
SELECT json_agg(city ORDER BY id), jsonb_agg(n ORDER BY id), json_object_agg(city, id) FROM events WHERE id < 3
SELECT json_agg(e ORDER BY id) FROM (SELECT id, city, ok FROM events WHERE id < 2) e --! refused 42703
SELECT json_agg(id) FROM events WHERE false
SELECT json_build_object('id', id, 'tags', tags, 'none', NULL, 'more', json_build_array(1, 'a', true)) FROM readings WHERE id = 1
SELECT row_to_json(r) FROM readings r ORDER BY id --! refused 42703
SELECT to_json('a"b'::text), to_jsonb(1), to_json(ARRAY[1, 2]), array_to_json(ARRAY['a'])
SELECT '{"a":{"b":[1,"x"]}}'::json -> 'a' AS a, '{"a":"x"}'::jsonb ->> 'a' AS b, '[1,2]'::json ->> 1 AS c, '{}'::json -> 'a' AS d
SELECT '{"a":{"b":[1,"x"]}}'::jsonb #> '{a,b}' AS a, '{"a":{"b":[1,"x"]}}'::json #>> '{a,b,1}' AS b
SELECT json_extract_path_text('{"a":{"b":2}}', 'a', 'b'), jsonb_extract_path('{"a":{"b":2}}', 'a')
SELECT json_typeof('[1]'), jsonb_typeof('"a"'), json_array_length('[1,2]'), jsonb_array_length('[]')
SELECT '{"a":1,"b":2}'::jsonb @> '{"a":1}' --! refused 22P02
SELECT '{"a":1}'::jsonb ? 'a' --! refused 42601
SELECT * FROM json_array_elements_text('["a",1]')
SELECT * FROM jsonb_array_elements('[{"a":1},2]')
SELECT * FROM json_each_text('{"a":1,"b":"x"}') --! refused 42883
SELECT json_object_keys('{"a":1,"b":2}') --! refused 42883

-- The catalog
SELECT pg_typeof(id)::text, pg_typeof(at)::text, pg_typeof(amount)::text, pg_typeof(x)::text, pg_typeof(n)::text, pg_typeof(city)::text FROM events WHERE id = 1
SELECT pg_typeof(tags)::text FROM readings WHERE id = 1
SELECT format_type(20, NULL), format_type(1700, 655366), format_type(1009, -1), format_type(1043, 14), format_type(1184, -1)
SELECT 'int8'::regtype::oid, 'double precision'::regtype::text, 25::regtype::text, 'pg_class'::regclass::oid, 'public'::regnamespace::text
SELECT to_regclass('events')::text, to_regclass('public.nope')::text, to_regtype('bigint')::text, to_regtype('nope')::text
SELECT pg_table_is_visible('events'::regclass), pg_type_is_visible(20), pg_encoding_to_char(6), pg_client_encoding(), getdatabaseencoding()
SELECT has_table_privilege('events', 'SELECT'), has_schema_privilege('public', 'USAGE'), has_database_privilege('mainstem', 'CONNECT')
SELECT has_column_privilege('events', 'id', 'SELECT'), has_any_column_privilege('events', 'SELECT'), pg_has_role('postgres', 'USAGE')
SELECT obj_description('events'::regclass, 'pg_class'), col_description('events'::regclass, 1), pg_get_serial_sequence('events', 'id')
SELECT pg_get_constraintdef(oid), pg_get_indexdef(conindid), pg_get_userbyid(10) FROM pg_constraint WHERE conrelid = 'events'::regclass
SELECT pg_get_viewdef('paid'::regclass) ILIKE '%events%' AS a, pg_get_viewdef('sales', true) ILIKE '%sum%' AS b
SELECT pg_is_in_recovery(), pg_backend_pid() > 0 AS a, pg_postmaster_start_time() <= now() AS b, version() LIKE 'PostgreSQL 15.%' AS c
SELECT count(*) FROM pg_stat_activity WHERE pid = pg_backend_pid()
SELECT name, utc_offset, is_dst FROM pg_timezone_names WHERE name = 'Asia/Tokyo'
SELECT typname, typreceive::text, typinput::text FROM pg_type WHERE typreceive <> 0 AND oid IN (16, 1016, 1700) ORDER BY oid
SELECT length(gen_random_uuid()::text)
