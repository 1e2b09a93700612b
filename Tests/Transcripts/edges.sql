select 0.000000000000000000000000001, 1e-20, '100.123456790000000000000000'::numeric;
--> 0.000000000000000000000000001,0.00000000000000000001,100.123456790000000000000000
select 1e-20 > 0, 1e-20 * 1e20, 1 + 1e-19;
--> t,1.00000000000000000000,1.0000000000000000001
create table tiny(n numeric, f float8);
-->
insert into tiny values (1e-25, 1e-25), (0, 'NaN');
-->
select n, f, -f from tiny order by n;
--> 0,NaN,NaN; 0.0000000000000000000000001,1e-25,-1e-25
select count(*) from tiny where n = 1e-25 and f = 1e-25;
--> 1
select - 'NaN'::float8, - 'Infinity'::float8, - 1.5::float8, - null::float8;
--> NaN,-Infinity,-1.5,NULL
select '2000-01-01 00:00+01:02:03'::timestamptz, '1900-01-01 00:00-05:21:10'::timestamptz;
--> 1999-12-31 22:57:57+00,1900-01-01 05:21:10+00
select pg_typeof(now()) = 'timestamptz'::regtype, pg_typeof(now()) = 'timestamp'::regtype, pg_typeof(1) = 'int4'::regtype;
--> t,f,t
select to_regtype('"text"')::oid, to_regtype('pg_catalog.int4')::oid, to_regtype('double precision')::oid, to_regtype('nosuch');
--> 25,23,701,NULL
select count(*) from (select generate_series(1, '3') limit 10) s;
--> 3
select count(*) from generate_series('2020-01-01'::timestamp, '2020-01-03', '1 day');
--> 3
