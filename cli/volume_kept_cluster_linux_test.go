package cli

import (
	"testing"

	"lattice/test/clustertest"
	"lattice/test/tier"
)

func TestKeptDataOfARemovedForkIsListedInItsParent(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	c := clustertest.New(t)
	u := newUser(t, c)
	c.AddCell("a")
	u.run("ltc create db.shop IMAGE -v data:/data")
	u.run("ltc fork shop qa --no-data")
	u.run("ltc fork remove qa --yes")

	u.says("ltc volume kept --project shop", "db.qa", "volume restore --undo", "exit 0")
	u.says("ltc volume kept --project blog", "No data is kept")
}
