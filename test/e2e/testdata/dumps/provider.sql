-- The shapes of the dumps from Heroku, Supabase and RDS, in one file.
SET transaction_timeout = 0;
SET default_tablespace = fast;
CREATE SCHEMA public;
CREATE SCHEMA _heroku;
ALTER SCHEMA _heroku OWNER TO heroku_admin;
CREATE SCHEMA vault;
CREATE EXTENSION IF NOT EXISTS "unaccent" WITH SCHEMA "extensions";
CREATE EXTENSION IF NOT EXISTS supabase_vault WITH SCHEMA vault;
COMMENT ON EXTENSION supabase_vault IS 'secrets';
CREATE EXTENSION IF NOT EXISTS aws_s3 WITH SCHEMA public;
CREATE FUNCTION _heroku.refuse() RETURNS event_trigger
    LANGUAGE plpgsql
    AS $$ BEGIN RAISE 'ask the provider'; END $$;
CREATE TABLE public.orders (id integer);
COPY public.orders (id) FROM stdin;
7
\.
COPY vault.secrets (id) FROM stdin;
1
\.
GRANT ALL ON FUNCTION pg_catalog.only_at_the_provider() TO rds_superuser;
GRANT SELECT ON TABLE public.orders TO anon;
ALTER PUBLICATION "supabase_realtime" OWNER TO "postgres";
CREATE EVENT TRIGGER refuse ON sql_drop
   EXECUTE FUNCTION _heroku.refuse();
ALTER EVENT TRIGGER refuse OWNER TO heroku_admin;
