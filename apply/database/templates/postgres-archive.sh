# shellcheck shell=sh disable=SC2012,SC2013,SC2015,SC2154
# PostgreSQL's point-in-time recovery; see archive.go for the files. This follows common.sh and postgres.sh.
#
# A replication slot keeps the WAL in the server until archive_wal has copied it. The server never waits for that.

slot=lattice_archive
segment_bytes=16777216
mark='# for point-in-time recovery'
work=$LATTICE_VOLUME/.lattice-recovery
# shellcheck disable=SC2034
subject='the restored data'

nice=$(command -v nice || true)
format=gz
! command -v zstd >/dev/null || format=zst

compress() {
	if [ $format = zst ]; then $nice zstd -q -1 --single-thread; else $nice gzip -1; fi
}

# decompress prints the file $2, which has the format $1.
decompress() {
	if [ "$1" = zst ]; then zstd -qdc; else gzip -dc; fi <"$2"
}

segment_name() { printf '%s%08X%08X' "$timeline" $(($1 / 256)) $(($1 % 256)); }

# commit gives the finished file $1 its name, $2. The directory still has to be synced.
commit() { sync "$1" && mv "$1" "$2"; }

# free_kib prints what the volume can still take.
free_kib() {
	{
		free_in "$LATTICE_VOLUME"
		free_in /
		[ "$LATTICE_LIMIT" = 0 ] || echo $((LATTICE_LIMIT - $(du -sk "$LATTICE_VOLUME" 2>/dev/null | sed 's/[^0-9].*//')))
	} | sort -n | head -n 1
}

list_archive() { [ ! -d "$1" ] || ls -ln "$1" | awk '/^-/ { print "file", $5, $9 }'; }

# has_newer_format succeeds if a newer version has marked the archive. The caller of the script finds the marker in the listing.
has_newer_format() {
	for marker in "$LATTICE_ARCHIVE"/format-*; do
		! [ "${marker##*/format-}" -gt "$LATTICE_ARCHIVE_FORMAT" ] 2>/dev/null || return 0
	done
	return 1
}

# read_state sets variables. All that was committed by $until ends before $flushed: without synchronous_commit, that takes a commit of our own.
read_state() {
	state=$(sql -F ' ' <<-EOF
		SET synchronous_commit = local;
		SELECT floor(extract(epoch FROM now())) AS until \gset
		SELECT count(pg_logical_emit_message(true, 'lattice', 'flush')) WHERE pg_current_wal_insert_lsn() > pg_current_wal_flush_lsn() \gset
		SELECT :until, ceil(extract(epoch FROM pg_postmaster_start_time())),
			(SELECT to_hex(system_identifier) FROM pg_control_system()), left(pg_walfile_name(lsn), 8), lsn - '0/0',
			coalesce((SELECT restart_lsn - '0/0' FROM pg_replication_slots WHERE slot_name = '$slot' AND wal_status <> 'lost'), 0),
			(SELECT setting FROM pg_settings WHERE name = 'wal_segment_size'), current_setting('max_slot_wal_keep_size'),
			(SELECT count(*) - 2 FROM pg_tablespace),
			(SELECT count(*) FROM pg_file_settings WHERE sourcefile LIKE '%auto.conf' AND (name, lower(setting)) IN
				(('wal_level', 'minimal'), ('max_replication_slots', '0'))),
			(SELECT sum(pg_database_size(oid)) FROM pg_database), current_setting('data_directory')
		FROM pg_current_wal_flush_lsn() lsn
	EOF
	)
	read -r until started system timeline flushed retained segment_size slot_limit tablespaces bans database_bytes data <<-EOF
		$state
	EOF
}

# archive_wal copies the new WAL, and extends the span of the tenure $1. It pauses if $3 is true, or when less than $2 KiB are free.
# It lists the archive even if that has failed.
archive_wal() {
	tenure=$1 reserve=$2 is_paused=$3
	if has_newer_format; then
		list_archive "$LATTICE_ARCHIVE"
		return
	fi

	read_state
	free=$(free_kib)
	{ copy_wal 2>&1 >/dev/null | sed 's/^/problem /'; } 3>&1
	printf 'server %s-%s %s %s %s\n' "$system" "$timeline" "$flushed" "$database_bytes" "$(free_kib)"
	list_archive "$LATTICE_ARCHIVE"
}

copy_wal() {
	[ "$segment_size" = $segment_bytes ] || give_up "Only WAL segments of 16 MB can be archived."
	[ "$tablespaces" = 0 ] || give_up "A server with tablespaces can't be restored. Drop them, or turn point-in-time recovery off."
	[ "$bans" = 0 ] || give_up "The server is set to have no replication slots. Reset wal_level and max_replication_slots."
	[ "$is_paused" = false ] && [ "$free" -ge "$reserve" ] || pause "$retained"
	open_archive
	limit_slot
	[ "$retained" != 0 ] || create_slot

	archived=$retained
	number=$((retained / segment_bytes))
	while [ $((number * segment_bytes)) -lt "$flushed" ]; do
		copy_segment $number
		number=$((number + 1))
		archived=$end
		[ "$archived" = "$flushed" ] || has_room || pause "$archived"
	done

	write_span "$until" "$flushed"
	[ "$retained" = "$flushed" ] || sql -c "SELECT pg_replication_slot_advance('$slot', '$(position "$flushed")')"
}

position() { printf %X/%X $(($1 >> 32)) $(($1 & 0xFFFFFFFF)); }

# has_room follows the copy of a segment. Measuring is slow, so it first assumes that the segment didn't shrink.
has_room() {
	free=$((free - segment_bytes / 1024))
	[ $((number % 4)) != 0 ] && [ $free -ge "$reserve" ] || free=$(free_kib)
	[ "$free" -ge "$reserve" ]
}

# write_span records that all that was committed by the time $1 ends before the position $2.
write_span() {
	for span in "$system-$timeline"*"-$tenure.span"; do
		[ ! -e "$span" ] || started=$(echo "$span" | cut -d - -f 5)
	done
	name=$(segment_name $(($2 / segment_bytes)))
	sync . && tar -cf .$$.part -C "$data" postgresql.auto.conf pg_hba.conf &&
		commit .$$.part "$(printf '%s-%s-%s-%X-%s-%s.span' "$system" "$name" "$1" "$2" "$started" "$tenure")"
}

# pause ends a round that has archived the WAL up to the position $1, and lets the server delete the rest. The span then ends just before
# the first commit that is left out, which may be the mistake that has used up the room.
pause() {
	[ "$1" = 0 ] || (open_archive && complete=$(complete_until "$1") && write_span "$complete" "$1") 2>/dev/null || true
	drop_slot
	echo paused >&3
	exit
}

# complete_until prints the last second by which no commit was made that ends after the position $1.
complete_until() {
	first=$(segment_name $((($1 - 1) / segment_bytes)))
	before=$(transactions_up_to "$1" | grep -c ' desc: COMMIT')
	earliest=$({ transactions_up_to "$flushed" && echo complete; } | awk -v before="$before" '
		/ desc: COMMIT/ && ++count > before + 0 {
			match($0, /[0-9]+-[0-9]+-[0-9]+ [0-9:.]+/)
			if (earliest == "" || substr($0, RSTART, RLENGTH) < earliest) earliest = substr($0, RSTART, RLENGTH)
		}
		END { if ($0 != "complete") exit 1; print earliest }') || return
	sql -c "SELECT least($until, ceil(extract(epoch FROM nullif('$earliest', '')::timestamp)) - 1)::bigint"
}

transactions_up_to() {
	last=$(segment_name $((($1 - 1) / segment_bytes)))
	LC_ALL=C TZ=UTC pg_waldump -p "$data/pg_wal" -r Transaction -e "$(position "$1")" "$first" "$last"
}

# give_up fails, and lets the server delete the WAL that is waiting. That leaves a gap.
give_up() {
	drop_slot
	die "$1"
}

# open_archive enters the archive, and deletes what interrupted commands have left there.
open_archive() {
	[ -d "$LATTICE_ARCHIVE" ] || mkdir -m 700 "$LATTICE_ARCHIVE"
	cd "$LATTICE_ARCHIVE" || exit
	[ "$(stat -c %u .)" = "$(stat -c %u "$data")" ] || chown "$(stat -c %u "$data")" .
	[ -e "format-$LATTICE_ARCHIVE_FORMAT" ] || touch "format-$LATTICE_ARCHIVE_FORMAT" 2>/dev/null || true # the volume may be full
	for file in .*.part; do
		[ -e "/proc/$(echo "$file" | cut -d . -f 2)" ] || rm -f "$file"
	done
	trap 'rm -f .$$.part .$$.*.part' EXIT
}

# limit_slot has the server drop the slot before that holds 8 GiB or a quarter of the free space, as when no leader runs.
limit_slot() {
	mib=64
	while [ $((mib * 2 * 1024 * 4)) -le "$free" ] && [ $mib -lt 8192 ]; do
		mib=$((mib * 2))
	done
	set_limit "max_slot_wal_keep_size = ${mib}MB $mark"
}

# set_limit makes $1 our line in postgresql.conf, or removes that. It's the first line, so that the user's own setting wins.
set_limit() {
	conf=$data/postgresql.conf
	[ "$(grep -F "$mark" "$conf")" != "$1" ] || return 0
	cp -p "$conf" "$conf.new"
	{ [ -z "$1" ] || echo "$1"; grep -vF "$mark" "$conf"; } >"$conf.new"
	commit "$conf.new" "$conf"
	sql -c 'SELECT pg_reload_conf(), pg_sleep(0.2)' >/dev/null
}

drop_slot() { sql -c "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name = '$slot'" >/dev/null; }

create_slot() {
	drop_slot
	read_state
	[ "$slot_limit" != -1 ] || die "Set max_slot_wal_keep_size in the server, or its WAL could fill the disk."
	sql -c "SELECT pg_create_physical_replication_slot('$slot', true)"
	read_state
}

# copy_segment archives what is flushed of the segment with the number $1. The server renames a segment before it reuses the file.
copy_segment() {
	name=$(segment_name "$1")
	end=$((($1 + 1) * segment_bytes))
	[ $end -le "$flushed" ] || end=$flushed
	suffix=$(printf %X.wal "$end")
	for file in "$system-$name"-*-"$suffix".*; do
		[ ! -e "$file" ] || return 0
	done

	segment=$data/pg_wal/$name
	written=$until
	[ $((end % segment_bytes)) != 0 ] || written=$(stat -c %Y "$segment")
	length=$((end - $1 * segment_bytes))

	# A size limit also counts overwritten data until the file system has committed, so it can be reached while there seems to be room.
	if ! pack_segment 2>/dev/null && ! error=$(discard_parts && pack_segment 2>&1); then
		discard_parts
		case $error in *'No space left'* | *'uota exceeded'*) pause "$archived" ;; esac
		die "$error"
	fi
	[ -e "$segment" ] && [ ! -e .$$.failed.part ] || die "The WAL segment $name can't be read."
	commit .$$.part "$system-$name-$written-$suffix.$format"
}

pack_segment() { { head -c "$length" "$segment" || touch .$$.failed.part; } | LC_ALL=C compress >.$$.part; }

discard_parts() { rm -f .$$.part .$$.failed.part && sync -f .; }

# take_base archives a base backup of less than $1 bytes. A commit follows it, so that every restore from it has one to stop at.
take_base() {
	read_state
	open_archive
	{ $nice pg_basebackup -w -D - -Ft -X none -c fast --no-manifest 2>.$$.log.part && touch .$$.read.part; } |
		{ compress && touch .$$.packed.part; } | head -c "$1" >.$$.part
	[ "$(stat -c %s .$$.part)" -lt "$1" ] || die "There is no room for a base backup: it needs more than $(($1 / 1048576)) MiB."
	[ -e .$$.read.part ] && [ -e .$$.packed.part ] || die "pg_basebackup failed: $(grep -v NOTICE .$$.log.part | tail -n 3)"

	start=$(decompress $format .$$.part 2>/dev/null | head -c 1024 | tr -d '\0' | sed -n 's/.*START WAL LOCATION: .* (file \(.*\))$/\1/p')
	[ -n "$start" ] || die "The base backup has no label."
	sql -c 'SET synchronous_commit = local' -c "SELECT pg_logical_emit_message(true, 'lattice', 'base backup')" >/dev/null
	read_state
	commit .$$.part "$(printf '%s-%s-%s-%X.base.%s' "$system" "$start" $((until + 1)) "$flushed" $format)"
	sync .
}

# These two take the names of files from their input.
remove_files() { cd "$LATTICE_ARCHIVE" && xargs rm -f; }
# shellcheck disable=SC2046
print_files() { cd "$LATTICE_ARCHIVE" && exec tar -cf - $(cat); }

stop_archiving() {
	read_state
	drop_slot
	set_limit ''
	rm -rf "$LATTICE_ARCHIVE"
}

# The rest runs where there is no server. The data only gets to PGDATA when it's complete: a server that resumed an interrupted recovery
# would replay all WAL that it finds.

# begin_recovery unpacks its input for the user $1.
begin_recovery() {
	[ ! -e "$PGDATA" ] || die "The volume already has data."
	rm -rf "$work"
	mkdir -p "$work/files"
	data=$work
	exec 3<&0
	within_room receive_files
	chown -R "$1" "$work"
}

receive_files() { exec tar -xof - -C "$work/files" <&3; }

# recover restores the moment $2, in UTC, from files in the directory $1. Its input names a base backup, and then the WAL in order.
recover() {
	files=$1
	data=$work
	cd "$work" || exit
	read -r base
	cat >segments
	target=$(find_target "$2")
	[ -n "$target" ] || die "The WAL has no commit before that time."

	mkdir -m 700 pgdata
	within_room unpack_base
	tar -xf "$files/$(cd "$files" && ls "${base%%-*}"-*.span | sort -t - -k 3,3n | tail -n 1)" -C pgdata # settings aren't in the WAL
	within_room replay
}

unpack_base() {
	{ decompress "${base##*.}" "$files/$base" && touch unpacked; } | tar -xf - -C pgdata
	[ -e unpacked ] || die "The base backup is damaged."
}

# unpack_segment writes the segment with the name $1 to the file $2, or fails if it isn't among the segments.
unpack_segment() {
	file=$(grep -e "-$1-" "$work/segments") || return 1
	decompress "${file##*.}" "$files/$file" >"$2" && truncate -s $segment_bytes "$2"
}

# find_target prints the position of the last commit up to $1. A target time wouldn't do: it fails after the last commit, and lets a
# later DROP DATABASE through.
find_target() {
	mkdir scan
	next=
	for name in $(cut -d - -f 2 segments | sort -r); do
		unpack_segment "$name" "scan/$name" || die "The WAL segment $name is damaged."
		found=$(list_commits "$name" "$next" | awk -v until="$1" '$2 " " $3 > until { is_late = 1 } !is_late { last = $1 } END { print last }')
		[ ! -e unreadable ] || die "The WAL segment $name can't be read: $(cat scan/errors)"
		[ -z "$found" ] || break
		[ -z "$next" ] || rm "scan/$next"
		next=$name
	done
	rm -r scan
	echo "$found"
}

# list_commits prints the position, the day and the time of each commit in the segment $1 and, unless that is empty, in the next one, $2.
# The last segment may end anywhere.
list_commits() {
	last=$(tail -n 1 segments | cut -d - -f 2)
	{
		LC_ALL=C TZ=UTC pg_waldump -p scan -r Transaction "$1" ${2:+"$2"} 2>scan/errors ||
			{ [ "${2:-$1}" = "$last" ] && grep -qE 'error in WAL record|could not find a valid record' scan/errors; } ||
			touch unreadable
	} | awk '/ desc: COMMIT/ {
		match($0, /lsn: [0-9A-F\/]+/)
		position = substr($0, RSTART + 5, RLENGTH - 5)
		match($0, /[0-9]+-[0-9]+-[0-9]+ [0-9:.]+/)
		print position, substr($0, RSTART, RLENGTH)
	}'
}

fetch_segment() {
	files=$LATTICE_FILES
	unpack_segment "$1" "$2"
}

# replay runs a server that has no clients, workers or peers, until it has reached the target. It fails by itself if WAL is missing.
# Its settings are arguments, so that the data doesn't keep them. It must not restart by itself when one of its processes is killed:
# during its last checkpoint, it has already forgotten the target.
replay() {
	touch pgdata/recovery.signal
	echo 'local all all trust' >hba
	# shellcheck disable=SC2016
	LATTICE_FILES=$files postgres -D "$work/pgdata" --restore_command='sh -c "$LATTICE_SCRIPT" sh fetch_segment %f %p' \
		--recovery_target_lsn="$target" --recovery_target_inclusive=on --recovery_target_action=promote --recovery_target_timeline=current \
		--hot_standby=off --listen_addresses= --unix_socket_directories="$work" --port=5432 --ssl=off --fsync=off --autovacuum=off \
		--max_worker_processes=0 --max_logical_replication_workers=0 --archive_mode=off --synchronous_standby_names= \
		--hba_file="$work/hba" --max_prepared_transactions=1000 --wal_recycle=off --wal_keep_size=0 --restart_after_crash=off \
		--logging_collector=off --log_destination=stderr --log_min_messages=warning --lc_messages=C >log 2>&1 &
	server=$!
	trap 'kill -QUIT $server' TERM
	until pg_isready -q -h "$work" -p 5432; do
		kill -0 $server 2>/dev/null || die "The WAL can't be replayed: $(why_it_ended)"
		sleep 0.1
	done
	sql -h "$work" -p 5432 -c 'SELECT pg_switch_wal()' >/dev/null # so that the last checkpoint deletes all WAL of the original
	kill -INT $server
	wait $server || die "The server didn't shut down cleanly: $(tail -n 3 log)"
	grep -aq 'recovery stopping after WAL location' log || die "The server has stopped replaying before the target."
}

why_it_ended() {
	grep -aE 'FATAL|PANIC|terminated by signal' log | grep -av 'database system is' | head -n 3 | grep . ||
		echo "the server was killed. It may need more memory."
}

finish_recovery() {
	rm -f "$work/pgdata/backup_label.old"
	sync -f "$work"
	mkdir -p "${PGDATA%/*}"
	mv "$work/pgdata" "$PGDATA"
	rm -rf "$work"
	sync -f "$PGDATA"
}
