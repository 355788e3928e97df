package deploys

import (
	"testing"

	"lattice/app"
)

func TestStepLeavesOutSourcePath(t *testing.T) {
	before := app.App{Name: "web.wiki", AppliedFrom: "push:/repository/wiki"}
	after := before
	after.AppliedFrom = "api:/repository/wiki"
	after.Instances = 2

	if changes := stepTo(&before, after).Changes; len(changes) != 1 || changes[0].To != "2" {
		t.Errorf("got %+v, want only the number of instances", changes)
	}
}
