-- MySQL dump, written by hand
DROP SCHEMA IF EXISTS shop;
create database shop
  character set utf8mb4;
use shop;
CREATE TABLE notes (text text);
CREATE PROCEDURE clear() DELETE FROM shop.notes;
INSERT INTO notes VALUES ('first
drop schema old;
use shop;
');
