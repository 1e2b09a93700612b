create table t(id int primary key, type text, key text, value int, path text[], j jsonb);
-->
insert into t values (1, 'a', 'k', 10, '{x,y}', '{"k": [{"type": "p"}, {"type": "q"}]}'), (2, 'b', 'l', 20, '{y}', '{"k": [{"type": "p"}]}');
-->
insert into t(id) values (3), (4);
-->
create table o(id int primary key, t_id int, type text);
-->
insert into o values (7, 1, 'z'), (8, 1, 'y'), (9, 2, 'x');
-->
delete from t where id <> all('{1,2,3}'::int[]) returning id;
--> 4
update t set value = value where type <> all('{a}'::text[]) returning id;
--> 2
update t set value = value where value > any('{15}'::int[]) returning id;
--> 2
update t set value = value where 'x' = any(path) returning id;
--> 1
update t set value = value where j ?| array[key] returning id;
--> 1
update t set path = array(select p from unnest(path) p) where id = 1 returning path;
--> {x,y}
update t set value = x from unnest(array[2]) x where id = x returning value;
--> 2
update t set value = (select t_id as value from o where id > value limit 1) where id = 1 returning value;
--> NULL
merge into o using (select 7 k) s on id = k when matched and type <> all('{z}'::text[]) then delete;
-->
select count(*) from o;
--> 3
select e ->> 'type' as type, count(*) from (select j from t) s, jsonb_array_elements(j -> 'k') e group by type order by 1;
--> p,2; q,1
select unnest(path) as key, count(*) from (select path from t) s group by key order by 1;
--> x,1; y,2
select (select count(*) from (select t_id as value from o group by value) z) from t;
--> 2; 2; 2
select value from jsonb_array_elements_text('["a", "b"]');
--> a; b
select value ->> 'a', e.value, e, to_jsonb(e) from jsonb_array_elements('[{"a": 1}]') e;
--> 1,{"a": 1},{"a": 1},{"a": 1}
select e, count(*) from jsonb_array_elements_text('["a", "a"]') e group by e;
--> a,2
select e.value, ordinality from jsonb_array_elements_text('["a"]') with ordinality e;
--> a,1
select distinct on (type) o.type from t join o on t_id = t.id order by type;
--> x; y; z
select distinct on (t_id) o.* from t join o on t_id = t.id order by t_id, id desc;
--> 8,1,y; 9,2,x
select o.id from t join o on t_id = t.id order by id fetch first 1 rows with ties;
--> 7
select z.* from t left join (select id from o) z on z.id = t.id + 7 order by id;
--> 8; 9; NULL
select id from t order by 1::int, id desc;
--> 3; 2; 1
select to_jsonb(o), row_to_json(o.*) from t left join o on t_id = t.id where t.id > 1 order by t.id;
--> {"id": 9, "t_id": 2, "type": "x"},{"id":9,"t_id":2,"type":"x"}; NULL,NULL
select jsonb_agg(o) from t left join o on t_id = t.id where t.id = 3;
--> [null]
select row_to_json(z) from t left join lateral (select null::int n from o where t_id = t.id limit 1) z on true order by id;
--> {"n":null}; {"n":null}; NULL
alter table t alter value type bool using id <> all('{2}'::int[]);
-->
select value from t order by id;
--> t; f; t
create schema app;
-->
create table app.u(mail text, n int, gone bool);
-->
create unique index on app.u (lower(mail)) where not gone;
-->
insert into app.u values ('a', 1, false);
-->
insert into app.u values ('A', 1, false) on conflict (lower(mail)) where not gone do update set n = u.n + 1 returning n;
--> 2
insert into app.u as x values ('A', 1, false) on conflict (lower(mail)) where not gone do update set n = x.n + 1 returning n;
--> 3
delete from app.u x where n = 3 returning mail;
--> a
