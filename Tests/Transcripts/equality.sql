create type mood as enum ('sad', 'ok', 'happy');
-->
create extension if not exists citext;
-->
create table t(id int primary key, d date, ts timestamp, iv interval, a int[], j jsonb, f real, m mood, n numeric[], x numeric, c citext);
-->
insert into t values (1, '2024-02-29', '2024-02-29 00:00', '1 day', '{10}', '{"a":1}', 0.1, 'ok', '{1.0}', 1.0, 'b'), (2, '2024-03-01', '2024-03-01 10:00', '24 hours', '{2}', '{"a":1.0}', 5, 'happy', '{1.00}', 1.00, 'B'), (3, '2024-03-02', null, '3 hours', '{2,1}', '{"a":10}', 0.3, 'sad', '{2}', 2, 'a');
-->
select id from t where ts in (select d from t);
--> 1
select id from t where d in (select ts from t);
--> 1
select id from t where ts not in (select d from t);
--> 2
select id from t where iv in (select interval '24 hours') order by 1;
--> 1; 2
select id from t where iv <> all (select interval '24 hours') order by 1;
--> 3
select id from t where j in (select '{"a":1.00}'::jsonb) order by 1;
--> 1; 2
select id from t where n in (select array[1]::numeric[]) order by 1;
--> 1; 2
select id from t where m > any (select 'ok'::mood);
--> 2
select id from t where (id, ts) in (select id, d from t);
--> 1
select id from t where (iv, '2024-2-29') in (select interval '24 hours', d from t) order by 1;
--> 1; 2
select id from t where (1, iv) = (select 1, interval '24 hours') order by 1;
--> 1; 2
select id from t where (m, id) < (select 'ok'::mood, 0);
--> 3
select id from t where (iv, id) between (interval '4 hours', 0) and (interval '1440 minutes', 9) order by 1;
--> 1; 2
with q as (select d from t) select id from t where ts in (select d from q);
--> 1
select 1 in (select 1, 2);
--> error 42601
select id from t where f in (0.1, 5) order by 1;
--> 1; 2
select id from t where f in (0.1);
-->
select id from t where f in (0.1, 0.3::float8);
-->
select id from t where f not in (0.1, 0.3);
--> 2
select id from t where '2024-2-29' in (d, d + 9);
--> 1
select id from t where '2024-3-1' between d and d + 1 order by 1;
--> 1; 2
select id from t where d = any (array[timestamp '2024-02-29 10:00', timestamp '2024-03-01']);
--> 2
select id from t where d = any ('{"2024-02-29 10:00", 2024-03-01}'::timestamp[]);
--> 2
select id from t where d < all ('{"2024-02-29 10:00"}'::timestamp[]);
--> 1
select id from t where id = any (n) order by 1;
--> 1
select id from t where f = any ('{0.1, 5}'::numeric[]);
--> 2
select id from t where '02' = any (a) order by 1;
--> 2; 3
select 'infinity'::float8 = any ('{infinity}'::float8[]);
--> t
select id from t where n = '{1}' order by 1;
--> 1; 2
select id from t where n is distinct from '{1}';
--> 3
select '{1 day}'::interval[] = '{24:00}', '{1 day}'::interval[] > '{03:00}', '{1}'::jsonb[] = '{1.0}', '{10}'::jsonb[] > '{9}';
--> t,t,t,t
select n @> '{1}', n && '{1}', array_position(n, 1), array_remove(n, 1), array_replace(n, 1, 7) from t order by id;
--> t,t,1,{},{7}; t,t,1,{},{7}; f,f,NULL,{2},{2}
select array_positions('{1 day, 1 hour, 24:00}'::interval[], '1440 minutes');
--> {1,3}
select case iv when '24 hours' then 1 else 0 end, case ts when d then 1 else 0 end, case d when date '2024-03-02' then 1 when ts then 2 end, case j when '{"a":1.00}' then 1 end from t order by id;
--> 1,1,2,1; 1,0,NULL,1; 0,0,1,NULL
select case (iv, 1) when (interval '24 hours', 1) then 1 end from t order by id;
--> 1; 1; NULL
select nullif(iv, '24 hours'), nullif(ts, d), nullif(d, ts), nullif(j, '{"a":1}'), nullif(n, '{1}'), nullif(c, 'B') from t order by id;
--> NULL,NULL,NULL,NULL,NULL,NULL; NULL,2024-03-01 10:00:00,2024-03-01,NULL,NULL,NULL; 03:00:00,NULL,2024-03-02,{"a": 10},{2},a
select d from t union select ts from t order by 1;
--> 2024-02-29 00:00:00; 2024-03-01 00:00:00; 2024-03-01 10:00:00; 2024-03-02 00:00:00; NULL
select d from t except select ts from t order by 1;
--> 2024-03-01 00:00:00; 2024-03-02 00:00:00
select d from t intersect select ts from t;
--> 2024-02-29 00:00:00
select d from t union select '2024-2-29' order by 1;
--> 2024-02-29; 2024-03-01; 2024-03-02
select '01' union select id from t order by 1;
--> 1; 2; 3
select f from t union select 0.1 order by 1;
--> 0.1; 0.3; 5
select n from t where id = 1 union select array[1];
--> {1.0}
select iv from t where id = 1 union select iv from t where id > 1 order by 1;
--> 03:00:00; 1 day
select iv from t except select interval '1440 minutes';
--> 03:00:00
select iv from t where id = 1 intersect select interval '1440 minutes';
--> 1 day
select count(*) from (select j, null from t union select '{"a":1.000}', null) s;
--> 2
select count(*) from (select j from t union select j from t union select j from t union select j from t union select j from t union select j from t union select j from t union select j from t union select j from t union select j from t union select j from t union select j from t) s;
--> 2
select count(*) from (select j from t union select j from t union all select j from t) s;
--> 5
with recursive r as (select iv from t union select iv from t) select count(*) from r;
--> 2
with recursive r(i, j) as (select 1, j from t where id = 1 union select i + 1, j from r where i < 3) select count(*) from r;
--> 3
select m from t union all select m from t order by 1 limit 3;
--> sad; sad; ok
select m from t union select 'sad' order by m desc;
--> happy; ok; sad
select iv from t where id <> 2 union all select interval '10 hours' order by iv;
--> 03:00:00; 10:00:00; 1 day
select a from t union all select array[3] order by 1;
--> {2}; {2,1}; {3}; {10}
select 1 + 1, j -> 'a' from t where id > 1 union all select 2, '9' order by 2 desc offset 1;
--> 2,9; 2,1.0
select m, count(*) from t group by rollup (m) order by 1;
--> sad,1; ok,1; happy,1; NULL,3
select count(*) from (select distinct iv from t group by rollup (iv, id)) s;
--> 3
select count(*) from (select distinct iv from t) s;
--> 2
select count(*) from (select distinct j, n from t) s;
--> 2
select distinct iv, id / 3 from t where id <> 2 order by iv desc;
--> 1 day,0; 03:00:00,1
with w as (select iv from t) select distinct iv from w order by 1 limit 1;
--> 03:00:00
select distinct * from (select iv from t) s order by 1 limit 1 offset 2;
-->
select id, (select count(*) from (select distinct iv from t u where u.id <= t.id) s) from t order by 1;
--> 1,1; 2,1; 3,2
select count(*) from t group by n order by 1;
--> 1; 2
select count(*) over (partition by j), rank() over (order by iv) from t order by id;
--> 2,2; 2,2; 1,1
select * from (values (date '2024-02-29'), (timestamp '2024-02-29 10:00')) v order by 1;
--> 2024-02-29 00:00:00; 2024-02-29 10:00:00
select * from (values ('2024-2-29'), (date '2024-10-01')) v order by 1;
--> 2024-02-29; 2024-10-01
select k from (select d k from t) l full join (select ts k from t) r using (k) order by 1;
--> 2024-02-29 00:00:00; 2024-03-01 00:00:00; 2024-03-01 10:00:00; 2024-03-02 00:00:00; NULL
select * from (select d k from t) l natural join (select ts k from t) r;
--> 2024-02-29 00:00:00
select count(*) from (select n from t) l join (select n from t) r using (n);
--> 5
select count(distinct iv), cardinality(array_agg(distinct iv)), cardinality(array_agg(distinct j)), array_agg(distinct m) from t;
--> 2,2,2,{sad,ok,happy}
select jsonb_array_length(jsonb_agg(distinct j)), jsonb_agg(distinct id * 5), jsonb_agg(distinct a) from t;
--> 2,[5, 10, 15],[[2], [2, 1], [10]]
select sum(distinct v), avg(distinct v) from (values (interval '1 day'), ('1 day 1 hour'), ('25 hours'), ('1 hour'), (null)) s(v);
--> 2 days 02:00:00,16:40:00
select mode() within group (order by iv) = '1 day', mode() within group (order by j) = '{"a":1}' from t;
--> t,t
select greatest('a'::citext, 'B'::citext), least('{1 day}'::interval[], '{03:00}');
--> B,{03:00:00}
select (date '2024-02-28', timestamp '2024-02-29') overlaps (date '2024-02-29', date '2024-03-01');
--> f
select 'foo bar' ~ '\bbar', E'a\bb' ~ 'a\bb', 'a\b' ~ 'a\Bb', 'foo bar' ~ '\ybar', E'\n' ~ '\v';
--> f,t,t,t,f
select octet_length('x'::char(4)), bit_length('x'::char(4));
--> 4,8
