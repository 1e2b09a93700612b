select length(U&'it''\0301s'), length(quote_literal(U&'''\0301')), length(quote_ident(U&'"\0301')), length(format('%L', U&'\005c\0301'));
--> 5,5,5,6
select length(left(U&'e\0301x', 1)), length(right(E'a\r\n', 1)), ascii(reverse(U&'e\0301')), length(lpad(U&'e\0301', 3)), length(substr(U&'e\0301x', 0, 2));
--> 1,1,769,3,1
select length(U&'e\0301'::varchar(1)), length(translate(U&'e\0301', 'e', '')), length(split_part(E'a\r\nb', E'\n', 1)), cardinality(string_to_array(U&'a,\0301b', ','));
--> 1,1,2,2
select regexp_instr(U&'e\0301x', 'x'), regexp_count(U&'e\0301e', '.', 2), length((array[U&'"\0301,b'])[1]);
--> 3,2,4
select U&'\00e9' = U&'e\0301', array[U&'\00e9'] @> array[U&'e\0301'], array_position(array[U&'\00e9', U&'e\0301'], U&'e\0301');
--> f,f,2
select count(*) from jsonb_object_keys(jsonb_build_object(U&'\00e9', 1, U&'e\0301', 2));
--> 2
select jsonb_build_array(U&'\00e9') ? U&'e\0301', to_jsonb(U&'\00e9'::text) @> to_jsonb(U&'e\0301'::text), jsonb_build_object(U&'\00e9', 1) - U&'e\0301' = '{}';
--> f,f,f
select cardinality(array_agg(distinct t)), 'é' ~ U&'\00e9', 'é' ~ U&'e\0301' from (values (U&'\00e9'), (U&'e\0301')) v(t);
--> 2,t,f
create type accent as enum (U&'\00e9', U&'\0301''x');
-->
select U&'e\0301'::accent;
--> error 22P02
select length(U&'\0301''x'::accent::text);
--> 3
select starts_with('only $20', 'only'), encode('$2', 'hex'), array_cat(array['$2'], array['$1']), get_byte('a$2', 2);
--> t,2432,{$2,$1},50
create table "a*/b"("c*/" serial, t text default '" /* SEQUENCE */ AUTOINCREMENT');
-->
insert into "a*/b" default values returning *;
--> 1," /* SEQUENCE */ AUTOINCREMENT
select count(*) from pg_tables where tablename like 'a*/%';
--> 1
drop table "a*/b";
-->
select count(*) from pg_class where relname like 'a*/%';
--> 0
create type "x*/|""y" as enum ('b', 'a');
-->
create view typed as select 'a'::"x*/|""y" e, true b union all select 'b'::"x*/|""y", false;
-->
select e, b from typed order by e;
--> b,f; a,t
create table "it's"(id serial, t text check (t <> '"a.b" COLLATE NOCASE'));
-->
insert into "it's"(t) values ('x') returning id;
--> 1
select pg_get_constraintdef(oid) like '%''"a.b" COLLATE NOCASE''%' from pg_constraint where conrelid = '"it''s"'::regclass;
--> t
prepare "as"  as select 5;
-->
execute "as";
--> 5
select length(to_char(date '2024-01-02', U&'"\0301DD"DD')), right(to_char(5, U&'"\03019"9'), 3);
--> 5,9 5
