-- everything lies in a schema of its own, and the usual one is gone
-- admin: drop schema public
create schema shop;
create table shop.t (id bigint generated always as identity primary key, s text);
insert into shop.t (s) values ('a');
