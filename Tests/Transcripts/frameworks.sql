set intervalstyle = iso_8601;
-->
select interval '1 year 2 mons 3 days 04:05:06.5', interval '0', interval '-0.25 s', array[interval '-90 min'];
--> P1Y2M3DT4H5M6.5S,PT0S,PT-0.25S,{PT-1H-30M}
set bytea_output = escape;
-->
select '\x005c41ff'::bytea, array['\x01'::bytea];
--> \000\\A\377,{"\\001"}
reset all;
-->
select count(*) > 0 from pg_type where typinput = 'array_in(cstring,oid,integer)'::regprocedure;
--> t
create table person(id serial primary key, made timestamp(6), gone date default null, mail varchar(80) default 'it''s' unique, tags text[] default '{}', data jsonb default '{}', code char(3) default 'ab', at timestamptz default '2020-01-01');
-->
select generate_subscripts(indkey, 1), indkey[0], array_lower(indkey, 1) from pg_index where indrelid = 'person'::regclass and indisprimary;
--> 0,1,0
select attname, format_type(atttypid, atttypmod), attidentity, pg_get_expr(adbin, adrelid) from pg_attribute left join pg_attrdef on adrelid = attrelid and adnum = attnum where attrelid = 'person'::regclass and attnum > 0 order by attnum;
--> id,integer,,nextval('person_id_seq'::regclass); made,timestamp(6) without time zone,,NULL; gone,date,,NULL; mail,character varying(80),,'it''s'::character varying; tags,text[],,'{}'::text[]; data,jsonb,,'{}'::jsonb; code,character(3),,'ab'::bpchar; at,timestamp with time zone,,'2020-01-01 00:00:00+00'::timestamp with time zone
create table sale(id int, person int references person on delete cascade, mail varchar(80) references person(mail) on delete cascade, constraint sale_pk primary key (id));
-->
select constraint_name, unique_constraint_name from information_schema.referential_constraints order by 1;
--> sale_mail_fkey,person_mail_key; sale_person_fkey,person_pkey
alter table sale disable trigger all;
-->
insert into sale values (1, 99);
-->
alter table sale enable trigger all;
-->
insert into sale values (2, 99);
--> error 23503
insert into sale values (1) on conflict on constraint sale_pk do nothing;
-->
delete from sale where ctid in (select sale.ctid from sale limit 1) returning id;
--> 1
insert into person(mail) values ('a'), ('b') returning id;
--> 1; 2
insert into sale values (1, 1, 'a');
-->
begin;
-->
alter table person disable trigger all;
-->
delete from person;
-->
select count(*) from sale;
--> 1
rollback;
-->
alter table person drop constraint person_pkey;
--> error 2BP01
create view mails as select mail from person;
-->
alter table person drop constraint person_pkey cascade;
-->
select * from sale;
--> 1,1,a
select * from mails order by 1;
--> a; b
select conname from pg_constraint where conrelid = 'sale'::regclass order by 1;
--> sale_mail_fkey; sale_pk
insert into person(mail) values ('c') returning id;
--> 3
insert into person(id, mail) values (1, 'd');
-->
insert into person(mail) values ('a');
--> error 23505
insert into person(id, mail) values (null, 'e');
--> error 23502
delete from person where mail = 'a';
-->
select count(*) from sale;
--> 0
create table metric(k text, at bigint, v numeric, twice numeric generated always as (v * 2) stored, constraint metric_pk primary key (k, at));
-->
insert into metric values ('007', 1, 1.50);
-->
alter table metric drop constraint metric_pk, add constraint metric_pk primary key (k, at, v);
-->
insert into metric values ('007', 1, 2);
-->
insert into metric values ('007', 1, 2);
--> error 23505
select * from metric order by v;
--> 007,1,1.50,3.00; 007,1,2,4
create table tree(name text primary key, parent text references tree on delete cascade);
-->
insert into tree values ('a', null), ('b', 'a');
-->
alter table tree drop constraint tree_pkey;
--> error 2BP01
alter table tree drop constraint tree_pkey cascade;
-->
insert into tree values ('a', 'z');
-->
select count(*) from tree;
--> 3
create table old(id bigserial primary key, x text);
-->
insert into old(x) values ('a'), ('b');
-->
alter table old rename to renamed;
-->
select conname from pg_constraint where conrelid = 'renamed'::regclass order by 1;
--> old_pkey
alter index old_pkey rename to renamed_pkey;
-->
select conname from pg_constraint where conrelid = 'renamed'::regclass order by 1;
--> renamed_pkey
alter table renamed add column other int primary key;
--> error 42P16
alter table renamed drop column id;
-->
alter table renamed add column id serial primary key;
-->
select * from renamed order by id;
--> a,1; b,2
insert into renamed values ('c', 1);
--> error 23505
create temp table staged(a int primary key);
-->
select column_name, table_schema like 'pg_temp%' from information_schema.columns where table_name = 'staged';
--> a,t
select relname, relpersistence from pg_class where relnamespace = pg_my_temp_schema() order by 1;
--> staged,t; staged_pkey,t
select count(*) from pg_tables where schemaname = 'public' and tablename = 'staged';
--> 0
create view first_mail as select min(mails.mail) from mails;
-->
alter table mails rename to former_mails;
-->
select * from first_mail;
--> b
select typname, typelem from pg_type where typname in ('int2vector', 'oidvector') order by 1;
--> int2vector,21; oidvector,26
