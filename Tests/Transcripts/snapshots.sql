create table task(id int primary key, state text, cost numeric, data bytea);
-->
insert into task select g, 'new', g * 1.5, '\x00ff' from generate_series(1, 12) g;
-->
create table archive(id int, state text, data bytea);
-->
with batch as (select id from task order by id limit 2), gone as (delete from task where id in (select id from batch)) insert into archive(id) select id from batch;
-->
select (select array_agg(id order by id) from archive), (select min(id) from task);
--> {1,2},3
with gone as (delete from task where id = 3 returning *) insert into archive select id, state, data from gone returning *;
--> 3,new,\x00ff
with u as (update task set state = 'done' where id = 4 returning id, state) select t.state, u.state from task t join u using (id);
--> new,done
with u as (update task set id = id + 100 where id = 5 returning id) select array_agg(id order by id) from task where id in (5, 105);
--> {5}
with i as (insert into task values (20, 'new') returning id), d as (delete from task where id = 6) select count(*), max(id) filter (where id < 100), min(id) from task;
--> 9,12,4
with u as (update task set cost = cost * 2 where id in (7, 8) returning cost) select cost from u order by cost desc;
--> 24.0; 21.0
with u as (update task set cost = 1 where id = 7) select cost from task where id in (7, 9) order by cost;
--> 13.5; 21.0
with i as (insert into task values (30, 'fresh')) update task set state = 'seen' where state = 'fresh' returning id;
-->
with i as (insert into task values (31, 'fresh')) delete from task where state = 'fresh' returning id;
--> 30
with next as (select id from task where state = 'new' order by id limit 1), u as (update task set state = 'run' from next where next.id = task.id returning task.id) select id from u;
--> 7
with a as (update task set state = 'x' where id = 9 returning id), b as (select count(*) n from task where state = 'x') select n from b;
--> 0
with u as (update task set state = 'y' where id = 10 returning id) select state from task join u using (id) union all select 1 / 0 || '';
--> error 22012
with u as (update task set state = 'z' where id = 10 returning id) select state from task join u using (id);
--> new
update task set state = 'after' where id = 11 returning state, (select state from task t where t.id = 11);
--> after,new
delete from task where id = 12 returning (select count(*) from task t where t.id >= 12);
--> 4
insert into task(id) values (40), (41) returning id, (select count(*) from task t where t.id between 40 and 41);
--> 40,0; 41,0
delete from task where id = 40 or id in (select id + 1 from task where id = 40) returning id;
--> 40; 41
create table label(id serial primary key, name text unique);
-->
with i as (insert into label(name) values ('a') on conflict do nothing returning id) select id from i union all select id from label where name = 'a';
--> 1
select lastval();
--> 1
with i as (insert into label(name) values ('a') on conflict do nothing returning id) select id from i union all select id from label where name = 'a';
--> 1
with i as (insert into label(name) values ('b'), ('b') on conflict (name) do update set name = 'c') select 1;
--> error 21000
create table part(label int references label on delete cascade);
-->
insert into part values (1), (1);
-->
with d as (delete from label where id = 1 returning id) select count(*) from part join d on d.id = part.label;
--> 2
select count(*) from part;
--> 0
select * from (with d as (delete from task returning id) select * from d) q;
--> error 0A000
create view wrong as with d as (delete from task returning id) select * from d;
--> error 0A000
select count(*) > 0 from task;
--> t
with early as (select count(*) n from archive), archive as (select 1) select n from early;
--> 3
with archive as (select id from archive where id = 1) select (select count(*) from archive), (select count(*) from public.archive);
--> 1,3
with archive as (select 7 id) insert into archive(id) select id from archive returning id;
--> 7
create sequence counter;
-->
select n, n + 0, 'no. ' || n from (select nextval('counter') n from generate_series(1, 3)) q;
--> 1,1,no. 1; 2,2,no. 2; 3,3,no. 3
select n, n from (values (nextval('counter')), (nextval('counter'))) v(n);
--> 4,4; 5,5
select n, n from (select nextval('counter') n union all select nextval('counter')) q where n > 0;
--> 6,6; 7,7
with q as not materialized (select nextval('counter') n) select a.n, b.n from q a, q b;
--> 8,8
select to_jsonb(nextval('counter')), nextval('counter');
--> 9,10
select count(*) from generate_series(1, nextval('counter'));
--> 11
select n from (select nextval('counter') n from generate_series(1, 100)) q limit 1;
--> 12
select nextval('counter');
--> 13
select bool_and(u = u and u::text = '' || u) from (select gen_random_uuid() u from generate_series(1, 20)) q;
--> t
select count(*) from (select random() r from generate_series(1, 200)) q where r < 0.5 and r >= 0.5;
--> 0
select bool_and(r >= before) from (select r, lag(r, 1, 0) over () before from (select random()::numeric r from generate_series(1, 30) order by r) a) b;
--> t
select count(*) from (select distinct on (g % 2) g from generate_series(1, 9) g order by g % 2, random()) q;
--> 2
select avg(random()) < 1 from generate_series(1, 5);
--> t
create view drawn as select gen_random_uuid() u;
-->
select u = u from drawn;
--> t
with k as (select gen_random_uuid()::text u), i as (insert into archive(id, state) select 50, u from k) insert into archive(id, state) select 51, u from k;
-->
select count(*), count(distinct state) from archive where id >= 50;
--> 2,1
select (select id from task);
--> error 21000
select (select id from task order by id limit 2);
--> error 21000
select (values (1), (2));
--> error 21000
select (select 1 union select 2);
--> error 21000
select (select generate_series(1, 2));
--> error 21000
select (select count(*) from task group by state);
--> error 21000
update archive set id = (select id from task);
--> error 21000
update archive set (id, state) = (select id, state from task);
--> error 21000
select (select id from task where id = 4), (select id from task where id = 0), (select 1 union select 1);
--> 4,NULL,1
select a.id, (select t.state from task t where t.id = a.id) from archive a where a.id < 10 order by 1;
--> 1,NULL; 2,NULL; 3,NULL; 7,run
select (select (select (select (select (select id from task where id = 4) from task where id = 4) from task where id = 4) from task where id = 4) from task where id = 4);
--> 4
select (select true as "true" from task where id = 4), (select 'a' from task where id = 4), (select cost from task where id = 9) > 9.5;
--> t,a,t
