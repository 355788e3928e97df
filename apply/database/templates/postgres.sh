# shellcheck shell=sh disable=SC2154
# PostgreSQL's commands; see common.sh.

connect() {
	PGUSER=$(setting POSTGRES_USER)
	PGPASSWORD=$(setting POSTGRES_PASSWORD)
	export PGUSER="${PGUSER:-postgres}" PGPASSWORD
	database=$(setting LATTICE_DATABASE POSTGRES_DB PGUSER)
	export PGDATABASE="$database"
}

# sql runs its input outside the user's database, whose name is in the variable db.
sql() {
	PGOPTIONS='-c client_min_messages=error -c statement_timeout=0' psql -XqAt -v ON_ERROR_STOP=1 -v db="$database" -d template1 "$@"
}

data_dir() { sql -c 'SHOW data_directory'; }

shell() { exec psql "$@"; }

dump() {
	note_others "$(echo "SELECT string_agg(datname, ', ') FROM pg_database
		WHERE NOT datistemplate AND datname NOT IN (:'db', 'postgres', 'lattice_import') AND datname !~ '$kept_pattern'" | sql)"
	exec pg_dump
}

stand_ins="FROM pg_roles WHERE shobj_description(oid, 'pg_authid') = 'lattice import'"

discard() {
	sql >/dev/null <<-EOF
		SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = 'lattice_import';
		DROP DATABASE IF EXISTS lattice_import;
		SELECT format('DROP ROLE %I', rolname) $stand_ins \\gexec
	EOF
}

# restore fills a new database, and then renames both databases in one transaction.
restore() {
	if head -c 7 "$work/input" | grep -aqE '^(PGDMP|toc.dat)'; then
		within_room pg_restore -f "$work/plain" "$work/input"
		mv "$work/plain" "$work/input"
	fi
	! is_cut_off '^-- PostgreSQL database' 'dump complete' || die "The dump is cut off: its last line is missing."
	! grep -aqE '^ *\\c(onnect)? ' "$work/input" ||
		die "The dump switches between databases. Dump one database with pg_dump, without --create."

	if head -c 1000 "$work/input" | grep -aq '^-- PostgreSQL database'; then # with --clean, it begins by dropping what isn't there
		within_room sed -i -E '1,/^-- (Data for )?Name: /{/^DROP SCHEMA (IF EXISTS )?public;/b;/^(ALTER .* )?DROP .*;$/d;}' "$work/input"
	fi

	create_twin
	add_stand_ins
	within_room sql -d lattice_import --single-transaction -v VERBOSITY=terse -f "$work/input" >/dev/null
	objects=$(sql -d lattice_import -c 'SELECT count(*) FROM pg_class WHERE oid >= 16384')
	[ "$objects" != 0 ] || grep -aq 'dump complete' "$work/input" || die "The dump has no tables."
	sql -d lattice_import >&2 <<-EOF
		SELECT format('REASSIGN OWNED BY %I TO %s', rolname, (SELECT datdba::regrole FROM pg_database WHERE datname = :'db')) $stand_ins \\gexec
		SELECT format('DROP ROLE %I', rolname) $stand_ins AND oid NOT IN (SELECT refobjid FROM pg_shdepend) \\gexec
		ANALYZE;
		SELECT format('note: the role %I was created without a login, because the dump has grants or policies for it.', rolname) $stand_ins;
	EOF
	switch_to lattice_import
}

revert() { switch_to "$1"; }

# create_twin creates an empty database with the owner and the locale of the user's.
create_twin() {
	[ "$(echo "SELECT count(*) FROM pg_database WHERE datname = :'db'" | sql)" != 0 ] || note_new
	sql <<-'EOF'
		SELECT format('CREATE DATABASE %I TEMPLATE template0', :'db') WHERE NOT EXISTS (SELECT FROM pg_database WHERE datname = :'db') \gexec
		SELECT format('CREATE DATABASE lattice_import TEMPLATE template0 OWNER %s ENCODING %s LC_COLLATE %L LC_CTYPE %L CONNECTION LIMIT %s %s',
			datdba::regrole, encoding, datcollate, datctype, datconnlimit,
			CASE j->>'datlocprovider'
				WHEN 'i' THEN format('LOCALE_PROVIDER icu ICU_LOCALE %L', coalesce(j->>'datlocale', j->>'daticulocale'))
				WHEN 'b' THEN format('LOCALE_PROVIDER builtin BUILTIN_LOCALE %L', j->>'datlocale')
			END)
		FROM pg_database d, to_jsonb(d) j WHERE datname = :'db' \gexec
	EOF
}

# add_stand_ins creates the roles that a dump from another server mentions. Their objects go to the database's owner later.
add_stand_ins() {
	role='("[^"]+"|[a-z0-9_]+)'
	grep -aE '^(ALTER|GRANT|REVOKE|CREATE POLICY) ' "$work/input" >"$work/grants" || true
	{
		sed -nE "s/^(ALTER .* OWNER TO|.*GRANT .* TO|.*REVOKE .* FROM) $role( WITH GRANT OPTION)?;\$/\\2/p" "$work/grants"
		sed -nE "s/^ALTER DEFAULT PRIVILEGES FOR ROLE $role .*/\\1/p" "$work/grants"
		sed -nE "s/^CREATE POLICY [^(]* TO ($role(, $role)*)[ ;].*/\\1/p" "$work/grants" | tr , '\n'
	} | tr -d '"' | sort -u | while read -r name; do
		sql -v name="$name" <<-'EOF'
			SELECT format('CREATE ROLE %I; COMMENT ON ROLE %1$I IS ''lattice import''', :'name')
			WHERE :'name' <> 'public' AND NOT EXISTS (SELECT FROM pg_roles WHERE rolname = :'name') \gexec
		EOF
	done
}

# A rename keeps new clients out, and waits 5 seconds for the others to leave.
switch() {
	sql -v old="$1" -v new="$2" -v stand_ins="$stand_ins" <<-'EOF' &
		BEGIN;
		SELECT oid AS was FROM pg_database WHERE datname = :'db' \gset
		SELECT oid AS twin FROM pg_database WHERE datname = :'new' \gset
		DELETE FROM pg_db_role_setting WHERE setdatabase = :twin;
		INSERT INTO pg_db_role_setting SELECT :twin, setrole, setconfig FROM pg_db_role_setting WHERE setdatabase = :was;
		SELECT format('REVOKE ALL ON DATABASE %I FROM PUBLIC', :'new') FROM pg_database WHERE oid = :was AND datacl IS NOT NULL \gexec
		SELECT format('GRANT %s ON DATABASE %I TO %s', privilege_type, :'new', coalesce(nullif(grantee, 0)::regrole::text, 'PUBLIC'))
		FROM pg_database, aclexplode(datacl) WHERE oid = :was \gexec
		ALTER DATABASE :"db" RENAME TO :"old";
		ALTER DATABASE :"new" RENAME TO :"db";
		SELECT format('COMMENT ON ROLE %I IS NULL', rolname) :stand_ins \gexec
		COMMIT;
	EOF
	renaming=$!
	while kill -0 $renaming 2>/dev/null; do
		echo "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname IN (:'db', '$2')" | sql >/dev/null || true
		sleep 0.2
	done
	wait $renaming
}

kept() { sql -c "SELECT datname FROM pg_database WHERE datname ~ '$kept_pattern' ORDER BY 1"; }

size_of() { sql -c "SELECT pg_database_size('$1')"; }

log_in() { PGUSER=$LATTICE_USER PGPASSWORD=$LATTICE_PASSWORD psql -Xwq -h "$1" -c ''; }

admit() {
	sql -v user="$LATTICE_USER" <<-'EOF'
		\set word `printf %s "$LATTICE_PASSWORD"`
		SET log_statement = none;
		ALTER ROLE :"user" PASSWORD :'word';
	EOF
}

forget() { sql -c "DROP DATABASE \"$1\""; }

unload() {
	# shellcheck disable=SC2046
	pg_dumpall -f all.sql $(kept | sed 's/.*/--exclude-database="&"/')
	cp "$PGDATA/postgresql.auto.conf" "$PGDATA/pg_hba.conf" .
}

load() {
	echo 'DROP DATABASE :"db"' | sql
	{ sed "1,/^CREATE ROLE $PGUSER;\$/{/^CREATE ROLE $PGUSER;\$/d;}" all.sql || printf '\n\\.\nthe dump is unreadable;\n'; } |
		sql -d postgres -v VERBOSITY=terse >/dev/null
	sql -c 'SELECT datname FROM pg_database WHERE datallowconn' | while read -r name; do
		PGDATABASE=$name psql -Xqc ANALYZE </dev/null
	done

	cat postgresql.auto.conf >"$PGDATA/postgresql.auto.conf"
	cat pg_hba.conf >"$PGDATA/pg_hba.conf"
	unknown=$(sql -c "SELECT string_agg(name, ', ') FROM pg_file_settings WHERE error LIKE 'unrecognized%'")
	[ -z "$unknown" ] || die "The new version doesn't have these settings: $unknown. Remove them with ALTER SYSTEM RESET."
}
