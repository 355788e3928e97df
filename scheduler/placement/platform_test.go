package placement_test

import (
	"testing"

	"lattice/app"
	"lattice/scheduler/placement"
)

func TestPlanPlatforms(t *testing.T) {
	const amd, arm = "linux/amd64", "linux/arm64"
	on := func(platform, id string, memoryMB int) app.Cell {
		c := cell(id, memoryMB)
		c.Platform = platform
		return c
	}

	builtFor := func(name, rule string, platforms ...string) app.App {
		a := withRules(1, app.PlacementRules{Platform: rule})
		a.Name = name
		a.ImagePlatforms = platforms
		return a
	}

	pc, pi := on(amd, "pc", 4096), on(arm, "pi", 1024)
	for _, c := range []struct {
		name  string
		apps  []app.App
		cells []app.Cell
		want  string // for each app
	}{
		{"each on its own", apps(builtFor("a", "", arm), builtFor("b", "", amd), builtFor("c", "", arm)), cells(pc, pi), "pi;pc;pi;"},
		{"a rule", apps(builtFor("a", arm, amd, arm), builtFor("b", amd, amd, arm)), cells(pc, pi), "pi;pc;"},
		{"a cell of an unknown platform", apps(builtFor("a", arm, arm)), cells(pc, on("", "old", 1024)), "old;"},
		{"no such cell", apps(builtFor("a", "", arm), builtFor("b", "", "linux/arm/v7", "linux/s390x")), cells(pc, on(amd, "pc2", 1024)),
			"platform: its image only runs on linux/arm64; 2 cells are linux/amd64;" +
				"platform: its image only runs on linux/arm/v7 or linux/s390x; 2 cells are linux/amd64;"},
		{"a rule against the image", apps(builtFor("a", arm, amd)), cells(pi),
			"platform: it asks for linux/arm64, but its image only runs on linux/amd64; 1 cell is linux/arm64;"},
		{"the right cell is full", apps(builtFor("a", "", arm)), cells(pc, on(arm, "pi", 100)),
			"room: its image only runs on linux/arm64; needs 256 MiB memory; pi has 100 MiB memory free; 1 cell is linux/amd64;"},
	} {
		d := placement.Plan(placement.Input{Apps: c.apps, Cells: c.cells})
		result := map[string]string{}
		for _, p := range d.Start {
			result[p.App] = p.Cell
		}

		for _, u := range d.Unplaceable {
			result[u.App] = string(u.Cause) + ": " + u.Reason
		}

		got := ""
		for _, a := range c.apps {
			got += result[a.Name] + ";"
		}
		if got != c.want {
			t.Errorf("%s:\ngot  %s\nwant %s", c.name, got, c.want)
		}
	}
}
