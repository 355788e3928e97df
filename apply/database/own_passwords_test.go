package database

import (
	"fmt"
	"maps"
	"testing"

	"lattice/app"
)

func TestPasswordChangeFor(t *testing.T) {
	for about, c := range map[string]struct {
		path, variable, own, pgdata, template string
		want                                  string
	}{
		"PostgreSQL":        {path: "/var/lib/postgresql/data", variable: "POSTGRES_PASSWORD", own: "new", want: "change_postgres"},
		"with its own path": {path: "/db", pgdata: "/db/18", variable: "POSTGRES_PASSWORD", own: "new", want: "change_postgres"},
		"MySQL's root":      {path: "/var/lib/mysql", variable: "MYSQL_ROOT_PASSWORD", own: "new", want: "change_mysql"},
		"unchanged":         {path: "/var/lib/mysql", variable: "MARIADB_PASSWORD", own: "old"},
		"removed":           {path: "/var/lib/mysql", variable: "MARIADB_PASSWORD"},
		"a client":          {path: "/uploads", variable: "POSTGRES_PASSWORD", own: "new"},
		"managed":           {path: "/var/lib/postgresql", variable: "POSTGRES_PASSWORD", own: "new", template: "postgres"},
	} {
		before := app.App{Name: "db.shop", AppStatus: app.AppStatus{ServiceTemplate: c.template}}
		before.Volumes = []app.Volume{{Source: "data", Path: c.path}}
		before.Env = map[string]string{c.variable: "old", "PGDATA": c.pgdata}
		after := before
		after.Env = maps.Clone(before.Env)
		after.Env[c.variable] = c.own

		got, isNeeded := PasswordChangeFor(before, after)
		if got.function != c.want || isNeeded != (c.want != "") || (isNeeded && fmt.Sprint(got.values) != "map["+c.variable+":new]") {
			t.Errorf("%s: got %+v and %v", about, got, isNeeded)
		}
	}
}
