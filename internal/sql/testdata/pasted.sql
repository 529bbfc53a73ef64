-- The queries of TestPastedFromPostgres. This script prints how PostgreSQL rewrites each of them as a view, and its rows.
-- It leaves the database unchanged. After a change, run:  psql -XqAt -f pasted.sql > pasted.jsonl
\set ON_ERROR_STOP on
BEGIN;
SET LOCAL TimeZone = 'UTC';
CREATE SCHEMA silver;
CREATE TYPE mood AS ENUM ('new', 'paid', 'sent');
CREATE TABLE silver.o (id int, c int, state mood, code varchar(10), total numeric(10,2), w float8, placed timestamptz, sent timestamptz,
  local timestamp, day date, tags text, doc text);
INSERT INTO silver.o VALUES
  (1, 10, 'paid', 'a_1', 10.59, 1.75, '2026-01-31 23:30Z', '2026-02-02 01:00:00.5Z', '2026-03-29 02:30', '2026-01-31', 'a,b', '{"a": {"b": [1, 2]}, "k": "v"}'),
  (2, 10, 'new', 'ab1', -20.55, -2.5, '2026-02-01 10:00Z', '2026-02-01 09:00Z', '2026-10-25 02:30', '2026-02-02', 'b', '{"a": 1}'),
  (3, 11, 'sent', 'B%', 0.50, 0.1, '2026-07-01 22:00Z', '2026-07-04 21:00Z', '2026-07-01 12:00', '2026-02-02', NULL, '["k", 2]'),
  (4, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
CREATE TABLE silver.c (id int, name text, land int);
INSERT INTO silver.c VALUES (10, 'Ann', 1), (11, 'Bo', 3), (12, 'Cy', 2);
CREATE TABLE silver.l (land int, zone text);
INSERT INTO silver.l VALUES (1, 'Europe/Berlin'), (2, 'Asia/Kolkata');

CREATE FUNCTION pg_temp.answers(queries text) RETURNS SETOF json LANGUAGE plpgsql AS $f$
DECLARE q text; result json;
BEGIN
  FOREACH q IN ARRAY regexp_split_to_array(trim(queries, E';\n'), E';\n+') LOOP
    EXECUTE 'CREATE TEMP VIEW v AS ' || q;
    SELECT coalesce(json_agg((SELECT json_agg(value) FROM json_each(to_json(v)))), '[]') INTO result FROM v;
    RETURN NEXT json_build_object('texts', ARRAY[q, pg_get_viewdef('v'), pg_get_viewdef('v', true)], 'rows', result::jsonb);
    DROP VIEW v;
  END LOOP;
END $f$;

SELECT pg_temp.answers($q$
SELECT o.id, c.name, l.zone FROM silver.o JOIN silver.c ON o.c = c.id LEFT JOIN silver.l USING (land) ORDER BY 1;
SELECT o.id, c.name, l.zone FROM silver.o LEFT JOIN (silver.c JOIN silver.l ON c.land = l.land) ON o.c = c.id ORDER BY 1;
SELECT x.id, land, c.name FROM silver.c x FULL JOIN (silver.l FULL JOIN (silver.c JOIN silver.o ON o.c = c.id AND o.id > 1) USING (land)) USING (land) ORDER BY 1;
SELECT count(*) FROM silver.l m, (silver.o RIGHT JOIN silver.c ON o.c = c.id), silver.l n RIGHT JOIN silver.c d USING (land);
SELECT t.n, c.name FROM (SELECT c, count(*) AS n FROM silver.o GROUP BY c) t JOIN silver.c ON t.c = c.id CROSS JOIN (VALUES (1)) v(x) ORDER BY 2;
SELECT t.id FROM ((SELECT id FROM silver.o ORDER BY id LIMIT 2) UNION (SELECT id FROM silver.c)) t JOIN silver.l ON true ORDER BY 1 LIMIT 3 OFFSET 1;
SELECT id FROM silver.o ORDER BY id OFFSET 1 ROWS FETCH FIRST 2 ROWS ONLY;
SELECT ALL id FROM silver.o ORDER BY 1 LIMIT ALL;
SELECT * FROM (VALUES (1, 'a'), (2, 'b')) v(n, s) ORDER BY 1 DESC;

SELECT code IN ('a_1', 'x') a, code NOT IN ('ab1', NULL) b, id IN (1, 3) c, id <> ALL ('{1,2}') d, id > ALL (ARRAY[1, 2]) e, id = ANY ('{}') f, total IN (0.5, 1) g FROM silver.o ORDER BY id;
SELECT state = 'paid' a, state IN ('new', 'sent') b, coalesce(state, 'new') c, CASE state WHEN 'new' THEN 1 END d, state IS DISTINCT FROM 'new' e FROM silver.o ORDER BY id;
SELECT code LIKE 'a%' a, code NOT ILIKE 'b%' b, code LIKE 'a!_%' ESCAPE '!' c, code ~~ 'a\_%' d, code LIKE ANY (ARRAY['%1', 'x']) e, code !~~ ALL ('{a_1,"x y"}') f FROM silver.o ORDER BY id;
SELECT code ~ '^a.1$' a, code !~* 'b' b, (id > 1) IS UNKNOWN c, code COLLATE "C" < 'a' d, id ^ 2 e, id BETWEEN 2 AND 3 f FROM silver.o ORDER BY id;
/* postgres */ SELECT code ~ '1' a, code !~ '^a' b FROM silver.o ORDER BY id;
SELECT left(code, 1) a, substring(code, 2, 1) b, substring(code FROM 2) c, trim(BOTH 'a' FROM code) d, trim(code) e, position('1' IN code) f, btrim(code, '1') g, code::varchar || 'x'::bpchar h FROM silver.o ORDER BY id;
SELECT local > '2026-07-01' a, placed < '2026-02-01 00:00Z' b, day >= '2026-02-01' c, day::timestamp without time zone d, to_char(local, 'YYYY-MM') e, id > -1 f, NULL::int g FROM silver.o ORDER BY id;
SELECT sum(total) OVER (PARTITION BY c ORDER BY id ROWS 1 PRECEDING) a, count(*) OVER (ORDER BY placed RANGE '1 day'::interval PRECEDING) b FROM silver.o ORDER BY id;

SELECT sent - placed a, -(sent - placed) b, (sent - placed) * 1.5 c, (sent - placed) / 7 d, sent - placed + interval '1 mon -2 days' e, local - day f FROM silver.o ORDER BY id;
SELECT sent - placed > '1 day' a, sent - placed BETWEEN interval '25 hours' AND interval '2 days' b, interval '1 day' = interval '24 hours' c, (sent - placed)::text || '!' d, coalesce(sent - placed, '0 s') e FROM silver.o ORDER BY id;
SELECT extract(epoch FROM sent - placed) a, extract(day FROM sent - placed) b, date_part('hour', sent - placed) c, extract(second FROM sent - placed) d, extract(epoch FROM interval '14 mons') e FROM silver.o ORDER BY sent - placed DESC;
SELECT sum(sent - placed) a, avg(sent - placed) b, min(sent - placed) c, max(sent - placed) d, count(DISTINCT sent - placed) e FROM silver.o;
SELECT lag, count(*) FROM (SELECT sent - placed AS lag FROM silver.o UNION ALL SELECT interval '-1 hour') t GROUP BY lag ORDER BY lag;
SELECT placed + '1 year 2 mons 3 days 04:05:06' a, local + id * interval '1.5 days' b, placed + (id || ' weeks')::interval c, sent - (sent - placed) d, local - interval '90 min' e, placed - '2026-01-01 00:00Z' f FROM silver.o ORDER BY id;

SELECT placed AT TIME ZONE 'Europe/Berlin' a, local AT TIME ZONE 'Europe/Berlin' b, (placed AT TIME ZONE 'Europe/Berlin')::date c, placed AT TIME ZONE 'CET' d, local AT TIME ZONE 'utc' AT TIME ZONE 'America/New_York' e, day AT TIME ZONE 'Asia/Tokyo' f, date(placed) g FROM silver.o ORDER BY id;
SELECT timezone(zone, TIMESTAMPTZ '2026-01-01 00:00Z') a, TIMESTAMP '2026-01-01 00:00' AT TIME ZONE zone b FROM silver.l ORDER BY land;

SELECT DISTINCT ON (c) c, id FROM silver.o ORDER BY c, placed DESC;
SELECT DISTINCT ON (1) o.day AS d, -id AS id FROM silver.o ORDER BY d, id LIMIT 2;
SELECT DISTINCT ON (c) c, state, sum(total) AS total FROM silver.o GROUP BY c, state ORDER BY c, total DESC;
SELECT name, (SELECT DISTINCT ON (o.c) o.id FROM silver.o WHERE o.c = c.id ORDER BY o.c, total) FROM silver.c ORDER BY 1;

SELECT * FROM generate_series(1, 3) ORDER BY 1;
SELECT generate_series(5, 1, -2) AS n ORDER BY 1;
SELECT n FROM generate_series(0.5, 1.2, 0.25) n ORDER BY 1;
SELECT n FROM generate_series(9223372036854775806, 9223372036854775807) n WHERE n > 9223372036854775806;
SELECT id, n FROM silver.o, generate_series(3, id) AS g(n) ORDER BY 1, 2;
SELECT d::date, count(o.id) FROM generate_series(DATE '2026-01-31', DATE '2026-02-02', '1 day') d LEFT JOIN silver.o ON o.day = d::date GROUP BY 1 ORDER BY 1;
SELECT n, o.id FROM silver.o RIGHT JOIN generate_series(4, 5) n ON n = o.id ORDER BY 1;
SELECT m FROM generate_series('2026-01-31'::timestamp without time zone, '2026-04-01', interval '1 month') m ORDER BY 1;

SELECT percentile_cont(0.3) WITHIN GROUP (ORDER BY total) a, percentile_cont(0.3) WITHIN GROUP (ORDER BY id DESC) b, percentile_disc(0.5) WITHIN GROUP (ORDER BY id DESC) c, percentile_disc(0) WITHIN GROUP (ORDER BY day) d, percentile_cont(0.9) WITHIN GROUP (ORDER BY sent - placed) e, percentile_cont(0.5) WITHIN GROUP (ORDER BY w) FILTER (WHERE id > 9) f FROM silver.o;
SELECT trunc(total) a, trunc(total, 1) b, trunc(total, -1) c, trunc(w) d, trunc(id) e, trunc(id * 15, -1) f FROM silver.o ORDER BY id;

SELECT t @> ARRAY['a'] a, t <@ '{b,c}' b, t && ARRAY['b', NULL] c, 'b' = ANY (t) d, 'a' <> ALL (t) e, t @> '{}' f, cardinality(t) g, id = ANY (ARRAY[c, 2]::bigint[]) h FROM (SELECT id, c, string_to_array(tags, ',') t FROM silver.o) s ORDER BY id;
SELECT 1 = ANY (a) a, 3 = ANY (a) b, 2 = ANY (a::bigint[]) c, NULL::int = ANY (e) d FROM (SELECT ARRAY[1, NULL] a, ARRAY[]::int[] e) t;
SELECT d @> '{"a": {"b": [2]}}' a, '{"a": 1.0}' <@ d b, d ? 'k' c, d #>> '{a,b,1}' e, d ->> 'k' f, d -> 'a' = '{"b":[1,2]}'::jsonb g FROM (SELECT id, doc::jsonb d FROM silver.o) t ORDER BY id;
SELECT (' {"bb":1e2, "c":[-0,1.50,"\u00e4"], "bb":null,"a":{}}' || left(name, 0))::jsonb::text a, '{A0EEBC99-9C0B4EF8-BB6D6BB9-BD380A11}'::uuid b, md5(name)::uuid c FROM silver.c WHERE id = 10;
SELECT array_to_string(t, '-') a, array_length(t, 1) b, array_length(ARRAY[]::int[], 1) c, array_to_string(ARRAY[id, NULL, c], '') d FROM (SELECT id, c, string_to_array(tags, ',') t FROM silver.o) s ORDER BY id;
SELECT age(sent, placed) a, age(local, day) b, age(DATE '2024-02-29', local) c, date_part('year', age(DATE '2030-02-01', day)) d, age(day) < age(DATE '2000-01-01') e, LOCALTIMESTAMP > '2000-01-01' f FROM silver.o ORDER BY id;
SELECT jsonb_build_object('id', id, 'code', code, 'w', w, 'd', doc::jsonb, 'at', day, 'n', NULL, 't', string_to_array(tags, ','))::text FROM silver.o ORDER BY id;
SELECT jsonb_agg(total ORDER BY id DESC)::text a, (jsonb_object_agg(code, id > 1) FILTER (WHERE id < 4))::text b, jsonb_agg(id) FILTER (WHERE false) c, jsonb_array_length(jsonb_agg(c)) d FROM silver.o;
SELECT c.id, jsonb_object_agg(name, (SELECT array_agg(o.id ORDER BY o.id) FROM silver.o WHERE o.c = c.id GROUP BY o.c))::text FROM silver.c GROUP BY c.id ORDER BY 1;
/* postgres */ SELECT (d #> '{a}')::text a, d #>> '{-1}' b, d <> '{"a": 1.0}'::jsonb c, d #>> '{}' e FROM (SELECT id, doc::jsonb d FROM silver.o) t ORDER BY id;
$q$);
ROLLBACK;
