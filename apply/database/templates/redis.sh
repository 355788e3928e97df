# shellcheck shell=sh disable=SC2154
# The commands of Valkey and Redis; see common.sh. A dump has all numbered databases.

# option prints a setting of the server from its command line or its configuration file.
option() {
	value=$(printf '%s\n' "$LATTICE_COMMAND" | sed -nE -e "/^--$1\$/{n;p;}" -e "s/.*--$1 +(\"([^\"]*)\"|'([^']*)'|([^ ]*)).*/\\2\\3\\4/p")
	file=$(printf '%s\n' "$LATTICE_COMMAND" | grep -oE '/[^ ]*\.conf' | head -n 1)
	[ -n "$value" ] || [ ! -r "$file" ] || value=$(sed -nE "s/^$1 +\"?([^\"]*)\"?\$/\\1/p" "$file" | tail -n 1)
	# shellcheck disable=SC2016
	case $value in
	'$(cat '*) cat "$(printf %s "$value" | sed 's/^..cat //; s/)$//')" ;;
	'$'*) env | sed -n "s/^$(printf %s "$value" | tr -cd 'A-Za-z0-9_')=//p" | grep . || printf %s "$value" ;;
	*) printf %s "$value" ;;
	esac
}

connect() {
	client=$(command -v valkey-cli || command -v redis-cli)
	server=$(command -v valkey-server || command -v redis-server)
	port=$(option port)
	database=$LATTICE_DATABASE
	for password in "${REDISCLI_AUTH:-}" "$(option requirepass)" "$(setting REDIS_PASSWORD VALKEY_PASSWORD)"; do
		unset REDISCLI_AUTH
		[ -z "$password" ] || export REDISCLI_AUTH="$password"
		cli ping 2>&1 | grep -qE 'NOAUTH|AUTH failed' || return 0
	done
	die "The server's password is neither in its command nor in its configuration file. Set REDIS_PASSWORD for the app."
}

cli() { "$client" -p "${port:-6379}" "$@"; }

# must runs a command, and fails unless the server replies with OK.
must() {
	reply=$(cli "$@")
	[ "${reply#OK}" != "$reply" ] || die "$1 failed: $reply"
}

config() { cli config get "$1" | tail -n 1; }

data_dir() { config dir; }

info_has() { cli info | grep -qE "^($1)"; }

shell() { exec "$client" -p "${port:-6379}" ${database:+-n "$database"} "$@"; }

dump() {
	if [ -n "$database" ]; then
		kept | grep -qxF -e "$database" || die "A dump has all numbered databases. --database only selects data that an import has kept."
		exec cat "$(config dir)/$database.rdb"
	fi

	file=$(mktemp -p "$(scratch)")
	trap 'rm -f "$file"' EXIT
	trap 'exit 1' HUP INT TERM PIPE
	fetch "$file"
	cat "$file"
}

fetch() { output=$(cli --rdb "$1" 2>&1) || die "$output"; }

# A second server reads the dump, and the real one becomes its replica for a moment. Nothing else replaces all keys at once.
source_port=16399

source_cli() { env -u REDISCLI_AUTH "$client" -p $source_port "$@"; }

discard() {
	! info_has "master_port:$source_port" || must replicaof no one
	source_cli shutdown nosave >/dev/null 2>&1 || true
}

explain_refusal() {
	! grep -aq 'foreign type' "$work/source.log" ||
		die "The dump has values that only Redis can read, such as its newer streams, or hashes whose fields expire." \
			"Import it into a database from the template redis."
	die "The dump can't be read, or doesn't fit into memory. $(grep -a ' # ' "$work/source.log" | grep -av WARNING | tail -n 2)"
}

serve() {
	modules=$(cli module list | sed -n 's/^\(\/.*\.so\)$/--loadmodule \1/p')
	# Valkey only tries the files of newer versions of Redis if it's told to. It still refuses a type of value that it doesn't know.
	[ -z "$(config rdb-version-check)" ] || modules="$modules --rdb-version-check relaxed"
	# shellcheck disable=SC2086
	setsid "$server" --port $source_port --bind 127.0.0.1 --dir "${1%/*}" --dbfilename "${1##*/}" --save '' --databases "$(config databases)" \
		--repl-diskless-sync yes --repl-diskless-sync-delay 0 $modules </dev/null >"$work/source.log" 2>&1 &
	{ echo 1000 >/proc/$!/oom_score_adj; } 2>/dev/null || true
	until [ "$(source_cli ping 2>&1)" = PONG ]; do
		kill -0 $! 2>/dev/null || explain_refusal
		sleep 0.1
	done
}

save() {
	while info_has 'rdb_bgsave_in_progress:1|aof_rewrite_(in_progress|scheduled):1'; do
		! info_has aof_last_bgrewrite_status:err || die "The server can't write its log. Is the disk full?"
		sleep 0.1
	done
	[ "$(cli save)" = OK ] || die "The server can't save its data. Is the volume full?"
}

# persist saves in the background, as the server does by itself. A cache must get no file, which it would load at its next start.
persist() {
	[ -n "$(config save)" ] || return 0
	! info_has 'aof_enabled:1|loading:1|rdb_changes_since_last_save:0' || return 0
	until reply=$(cli bgsave) && [ "${reply#Background saving started}" != "$reply" ]; do
		echo "$reply" | grep -q 'in progress' || die "bgsave failed: $reply"
		sleep 0.1
	done
	while info_has rdb_bgsave_in_progress:1; do sleep 0.1; done
	info_has rdb_last_bgsave_status:ok || die "The server can't save its data. Is the volume full?"
}

replicate() {
	must replicaof 127.0.0.1 $source_port
	idle=0
	until info_has master_link_status:up; do
		info_has 'master_sync_in_progress:1|loading:1' || idle=$((idle + 1))
		[ $idle -lt 300 ] || die "The server didn't load the dump. Its log says why."
		sleep 0.1
	done
	save
}

restore() {
	[ -z "$database" ] || die "An import replaces all numbered databases, so leave out --database."
	info_has role:master || die "This server is a replica. Import into its primary."
	check_room $(($(wc -c <"$work/input") * 2 / 1024)) # for the RDB file and the log
	serve "$work/input"

	most=$(config maxmemory)
	needed=$(source_cli info memory | sed -n 's/^used_memory:\([0-9]*\).*/\1/p')
	[ "$most" = 0 ] || [ "$needed" -le "$most" ] || die "The dump needs $needed bytes of memory, but the server's maxmemory is $most."
	switch_to "$work/input"
}

revert() {
	cp "$(config dir)/$1.rdb" "$work/input"
	restore
	forget "$1"
}

switch() {
	set -- "$(config dir)/$1.rdb"
	must replicaof 127.0.0.2 $source_port # nobody listens there, so this only stops writes
	save
	ln "$(config dir)/$(config dbfilename)" "$1"
	sync -f "$1"
	(replicate) && return

	source_cli shutdown nosave >/dev/null 2>&1 || true
	must replicaof 127.0.0.2 $source_port
	(serve "$1" && replicate) || die "The earlier data is also kept in $1."
	rm "$1"
	exit 1
}

kept() { find "$(config dir)" -maxdepth 1 -name '*.rdb' | sed 's|.*/||; s/\.rdb$//' | grep -E "$kept_pattern" | sort; }

size_of() { wc -c <"$(config dir)/$1.rdb"; }

admit() { :; }

log_in() {
	reply=$(REDISCLI_AUTH=$LATTICE_PASSWORD cli -h "$1" --user "$LATTICE_USER" dbsize 2>&1)
	! echo "$reply" | grep -qE 'NOAUTH|WRONGPASS|AUTH failed' || die "$reply"
}

forget() { rm "$(config dir)/$1.rdb"; }

unload() { fetch all.rdb; }

load() {
	serve "$PWD/all.rdb"
	replicate
}
