package placement_test

import (
	"testing"

	"lattice/app"
	"lattice/scheduler/placement"
)

// guest returns an app that uses the network of web.
func guest(n int) app.App {
	return app.App{Name: "guest", Spec: app.Spec{Image: "img", MemoryMB: 64, NetworkOf: "web"},
		Scale: app.Scale{Instances: n}, AppStatus: app.AppStatus{Revision: 1}}.WithDefaults()
}

func TestSharedNetwork(t *testing.T) {
	guestOn := func(cell string) placement.Instance { return placed("guest", 0, cell) }
	two := cells(cell("a", 512), cell("b", 512))
	picky := guest(1)
	picky.PlacementRules.Require = map[string]string{"disk": "ssd"}
	ssd := cell("b", 512)
	ssd.Labels = map[string]string{"disk": "ssd"}

	for _, c := range []struct {
		name string
		apps []app.App
		have []placement.Instance
		on   []app.Cell
		want string
	}{
		{"placed together", apps(guest(1), web(1)), nil, two, "start web/0@a, start guest/0@a"},
		{"placed later", apps(guest(1), web(1)), instances(on(0, "b")), two, "start guest/0@b"},
		{"waits for the other", apps(guest(1)), nil, two, "unplaceable guest/0: it waits for web/0, whose network it uses"},
		{"where both can run", apps(picky, web(1)), nil, cells(cell("a", 512), ssd), "start web/0@b, start guest/0@b"},
		{"nowhere", apps(picky, web(1)), nil, two, "unplaceable web/0: needs 256 MiB memory; " +
			"2 cells can't run guest, which uses its network, unplaceable guest/0: it waits for web/0, whose network it uses"},
		{"no room beside it", apps(guest(1), web(1)), instances(on(0, "a")), cells(cell("a", 300), cell("b", 512)),
			"unplaceable guest/0: it can only run with web, whose network it uses, on cell a: needs 64 MiB memory; a has 44 MiB memory free"},
		{"stays while the other is replaced",
			apps(guest(1), rolling(1)), instances(on(0, "a"), unhealthy(newer(on(0, "b"))), guestOn("a")), two, ""},
		{"follows it", apps(guest(1), web(1)), instances(on(0, "b"), guestOn("a")), two, "start guest/0@b"},
		{"a restart stays there", apps(guest(1), web(1)), instances(replace(on(0, "a")), guestOn("a")),
			cells(cell("a", 999), cell("b", 999)), "start web/0@a"},
	} {
		t.Run(c.name, func(t *testing.T) {
			if got := formatDecision(plan(c.apps, c.have, c.on)); got != c.want {
				t.Errorf("got  %s\nwant %s", got, c.want)
			}
		})
	}
}
