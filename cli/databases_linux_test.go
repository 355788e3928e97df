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
		{"ltc database templates -q", "mariadb\npostgres\nredis\nvalkey\n"},
		{"!ltc database create postgres", "database create db postgres"},
		{"!ltc database create db mongo", "choose one of mariadb, postgres, redis, valkey"},
		{"!ltc database create db postgres:17 --image IMAGE", "leave out :17"},
		{"!ltc database create db postgres --port 1", "brings its own app"},
		{"ltc create web IMAGE; ltc service add mail --tag smtp", ""},
		{"!ltc database create web postgres", "an app called web already exists"},
		{"!ltc database upgrade web 8", "ltc database dump web FILE"},
		{"!ltc database dump mail", "runs outside Lattice"},

		{"ltc database create db postgres --image IMAGE --no-wait", "database bind APP db"},
		{"ltc database show db", "db/data/0"},
		{"!ltc database show db -o json | grep password", ""},
		{"ltc database show db --show-credentials", "@db.default.lattice.internal:5432/app"},
		{"ltc database bind later db", "There is no app later yet. It will get DATABASE_URL"},
		{"ltc database show db", "later (not deployed)"},
		{"ltc create shop.shop IMAGE; ltc database create db.shop postgres --image IMAGE --no-wait", ""},
		{"ltc database bind web.shop db", "database bind shop.shop db"},
		{"!ltc database bind db web", "not the other way round"},
		{"ltc stop db; ltc update web -e DATABASE_URL=own; ltc database bind web db", "web keeps its own DATABASE_URL"},
		{"!ltc database shell db", "db isn't running"},

		{"ltc db list -q", "db\ndb.shop\n"},
		{"!ltc db list | grep mail", ""},
		{"ltc service list -q", "db\ndb.shop\nmail\n"},
		{`test "$(ltc service show db -o json)" = "$(ltc db show db -o json)"`, ""},
		{"ltc service create old redis --image IMAGE --no-wait", "database shell old"},
		{"!ltc service shell db", "db isn't running"},
		{"!ltc service add db --tag sql", "db is the name of a database"},
		{"!ltc db show nothing", `database "nothing" not found`},
		{"ltc create own IMAGE --volume data:/data; ltc volume snapshots own; ltc volume backups", ""},
		{"!ltc db restore own --at 1m", "own is an app with volumes, not a managed database"},
		{"!ltc db bind web nothing", `database "nothing" not found`},

		{"!ltc database remove db", "the database db is in use by web: remove it there first, for example with 'ltc database unbind APP db'"},
		{"ltc remove db web", "The data is kept"},
		{"!ltc database remove db --delete-data", "confirm it with --yes"},
		{"ltc database remove db --delete-data --yes", "db removed"},
		{"!ltc database remove db --delete-data --yes", "not found"},
	})
}
