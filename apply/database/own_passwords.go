package database

import (
	"context"
	"io"
	"maps"
	"slices"

	"lattice/app"
)

// An ownServer is an engine whose usual images only read their passwords while the data directory is empty.
type ownServer struct {
	function  string   // of templates/passwords.sh
	dataPath  string   // where the images keep their data
	variables []string // that have passwords
}

var ownServers = []ownServer{
	{"change_postgres", "/var/lib/postgresql", []string{"POSTGRES_PASSWORD"}},
	{"change_mysql", "/var/lib/mysql", []string{"MARIADB_PASSWORD", "MARIADB_ROOT_PASSWORD", "MYSQL_PASSWORD", "MYSQL_ROOT_PASSWORD"}},
}

// A PasswordChange has new passwords for a server from the user's own files. A managed database needs none.
type PasswordChange struct {
	function string
	values   map[string]string // by variable
}

// PasswordChangeFor returns what has to change in the data of the app before, so that it accepts the passwords of after.
func PasswordChangeFor(before, after app.App) (c PasswordChange, isNeeded bool) {
	for _, server := range ownServers {
		hasData := slices.ContainsFunc(before.WrittenData(0), func(d app.Data) bool {
			return app.IsWithin(d.Mount.Path, server.dataPath) || app.IsWithin(before.Env["PGDATA"], d.Mount.Path)
		})

		values := map[string]string{}
		for _, name := range server.variables {
			if old, own := before.Env[name], after.Env[name]; old != "" && own != "" && own != old {
				values[name] = own
			}
		}
		if hasData && len(values) > 0 && !before.IsDatabase() {
			return PasswordChange{server.function, values}, true
		}
	}
	return c, false
}

// ChangePasswords waits until the server has started with its former passwords, and changes them.
func (s *Server) ChangePasswords(ctx context.Context, c PasswordChange) error {
	r := s.scriptRequest([]string{"passwords.sh"}, c.function, nil)
	for _, name := range slices.Sorted(maps.Keys(c.values)) {
		r.Env = append(r.Env, "LATTICE_NEW_"+name+"="+c.values[name])
	}
	return s.run(ctx, r, nil, io.Discard)
}
