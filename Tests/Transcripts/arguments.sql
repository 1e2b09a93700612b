set search_path = w;
-->
drop schema if exists w cascade;
-->
create schema w;
-->
create table t(c varchar(3));
-->
insert into t values('abc');
-->
prepare p as delete from t where c=$1;
-->
execute p('abcdef');
-->
select * from t;
--> abc
deallocate all;
-->
drop schema if exists w cascade;
-->
create schema w;
-->
create table t(v varchar(3),w text);
-->
prepare p as insert into t values($1,$2);
-->
execute p('abcdef','a');
--> error 22001
execute p('a',true);
-->
execute p('b',1.50);
-->
select * from t;
--> a,true; b,1.50
execute p('c');
--> error 42601
execute p('c','d','e');
--> error 42601
deallocate all;
-->
drop schema if exists w cascade;
-->
create schema w;
-->
set timezone='Asia/Tokyo';
-->
create table t(v timestamptz);
-->
prepare p as insert into t values($1);
-->
execute p('2020-01-01 00:00+00'::timestamptz);
-->
select * from t;
--> 2020-01-01 09:00:00+09
execute p('2020-01-01 00:00');
-->
execute p(date '2020-01-02');
-->
execute p(null);
-->
select * from t;
--> 2020-01-01 09:00:00+09; 2020-01-01 00:00:00+09; 2020-01-02 00:00:00+09; NULL
deallocate all;
-->
drop schema if exists w cascade;
-->
create schema w;
-->
create type e as enum('a');
-->
create table t(a numeric(5,2),b numeric,c bytea,d int[],e e,f jsonb,g timestamp(0),h bool,i int,j real,k interval,l char(3),m timestamptz[]);
-->
prepare p as insert into t values($1,$2,$3,$4,$5,$6,$7,$8,$9,$10,$11,$12,$13) returning *;
-->
execute p(1.255,1.50,'\x00ff',array[1,2],'a','{"b":1}','2020-01-01 10:00:00.7','yes',2.5,0.1,'1 day','a','{2020-01-01}');
--> 1.26,1.50,\x00ff,{1,2},a,{"b": 1},2020-01-01 10:00:01,t,3,0.1,1 day,a  ,{"2020-01-01 00:00:00+09"}
prepare q as select $1::char(2),$2::varchar(2),$3;
-->
execute q('abc','abc',1);
--> ab,ab,1
set transaction read only;
-->
delete from t;
-->
