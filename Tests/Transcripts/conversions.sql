create table t(id int primary key, n numeric(10,2), tags text[], j jsonb, at timestamptz);
-->
insert into t values (1, 1.5, '{a}', '{"k": 1}', '2024-01-01 23:30+00'), (2, null, null, null, null);
-->
select j ?& array['k'], j ?| array['z'], j ?| null::text[] from t order by id;
--> t,f,NULL; NULL,NULL,NULL
prepare append as update t set tags = tags || $1 where id = 1 returning tags;
-->
execute append('{b,c}');
--> {a,b,c}
select tags || null::text, tags || null from t order by id;
--> {a,b,c,NULL},{a,b,c}; {NULL},NULL
select 1 / nullif(id, 0.0), 1 / nullif(id, 0::float8), 1 / nullif(id, 0), nullif(id, 1.0) from t order by id;
--> 1.00000000000000000000,1,1,NULL; 0.50000000000000000000,0.5,0,2
select coalesce(null::numeric, id) / 2, coalesce(null::float8, id) / 2 from t order by id;
--> 0.50000000000000000000,0.5; 1.00000000000000000000,1
select lag(id, 1, '0') over w < 5, lag(id, 1, 0.5) over w, lag(n, 1, 0) over w from t window w as (order by id) order by id;
--> t,0.5,0; t,1,1.50
select quote_literal(true), quote_literal(n), quote_nullable(at) from t order by id;
--> 'true','1.50','2024-01-01 23:30:00+00'; 'true',NULL,NULL
select z.* from t, lateral (select 'NaN'::float8, '-Infinity'::float8, n::float8 / 7, 0.1::real) z order by id;
--> NaN,-Infinity,0.21428571428571427,0.1; NaN,-Infinity,NULL,0.1
select a is null from jsonb_to_record('{"a": null}') x(a jsonb);
--> t
set time zone 'Asia/Tokyo';
-->
select date(at) from t order by id;
--> 2024-01-02; NULL
create table s(a timestamp(0), b timestamptz(0), c timestamp[], d jsonb[], e timetz);
-->
insert into s(a, b) values ('2024-01-01 10:00:00.6'::timestamp, '2024-01-01 10:00:00.6'::timestamptz) returning a, b;
--> 2024-01-01 10:00:01,2024-01-01 10:00:01+09
insert into s(c, d) select array[date '2024-01-01'], array['{"b":1,"a":2}'::json] returning c, d;
--> {"2024-01-01 00:00:00"},{"{\"a\": 2, \"b\": 1}"}
insert into s(e) select at from t where id = 1 returning e;
--> 08:30:00+09
