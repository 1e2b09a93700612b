create table sale(id int primary key, price numeric(10,2), quantity int, version text, at timestamptz, data jsonb);
-->
insert into sale values (1, 60, 2, '1.1', '2024-07-01 02:00+00', '{"role": "admin"}'), (2, 70, 2, '1.10', '2024-07-01 15:00+00', '{"role": ["admin"]}'), (3, 1, 1, '2', '2024-07-02 15:00+00', '[["admin"], "guest"]');
-->
select case when price * quantity > 100 then version else 'other' end, count(*) from sale group by 1 order by 1;
--> 1.1,1; 1.10,1; other,1
select count(distinct case when price * quantity > 100 then version end) from sale;
--> 2
select id from sale where (case when price * quantity > 100 then version end) = '1.1';
--> 1
select count(distinct version || (price * quantity > 0)::text), max(case when price * quantity > 0 then '1.10' end || '') > '1.1' from sale;
--> 3,t
select id from sale where data @> '{"role": "admin"}';
--> 1
select id from sale where data @> '{"role": ["admin"]}';
--> 2
select id from sale where data @> '"guest"';
--> 3
select id from sale where data @> '["admin"]';
-->
create view daily as select at::date::text as day, extract(hour from min(at)) as hour, max(coalesce(price, 0.00)) as most, 1.50 as rate from sale group by 1;
-->
create materialized view days as select distinct at::date as day from sale;
-->
set time zone 'America/New_York';
-->
select * from daily order by 1;
--> 2024-06-30,22,60.00,1.50; 2024-07-01,11,70.00,1.50; 2024-07-02,11,1.00,1.50
refresh materialized view days;
-->
select * from days order by 1;
--> 2024-06-30; 2024-07-01; 2024-07-02
set time zone 'UTC';
-->
select * from daily order by 1;
--> 2024-07-01,2,70.00,1.50; 2024-07-02,15,1.00,1.50
select left('abc', '2'), repeat('a', '2'), round('2.5', 0);
--> ab,aa,3
create table host(id int, ip inet unique, mac macaddr);
-->
insert into host values (1, '10.0.0.9', '08:00:2b:01:02:03'), (2, '10.0.0.10/32', '08-00-2B-01-02-03'), (3, '0:0:0:0:0:0:0:1', '0800.2b01.0204'), (4, '10.0.0.0/8', null);
-->
select id from host where ip = '10.0.0.10';
--> 2
select id from host where ip in ('::1', '10.0.0.0');
--> 3
select id from host where ip > '10.0.0.9' order by ip;
--> 2; 3
select id from host order by ip desc;
--> 3; 2; 1; 4
select count(distinct mac), min(ip) from host;
--> 2,10.0.0.0/8
insert into host values (5, '10.0.0.9/32', null);
--> error 23505
select 2::int2 >> 1, 2::int2 << 1, 1::int2 << 15, 1::int2 << 16;
--> 1,4,-32768,0
alter table if exists gone rename a to b;
-->
set time zone 'Asia/Tokyo';
-->
select '08:00'::time::timetz, '08:00'::time = '08:00+09'::timetz;
--> 08:00:00+09,t
select - '08:15:42.5'::time;
--> -08:15:42.5
