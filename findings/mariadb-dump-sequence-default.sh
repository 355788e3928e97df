#!/usr/bin/env bash
# mariadb-dump 10.11.19: a dump of one database names that database in column defaults that use a sequence.
#
# Such a dump has no USE or CREATE DATABASE, so it can be loaded under any name. But the copy's table then draws its
# numbers from the original's sequence, although the copy has its own. A staging copy changes production in silence.
#
# Output seen:
#
#	default in staging: nextval(`shop`.`invoices`)
#	after three rows in staging, the next number is 4 in shop and 1 in staging
#
# Needs Debian 12 with access to its packages. Exits with 1 if the output changes.
set -euo pipefail
dir=$(mktemp -d)
trap '[ -z "${server:-}" ] || { kill "$server"; wait; }; rm -rf "$dir"' EXIT
chmod 755 "$dir"
cd "$dir"
apt-get download -qq mariadb-{server-core,client,client-core}=1:10.11.19-0+deb12u1 libaio1 libedit2 libncurses6 libnuma1 libpmem1 \
	libdaxctl1 libndctl6 liburing2 2>/dev/null
for package in *.deb; do dpkg -x "$package" root; done
export LD_LIBRARY_PATH=$dir/root/lib/x86_64-linux-gnu:$dir/root/usr/lib/x86_64-linux-gnu PATH=$dir/root/usr/bin:$dir/root/usr/sbin:$PATH

mkdir data
mariadbd --no-defaults --user="$(id -un)" --basedir="$dir/root/usr" --datadir="$dir/data" --socket="$dir/socket" \
	--skip-networking --skip-grant-tables 2>log &
server=$!
sql() { mariadb --no-defaults --socket="$dir/socket" --skip-column-names "$@"; }
until sql -e 'DO 1' 2>/dev/null; do
	kill -0 $server
	sleep 0.2
done

sql -e 'CREATE DATABASE staging; CREATE DATABASE shop; USE shop;
	CREATE SEQUENCE invoices NOCACHE; CREATE TABLE orders (invoice int DEFAULT nextval(invoices))'
mariadb-dump --no-defaults --socket="$dir/socket" --skip-add-locks shop | sql staging >/dev/null
sql staging >seen <<'EOF'
SELECT concat('default in staging: ', column_default) FROM information_schema.columns
WHERE table_schema = 'staging' AND table_name = 'orders';
INSERT INTO orders VALUES (), (), ();
SELECT concat('after three rows in staging, the next number is ', nextval(shop.invoices), ' in shop and ', nextval(invoices), ' in staging');
EOF

cat seen
diff - seen <<'EOF'
default in staging: nextval(`shop`.`invoices`)
after three rows in staging, the next number is 4 in shop and 1 in staging
EOF
