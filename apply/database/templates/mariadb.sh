# shellcheck shell=sh disable=SC2154,SC2016
# MariaDB's commands; see common.sh.

connect() {
	user=root
	MYSQL_PWD=$(setting MARIADB_ROOT_PASSWORD MYSQL_ROOT_PASSWORD)
	export MYSQL_PWD
	unset MYSQL_HOST MARIADB_HOST # a shared env_file may have them for the app
	if ! sql -e 'DO 1' 2>/dev/null && [ -n "$(setting MARIADB_USER MYSQL_USER)" ]; then # root may have a random password
		user=$(setting MARIADB_USER MYSQL_USER)
		MYSQL_PWD=$(setting MARIADB_PASSWORD MYSQL_PASSWORD)
	fi
	database=$(setting LATTICE_DATABASE MARIADB_DATABASE MYSQL_DATABASE)
	case $database in *[\`\'\\]* | -*) die "The database's name can't contain quotes or backslashes, or begin with a hyphen." ;; esac
}

sql() { mariadb -u "$user" --batch --raw --skip-column-names --default-character-set=utf8mb4 --max-allowed-packet=1G "$@"; }

dump_with() { mariadb-dump -u "$user" --single-transaction --routines --events --hex-blob --max-allowed-packet=1G "$@"; }

own_databases="FROM information_schema.schemata
	WHERE schema_name NOT IN ('mysql', 'sys', 'information_schema', 'performance_schema', 'lattice_import')"

others() { sql -e "SELECT schema_name $own_databases AND schema_name <> '$database' AND schema_name NOT RLIKE '$kept_pattern'" | xargs; }

need_database() {
	[ -n "$database" ] || die "The app doesn't set MARIADB_DATABASE, so choose a database with --database. The server has: $(others)"
}

shell() { exec mariadb -u "$user" ${database:+"--database=$database"} "$@"; }

# history_option prints the option without which a dump loses the past of system-versioned tables. It's new in version 10.11.
history_option() { mariadb-dump --help | grep -o -m 1 -e --dump-history || true; }

dump() {
	need_database
	note_others "$(others)"
	# shellcheck disable=SC2046
	dump_with $(history_option) "$database"
}

discard() {
	[ "$user" = root ] || die "This needs the password of MariaDB's root user, which isn't in MARIADB_ROOT_PASSWORD."
	sql -e 'KILL USER lattice_import; DROP USER IF EXISTS lattice_import@localhost; DROP DATABASE IF EXISTS lattice_import'
}

# restore fills a new database as a user who can reach no other, and then exchanges all tables in one statement.
restore() {
	need_database
	! is_cut_off '^-- (MariaDB|MySQL) dump' '^-- Dump completed' || die "The dump is cut off: its last line is missing."
	[ "$(grep -a '^USE `' "$work/input" | sort -u | wc -l)" -le 1 ] || die "The dump has several databases. Dump and import one at a time."

	sql -e "CREATE DATABASE IF NOT EXISTS \`$database\`"
	create_twin lattice_import
	password=$(cat /proc/sys/kernel/random/uuid)
	sql <<-EOF
		CREATE USER lattice_import@localhost IDENTIFIED BY '$password';
		GRANT ALL ON \`lattice\\_import\`.* TO lattice_import@localhost;
	EOF
	LC_ALL=C sed -E -e '/^(USE `|CREATE DATABASE |\/\*!40000 DROP DATABASE )/d' -e "$any_database" \
		-e '/^(\/\*!|CREATE )/s/DEFINER=`[^`]*`@`[^`]*`/DEFINER=CURRENT_USER/' "$work/input" >"$work/plain"
	mv "$work/plain" "$work/input"
	if ! MYSQL_PWD=$password mariadb -u lattice_import --binary-mode --max-allowed-packet=1G --default-character-set=utf8mb4 lattice_import \
		<"$work/input" >/dev/null 2>"$work/errors"; then
		die "$(grep -a '^ERROR' "$work/errors" || tail -n 1 "$work/errors")" # the rest quotes the statement, with all its rows
	fi
	[ -n "$(renames lattice_import x)" ] || grep -aq '^-- Dump completed' "$work/input" || die "The dump has no tables."

	owner=$(sql -e "SELECT concat('\`', user, '\`@\`', host, '\`') FROM mysql.db
		WHERE '$database' LIKE db AND user <> '' AND trigger_priv = 'Y' LIMIT 1")
	save_code lattice_import "$work/new.sql"
	LC_ALL=C sed -i "s|DEFINER=\`lattice_import\`@\`localhost\`|DEFINER=${owner:-CURRENT_USER}|" "$work/new.sql"
	drop_code lattice_import
	sql lattice_import <"$work/new.sql" >/dev/null # a rehearsal, since this must not fail later
	drop_code lattice_import
	save_code "$database" "$work/old.sql"

	old=$(kept_name)
	uninterrupted switch "$old"
	echo "$old"
}

any_database='s/^ALTER DATABASE `[^`]*`/ALTER DATABASE/'

create_twin() {
	collation=$(sql -e 'SELECT @@collation_database' "$database")
	sql -e "CREATE DATABASE $1 COLLATE $collation"
}

# save_code writes the views, triggers, routines and events of a database to a file. They can't be moved like tables.
save_code() {
	dump_with --no-data --skip-add-drop-table "$1" >"$2"
	LC_ALL=C sed -i -E -e 's/^CREATE (TABLE|SEQUENCE) `/CREATE \1 IF NOT EXISTS `/' -e "$any_database" "$2"
}

drop_code() {
	statements=$(sql -e "SELECT concat('DROP ', kind, ' IF EXISTS \`', replace(name, '\`', '\`\`'), '\`;') FROM (
		SELECT 'TRIGGER' kind, trigger_name name FROM information_schema.triggers WHERE trigger_schema = '$1'
		UNION SELECT 'VIEW', table_name FROM information_schema.views WHERE table_schema = '$1'
		UNION SELECT routine_type, routine_name FROM information_schema.routines WHERE routine_schema = '$1'
		UNION SELECT 'EVENT', event_name FROM information_schema.events WHERE event_schema = '$1') code") &&
		printf 'SET lock_wait_timeout = 30; %s' "$statements" | sql "$1"
}

# renames prints the clauses that move the tables of the database $1 to $2.
renames() {
	sql -e "SELECT concat('\`$1\`.\`', name, '\` TO \`$2\`.\`', name, '\`,') FROM (
		SELECT replace(table_name, '\`', '\`\`') name FROM information_schema.tables WHERE table_schema = '$1' AND table_type <> 'VIEW') t"
}

switch() {
	moves=$(renames "$database" "$1" && renames lattice_import "$database")
	create_twin "$1"
	sql -e "SELECT concat('KILL ', id, ';') FROM information_schema.processlist WHERE db = '$database'" | sql --force 2>/dev/null || true

	if ! drop_code "$database" || ! printf 'SET lock_wait_timeout = 30; %s' "${moves:+RENAME TABLE ${moves%,}}" | sql; then
		drop_code "$database" || true
		sql --force "$database" <"$work/old.sql" >/dev/null
		left=$(renames "$1" x)
		[ -n "$left" ] || sql -e "DROP DATABASE $1"
		exit 1
	fi

	sql "$database" <"$work/new.sql" >/dev/null || echo "warning: some views, triggers or routines of the dump are missing."
	# Events must not change the data that is kept, and the app's user has no access to it.
	LC_ALL=C sed -E -e '/^\/\*!50106 CREATE/s/ ENABLE / DISABLE /' -e '/^(\/\*!|CREATE )/s/DEFINER=`[^`]*`@`[^`]*`/DEFINER=CURRENT_USER/' \
		"$work/old.sql" | sql "$1" >/dev/null || echo "warning: $1 lacks some views, triggers or routines."
}

kept() { sql -e "SELECT schema_name $own_databases AND schema_name RLIKE '$kept_pattern' ORDER BY 1"; }

forget() { sql -e "DROP DATABASE $1"; }

unload() {
	[ "$user" = root ] || die "This needs the password of MariaDB's root user, which isn't in MARIADB_ROOT_PASSWORD."
	sql -e "SET GLOBAL event_scheduler = OFF; SELECT schema_name $own_databases" >databases
	set --
	while read -r name; do
		set -- "$@" "$name"
	done <databases
	# shellcheck disable=SC2046
	dump_with $(history_option) --add-drop-database --databases "$@" >data.sql
	mariadb-dump -u root --system=users --insert-ignore >users.sql
}

load() {
	sql -e 'SET GLOBAL max_allowed_packet = 1073741824'
	grep -a '^CREATE USER' users.sql | sql # views need their definers, and grants need their tables
	sql --binary-mode <data.sql >/dev/null
	sql <users.sql >/dev/null
}
