set search_path = w;
-->
drop schema if exists w cascade;
-->
create schema w;
-->
create table t(i int,c timestamp(3) default current_timestamp);
-->
set timezone='Asia/Tokyo';
-->
insert into t values(1);
-->
select round(extract(epoch from now()-c)/3600)::int from t;
--> 0
drop schema if exists w cascade;
-->
create schema w;
-->
create table t(i int,c timestamp default now()+interval '1 hour', d timestamp default (now() at time zone 'utc'), e timestamp default localtimestamp, f timestamp(3) default current_timestamp);
-->
set timezone='Asia/Tokyo';
-->
insert into t values(1);
-->
select round(extract(epoch from localtimestamp-c)/3600)::int,round(extract(epoch from localtimestamp-d)/3600)::int,round(extract(epoch from localtimestamp-e)/3600)::int,round(extract(epoch from localtimestamp-f)/3600)::int from t;
--> -1,9,0,0
drop schema if exists w cascade;
-->
create schema w;
-->
set timezone='Asia/Tokyo';
-->
create table t(i int);
-->
insert into t values(1);
-->
alter table t add c timestamp default now();
-->
select round(extract(epoch from localtimestamp-c)/3600)::int from t;
--> 0
drop schema if exists w cascade;
-->
create schema w;
-->
set timezone='Asia/Tokyo';
-->
create table t(i int,c timestamp default now());
-->
insert into t values(1);
-->
update t set c=default;
-->
select round(extract(epoch from localtimestamp-c)/3600)::int from t;
--> 0
drop schema if exists w cascade;
-->
create schema w;
-->
create table t(i int,a timestamp(3) default now(),b timestamp default now()+interval '1 hour',c timestamptz default date_trunc('day',now()),d date default now(),e time default localtime,f timestamp default clock_timestamp());
-->
merge into t using (values(1)) s(j) on false when not matched then insert values(j,default);
-->
alter table t alter a type timestamptz(3), alter b type timestamptz;
-->
insert into t values(2);
-->
select round(extract(epoch from a-now())/3600)::int,round(extract(epoch from b-now())/3600)::int,c::time,d=c::date,round(extract(epoch from d+e-f)/3600)::int,round(extract(epoch from f-localtimestamp)/3600)::int from t;
--> 0,1,00:00:00,t,0,0; 0,1,00:00:00,t,0,0
set timezone='UTC';
-->
insert into t values(3) returning b-now(),c::time;
--> 01:00:00,00:00:00
