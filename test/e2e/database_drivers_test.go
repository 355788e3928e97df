package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"lattice/test/needs"
	"lattice/test/tier"
)

// drivers has commands for each engine that print the word in its database. They only know DATABASE_URL.
var drivers = map[string]map[string]string{
	"postgres": {
		"lib/pq":                 "/drivers/go postgres",
		"pgx":                    "/drivers/go pgx",
		"node-postgres":          nodePostgres(""),
		"node-postgres with ssl": nodePostgres("ssl: {rejectUnauthorized: false}"), // as in Heroku's guide
		"psycopg2":               psycopg("psycopg2"),
		"psycopg":                psycopg("psycopg"),
	},
	"mariadb": {
		"mysql2": `node -e 'const db = require("/drivers/node_modules/mysql2").createConnection(process.env.DATABASE_URL)
			db.promise().query("SELECT word FROM words").then(([rows]) => { console.log(rows[0].word); db.end() })'`,
	},
}

func nodePostgres(options string) string {
	return `node -e 'const db = new (require("/drivers/node_modules/pg").Pool)({connectionString: process.env.DATABASE_URL, ` + options + `})
		db.query("SELECT word FROM words").then(({rows}) => { console.log(rows[0].word); db.end() })'`
}

func psycopg(module string) string {
	return `python3 -c 'import os, ` + module + ` as driver; rows = driver.connect(os.environ["DATABASE_URL"]).cursor(); ` +
		`rows.execute("SELECT word FROM words"); print(rows.fetchone()[0])'`
}

// TestDatabaseDrivers gives real drivers the URL of a binding as it is. Their app borrows this machine's Python and Node.js.
func TestDatabaseDrivers(t *testing.T) {
	tier.Long(t, "data")
	needs.Programs(t, "/usr/bin/node", "/usr/bin/python3")
	installed, err := filepath.EvalSymlinks("../../build/drivers")
	if err != nil {
		t.Skip("build/drivers is missing: run make test-long-deps")
	}
	t.Parallel()

	l := newLab(t, "a")
	a := l.host("a")
	a.up("--allow-path", "/usr", "--allow-path", installed)
	a.registry()
	a.ltc("registry", "add", "docker.io", "--mirror", "http://"+a.addr+":5000")
	a.pushImage(a.addr+":5000/library/box:1", boxImage(t))

	mounts := "--volume /usr:/usr:ro --volume /usr/lib:/lib:ro --volume " + installed + ":/drivers:ro"
	if _, err := os.Stat("/usr/lib64"); err == nil {
		mounts += " --volume /usr/lib64:/lib64:ro"
	}

	for _, e := range engines()[:2] {
		u := databaseUser{a, e, t.TempDir()}
		u.pushDatabase(e.server, e.image)
		u.sh("ltc database create db %s; ltc database bind web db", e.name)
		u.send("db", "CREATE TABLE words AS SELECT 'hello' AS word;")
		u.sh("ltc create web box:1 --no-check --no-routes -e PATH=/bin:/usr/bin %s -- /bin/busybox sleep 9999", mounts)

		for driver, command := range drivers[e.name] {
			if _, out, errs := a.lattice("exec", "web."+e.name, "--", "sh", "-c", command); strings.TrimSpace(out) != "hello" {
				t.Errorf("%s has printed %q\n%s", driver, out, errs)
			}
		}
	}
}
