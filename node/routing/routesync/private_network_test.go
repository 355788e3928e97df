package routesync

import (
	"context"
	"log/slog"
	"net/netip"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	"lattice/api/client"
	"lattice/app"
	"lattice/app/wire"
	"lattice/cells"
	"lattice/cells/netd/control"
	"lattice/cluster"
	"lattice/internal/notify"
)

// recordingNetwork only records the private network.
type recordingNetwork struct {
	Network
	set cells.PrivateNetwork
}

func (n *recordingNetwork) SetPrivateNetwork(_ context.Context, p cells.PrivateNetwork) error {
	n.set = p
	return nil
}

func TestSharedNetworks(t *testing.T) {
	got := sharedNetworks(map[string]wire.RouteConfig{
		"proxy":      {Networks: []string{"web", "wiki_default"}},
		"notes.wiki": {Networks: []string{"web", "wiki_back"}},
		"db.wiki":    {},
		"db.shop":    {Networks: []string{"shop_back", "shop_front"}},
		"web.shop":   {Networks: []string{"shop_back", "shop_front", "web"}},
		"alone":      {Networks: []string{"other"}},
	})

	want := map[string][]string{"proxy": {"web", "wiki_default"}, "notes.wiki": {"web"}, "db.wiki": {"wiki_default"}, "web.shop": {"web"}}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// TestStartingInstances checks that apps which need each other to become healthy can start.
func TestStartingInstances(t *testing.T) {
	in := func(index int, state app.State, change func(*wire.RouteInstance)) wire.RouteInstance {
		x := wire.RouteInstance{Index: index, Cell: "a", State: state, GUID: "g", IP: netip.AddrFrom4([4]byte{10, 0, 0, byte(index)}).String()}
		change(&x)
		return x
	}

	as := func(*wire.RouteInstance) {}
	unready := func(x *wire.RouteInstance) { x.Unready = true }
	stops := func(x *wire.RouteInstance) { x.Stopping = true }
	for name, tt := range map[string]struct {
		instances []wire.RouteInstance
		want      string // indices of those that are listed, with - for those that get no new connections
	}{
		"healthy ones": {[]wire.RouteInstance{in(0, app.Running, as), in(1, app.Running, unready), in(2, app.Claimed, as)}, "0 1- 2-"},

		"none is healthy":            {[]wire.RouteInstance{in(0, app.Running, unready), in(1, app.Claimed, as), in(2, app.Crashed, as)}, "0 1"},
		"the healthy one is leaving": {[]wire.RouteInstance{in(0, app.Running, stops), in(1, app.Claimed, as)}, "0- 1"},
		"no container yet":           {[]wire.RouteInstance{in(0, app.Claimed, func(x *wire.RouteInstance) { x.GUID = "" })}, ""},
	} {
		var got []string
		for _, x := range (&PrivateNetwork{id: "a"}).serviceOf(wire.RouteConfig{Instances: tt.instances}, nil).Instances {
			text := strconv.Itoa(x.Index)
			if x.Unready {
				text += "-"
			}
			got = append(got, text)
		}

		if got := strings.Join(got, " "); got != tt.want {
			t.Errorf("%s: got %q, want %q", name, got, tt.want)
		}
	}
}

func TestJoinAfterRestart(t *testing.T) {
	members, err := cluster.New(cluster.Config{
		Name: "a", Bind: "127.0.0.1:0", Keys: [][]byte{make([]byte, 32)}, Log: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}
	defer members.Close()

	brain, err := client.New(client.Config{URL: "127.0.0.1"})
	if err != nil {
		t.Fatal(err)
	}

	net := &recordingNetwork{}
	rs := &Sync{id: "a", client: brain, apps: map[string]wire.RouteConfig{}, tableChanged: notify.NewSignal(), reportDue: notify.NewSignal()}
	p := &PrivateNetwork{net: net, id: "a", changed: notify.NewSignal(), members: members, routes: rs}
	rs.Network = p
	on := func(cell, ip string) wire.RouteInstance {
		return wire.RouteInstance{ID: cell + ip, App: "db.shop", Cell: cell, State: app.Running, IP: ip}
	}

	rs.applyUpdate(wire.RouteUpdate{Full: true, Apps: []wire.RouteConfig{
		{Name: "db.shop", Address: netip.MustParseAddr("10.192.0.7"), Instances: []wire.RouteInstance{
			on("a", "172.30.0.2"), on("b", "10.194.8.2"), // as they should be; the first is older than the private network
			on("b", "172.30.0.3"), on("c", "10.194.8.3"), // could be other containers
		}},
		{Name: "old.shop", Address: netip.MustParseAddr("10.160.0.7")}, // of another range
	}, Peers: []app.NetworkPeer{{Cell: "b", NetworkCell: app.NetworkCell{Subnet: netip.MustParsePrefix("10.194.8.0/22")}}}})

	member := wire.CellNetwork{Range: netip.MustParsePrefix("10.192.0.0/11"), Subnet: netip.MustParsePrefix("10.194.4.0/22")}
	p.setCell(&member) // from the cached table, but the network may have been removed with the containers
	again := member
	p.Join(t.Context(), &again)

	var ips []string
	for _, s := range net.set.Services {
		for _, in := range s.Instances {
			ips = append(ips, in.IP.String())
		}
	}
	if len(net.set.Services) != 1 || !slices.Equal(ips, []string{"172.30.0.2", "10.194.8.2"}) {
		t.Errorf("got %+v", net.set.Services)
	}
	if known := p.config(member).Containers; len(known) != 1 || known[netip.MustParseAddr("172.30.0.2")] != "db.shop" {
		t.Errorf("before the cell knows its containers, the name server knows %v", known)
	}
}

func TestAppsAndTasksWithFewerRights(t *testing.T) {
	back := app.Routing{Networks: []string{"shop_back"}, Isolated: true, NoEgress: true}
	routes := Sync{
		apps: map[string]wire.RouteConfig{
			"db.shop": wire.NewRouteConfig(app.Status{App: app.App{Routing: back}}), "web.shop": {Isolated: true}, "own.shop": {},
		},
		local: map[string]app.Instance{
			"1": {App: "migrate.shop", Routing: &back},
			"2": {App: "own.shop", Routing: &back}, // its routes are newer
		},
	}

	var n cells.PrivateNetwork
	confine(&n, routes.networkMembers())
	want := cells.PrivateNetwork{
		NoEgress: map[string]bool{"db.shop": true, "migrate.shop": true},
		Isolated: map[string][]string{"db.shop": {"shop_back"}, "migrate.shop": {"shop_back"}, "web.shop": {"shop_default"}},
	}
	if !reflect.DeepEqual(n, want) {
		t.Errorf("got %+v, want %+v", n, want)
	}
	if got := sharedNetworks(routes.networkMembers()); !slices.Equal(got["own.shop"], []string{"shop_default"}) {
		t.Errorf("isolated apps don't reach the others in their network: %v", got)
	}
}

func TestProcessesShareTheConnectionsOfTheirApp(t *testing.T) {
	config := func(r app.Routing) wire.RouteConfig { return wire.NewRouteConfig(app.Status{App: app.App{Routing: r}}) }
	apps := map[string]wire.RouteConfig{
		"api.bank": config(app.Routing{Clients: []string{"web.default:8080/tcp"}}), "jobs.bank": config(app.Routing{ProcessOf: "api.bank"}),
		"web": {}, "worker": config(app.Routing{ProcessOf: "web"}), "other": {}, "other.bank": {},
	}
	allowed := []string{"web.default:8080/tcp", "worker.default:8080/tcp"}
	for name, want := range map[string][]string{"api.bank": allowed, "jobs.bank": allowed, "other.bank": nil, "worker": nil} {
		if got := clientsOf(apps[name], apps, processesOf(apps)); !slices.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", name, got, want)
		}
	}
}

// countingNetd counts the configurations that it gets.
type countingNetd struct {
	Netd
	applied int
	status  control.Status
	err     error
}

func (n *countingNetd) Status(context.Context) (control.Status, error) { return n.status, nil }

func (n *countingNetd) Apply(context.Context, control.Config) (control.Status, error) {
	n.applied++
	n.status = control.Status{Names: true}
	return n.status, n.err
}

func TestNetdOnlyGetsWhatItLacks(t *testing.T) {
	netd := &countingNetd{}
	p := &PrivateNetwork{netd: netd}
	configure := func(why, host string, want int) {
		t.Helper()
		netd.applied = 0
		if _, err := p.configureNetd(t.Context(), control.Config{Hosts: []string{host}}); err != netd.err || netd.applied != want {
			t.Errorf("%s: sent %d times, want %d; %v", why, netd.applied, want, err)
		}
	}

	configure("the first", "a", 1)
	configure("the same", "a", 0)
	configure("another", "b", 1)

	netd.status = control.Status{}
	configure("after a restart without the saved one", "b", 1)
	netd.status.Error = "the tunnel is broken"
	configure("while something fails", "b", 1)

	netd.err = context.DeadlineExceeded
	configure("one that may have arrived", "c", 1)
	netd.err = nil
	configure("the one before that", "b", 1)
}
