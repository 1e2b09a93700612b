create table s(a int, b text, n numeric(10,2));
-->
insert into s values (1, 'x', 1.5), (1, 'y', 2), (2, 'x', 3), (2, null, 4);
-->
select a, b, sum(n), count(*) from s group by rollup(a, b) order by a, b, 3;
--> 1,x,1.50,1; 1,y,2.00,1; 1,NULL,3.50,2; 2,x,3.00,1; 2,NULL,4.00,1; 2,NULL,7.00,2; NULL,NULL,10.50,4
select a, b, sum(n), grouping(a, b) from s group by cube(a, b) order by a, b, 4;
--> 1,x,1.50,0; 1,y,2.00,0; 1,NULL,3.50,1; 2,x,3.00,0; 2,NULL,4.00,0; 2,NULL,7.00,1; NULL,x,4.50,2; NULL,y,2.00,2; NULL,NULL,4.00,2; NULL,NULL,10.50,3
select a, b, sum(n) from s group by grouping sets ((a), (b), ()) order by a, b, 3;
--> 1,NULL,3.50; 2,NULL,7.00; NULL,x,4.50; NULL,y,2.00; NULL,NULL,4.00; NULL,NULL,10.50
select a, sum(n) from s group by a, rollup(b) order by a, 2;
--> 1,1.50; 1,2.00; 1,3.50; 2,3.00; 2,4.00; 2,7.00
select coalesce(b, 'all'), sum(n) from s group by rollup(b) order by 1, 2;
--> all,4.00; all,10.50; x,4.50; y,2.00
select a * 2, sum(a) from s group by rollup(a * 2) order by 1;
--> 2,2; 4,4; NULL,6
select a, sum(n) from s where a > 1 group by rollup(a) having sum(n) > 1 order by a nulls first;
--> NULL,7.00; 2,7.00
select a, sum(n) from s where a > 100 group by rollup(a);
--> NULL,NULL
select a from s group by grouping sets ((a), ()) order by a;
--> 1; 2; NULL
select q.a, q.s from (select a, sum(n) s from s group by rollup(a)) q where q.a is null;
--> NULL,10.50
select a, b, count(*) from s group by rollup((a, b)) order by a, b, 3;
--> 1,x,1; 1,y,1; 2,x,1; 2,NULL,1; NULL,NULL,4
select a, count(*) c from s group by rollup(1) order by c desc, a limit 2;
--> NULL,4; 1,2
create table w(a int, b int);
-->
insert into w values (1, 1), (2, 1), (3, 2), (4, 2), (5, 3);
-->
select a from w order by b fetch first 3 rows with ties;
--> 1; 2; 3; 4
select a, b from w order by b desc fetch first 2 rows with ties;
--> 5,3; 3,2; 4,2
select a from w order by b offset 1 rows fetch next 2 rows with ties;
--> 2; 3; 4
select a from w fetch first 1 rows with ties;
--> error 42601
create table gk(id int primary key, a int, b int);
-->
insert into gk values (1, 1, 2), (2, 1, 3);
-->
select a, b from gk group by a;
--> error 42803
select a, count(*) from gk;
--> error 42803
select id, a, b from gk group by id order by id;
--> 1,1,2; 2,1,3
select a + 1, count(*) from gk group by a + 1;
--> 2,2
select a + 1, count(*) from gk group by a;
--> 2,2
select a + b, count(*) from gk group by a + 1;
--> error 42803
select a, (select count(*) from gk g where g.a = gk.a) from gk group by a;
--> 1,2
select a as x, sum(b) from gk group by x having b > 1;
--> error 42803
select a as x, sum(b) from gk group by x having max(b) > 1 order by sum(b), x;
--> 1,5
select a from gk group by a order by b;
--> error 42803
select g.a, h.b, count(*) from gk g join gk h on g.id = h.id group by g.id, h.id order by 1, 2;
--> 1,2,1; 1,3,1
select sum(b) over (), count(*) from gk;
--> error 42803
select sum(count(*)) over (order by a), a from gk group by a;
--> 2,1
select a from gk having count(*) > 0;
--> error 42803
select count(*), max(a) from gk having count(*) > 0;
--> 2,1
select case when a > 0 then 'x' end, count(*) from gk group by case when a > 0 then 'x' end;
--> x,2
select b as z, count(*) from (values (2), (2)) v(b) group by rollup(z) order by 1;
--> 2,2; NULL,2
select abs(b), count(*) from (values (2), (2)) v(b) group by rollup(abs) order by 1;
--> 2,2; NULL,2
select unnest(x) u, count(*) from (values (array[1, 2]), (array[2])) v(x) group by u order by 1;
--> 1,1; 2,2
select distinct on (u) unnest(x) u from (values (array[1, 2]), (array[2])) v(x) order by u;
--> 1; 2
select distinct on (a) a, b::text from (values (1, 9), (1, 10)) v(a, b) order by a, b;
--> 1,10
