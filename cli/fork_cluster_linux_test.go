package cli

import (
	"testing"

	"lattice/test/clustertest"
	"lattice/test/tier"
)

func TestForkCommands(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	inShop := "cd " + t.TempDir() + "; echo '{name: shop, services: {api: {image: IMAGE}}}' > compose.yaml; "
	newUser(t, clustertest.NewWithCell(t)).play([]exchange{
		{"!ltc fork shop staging", "has no apps to fork"},
		{"!ltc fork settings shop --rehearse", "not found"},
		{"ltc create web.shop IMAGE -e MAIL=real; ltc forks", "No forks"},
		{"!ltc fork shop staging --no-data --snapshot x", "has one source"},
		{"!ltc fork shop staging --ttl 1s", "can't expire after 1s"},
		{"!ltc fork settings shop --scrub web", "use APP=COMMAND"},
		{"ltc fork settings shop -e MAIL=sandbox --scrub db=true", "db: /bin/sh -c true"},
		{"!ltc fork shop staging", "shop has no app db"},
		{"ltc fork settings shop --scrub none -o json", `"MAIL"`},

		{"ltc fork shop staging", "user fork, password "},
		{"ltc status web.staging --show-env", "sandbox"},
		{"ltc projects", "fork of shop"},
		{"ltc fork update staging --ttl never --allow dns", "any:53"},
		{"ltc fork list", "ready  never"},
		{"ltc fork show staging -o json", "http://web-staging."},
		{"!ltc fork refresh staging", "would delete the current data"},
		{"ltc fork refresh staging --yes --quiet", "staging"},

		{"!" + inShop + "export LATTICE_PROJECT=staging; ltc compose stop", "would change its parent"},
		{"!ltc fork remove staging shop --yes", `fork "shop" not found`},
		{"!ltc project remove staging --yes", "'ltc fork remove staging'"},
		{"ltc project remove shop --volumes --yes", "Its fork staging stays"},
		{"ltc fork remove staging --yes; ltc forks", "No forks"},
		{"!" + inShop + "ltc compose -p staging up -d", "staging was a fork of shop"},
		{"ltc fork remove staging --free-name; ltc create web.staging IMAGE", "is free"},
	})
}
