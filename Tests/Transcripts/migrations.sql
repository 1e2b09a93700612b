create schema s;
-->
create table s.t(a int);
-->
create table t(a int);
-->
create table only_public(a int);
-->
set search_path = s;
-->
create temp table t(a int);
-->
insert into t values (2);
-->
drop table t;
-->
select count(*) from s.t;
--> 0
drop table only_public;
--> error 42P01
select * from only_public;
--> error 42P01
select count(*) from public.only_public;
--> 0
select count(*) > 0 from pg_class;
--> t
with only_public as (select 1 as a) select * from only_public;
--> 1
reset search_path;
-->
drop table t, s.t, only_public;
-->
create table p(a int);
-->
create temp table if not exists p(b text);
-->
insert into p values ('own');
-->
create view over_p as select * from p;
-->
select * from over_p;
--> own
create materialized view kept_p as select * from p;
--> error 0A000
discard temp;
-->
select * from over_p;
--> error 42P01
select count(a) from p;
--> 0
create temp table e(a int) on commit delete rows;
-->
alter table e rename to f;
-->
insert into f values (1);
-->
select count(*) from f;
--> 0
drop table f;
-->
insert into p values (1);
-->
create temp table k(a int);
-->
begin;
-->
savepoint a;
-->
drop table k;
-->
create temp table k(a int) on commit drop;
-->
rollback to a;
-->
commit;
-->
select count(*) from k;
--> 0
set timezone = 'Asia/Tokyo';
-->
prepare one as select 1;
-->
discard plans;
-->
discard sequences;
-->
select count(*) from k;
--> 0
discard temp;
-->
execute one;
--> 1
show timezone;
--> Asia/Tokyo
create table z(a timestamp, b timestamptz, c timestamp default '2020-01-01 10:00', d numeric(8, 3) default 1.26, e timestamp default now(), f real default 2.6);
-->
insert into z(a, b) values ('2020-01-01 00:00', '2020-01-01 00:00');
-->
alter table z alter a type timestamptz, alter b type date, alter c type date, alter d type numeric(5, 1), alter e type date, alter f type int;
-->
insert into z default values;
-->
select a, b, c, c = '2020-01-01', d * 10, length(e::text), f from z order by a;
--> 2020-01-01 00:00:00+09,2020-01-01,2020-01-01,t,13.0,10,3; NULL,NULL,2020-01-01,t,13.0,10,3
create table w(a int, b text default 'x', c int default 5, d bool default true);
-->
insert into w values (12345, '1');
-->
alter table w alter a type varchar(3);
--> error 22001
alter table w alter b type int using b::int;
--> error 42804
alter table w alter c type text, alter d type text;
-->
alter table w add e int default 1;
-->
alter table w alter e type numeric(4, 1) using e + 1;
-->
insert into w default values;
-->
select * from w order by a;
--> 12345,1,5,true,2.0; NULL,x,5,true,1.0
create sequence q start 500;
-->
create table n(a serial primary key, b int);
-->
insert into n(b) values (1), (2);
-->
alter table n alter a set default nextval('n_a_seq');
-->
insert into n(b) values (3) returning a;
--> 3
alter table n alter a set default nextval('q');
-->
insert into n(b) values (4) returning a;
--> 500
alter sequence q rename to q2;
-->
create sequence q start 100;
-->
insert into n(b) values (5) returning a;
--> 501
alter table n alter a drop default;
-->
insert into n(b) values (6);
--> error 23502
select currval('q2');
--> 501
declare held cursor with hold for select 1;
-->
discard all;
-->
select lastval();
--> error 55000
fetch held;
--> error 34000
create table u(a serial, b int unique);
-->
alter table u rename to u_old;
-->
create table u(a serial, b int unique);
-->
insert into u(b) values (1) returning a;
--> 1
insert into u(b) values (1);
--> error 23505
drop table u_old;
-->
insert into u(b) values (2) returning a > 1;
--> t
create table twice(a int);
-->
insert into twice values (1), (1), (null), (null);
-->
alter table twice add unique (a) deferrable;
--> error 23505
delete from twice where a = 1;
-->
alter table twice add unique (a) deferrable;
-->
create table c(a int, b int, constraint positive check (b > 0 or a > 0));
-->
create index some_a on c(a) where b > 5;
-->
alter table c drop column b;
-->
insert into c values (-1);
-->
create type e as enum ('x', 'y');
-->
create table l(a e default 'x', t text default 'x');
-->
create view greatest as select max(a) as a from l;
-->
insert into l default values;
-->
alter type e rename value 'x' to 'z';
-->
insert into l default values;
-->
select * from l;
--> z,x; z,x
select * from greatest;
--> z
alter type e add value 'a';
-->
insert into l values ('a');
-->
select * from greatest;
--> a
create table g(a int, b int generated always as (a / 2) stored, c int, d int);
-->
create view half as select c / 2 as h from g;
-->
alter table g alter a type numeric;
--> error 0A000
alter table g alter c type numeric;
--> error 0A000
alter table g alter d type numeric;
-->
create table s.t(a int);
-->
create materialized view s.m as select * from s.t;
-->
drop schema s cascade;
-->
create schema s;
-->
create table s.t(a int);
-->
create materialized view s.m as select * from s.t;
-->
drop table s.t cascade;
-->
create table pk(a int);
-->
alter table pk add primary key (a);
-->
alter table pk rename to pk_old;
-->
create table pk(a int);
-->
alter table pk add primary key (a);
-->
