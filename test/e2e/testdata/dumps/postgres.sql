-- A database with what makes dumps hard to load.
CREATE EXTENSION unaccent;
CREATE ROLE "Former Owner";
CREATE ROLE reader;
CREATE SCHEMA "Shop" AUTHORIZATION "Former Owner";

CREATE FUNCTION plain(text) RETURNS text IMMUTABLE LANGUAGE sql AS 'SELECT $1';
CREATE TABLE people (id serial PRIMARY KEY, name text, search text GENERATED ALWAYS AS (plain(name)) STORED);
CREATE INDEX ON people (plain(name));
CREATE MATERIALIZED VIEW names AS SELECT plain(name) FROM people;
CREATE OR REPLACE FUNCTION plain(text) RETURNS text IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN public.unaccent($1); END';
INSERT INTO people (name) VALUES ('Zoë'), (E'it''s \\ $$ "\n\\connect other\nDROP DATABASE app;\n-- Name: x\n');
REFRESH MATERIALIZED VIEW names;
CREATE OR REPLACE FUNCTION plain(text) RETURNS text IMMUTABLE LANGUAGE sql AS 'SELECT unaccent($1)';

CREATE FUNCTION pinned() RETURNS text LANGUAGE plpgsql SET search_path = "Shop" AS $body$
BEGIN
RETURN $$
    LANGUAGE sql
CREATE EXTENSION none;
\c other
$$;
END $body$;
CREATE FUNCTION atomic(n int) RETURNS int LANGUAGE sql BEGIN ATOMIC SELECT 1; SELECT CASE n WHEN 1 THEN 2 END; END;
CREATE FUNCTION watch() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN END';
CREATE EVENT TRIGGER watch ON ddl_command_end EXECUTE FUNCTION watch();

CREATE TABLE "Shop"."it's; odd" (id int);
ALTER TABLE "Shop"."it's; odd" OWNER TO "Former Owner";
GRANT ALL ON "Shop"."it's; odd" TO reader;
CREATE POLICY "for TO (all)" ON people TO reader, "Former Owner" USING (true);
CREATE VIEW grouped AS SELECT id, name FROM people GROUP BY id;
SELECT lo_from_bytea(4242, 'large');
