# shellcheck shell=sh
# Changes the passwords of a server from the user's own files. For a variable NAME of the app, LATTICE_NEW_NAME has the new value.

connect() { :; }

# await waits for a command to succeed. Callers ask over TCP, because an image's first start runs a temporary server without that.
await() {
	waited=0
	until "$@" >/dev/null 2>&1; do
		[ $waited -lt 600 ] || die "The server doesn't accept connections at its usual port."
		waited=$((waited + 1))
		sleep 1
	done
}

change_postgres() {
	command -v psql >/dev/null || die "The image has no psql."
	PGUSER=$(setting POSTGRES_USER)
	export PGUSER="${PGUSER:-postgres}" PGPASSWORD="$POSTGRES_PASSWORD" PGDATABASE=template1
	export PGOPTIONS='-c log_statement=none -c synchronous_commit=local -c default_transaction_read_only=off'
	unset PGHOST # a shared env_file may have it for the app
	await pg_isready -h 127.0.0.1

	# A standby gets the change from its primary.
	[ "$(psql -XwAt -c 'SELECT pg_is_in_recovery()')" != t ] || return 0
	psql -Xwq -v ON_ERROR_STOP=1 <<-'END'
		\set word `printf %s "$LATTICE_NEW_POSTGRES_PASSWORD"`
		ALTER ROLE CURRENT_USER PASSWORD :'word';
	END
}

# sql_as runs its input as the user $1 with the password $2. Errors could quote a password, so they are dropped.
sql_as() {
	login=$1 word=$2
	shift 2
	MYSQL_PWD=$word "$client" -u "$login" "$@" >/dev/null 2>&1
}

# answers also succeeds if the server refuses the login.
answers() { "$client" -h 127.0.0.1 -u lattice -e 'DO 1' 2>&1 | grep -qE '^ERROR (1045|1130|1698)'; }

quoted() { printf "'%s'" "$(printf %s "$1" | sed "s/[\\\\']/&&/g")"; }

change_mysql() {
	client=$(command -v mariadb || command -v mysql) || die "The image has neither mariadb nor mysql."
	unset MYSQL_HOST MARIADB_HOST
	await answers

	new=$(setting LATTICE_NEW_MARIADB_PASSWORD LATTICE_NEW_MYSQL_PASSWORD)
	user=$(setting MARIADB_USER MYSQL_USER)
	if [ -n "$new" ] && [ -n "$user" ]; then
		# Users may change their own passwords, and root may have a random one. MariaDB and MySQL spell that differently.
		old=$(setting MARIADB_PASSWORD MYSQL_PASSWORD)
		printf 'SET PASSWORD = PASSWORD(%s)' "$(quoted "$new")" | sql_as "$user" "$old" ||
			printf 'SET PASSWORD = %s' "$(quoted "$new")" | sql_as "$user" "$old" || true
		sql_as "$user" "$new" -e 'DO 1' || die "The server refuses the password in the variables for $user."
	fi

	new=$(setting LATTICE_NEW_MARIADB_ROOT_PASSWORD LATTICE_NEW_MYSQL_ROOT_PASSWORD)
	[ -n "$new" ] || return 0
	host=$(setting MARIADB_ROOT_HOST MYSQL_ROOT_HOST)
	printf 'ALTER USER IF EXISTS root@%s IDENTIFIED BY %s;\n' "$(quoted "${host:-%}")" "$(quoted "$new")" localhost "$(quoted "$new")" |
		sql_as root "$(setting MARIADB_ROOT_PASSWORD MYSQL_ROOT_PASSWORD)" || true
	sql_as root "$new" -e 'DO 1' || die "The server refuses the password in the variables for root."
}
