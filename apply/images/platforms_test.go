package images

import (
	"strings"
	"testing"

	"lattice/app"
)

func TestBuildPlatforms(t *testing.T) {
	pc := app.Cell{State: app.CellAlive, Platform: "linux/amd64", Zone: "rack"}
	pi := app.Cell{State: app.CellAlive, Platform: "linux/arm64", Zone: "shelf"}
	in := func(zones ...string) (t BuildTarget) {
		for _, z := range zones {
			t.Apps = append(t.Apps, app.App{Spec: app.Spec{PlacementRules: app.PlacementRules{Zones: []string{z}}}})
		}
		return t
	}
	for _, tt := range []struct {
		name   string
		target BuildTarget
		cells  []app.Cell
		want   string
	}{
		{"no cell", BuildTarget{}, nil, ""},
		{"one platform", BuildTarget{}, []app.Cell{pi, pi}, ""},
		{"mixed", BuildTarget{}, []app.Cell{pi, pc, pi}, "linux/amd64 linux/arm64"},
		{"a cell without a platform", BuildTarget{}, []app.Cell{pi, pc, {State: app.CellAlive}}, ""},
		{"a dead cell that was never seen", BuildTarget{}, []app.Cell{pi, pc, {State: app.CellDead}}, "linux/amd64 linux/arm64"},
		{"an app with rules", in("shelf"), []app.Cell{pi, pc}, "linux/arm64"},
		{"two apps", in("shelf", "rack"), []app.Cell{pi, pc}, "linux/amd64 linux/arm64"},
		{"an app without a cell", in("moon"), []app.Cell{pi, pc}, "linux/amd64 linux/arm64"},
		{"named", BuildTarget{Platforms: []string{"aarch64", "linux/arm64/v8"}}, []app.Cell{pc}, "linux/arm64"},
	} {
		if got := strings.Join(tt.target.platforms(tt.cells), " "); got != tt.want {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}
