#!/usr/bin/env bash
# PostgreSQL 18.6: pg_restore can't read an unpacked tar archive of pg_dump if the database has large objects.
#
# An unpacked archive of the tar format is meant to be a valid one of the directory format. But its list of large objects
# is called blobs_N.toc, and pg_restore then looks for N.dat. It reads the packed archive without an error.
#
# Output seen:
#
#	packed: exit code 0
#	unpacked: could not open large object TOC file
#
# Needs micromamba and access to conda-forge. Exits with 1 if the output changes.
set -euo pipefail
dir=$(mktemp -d)
as_owner=()
trap '"${as_owner[@]}" pg_ctl -s -D "$dir/data" -m immediate stop 2>/dev/null || true; rm -rf "$dir"' EXIT
micromamba create -q -y -p "$dir/env" -c conda-forge postgresql=18.6 >/dev/null
export PATH=$dir/env/bin:$PATH PGHOST=$dir PGUSER=owner
cd "$dir"
if [ "$(id -u)" = 0 ]; then
	chown nobody .
	as_owner=(setpriv --reuid=nobody --regid=nogroup --clear-groups)
fi

"${as_owner[@]}" initdb -N -U owner data >/dev/null 2>&1
"${as_owner[@]}" pg_ctl -s -D data -l log -o "-k $dir -c listen_addresses=" start
psql -Xq -o /dev/null postgres -c "SELECT lo_from_bytea(0, 'a picture')"
pg_dump -Ft -f dump.tar postgres
mkdir unpacked
tar -C unpacked -xf dump.tar

{
	pg_restore -f /dev/null dump.tar && echo "packed: exit code 0"
	echo "unpacked: $(pg_restore -f /dev/null unpacked 2>&1 | grep -o 'could not open large object TOC file')"
} | tee seen
diff - seen <<'EOF'
packed: exit code 0
unpacked: could not open large object TOC file
EOF
