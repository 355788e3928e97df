package lab

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"

	v1 "github.com/google/go-containerregistry/pkg/v1"
)

// These images stand in for the official ones, which tests can't download. They have real servers, and follow the official
// images' documented variables, users and paths. Like those, they don't repair a first start that was interrupted.

const entrypoint = "docker-entrypoint.sh"

const postgresEntrypoint = `set -e
case $1 in -*) set -- postgres "$@" ;; postgres) ;; *) exec "$@" ;; esac
if [ $(id -u) = 0 ]; then
	mkdir -p $PGDATA /var/run/postgresql
	find $PGDATA /var/run/postgresql ! -user postgres -exec chown postgres {} +
	exec start-stop-daemon -S -c postgres -p /none -x $0 -- "$@"
fi
if [ ! -s $PGDATA/PG_VERSION ]; then
	user=${POSTGRES_USER:-postgres}
	echo "${POSTGRES_PASSWORD:-$(cat $POSTGRES_PASSWORD_FILE)}" >/dev/shm/password
	initdb -U $user --pwfile /dev/shm/password -E UTF8 --no-locale --no-sync $POSTGRES_INITDB_ARGS
	echo "host all all all scram-sha-256" >>$PGDATA/pg_hba.conf
	echo "listen_addresses = '*'" >>$PGDATA/postgresql.conf
	[ ${POSTGRES_DB:-$user} = postgres ] || echo "CREATE DATABASE ${POSTGRES_DB:-$user}" | postgres --single postgres
fi
exec "$@"`

const mariaDBEntrypoint = `set -e
case $1 in -*) set -- mariadbd "$@" ;; mariadbd) ;; *) exec "$@" ;; esac
if [ $(id -u) = 0 ]; then
	mkdir -p /var/lib/mysql /run/mysqld
	chown -R mysql /var/lib/mysql /run/mysqld
	printf '[mariadbd]\nskip-name-resolve\ninnodb-log-file-size=8M\ncharacter-set-server=utf8mb4\n' >/etc/my.cnf
	exec start-stop-daemon -S -c mysql -p /none -x $0 -- "$@"
fi
if [ ! -d /var/lib/mysql/mysql ]; then
	user=${MARIADB_USER:-$MYSQL_USER} database=${MARIADB_DATABASE:-$MYSQL_DATABASE}
	{
		printf '%s;\n' 'CREATE DATABASE mysql' 'USE mysql' 'SET @auth_root_socket = NULL'
		for part in system_tables performance_tables system_tables_data; do
			cat /usr/share/mariadb/mariadb_$part.sql 2>/dev/null || cat /usr/share/mysql/mysql_$part.sql
		done
		printf "DELETE FROM %s WHERE host <> 'localhost';\n" global_priv proxies_priv
		echo "FLUSH PRIVILEGES;"
		echo "ALTER USER root@localhost IDENTIFIED BY '${MARIADB_ROOT_PASSWORD:-$MYSQL_ROOT_PASSWORD}';"
		echo "CREATE DATABASE $database;"
		echo "GRANT ALL ON $database.* TO $user@'%' IDENTIFIED BY '${MARIADB_PASSWORD:-$MYSQL_PASSWORD}';"
	} | mariadbd --bootstrap
fi
exec "$@"`

// keyValueEntrypoint takes the engine's name.
const keyValueEntrypoint = `set -e
case $1 in -*) set -- %[1]s-server "$@" ;; %[1]s-server) ;; *) exec "$@" ;; esac
chown -R %[1]s .
shift
exec start-stop-daemon -S -c %[1]s -p /none -x $(command -v %[1]s-server) -- "$@" --protected-mode no`

// DatabaseImage returns a stand-in for the official image of a server, which is the path of this machine's postgres, mariadbd,
// redis-server or valkey-server.
func DatabaseImage(server string) (v1.Image, error) { return databaseImage(server, "") }

// DebianDatabaseImage is DatabaseImage with Debian's shell and tools in place of BusyBox's, as the official images have them unless
// they are built on Alpine.
func DebianDatabaseImage(server string) (v1.Image, error) {
	return databaseImage(server, "awk cat chown cp cut df du grep gzip head ls mkdir mv rm sed sh sleep sort stat sync tail tar touch tr "+
		"truncate xargs")
}

// databaseImage takes the tools with these names from this machine's /usr/bin.
func databaseImage(server, tools string) (v1.Image, error) {
	banner, err := Output(exec.Command(server, "--version"))
	if err != nil {
		return nil, err
	}
	version := regexp.MustCompile(`\d+(\.\d+)+`).FindString(banner)
	bin, name := filepath.Split(server)

	h := hostImage{programs: []string{server}, user: strings.TrimSuffix(name, "-server")}
	h.config = v1.Config{Entrypoint: []string{entrypoint}, Cmd: []string{name}, Env: []string{"PATH=/usr/bin:/bin:" + bin}}
	for tool := range strings.FieldsSeq(tools) {
		h.programs = append(h.programs, "/usr/bin/"+tool)
	}

	switch name {
	case "postgres":
		major, _, _ := strings.Cut(version, ".")
		h.addPostgres(bin, major)
	case "mariadbd":
		h.user = "mysql"
		h.programs = append(h.programs, "/usr/bin/mariadb", "/usr/bin/mariadb-dump", "/usr/bin/mariadb-admin")
		h.trees = existing("/usr/share/mariadb", "/usr/share/mysql") // Debian 13 and 12
		h.serve(mariaDBEntrypoint, "3306", "/var/lib/mysql", "MARIADB_VERSION=1:"+version)
	default:
		h.programs = append(h.programs, bin+h.user+"-cli")
		h.config.WorkingDir = "/data"
		h.serve(fmt.Sprintf(keyValueEntrypoint, h.user), "6379", "/data", strings.ToUpper(h.user)+"_VERSION="+version)
	}
	return h.build()
}

func (h *hostImage) serve(script, port, volume string, env ...string) {
	h.scripts = map[string]string{"bin/" + entrypoint: script}
	h.config.ExposedPorts = map[string]struct{}{port + "/tcp": {}}
	h.config.Volumes = map[string]struct{}{volume: {}}
	h.config.Env = append(h.config.Env, env...)
}

func (h *hostImage) addPostgres(bin, major string) {
	for name := range strings.FieldsSeq("initdb psql pg_isready pg_dump pg_dumpall pg_restore pg_basebackup pg_waldump") {
		h.programs = append(h.programs, bin+name)
	}
	for name := range strings.FieldsSeq("plpgsql dict_snowball libpqwalreceiver pgoutput unaccent") {
		h.programs = append(h.programs, bin+"../lib/"+name+".so")
	}

	h.programs = append(h.programs, existing("/usr/bin/zstd", "/usr/bin/nice")...) // archives can do without them

	h.trees = []string{"/usr/share/postgresql/" + major, "/usr/share/zoneinfo/UTC"}
	if !strings.HasPrefix(bin, "/usr/") { // from conda-forge
		h.trees, _ = filepath.Glob(bin + "../share/*.*")
		for dir := range strings.FieldsSeq("extension timezonesets tsearch_data zoneinfo/UTC") {
			h.trees = append(h.trees, bin+"../share/"+dir)
		}
	}

	volume, data := PostgresData, PostgresData
	if major >= "18" {
		volume, data = "/var/lib/postgresql", "/var/lib/postgresql/"+major+"/docker"
	}
	h.config.StopSignal = "SIGINT"
	h.serve(postgresEntrypoint, "5432", volume, "PGDATA="+data, "PG_MAJOR="+major)
}
