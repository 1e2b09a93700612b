set search_path = w;
-->
drop schema if exists w cascade;
-->
create schema w;
-->
create table t(k int primary key,p int references w.t on delete cascade);
-->
insert into t values(1,null),(2,1),(3,2);
-->
create table a(k int);
-->
with d as (delete from t returning k) insert into a select k from d;
-->
select * from a;
--> 1; 2; 3
drop schema if exists w cascade;
-->
create schema w;
-->
create table t(k int primary key,p int references w.t on delete set null);
-->
insert into t values(1,null),(2,1),(3,2);
-->
delete from t returning *;
--> 1,NULL; 2,1; 3,2
drop schema if exists w cascade;
-->
create schema w;
-->
create table t(k int primary key,p int references w.t on update cascade);
-->
insert into t values(1,null),(2,1),(3,2);
-->
update t set k=k+10,p=p+10;
-->
select * from t;
--> 11,NULL; 12,11; 13,12
drop schema if exists w cascade;
-->
create schema w;
-->
create table t(id serial primary key,v int default 3);
-->
insert into t(v) values(1);
-->
merge into t using (values(1)) s(i) on t.id=s.i when not matched then insert default values;
-->
select * from t;
--> 1,1
drop schema if exists w cascade;
-->
create schema w;
-->
create table t(i int);
-->
begin;
-->
insert into t values(1);
-->
savepoint "A";
-->
insert into t values(2);
-->
savepoint a;
-->
insert into t values(3);
-->
rollback to "A";
-->
commit;
-->
select * from t;
--> 1
drop schema if exists w cascade;
-->
create schema w;
-->
create table t(id serial primary key);
-->
insert into t values(default),(default);
-->
delete from t;
-->
begin;
-->
insert into t values(default),(1) returning id;
--> 3; 1
rollback;
-->
insert into t default values returning id;
--> 4
drop schema if exists w cascade;
-->
create schema w;
-->
create table public.node(id int primary key);
-->
insert into public.node values(1);
-->
set search_path=w,public;
-->
create table node(id int primary key,p int references node on delete cascade);
-->
insert into node values(1,null),(2,1);
-->
delete from public.node;
-->
select * from w.node;
--> 1,NULL; 2,1
drop schema if exists w cascade;
-->
create schema w;
-->
create table t(k int primary key,p int references t on delete cascade,n numeric);
-->
insert into t values(1,null,10),(2,1,9.0),(3,2,1),(4,null,1),(5,4,2);
-->
with s as (select 1 k union select 2), d as (delete from t x using s where s.k=x.k returning x.n) select n,(select count(*) from t) from d order by n;
--> 9.0,5; 10,5
with t as (select 4 k) delete from t where k>=(select k from t) returning k,n*2,(select count(*) from w.t);
--> 4,2,2; 5,4,2
select * from t;
-->
drop schema if exists w cascade;
-->
create schema w;
-->
create table t(k int primary key,p int references t on delete cascade);
-->
insert into t values(1,null),(2,1);
-->
merge into t using (values(1),(2)) s(i) on k=i when matched and k=1 then delete when matched then update set p=null;
-->
select * from t;
--> 2,NULL
drop schema if exists w cascade;
-->
create schema w;
-->
create table p(k int primary key,v int);
-->
create table c(k int references p on update cascade on delete cascade,v int);
-->
insert into p values(1,0),(2,0);
-->
insert into c values(2,0);
-->
with u as (update p set v=1) update c set v=1 returning *;
--> 2,1
with u as (update c set k=1) delete from p where k=2;
-->
select * from c;
--> 1,1
with d as (delete from p returning k) delete from c where k in (select k from d);
-->
select * from c;
-->
drop schema if exists w cascade;
-->
create schema w;
-->
create table t(v int default 3);
-->
merge into t using (values(1),(2)) s(i) on false when not matched then insert default values;
-->
select * from t;
--> 3; 3
create temp table t(k int primary key,p int references t);
-->
insert into t values(1,1);
-->
