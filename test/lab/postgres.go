package lab

import (
	"errors"
	"path/filepath"
	"slices"
	"strings"

	v1 "github.com/google/go-containerregistry/pkg/v1"
)

// PostgresData is where PostgresImage keeps its database.
const PostgresData = "/var/lib/postgresql/data"

// postgresScripts are the image's own programs.
var postgresScripts = map[string]string{
	"bin/start-postgres": `set -e
if [ ! -e $PGDATA/ready ]; then
	rm -rf $PGDATA/*
	chown postgres $PGDATA
	su postgres -c "$PGBIN/initdb --auth=trust --no-sync --no-locale"
	if [ -n "$POSTGRES_PASSWORD" ]; then
		echo "host all all all scram-sha-256" >>$PGDATA/pg_hba.conf
		echo "alter user postgres password '$POSTGRES_PASSWORD'" | su postgres -c "$PGBIN/postgres --single postgres"
	fi
	echo "host all all all trust" >>$PGDATA/pg_hba.conf
	echo "create table visits (id serial primary key, name text)" | su postgres -c "$PGBIN/postgres --single postgres"
	sync -f $PGDATA; touch $PGDATA/ready; sync -f $PGDATA
fi
exec start-stop-daemon -S -c postgres -p /none -x $PGBIN/postgres -- -h '*' -k /tmp`,

	"bin/guestbook": `trap exit TERM INT; httpd -f -p 80 -h /www & wait`,

	"www/cgi-bin/index.cgi": `[ -z "$QUERY_STRING" ] || add="insert into visits (name) values ('$QUERY_STRING');"
exec answer "$add select string_agg(distinct name, ' ' order by name) from visits"`,

	"www/cgi-bin/last.cgi": `exec answer "select max(id) from visits"`,

	"bin/answer": `out=$(PGCONNECT_TIMEOUT=2 psql -h db -U postgres -qAtc "$1" 2>&1) || printf 'Status: 502 Bad Gateway\r\n'
printf 'Content-Type: text/plain\r\n\r\n%s\n' "$out"`,
}

// PostgresImage returns an image with this machine's PostgreSQL (postgres, psql, pg_isready, pgbench) and BusyBox. The
// image runs a server at port 5432 that trusts everybody, unless POSTGRES_PASSWORD is set at its first start.
//
// The command "guestbook" is a web app at port 80 for such a
// server with the name db: /cgi-bin/index.cgi lists the names in the table visits, and first adds the query string, if
// any. /cgi-bin/last.cgi returns the highest ID in that table.
func PostgresImage() (v1.Image, error) {
	servers, _ := filepath.Glob("/usr/lib/postgresql/*/bin/postgres")
	if len(servers) == 0 {
		return nil, errors.New("PostgreSQL is missing: install the package postgresql")
	}

	bin := filepath.Dir(slices.Max(servers))
	programs := []string{bin + "/../lib/plpgsql.so", bin + "/../lib/dict_snowball.so"}
	for name := range strings.FieldsSeq("postgres initdb psql pg_isready pgbench") {
		programs = append(programs, filepath.Join(bin, name))
	}

	return hostImage{
		config: v1.Config{
			Cmd:          []string{"start-postgres"},
			StopSignal:   "SIGINT",
			ExposedPorts: map[string]struct{}{"5432/tcp": {}},
			Env:          []string{"PATH=/bin:" + bin, "PGBIN=" + bin, "PGDATA=" + PostgresData},
		},
		programs: programs,
		trees:    []string{filepath.Join("/usr/share/postgresql", filepath.Base(filepath.Dir(bin))), "/usr/share/zoneinfo/UTC"},
		scripts:  postgresScripts,
	}.build()
}
