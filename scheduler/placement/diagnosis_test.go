package placement_test

import (
	"testing"

	"lattice/app"
)

func TestObstacles(t *testing.T) {
	a := cell("a", 1024)
	arm := a
	arm.Platform = "linux/arm64"
	needsSSD := withRules(1, app.PlacementRules{Require: map[string]string{"disk": "ssd"}})
	privileged := web(1)
	privileged.Privileged = true
	onHost := web(1)
	onHost.HostNetwork = true

	for name, c := range map[string]struct {
		app   app.App
		cells []app.Cell
		want  app.Obstacle
	}{
		"a full cell":                {web(1), cells(cell("a", 100)), app.ObstacleRoom},
		"a missing label":            {needsSSD, cells(a), app.ObstacleLabel},
		"a full cell with the label": {needsSSD, cells(a, labelled(cell("b", 100), "disk", "ssd")), app.ObstacleRoom},
		"another zone":               {withRules(1, app.PlacementRules{Zones: []string{"x"}}), cells(a), app.ObstacleZone},
		"another platform":           {withRules(1, app.PlacementRules{Platform: "linux/amd64"}), cells(arm), app.ObstaclePlatform},
		"no privileges":              {privileged, cells(a), app.ObstaclePrivileged},
		"no host network":            {onHost, cells(a), app.ObstacleHostAccess},
		"a drain":                    {web(1), cells(draining(a)), app.ObstacleOther},
	} {
		if got := plan(apps(c.app), nil, c.cells).Unplaceable; len(got) != 1 || got[0].Obstacle != c.want {
			t.Errorf("%s: got %+v, want the obstacle %s", name, got, c.want)
		}
	}
}
