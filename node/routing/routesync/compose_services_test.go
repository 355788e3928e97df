package routesync

import (
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"testing"

	"lattice/app"
	"lattice/app/wire"
	"lattice/cells"
)

// composeService returns web.shop with instances written as INDEX@N or INDEX@N:STATE. N is the end of the address, and
// also the revision.
func composeService(replicas int, instances string) cells.Service {
	a := app.App{Name: "web.shop", Spec: app.Spec{Compose: true}, Scale: app.Scale{Instances: replicas}}
	a.Address = netip.MustParseAddr("10.0.0.99")
	s := app.Status{App: a}
	for text := range strings.FieldsSeq(instances) {
		text, state, _ := strings.Cut(text, ":")
		index, n, _ := strings.Cut(text, "@")
		in := wire.RouteInstance{ID: text, Cell: "a", State: app.Running, IP: "10.0.0." + n}
		in.Index, _ = strconv.Atoi(index)
		in.Revision, _ = strconv.ParseUint(n, 10, 64)
		in.Unready = state == "unhealthy"
		in.Draining = state == "draining"
		in.Stopping = state == "stopping"
		if state == "crashed" {
			in.State = app.Crashed
			in.IP = ""
		}
		s.Instances = append(s.Instances, in.Instance())
	}

	return (&PrivateNetwork{id: "a"}).serviceOf(wire.NewRouteConfig(s), nil)
}

// TestKeptAddresses follows a service through its life. Each step lists the kept addresses, with >N where they are redirected.
func TestKeptAddresses(t *testing.T) {
	var kept []cells.KeptAddress
	for _, step := range []struct {
		what            string
		replicas        int
		instances, want string
	}{
		{"up", 2, "0@1 1@2:unhealthy", "1 2"},
		{"an update starts, and its container can be reached", 2, "0@1 0@3:unhealthy 1@2", "1 2"},
		{"the new container is healthy, but may still fail", 2, "0@1 0@3 1@2", "1 2"},
		{"it takes over", 2, "0@1:draining 0@3 1@2", "1>3 3 2"},
		{"no other replica stands in for one that is down", 2, "0@3:crashed 1@2", "1 3 2"},
		{"it is back", 2, "0@4:unhealthy 1@2", "1>4 3>4 4 2"},
		{"a former address is used again", 2, "0@4 0@1:unhealthy 1@2", "1>4 3>4 4 2"},
		{"scaled down", 1, "0@4 1@2:draining", "1>4 3>4 2>4 4"},
		{"it drains before its replacement can start", 1, "0@4:draining", "1 3 2 4>99"},
		{"its peers reach it while it stops", 0, "0@4:stopping", "1 3 2 4"},
		{"up again", 1, "0@1", "3>1 2>1 4>1 1"},
	} {
		s := composeService(step.replicas, step.instances)
		users := map[netip.Addr]string{}
		for _, in := range s.Instances {
			users[in.IP] = s.App
		}
		kept = keepAddresses(kept, []cells.Service{s}, users)
		if got := keptText(kept); got != step.want {
			t.Fatalf("%s: got %q, want %q", step.what, got, step.want)
		}
	}

	kept = keepAddresses(kept, nil, map[netip.Addr]string{netip.MustParseAddr("10.0.0.2"): "other"})
	if got, want := keptText(kept), "3 4 1"; got != want {
		t.Errorf("after down, and with one address in use by another app: got %q, want %q", got, want)
	}
}

func keptText(kept []cells.KeptAddress) string {
	var all []string
	for _, k := range kept {
		text := fmt.Sprint(k.IP.As4()[3])
		if k.Successor.IsValid() {
			text += fmt.Sprint(">", k.Successor.As4()[3])
		}
		all = append(all, text)
	}
	return strings.Join(all, " ")
}

func TestOneProjectCannotPushOutTheAddressesOfOthers(t *testing.T) {
	at := func(subnet, i int) netip.Addr {
		return netip.AddrFrom4([4]byte{10, byte(subnet), byte(i >> 8), byte(i)})
	}
	kept := []cells.KeptAddress{{IP: at(1, 0), App: "web.shop"}, {IP: at(2, 0), App: "loop.busy"}}
	want := slices.Clone(kept)
	for i := 1; i <= 600; i++ {
		kept = append(kept, cells.KeptAddress{IP: at(1, i), App: "loop.busy"})
	}

	want = append(want, kept[len(kept)-maxFormerAddresses+1:]...)
	if got := keepAddresses(kept, nil, nil); !slices.Equal(got, want) {
		t.Errorf("got %d addresses, beginning with %v; want %d, beginning with %v", len(got), got[:3], len(want), want[:3])
	}
}

func TestFilesThatShareAProject(t *testing.T) {
	in := func(networks ...string) wire.RouteConfig { return wire.RouteConfig{Compose: true, Networks: networks} }
	var isolated []string
	for name, a := range withSeparateServices(map[string]wire.RouteConfig{
		"web.shop": in(), "db.shop": in("shop_back"), "made-by-hand.shop": {},
		"web.wiki": in("wiki_back", "proxy"), "db.wiki": in("wiki_back"), "host.wiki": {Compose: true, NoAddress: true}, "own.wiki": {},
	}) {
		if a.Isolated {
			isolated = append(isolated, name)
		}
	}

	slices.Sort(isolated)
	if !slices.Equal(isolated, []string{"db.shop", "web.shop"}) {
		t.Errorf("got %v, want only the services of shop", isolated)
	}
}

func TestKeptAddressesOutlastARestart(t *testing.T) {
	c := Config{Dir: t.TempDir(), Log: slog.New(slog.DiscardHandler)}
	kept := []cells.KeptAddress{{IP: netip.MustParseAddr("10.0.0.1"), App: "web.shop", Index: 1, ID: "id"}}
	if err := (&Sync{dir: c.Dir, kept: kept, Network: &PrivateNetwork{}}).saveTable(); err != nil {
		t.Fatal(err)
	}
	if rs, err := Open(c); err != nil || !slices.Equal(rs.kept, kept) {
		t.Errorf("got %v, %v; want %v", rs.kept, err, kept)
	}
}
