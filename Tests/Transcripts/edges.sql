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
create table page(id int, at timestamp, u uuid, b bytea, a int[], m numeric(5,1)[], t time);
-->
insert into page values (2, '2024-01-01', 'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11', '\x00ff', array[1::int8], array[1.16], '01:02+00'::timetz);
-->
select (at, id) > ('2024-01-01T00:00:00', 1), ('2024-01-01T00:00:00', 3) > (at, id), (at, id) is distinct from ('2024-01-01', 2) from page;
--> t,t,f
select (u, id) in (('A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11', 2), (null, 3)) from page;
--> t
select b = any('{"\\x00ff"}'), b <> all('{"\\x00ff"}'), a, m, t from page;
--> t,f,{1},{1.2},01:02:00
select id from page offset null;
--> 2
select interval '1 day' / 7, interval '1 month' / 3;
--> 03:25:42.857143,10 days
prepare typed(bool, bool, int) as select case when id = 2 then $1 else $2 end, coalesce($3, $3) + 1 from page;
-->
execute typed(true, false, 1);
--> t,2
prepare cut as select $1::varchar(2);
-->
execute cut('abc');
--> ab
begin;
-->
set local application_name = 'first';
-->
savepoint s;
-->
set application_name = 'second';
-->
declare late cursor with hold for select 1;
-->
rollback to s;
-->
show application_name;
--> first
declare kept cursor with hold for select 2;
-->
commit;
-->
select current_setting('application_name') = 'second';
--> f
fetch late;
--> error 34000
begin;
-->
declare undone cursor with hold for select 3;
-->
rollback;
-->
fetch undone;
--> error 34000
fetch kept;
--> 2
select power('NaN'::numeric, -1e-400), power('infinity'::numeric, -1e-400), div('infinity'::numeric, 1e400);
--> NaN,0,Infinity
select trunc(1e3000, -3001), length(round(1.5, 3000)::text);
--> 0,3002
select overlay('abcde', 'X', 2, -3), trim_array(array[1, 2], null::int) is null;
--> aXabcde,t
select count(*) from generate_series(2, 2, null::int);
--> 0
select count(*) from generate_series(2, 2, length(''));
--> error 22023
select i from generate_subscripts(array[7, 8], 1, false) i;
--> 1; 2
select i from generate_subscripts(array[7, 8], length('a')) i;
--> 1; 2
select generate_subscripts(array[7, 8], length('a'));
--> 1; 2
select count(*) from generate_series(2.5, 2.5, null::numeric);
--> 0
create table own_row(id int primary key, "RowId" int, "true" int, b bool);
-->
insert into own_row values (1, 1, 0, true), (2, 1, 0, true), (3, 1, 0, true);
-->
delete from own_row using (select 2 z) q where id = z;
-->
merge into own_row using (select 3 z) s on id = z when matched then delete;
-->
select id, b is true from own_row;
--> 1,t
create table own_case("ID" int);
-->
insert into own_case values (1), (2);
-->
delete from own_case where exists (select 1 from own_row where id = "ID");
-->
select * from own_case;
--> 2
