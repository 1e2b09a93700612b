create table parent(id int primary key);
-->
create table child(a int constraint soft references parent deferrable, b int constraint hard references parent, c int constraint late references parent deferrable initially deferred, u int constraint single unique deferrable);
-->
begin;
-->
set constraints all deferred;
-->
insert into child(a) values (1);
-->
insert into parent values (1);
-->
commit;
-->
insert into child(a) values (2);
--> error 23503
begin;
-->
set constraints all deferred;
-->
insert into child(b) values (2);
--> error 23503
rollback;
-->
begin;
-->
set constraints soft deferred;
-->
insert into child(a) values (2);
-->
commit;
--> error 23503
begin;
-->
set constraints soft deferred;
-->
insert into child(a) values (2);
-->
set constraints late immediate;
-->
savepoint one;
-->
set constraints soft immediate;
--> error 23503
rollback to one;
-->
insert into child(c) values (3);
--> error 23503
rollback to one;
-->
insert into child(a) values (3);
-->
insert into parent values (2), (3);
-->
set constraints all immediate;
-->
commit;
-->
begin;
-->
insert into child(c) values (4);
-->
set constraints all immediate;
--> error 23503
rollback;
-->
begin;
-->
savepoint one;
-->
set constraints all deferred;
-->
insert into child(a) values (4);
-->
rollback to one;
-->
insert into child(a) values (4);
--> error 23503
rollback;
-->
begin;
-->
set constraints single deferred;
-->
insert into child(u) values (1), (1);
-->
set constraints single immediate;
--> error 23505
rollback;
-->
begin;
-->
set constraints all deferred;
-->
alter table parent add name text;
-->
insert into child(a, u) values (5, 1), (5, 1);
-->
insert into parent values (5);
-->
update child set u = null;
-->
commit;
-->
insert into child(u) values (1), (1);
--> error 23505
select pg_get_constraintdef(oid) like '%INITIALLY DEFERRED' from pg_constraint where conname = 'soft';
--> f
select a from child order by 1;
--> 1; 2; 3; 5; 5
begin;
-->
set constraints hard deferred;
--> error 42809
rollback;
-->
begin;
-->
set constraints missing immediate;
--> error 42704
rollback;
-->
