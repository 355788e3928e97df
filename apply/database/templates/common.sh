# shellcheck shell=sh
# The start of every command, which runs in the database's container. An engine's file defines:
#
#   connect    finds the credentials, and sets $database to $LATTICE_DATABASE or the default
#   shell      runs the client with the given arguments
#   dump       prints $database
#   restore    replaces $database with $work/input, keeps the old data, and prints the name of that
#   revert     is restore from the kept data with the given name
#   data_dir   prints the directory of the server's files
#   kept       prints the names that restore has kept, one on each line
#   databases  prints the names of all databases, one on each line, if they have names
#   size_of    prints the bytes of one of those
#   forget     deletes one of those
#   log_in     logs in at the address $1 as $LATTICE_USER, with $LATTICE_PASSWORD
#   admit      gives that user that password, if the engine stores it
#   unload     writes the whole server, except for kept data, to files in the working directory
#   load       fills a new server from those files
#
# An engine with a schema also defines these, for an upgrade:
#
#   print_schema  prints the schema of the whole server
#   load_schema   loads that from the file all into a new server
#   is_ready      succeeds once a new server has started
#   print_all     if the new version is to make the dump: prints what unload would write to the file all
#
# Both print the server behind $LATTICE_SOURCE_PORT, if that is set.
set -eu

die() {
	echo "$*" >&2
	exit 1
}

# setting prints the first of the given variables that is set, either directly or through NAME_FILE.
setting() {
	for name; do
		eval "value=\${$name:-} file=\${${name}_FILE:-}"
		[ -n "$value" ] || [ -z "$file" ] || value=$(cat "$file")
		if [ -n "$value" ]; then
			printf %s "$value"
			return
		fi
	done
}

# discard removes what an unfinished import has left in the server. Engines redefine it.
discard() { :; }

# scratch prints a directory for temporary files.
scratch() {
	if [ -w /tmp ]; then echo /tmp; else echo /dev/shm; fi
}

# started_at tells a live process from an earlier one with the same number.
started_at() { sed -E 's/.*\) [^Z] ([^ ]* ){18}([0-9]*).*/\2/' "/proc/$1/stat" 2>/dev/null || echo never; }

# register announces this process to other imports. Not every image has flock.
register() { started_at $$ >"$(scratch)/lattice-import.$$"; }

# take_turn admits one import at a time, and removes what earlier ones have left.
take_turn() {
	register
	for lock in "$(scratch)"/lattice-import.*; do
		pid=${lock##*.}
		[ "$pid" != $$ ] || continue
		[ "$(cat "$lock")" != "$(started_at "$pid")" ] || die "Another import is still running. Try again when it has ended."
		[ -e "/proc/$pid" ] || rm -f "$lock"
	done

	work=$(scratch)/lattice-import
	export work
	rm -rf "$work"
	discard
}

# begin_import gives an import the empty directory $work.
begin_import() {
	take_turn
	mkdir -m 700 "$work"
	touch "$work/owner.$$"
	# shellcheck disable=SC2016
	setsid sh -c 'eval "$LATTICE_SCRIPT"' sh sweep_after $$ "$(started_at $$)" </dev/null >/dev/null 2>&1 &
	sweeper=$!
	trap end_import EXIT
	trap 'exit 1' HUP INT TERM PIPE
}

# sweep_after cleans up if the import with the process $1, which started at $2, is killed. Its parent may then be the server, and
# PostgreSQL restarts after any child has failed.
sweep_after() {
	trap 'exit 0' EXIT HUP INT TERM
	while [ -e "$work/owner.$1" ]; do
		sleep 0.2
		[ "$(started_at "$1")" = "$2" ] || [ -e "$work/switching" ] || [ ! -e "$work/owner.$1" ] || take_turn
	done
}

end_import() {
	[ -z "${child:-}" ] || kill "$child" 2>/dev/null || true
	[ -e "$work/switching" ] || {
		rm -rf "$work"
		discard
		wait "$sweeper" || true
	}
}

subject='the dump'

# check_room fails unless $1 KiB fit beside the data, with a reserve: a full volume would stop the server. Its size limit
# is in $LATTICE_LIMIT, because df doesn't show it.
check_room() {
	data=${data:-$(data_dir)}
	if [ "$LATTICE_LIMIT" != 0 ]; then
		used=$(du -sk "$data" 2>/dev/null | sed 's/[^0-9].*//')
		has_reserve "$LATTICE_LIMIT" $((LATTICE_LIMIT - ${used:-0} - $1)) ||
			die "There is no room for $subject beside the current data. Raise the limit with 'ltc volume set $LATTICE_APP --size SIZE'."
	fi

	# A volume with snapshots is a sparse file, whose own free space says nothing about the disk. The container's root is on that disk.
	# What is written to the volume only shows there once it's flushed, so it's subtracted in advance.
	in_volume=$(free_in "$data") on_disk=$(free_in /)
	: "${volume_at_first:=$in_volume}" "${disk_at_first:=$on_disk}"
	expected=$((disk_at_first - volume_at_first + in_volume))
	[ "$expected" -ge "$on_disk" ] || on_disk=$expected
	if ! has_reserve "$(size_in "$data")" $((in_volume - $1)) || ! has_reserve "$(size_in /)" $((on_disk - $1)); then
		die "The disk has no room for $subject beside the current data."
	fi
}

# free_in and size_in print KiB of the file system that has the path $1, or 0.
free_in() { df_field "$1" 4; }
size_in() { df_field "$1" 2; }
df_field() { df -Pk "$1" 2>/dev/null | tail -n 1 | tr -s ' ' | cut -d ' ' -f "$2" | grep -x '[0-9][0-9]*' || echo 0; }

# has_reserve succeeds if $2 free KiB are a quarter of the total, $1, or 512 MiB, or if the total is unknown.
has_reserve() { [ "$1" = 0 ] || [ "$2" -ge $(($1 / 4)) ] || [ "$2" -ge 524288 ]; }

# within_room runs a command, and ends the import if the room runs out meanwhile.
within_room() {
	check_room 0
	"$@" 2>"$work/messages" &
	child=$!
	while kill -0 $child 2>/dev/null; do
		check_room 0
		sleep 0.2
	done
	cat "$work/messages" >&2
	wait $child
	child=
}

receive() { exec cat <&3 >"$work/input"; }

# import only begins once all input has arrived. A lost connection looks like the end of the input, except for $LATTICE_END.
import() {
	begin_import
	exec 3<&0
	within_room receive
	[ "$(tail -c ${#LATTICE_END} "$work/input")" = "$LATTICE_END" ] || die "The upload was cut off."
	truncate -s $(($(wc -c <"$work/input") - ${#LATTICE_END})) "$work/input"
	[ -s "$work/input" ] || die "The dump is empty."
	restore
}

# uninterrupted runs a function of the engine to its end, even if the user's session is killed.
uninterrupted() {
	touch "$work/switching"
	status=0
	# shellcheck disable=SC2016
	setsid sh -c 'eval "$LATTICE_SCRIPT"' sh detached "$@" </dev/null >"$work/log" 2>&1 || status=$?
	cat "$work/log" >&2
	return $status
}

detached() {
	register
	trap 'discard; rm -f "$work/switching" "$work/input"' EXIT
	"$@"
}

# databases is redefined by the engines whose databases have names.
databases() { :; }

# stem_of prints as much of the name $1 as fits into the name of kept data. Different names can have the same stem.
stem_of() { printf %.33s "$(printf %s "$1" | tr -c 'A-Za-z0-9_' _)"; }

# namesakes prints the other databases that have the same stem as $database.
namesakes() {
	own=$(stem_of "${database:-data}")
	all=$(databases) || return
	printf '%s\n' "$all" | grep -vE "$kept_pattern" | while IFS= read -r other; do
		[ "$other" = "${database:-data}" ] || [ "$(stem_of "$other")" != "$own" ] || printf '%s\n' "$other"
	done
}

plain_prefix() { echo "$(stem_of "${database:-data}")_before_import_"; }

marked_prefix() { printf '%.24s_%.8s_before_import_' "$(stem_of "${database:-data}")" "$(printf %s "${database:-data}" | md5sum)"; }

# kept_prefix prints the start of the names of the kept data of $database. It has a digest unless the stem says whose data that is.
kept_prefix() {
	others=$(namesakes) || return
	if [ -z "$others" ] && [ "$(stem_of "${database:-data}")" = "${database:-data}" ]; then plain_prefix; else marked_prefix; fi
}

# kept_name prints a new name for the data that an import replaces.
kept_name() {
	prefix=$(kept_prefix) || return
	while name=$prefix$(date -u +%Y%m%d_%H%M%S) && kept | grep -qx "$name"; do
		sleep 1
	done
	echo "$name"
}

# check_login avoids the loopback address, where a server may ask for no password.
check_login() {
	address=$(hostname -i 2>/dev/null | tr ' ' '\n' | grep -vE '^127\.|:' | head -n 1)
	log_in "${address:-127.0.0.1}"
}

ensure_login() {
	(check_login) 2>/dev/null || { admit && check_login; }
}

kept_sizes() {
	for name in $(kept); do
		echo "$name $(size_of "$name")"
	done
}

undo() {
	begin_import
	last=$(last_kept)
	revert "$last"
}

# last_kept prints the name of what the last import of $database has replaced. Under a plain stem, that may be a namesake's data.
last_kept() {
	plain=$(plain_prefix)
	last=$(kept | grep -E "^($plain|$(marked_prefix))[0-9_]+\$" | sed -E 's/.*([0-9]{8}_[0-9]{6})$/\1 &/' |
		sort | tail -n 1 | cut -d ' ' -f 2)
	[ -n "$last" ] || die "There is no data from before an import."

	others=$(namesakes) || return
	[ -z "$others" ] || [ "${last#"$plain"}" = "$last" ] ||
		die "The kept data $last may be that of another database: $(echo "$others" | head -n 1). Save it with" \
			"'ltc database dump $LATTICE_APP kept.sql --database $last', and import that file if it's the right one."
	echo "$last"
}

# undoable prints the kept data that undo would return to: first that of $database, and then that of the others, followed by their names.
undoable() {
	(last_kept) 2>/dev/null || :
	databases | grep -vE "$kept_pattern" | while IFS= read -r name; do
		[ "$name" != "${database:-data}" ] || continue
		last=$(database=$name last_kept </dev/null 2>/dev/null) || continue
		printf '%s %s\n' "$last" "$name"
	done
}

# shellcheck disable=SC2034
kept_pattern='^[A-Za-z0-9_]+_before_import_[0-9]{8}_[0-9]{6}$'

# switch_to has the engine's switch put $1 in the database's place, and prints the name of what it has replaced.
switch_to() {
	old=$(kept_name)
	uninterrupted switch "$old" "$1"
	echo "$old"
}

note_new() { echo "note: the server had no database ${database:-}, so it was created." >&2; }

# is_cut_off succeeds if a dump has its program's first line, $1, but not the last one, $2.
is_cut_off() {
	head -c 1000 "$work/input" | grep -aqE "$1" && ! tail -c 1000 "$work/input" | grep -aq "$2"
}

note_others() {
	[ -z "$1" ] || [ -n "$LATTICE_DATABASE" ] || echo "note: this is only the database ${database:-}. Use --database for the others: $1" >&2
}

prune() {
	begin_import
	for old; do
		kept | grep -qxF -e "$old" || die "$old isn't data that an import has kept."
		forget "$old"
	done
}

# start_args prints the arguments that a new server needs to load this one's data, one on each line. Engines redefine it.
start_args() { :; }

# try_schema loads the input into a server that is thrown away afterwards. The files $1.log and $1.ended tell about its process.
try_schema() {
	work=$(mktemp -d -p "$(scratch)")
	export work
	cd "$work"
	cat >all
	until is_ready; do
		[ ! -e "$1.ended" ] || die "The server doesn't start with these settings: $(grep -aE 'FATAL|ERROR' "$1.log" || tail -n 3 "$1.log")"
		sleep 0.2
	done
	connect # the passwords weren't set before
	load_schema
}

receive_all() { exec cat <&3 >all; }

# export_to and load_from are the two halves of an upgrade. The machine may lose power between them. $2 is unload or receive_all.
export_to() {
	begin_import
	mkdir "$1/export"
	cd "$1/export"
	data=$PWD
	exec 3<&0
	within_room "$2"
	md5sum ./* >../checksums
	sync -f .
}

load_from() {
	cd "$1/export"
	md5sum -c ../checksums >/dev/null
	begin_import
	data=$2
	within_room load
	sync -f "$2"
}
