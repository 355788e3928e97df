package cli

import (
	"testing"

	"lattice/test/clustertest"
	"lattice/test/tier"
)

// The commands that need a real server are in the end-to-end tests.
func TestDatabaseCommands(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	newUser(t, clustertest.NewWithCell(t)).play([]exchange{
		{"ltc service templates -q", "mariadb\npostgres\nredis\nvalkey\n"},
		{"!ltc service create postgres", "service create db postgres"},
		{"!ltc service create db mongo", "choose one of mariadb, postgres, redis, valkey"},
		{"!ltc service create db postgres:17 --image IMAGE", "leave out :17"},
		{"!ltc service create db postgres --port 1", "brings its own app"},
		{"ltc create web IMAGE; ltc service add mail --tag smtp", ""},
		{"!ltc service create web postgres", "an app called web already exists"},
		{"!ltc service upgrade web 8", "ltc service dump web FILE"},
		{"!ltc service dump mail", "runs outside Lattice"},

		{"ltc service create db postgres --image IMAGE --no-wait", "service bind APP db"},
		{"ltc service show db", "db/data/0"},
		{"!ltc service show db -o json | grep password", ""},
		{"ltc service show db --show-credentials", "@db.default.lattice.internal:5432/app"},
		{"ltc service bind later db", "There is no app later yet. It will get DATABASE_URL"},
		{"ltc service show db", "later (not deployed)"},
		{"ltc create shop.shop IMAGE; ltc service create db.shop postgres --image IMAGE --no-wait", ""},
		{"ltc service bind web.shop db", "service bind shop.shop db"},
		{"!ltc service bind db web", "not the other way round"},
		{"ltc stop db; ltc update web -e DATABASE_URL=own; ltc service bind web db", "web keeps its own DATABASE_URL"},
		{"!ltc service shell db", "db isn't running"},

		{"!ltc service remove db", "in use by web"},
		{"ltc remove db web", "The data is kept"},
		{"!ltc service remove db --delete-data", "confirm it with --yes"},
		{"ltc service remove db --delete-data --yes", "db removed"},
		{"!ltc service remove db --delete-data --yes", "not found"},
	})
}
