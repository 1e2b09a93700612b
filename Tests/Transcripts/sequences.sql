create table o(id serial primary key, x text, n bigserial);
-->
create sequence s increment 50;
-->
begin;
-->
insert into o(x) values ('a') returning id, n;
--> 1,1
select nextval('s');
--> 1
rollback;
-->
insert into o(x) values ('a') returning id, n;
--> 2,2
select nextval('s');
--> 51
begin;
-->
savepoint a;
-->
insert into o(x) values ('a') returning id;
--> 3
savepoint b;
-->
select nextval('s');
--> 101
release b;
-->
rollback to a;
-->
rollback to a;
-->
insert into o(x) values ('a') returning id, nextval('s');
--> 4,151
select 1 / 0;
--> error 22012
commit;
-->
insert into o(x) values ('a') returning id, nextval('s');
--> 5,201
begin;
-->
insert into o(id) values (2147483647) returning id;
--> 2147483647
select setval('s', 1000);
--> 1000
rollback;
-->
insert into o(x) values ('a') returning id, nextval('s');
--> 6,1050
begin;
-->
with w as (insert into o(x) values ('a') returning id) select id from w;
--> 7
rollback;
-->
begin;
-->
merge into o using (select 1 as k) q on false when not matched then insert (x) values ('m');
-->
select max(id) from o;
--> 8
rollback;
-->
insert into o(x) values ('a') returning id;
--> 9
begin;
-->
create table fresh(id serial primary key, n serial);
-->
insert into fresh default values returning *;
--> 1,1
rollback;
-->
create table fresh(id serial primary key, n serial);
-->
insert into fresh default values returning *;
--> 1,1
begin;
-->
insert into o(x) values ('a') returning id;
--> 10
truncate o restart identity;
-->
savepoint a;
-->
rollback to a;
-->
insert into o(x) values ('a') returning id;
--> 1
commit;
-->
