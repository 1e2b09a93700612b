set search_path = w;
-->
drop schema if exists w cascade;
-->
create schema w;
-->
create table t(c int);
-->
insert into t values(5),(21);
-->
alter table t alter c type float8 using c/2;
-->
select * from t;
--> 2; 10
drop schema if exists w cascade;
-->
create schema w;
-->
create table t(c text);
-->
insert into t values('01'),('1'),('1.0');
-->
alter table t alter c type int using case c when '01' then 1 when '1' then 2 else 3 end;
-->
select * from t;
--> 1; 2; 3
drop schema if exists w cascade;
-->
create schema w;
-->
create table t(i int);
-->
insert into t values(1);
-->
alter table t add c text default '007';
-->
alter table t alter c type int using length(c);
--> error 42804
select * from t;
--> 1,007
drop schema if exists w cascade;
-->
create schema w;
-->
create table t(a int,b int);
-->
insert into t values(1,2);
-->
alter table t alter a type text, alter b type int using a*10;
-->
select * from t;
--> 1,10
drop schema if exists w cascade;
-->
create schema w;
-->
create table t(i int,a numeric(5,2));
-->
alter table t alter a type numeric(8,4), alter a set default 0.0125;
-->
insert into t values(2);
-->
select * from t;
--> 2,0.0125
drop schema if exists w cascade;
-->
create schema w;
-->
create table t(i int,a date);
-->
alter table t alter a type timestamp, alter a set default now();
-->
insert into t values(2);
-->
select now()-a<interval '1 minute' from t;
--> t
drop schema if exists w cascade;
-->
create schema w;
-->
create table t(i int,a int default 1);
-->
insert into t values(1);
-->
alter table t alter a set default 7, alter a type numeric;
-->
insert into t values(2);
-->
select * from t;
--> 1,1; 2,7
drop schema if exists w cascade;
-->
create schema w;
-->
create table t(i int,a int default 1);
-->
alter table t alter a drop default, alter a type text;
-->
insert into t values(2);
-->
select * from t;
--> 2,NULL
drop schema if exists w cascade;
-->
create schema w;
-->
create table t(i int);
-->
alter table t add d timestamp, add check(d>'2020-01-01');
-->
insert into t values(1,'2020-01-01');
--> error 23514
select * from t;
-->
drop schema if exists w cascade;
-->
create schema w;
-->
create table t(i int);
-->
insert into t values(1);
-->
alter table t add c int default 0 check(c>0);
--> error 23514
select * from t;
--> 1
drop schema if exists w cascade;
-->
create schema w;
-->
create table t(i int);
-->
insert into t values(1);
-->
alter table t add c int not null default null;
--> error 23502
select * from t;
--> 1
drop schema if exists w cascade;
-->
create schema w;
-->
create table t(c int);
-->
create index on t((c/2));
-->
insert into t values(5);
-->
alter table t alter c type float8;
-->
select * from t where c/2=2.5;
--> 5
drop schema if exists w cascade;
-->
create schema w;
-->
create type e as enum('a','b');
-->
create table p(k e primary key);
-->
create table z(k e references p on update set null);
-->
insert into p values('a');
-->
insert into z values('a');
-->
alter type e rename value 'a' to 'x';
-->
select * from z;
--> x
drop schema if exists w cascade;
-->
create schema w;
-->
create type e as enum('a','b');
-->
create table t(i int);
-->
insert into t values(1);
-->
alter table t add c e default 'a';
-->
create index on t(c);
-->
alter type e rename value 'a' to 'x';
-->
select * from t where c='x';
--> 1,x
select c from t;
--> x
select count(*) from t where c='x';
--> 1
drop schema if exists w cascade;
-->
create schema w;
-->
create table p(id serial primary key);
-->
insert into p default values;
-->
alter table p alter id type bigint using id::bigint;
-->
insert into p default values;
-->
select * from p;
--> 1; 2
drop schema if exists w cascade;
-->
create schema w;
-->
create table t(id smallint primary key);
-->
insert into t select 70000;
--> error 22003
create table l(like t including all);
-->
insert into l select 70000;
--> error 22003
alter table t alter id type bigint using id::bigint;
-->
insert into t select 7000000000;
-->
alter table t alter id type int;
--> error 22003
drop schema if exists w cascade;
-->
create schema w;
-->
create table p(k text primary key);
-->
create table c(k text references p on update set null);
-->
insert into p values('a');
-->
insert into c values('a');
-->
alter table p alter k type text using upper(k);
--> error 23503
alter table c alter k type text using upper(k);
--> error 23503
alter table p alter k type varchar(5) using k;
-->
select * from c;
--> a
insert into c values('b');
--> error 23503
drop schema if exists w cascade;
-->
create schema w;
-->
create table t(r int,v0 text);
-->
insert into t values(7,'1'),(8,'2');
-->
alter table t alter v0 type int using t.v0::int+r, alter r type numeric using r/2;
-->
select * from t;
--> 3,8; 4,10
drop schema if exists w cascade;
-->
create schema w;
-->
set search_path = w, public;
-->
create extension if not exists citext;
-->
create table t(a text unique, b varchar(5), c text);
-->
insert into t values ('B', 'a  ', ''), ('C', '', ''), ('D', '', ''), ('a', '', 'a ');
-->
alter table t alter a type citext, alter b type char(5);
-->
select a from t where a = 'A';
--> a
insert into t values ('a');
--> error 23505
update t set b = c where a = 'a';
-->
select count(*) from t where b = 'a';
--> 2
alter table t alter c type text[];
--> error 42804
alter table t add d int default 1 unique deferrable initially deferred;
--> error 23505
alter table t add d varchar(2) default 'abc';
--> error 22001
alter table t add d numeric default 1.7::int check (d >= 0);
-->
alter table t alter d type numeric(8, 1);
-->
select max(d) from t;
--> 2.0
create table u(a text, b int, check (a <> '"b"'));
-->
alter table u drop b;
-->
insert into u values ('"b"');
--> error 23514
create sequence s;
-->
alter sequence s start 100 restart;
-->
select nextval('s');
--> 100
prepare present(timestamptz) as select $1 = now();
-->
execute present(now());
--> t
begin isolation level serializable read only;
-->
reset all;
-->
show transaction_isolation;
--> serializable
delete from w.t;
--> error 25006
rollback;
-->
