create table n(s smallint, i int, b bigint, y numeric);
-->
insert into n values (32767, 2147483647, 9223372036854775807);
-->
insert into n(b) values ((9223372036854775807 + 10) - 9223372036854775000);
--> error 22003
insert into n(y) values (9223372036854775807 + 10);
--> error 22003
select (x * 6364136223846793005 + 1) % 1000 from (values (12345::bigint)) v(x);
--> error 22003
select (4611686018427387905 * 4) / 4;
--> error 22003
select s + s > 0 from n;
--> error 22003
select s + 1, i - 1 + 1, b - 1 + 1, i + 1::bigint, -i - 1, -b - 1 from n;
--> 32768,2147483647,9223372036854775807,2147483648,-2147483648,-9223372036854775808
select i + 1 - 1 from n;
--> error 22003
select (i * 2)::bigint from n;
--> error 22003
select count(*) from n where b + 1 > 0;
--> error 22003
select -(-i - 1) > 0 from n;
--> error 22003
select -(-b - 1) > 0 from n;
--> error 22003
select abs(-i - 1) > 0 from n;
--> error 22003
select abs(-b - 1) > 0 from n;
--> error 22003
select (-b - 1) / -1 > 0 from n;
--> error 22003
select (-i - 1) / (s - 32768) > 0 from n;
--> error 22003
select (-b - 1) % -1, b + null from n;
--> 0,NULL
select (b * 2)::text from n;
--> error 22003
select (1 | b) - 1, mod(5, b) * i from n;
--> 9223372036854775806,10737418235
select g * 2 from generate_series(2147483647, 2147483648) g;
--> 4294967294; 4294967296
select k * 2 from (select i k from n) l join (select i::bigint k from n) r using (k);
--> 4294967294
select s+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1 from n;
--> 32837
select sum(s) over (rows 1 + 1 preceding) from n limit 2 - 1;
--> 32767
update n set b = b * 2 / 2;
--> error 22003
create view doubled as select b * 2 % 10 as v, s + 1 as w, i - 1 as u from n group by b, s + 1, i - 1;
-->
select v from doubled;
--> error 22003
create view next as select coalesce(i - 1, 0) + 1 as v from n;
-->
select v from next;
--> 2147483647
create view beyond as select i + 1 > 0 as v from n;
-->
select v from beyond;
--> error 22003
create table g(a bigint, h bigint generated always as (a * 6364136223846793005 % 1000) stored);
-->
insert into g(a) values (1) returning h;
--> 5
insert into g(a) values (12345);
--> error 22003
create table c(a int check (a + 1 > 0), b int default 1 + 1);
-->
create unique index on c ((a + b));
-->
insert into c values (1), (1) on conflict ((a + b)) do nothing returning b;
--> 2
alter table c alter a type bigint;
-->
insert into c values (5000000000) returning a + 1;
--> 5000000001
