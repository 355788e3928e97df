package routesync

import (
	"reflect"
	"slices"
	"testing"

	"lattice/app"
	"lattice/app/wire"
	"lattice/internal/notify"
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

	r := wire.NewRouteConfig(status)
	if len(r.Instances) != 3 || r.Status(nil).App.Env != nil || r.Status(nil).App.Ports[0] != 8080 {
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

// Each case is a change on the cell that arrives from the brain before followInstances has seen it.
func TestOlderLocalStateDoesNotOverrideBrain(t *testing.T) {
	running := app.Instance{ID: "p1", App: "web", Cell: "a", GUID: "g1", State: app.Running}
	with := func(change func(*app.Instance)) []app.Instance {
		in := running
		change(&in)
		return []app.Instance{in}
	}
	for name, local := range map[string][]app.Instance{
		"it is new":        nil,
		"it has started":   with(func(in *app.Instance) { in.State = app.Claimed }),
		"it is ready":      with(func(in *app.Instance) { in.Unready = true }),
		"it listens":       with(func(in *app.Instance) { in.NotListening = true }),
		"it has restarted": with(func(in *app.Instance) { in.GUID = "g0" }),
	} {
		rs := &Sync{id: "a", apps: map[string]wire.RouteConfig{}, tableChanged: notify.NewSignal(), Network: &PrivateNetwork{
			changed: notify.NewSignal(),
		}}
		rs.cellInstances = func() []app.Instance { return local }
		rs.readInstances()
		local = []app.Instance{running}
		sent := wire.RouteUpdate{Apps: []wire.RouteConfig{{Name: "web", Instances: []wire.RouteInstance{wire.NewRouteInstance(&running)}}}}
		rs.applyUpdate(sent)
		if got := rs.withLocal(rs.apps["web"]); !reflect.DeepEqual(got, sent.Apps[0]) {
			t.Errorf("%s: the router goes by %+v", name, got.Instances)
		}
		if rs.mayBeBehind(sent) {
			t.Errorf("%s: the cell's instances would be read again for the same update", name)
		}
	}
}

func TestInstancesOnLostCellsAreAvoided(t *testing.T) {
	for _, tt := range []struct {
		name    string
		here    app.Instance
		present map[string]bool
		avoided bool
	}{
		{"there is a leader", app.Instance{State: app.Running}, nil, false},
		{"both cells are there", app.Instance{State: app.Running}, map[string]bool{"a": true, "b": true}, false},
		{"another instance is ready", app.Instance{State: app.Running}, map[string]bool{"a": true}, true},
		{"the other has crashed", app.Instance{State: app.Crashed}, map[string]bool{"a": true}, false},
		{"the other is draining", app.Instance{State: app.Running, Draining: true}, map[string]bool{"a": true}, false},
	} {
		tt.here.Cell = "a"
		sent := wire.RouteConfig{Instances: []wire.RouteInstance{wire.NewRouteInstance(&tt.here), {Cell: "b", State: app.Running}}}
		got := (&Sync{present: tt.present}).withLocal(sent).Instances
		if got[0].Draining != tt.here.Draining || got[1].Draining != tt.avoided || sent.Instances[1].Draining {
			t.Errorf("%s: got %+v from %+v", tt.name, got, sent.Instances)
		}
	}
}

func TestOnlyChangedInstancesUpdateTheNetwork(t *testing.T) {
	rs := &Sync{id: "a", Network: &PrivateNetwork{changed: notify.NewSignal()}}
	in := app.Instance{ID: "p1", App: "web", Cell: "a", State: app.Running}
	for _, step := range []struct {
		name    string
		change  func()
		updates bool
	}{
		{"it is new", func() {}, true},
		{"nothing changes", func() {}, false},
		{"it uses more memory", func() { in.MemoryBytes++ }, false},
		{"it gets an address", func() { in.IP = "10.194.4.2" }, true},
		{"it gets name servers", func() { in.DNS = &app.DNSConfig{} }, true},
		{"it is isolated", func() { in.Routing = &app.Routing{Isolated: true} }, true},
		{"it is in a fork", func() { in.Fork = app.ForkWorkload }, true},
		{"it shares a network", func() { in.SharesNetwork = true }, true},
	} {
		step.change()
		rs.applyInstances([]app.Instance{in})

		updated := false
		select {
		case <-rs.Network.changed:
			updated = true
		default:
		}
		if updated != step.updates {
			t.Errorf("%s: updated: %t, want %t", step.name, updated, step.updates)
		}
	}
}
