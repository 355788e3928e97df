package cli

import (
	"strings"
	"testing"

	"lattice/test/clustertest"
	"lattice/test/tier"
)

func TestAQuotaSaysWhichDeletedDataGoes(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	c := clustertest.New(t)
	u := newUser(t, c)
	c.AddCell("a")
	u.run("ltc create db.shop IMAGE -v data:/data")
	c.Wait("the volume exists", func() bool { return u.volume().Provisioned })
	if err := c.RemoveApp(t.Context(), "db.shop", true); err != nil {
		t.Fatal(err)
	}

	if out := u.run("ltc project quota shop --volumes 1 2>&1"); strings.Contains(out, "for good") {
		t.Errorf("a quota with room for the data says:\n%s", out)
	}
	u.says("ltc project quota shop --volumes 0", "kept data of db.shop/data/0", "gone for good", "exit 0")
}
