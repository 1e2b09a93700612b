create table u(id serial primary key, iv interval unique, j jsonb unique, a numeric[] unique, ia interval[] unique, k int);
-->
insert into u(iv) values ('1 day'), ('24 hours');
--> error 23505
insert into u(j) values ('{"a":1}'), ('{"a":1.0}');
--> error 23505
insert into u(a) values ('{1.0}'), ('{1.00}');
--> error 23505
insert into u(ia) values ('{1 day}'), ('{24:00}');
--> error 23505
insert into u(iv, j) values ('1 day', '1'), ('1 hour', '2'), (null, null), (null, null);
-->
update u set iv = '24 hours' where j = '2';
--> error 23505
insert into u(iv) values ('24 hours') on conflict do nothing returning k;
-->
insert into u(iv) values ('24 hours') on conflict (iv) do update set k = 1 returning iv, k;
--> 1 day,1
insert into u(j) values ('1.0') on conflict on constraint u_j_key do update set k = 2 returning j, k;
--> 1,2
select indexname from pg_indexes where tablename = 'u' order by 1;
--> u_a_key; u_ia_key; u_iv_key; u_j_key; u_pkey
alter table u rename column iv to length;
-->
alter table u rename to w;
-->
alter index u_j_key rename to w_j_key;
-->
insert into w(length) values ('24 hours');
--> error 23505
insert into w(j) values ('1.0');
--> error 23505
create table copied (like w including indexes);
-->
insert into copied(id, j) values (1, '1'), (2, '1.0');
--> error 23505
alter table w drop constraint w_j_key;
-->
insert into w(j) values ('1.0');
-->
alter table w add unique (j);
--> error 23505
create unique index on w (j);
--> error 23505
create unique index partial on w (j) where k > 0;
-->
insert into w(j, k) values ('1.00', 5);
--> error 23505
insert into w(j, k) values ('1.00', 5) on conflict (j) where k > 0 do nothing returning k;
-->
drop index partial;
-->
insert into w(j, k) values ('1.00', 5);
-->
alter table w drop column a;
-->
alter table w alter length type text;
-->
insert into w(length) values ('24:00:00'), ('anything');
-->
delete from w where length = 'anything';
-->
alter table w alter length type interval using length::interval;
--> error 23505
create table p(iv interval primary key);
-->
create table r(iv interval references p);
-->
insert into p values ('1 day');
-->
insert into p values ('24 hours');
--> error 23505
insert into r values ('1 day');
-->
create table two(k int, j jsonb, primary key (k, j));
-->
insert into two values (1, '1'), (2, '1.0');
-->
insert into two values (1, '1.0');
--> error 23505
create table later(iv interval unique deferrable);
-->
insert into later values ('1 day'), ('2 days');
-->
update later set iv = iv + '1 day';
-->
insert into later values ('48 hours');
--> error 23505
create temp table own(j jsonb unique);
-->
insert into own values ('1'), ('1.0');
--> error 23505
create table v(v varchar(2)[] default '{}'::varchar(2)[], c char(2)[]);
-->
insert into v(v) values ('{abcdef}');
--> error 22001
insert into v(c) values (array['abc']);
--> error 22001
insert into v(v) select '{abc}';
--> error 22001
insert into v values ('{"ab  ", NULL}', '{a}') returning *;
--> {ab,NULL},{"a "}
update v set v = v || 'abc'::varchar;
--> error 22001
insert into v(v) values ('{abcdef,g}'::varchar(2)[]), (array['xyz']::varchar(2)[]), (default) returning v;
--> {ab,g}; {xy}; {}
select count(*) from v where v = '{abc}';
--> 0
