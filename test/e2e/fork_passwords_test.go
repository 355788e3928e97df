package e2e

import (
	"strings"
	"testing"

	testlab "lattice/test/lab"
	"lattice/test/tier"
)

// A serverLogin is a script that logs in to the server in its container with the password $1, as a client from the network would.
type serverLogin struct{ app, variable, script string }

var serverLogins = []serverLogin{
	{"postgres", "POSTGRES_PASSWORD", `PGPASSWORD=$1 PGSSLMODE=require psql -Xw -h postgres -U app -c ""`},
	{"mariadb", "MARIADB_PASSWORD", `MYSQL_PWD=$1 mariadb -h mariadb -u app -e "DO 1"`},
	{"mariadb", "MARIADB_ROOT_PASSWORD", `MYSQL_PWD=$1 mariadb -u root -e "DO 1"`},
	{"redis", "REDISCLI_AUTH", `REDISCLI_AUTH=$1 redis-cli -h redis ping | grep -q PONG`},
	{"own-postgres", "POSTGRES_PASSWORD", `PGPASSWORD=$1 psql -Xw -h own-postgres -U shop -c ""`},
	{"own-mariadb", "MYSQL_PASSWORD", `MYSQL_PWD=$1 mariadb -h own-mariadb -u shop -e "DO 1"`},
	{"own-mariadb", "MYSQL_ROOT_PASSWORD", `MYSQL_PWD=$1 mariadb -u root -e "DO 1"`},
}

const ownServers = `services:
  own-postgres:
    image: cluster/postgres
    environment: {POSTGRES_USER: shop, POSTGRES_PASSWORD: "${OWN_PASSWORD}"}
    healthcheck: {test: pg_isready -h 127.0.0.1, interval: 1s, retries: 300}
  own-mariadb:
    image: cluster/mariadb
    environment: {MYSQL_ROOT_PASSWORD: "root-${OWN_PASSWORD}", MYSQL_DATABASE: shop, MYSQL_USER: shop, MYSQL_PASSWORD: "${OWN_PASSWORD}"}
    healthcheck: {test: mariadb-admin ping, interval: 1s, retries: 300}
`

// TestForksRefuseTheirParentsPasswords tries managed databases, and servers from a Compose file.
func TestForksRefuseTheirParentsPasswords(t *testing.T) {
	tier.Long(t, "data")
	t.Parallel()
	a := newLab(t, "a").host("a")
	a.up()
	for _, e := range engines()[:3] {
		image, err := testlab.DatabaseImage(e.server)
		if err != nil {
			t.Fatal(err)
		}
		a.bring("cluster/"+e.name, image)
		a.ltc("service", "create", e.name+".shop", e.name, "--image", "cluster/"+e.name)
	}
	dir := a.folder("shop", map[string]string{"compose.yaml": ownServers, ".env": "OWN_PASSWORD=of-production"})
	a.script(dir, "ltc compose up -d --wait")
	a.ltc("fork", "settings", "shop", "--env", `OWN_PASSWORD=it's \ for "tests"`)

	expectOwn := func(when string) {
		for _, l := range serverLogins {
			for _, project := range []string{"shop", "staging"} {
				password := strings.TrimSpace(a.ltc("exec", l.app+"."+project, "--", "sh", "-c", `printf %s "$`+l.variable+`"`))
				code, _, errs := a.feed(strings.NewReader(""), "exec", l.app+".staging", "--", "sh", "-c", l.script, "sh", password)
				if (code == 0) != (project == "staging") {
					t.Errorf("%s, %s answers the %s of %s with the exit code %d: %s", when, l.app, l.variable, project, code, errs)
				}
			}
		}

		const key = "cat $PGDATA/lattice.pem"
		if a.ltc("exec", "postgres.shop", "--", "sh", "-c", key) == a.ltc("exec", "postgres.staging", "--", "sh", "-c", key) {
			t.Errorf("%s, the fork has its parent's key for TLS", when)
		}
	}
	a.ltc("fork", "shop", "staging")
	expectOwn("at first")
	a.ltc("fork", "refresh", "staging", "--yes")
	expectOwn("after a refresh")
}
