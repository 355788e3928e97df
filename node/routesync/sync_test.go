package routesync

import (
	"slices"
	"testing"

	"lattice/app"
)

func TestLocalInstancesOverrideBrain(t *testing.T) {
	in := func(id, cell, guid string) app.Instance {
		return app.Instance{ID: id, App: "web", Cell: cell, GUID: guid, State: app.Running}
	}
	status := app.Status{App: app.App{Name: "web", Spec: app.Spec{Image: "x", Env: map[string]string{"KEY": "secret"}, Ports: []int{8080}}},
		Instances: []app.Instance{
			in("p1", "c1", "old"), in("p2", "c2", "g2"), in("p3", "c1", "gone"), {App: "web", Index: 3, State: app.Unclaimed},
		}}
	status.Instances[0].Draining = true
	r := status.RouteConfig()
	if len(r.Instances) != 3 || r.Status().App.Env != nil || r.Status().App.Ports[0] != 8080 {
		t.Errorf("routers go by %+v", r)
	}
	now := in("p1", "c1", "new")
	now.Unready = true
	got := r.WithLocalInstances("c1", map[string]app.Instance{"p1": now, "p9": in("p9", "c1", "other")}).Instances
	var guids []string
	for _, i := range got {
		guids = append(guids, i.GUID)
	}
	if !slices.Equal(guids, []string{"new", "g2"}) || !got[0].Unready || !got[0].Draining {
		t.Errorf("got %+v", got)
	}
}
