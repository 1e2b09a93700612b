create table t(a int, n numeric(10,2), f float8, r real);
-->
insert into t values (1, 1.25, 0.1, 0.1), (2, null, 'NaN', null);
-->
select n+n+n+n+n+n+n+n+n+n+n+n+n+n+n+n+n+n+n+n+n+n+n+n from t order by a;
--> 30.00; NULL
select n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n-n from t order by a;
--> -185.00; NULL
select n*n/2*n/2*n/2*n/2*n/2*n/2*n/2*n/2*n/2*n/2%7+a from t order by a;
--> 1.01136868377216160297393798828125000000; NULL
select f+f+f+f+f+f+f+f+f+f+f+f+f+f+f+f+f+f+f+f+f+f+f+f+f+f+f+f+f+f+f+f+f+f+f+f+f+f+f+f from t order by a;
--> 4.000000000000002; NaN
select a-f-a-f-a-f-a-f-a-f-a-f-a-f-a-f-a-f-a-f-a-f-a-f-a-f-a-f-a-f-a-f-a-f-a-f-a-f-a-f-a-f-a-f-a-f-a-f-a-f-a-f-a-f-a-f-a-f-a-f-a-f-a-f-a-f-a-f-a-f-a-f-a-f-a-f-a-f-a-f-a-f-a-f-a-f-a-f-a-f-a-f-a-f-a-f-a-f-a-f-a-f-a-f-a-f-a-f-a-f-a-f-a-f-a-f-a-f-a-f-a-f-a-f-a-f-a-f-a-f-a-f-a-f-a-f-a-f-a-f from t order by a;
--> -75; NaN
select r+r+r+r+r+r+r+r+r+r+r+r+r+r+r+r+r+r+r+r+r+r+r+r+r+r+r+r+r+r+r+r+r+r+r+r+r+r+r+r from t order by a;
--> 3.9999983; NULL
select n+n+n+n+n+n+n+n+n+n+n+n+r+r+r+r+r+r+r+r+r+r+r+r from t order by a;
--> 16.200000017881393; NULL
select f*1e30*1e30*1e30*1e30*1e30*1e30*1e30*1e30*1e30*1e30*1e30*1e30 from t order by a;
--> error 22003
select n/1/1/1/1/1/1/1/1/1/1/1/1/0 from t order by a;
--> error 22012
select case when a = 20 then 0 else case when a = 19 then 1 else case when a = 18 then 2 else case when a = 17 then 3 else case when a = 16 then 4 else case when a = 15 then 5 else case when a = 14 then 6 else case when a = 13 then 7 else case when a = 12 then 8 else case when a = 11 then 9 else case when a = 10 then 10 else case when a = 9 then 11 else case when a = 8 then 12 else case when a = 7 then 13 else case when a = 6 then 14 else case when a = 5 then 15 else case when a = 4 then 16 else case when a = 3 then 17 else case when a = 2 then 18 else -1 end end end end end end end end end end end end end end end end end end end from t order by a;
--> -1; 18
select case when a = 1 then 1.5 else case when a = 3 then 2 end end from t order by a;
--> 1.5; NULL
select case a when 1 then 1 else case when a = 2 then 5 end end from t order by a;
--> 1; 5
select (select v + 1 as v from (select v + 1 as v from (select v + 1 as v from (select v + 1 as v from (select v + 1 as v from (select v + 1 as v from (select v + 1 as v from (select v + 1 as v from (select v + 1 as v from (select v + 1 as v from (select v + 1 as v from (select v + 1 as v from (select t.a as v) x) x) x) x) x) x) x) x) x) x) x) x) from t order by a;
--> 13; 14
select * from (select * from (select * from (select * from (select * from (select * from (select * from (select * from (select * from (select * from (select * from (select * from (select * from (select * from (select * from (select * from (select * from (select * from (select * from (select * from (select * from (select * from (select * from (select * from (select * from (select * from (select * from (select * from (select * from (select * from (select * from (select * from (select * from (select * from (select * from (select * from (select * from (select * from (select * from (select * from (select a from t) x) x) x) x) x) x) x) x) x) x) x) x) x) x) x) x) x) x) x) x) x) x) x) x) x) x) x) x) x) x) x) x) x) x) x) x) x) x) x) x order by a;
--> 1; 2
select * from (select * from (select * from (select * from (select * from (select * from (with t as (select 7 as a) select * from (select * from (select * from (select * from (select * from (select * from (select a from t) x) x) x) x) x) x) x) x) x) x) x) x;
--> 7
select * from (select * from (select * from (select * from (select * from (select * from (select (select v from (select v from (select a as v) y) z) from t) x(b)) x(b)) x(b)) x(b)) x(b)) x(b) order by b;
--> 1; 2
create view deep as select * from (select * from (select * from (select * from (select * from (select * from (select * from (select * from (select * from (select * from (select * from (select * from (select * from (select * from (select * from (select * from (select * from (select * from (select * from (select * from (select a from t) x) x) x) x) x) x) x) x) x) x) x) x) x) x) x) x) x) x) x) x;
-->
select sum(a) from deep;
--> 3
drop table t;
--> error 2BP01
