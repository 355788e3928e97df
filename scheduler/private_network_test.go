package scheduler_test

import (
	"net/netip"
	"testing"

	"lattice/app"
	"lattice/app/wire"
	"lattice/internal/changes"
	"lattice/scheduler"
	"lattice/store/storetest"
)

const tunnelKey = "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA="

// Apps get an address when they are created, cells a subnet when they join, and both keep them.
func TestPrivateNetwork(t *testing.T) {
	st := storetest.Open(t)
	members := newFakeMembers(aliveCell("a", 1000))
	s := startWith(t, scheduler.Config{Store: st, Members: members.Get, NetworkRange: netip.MustParsePrefix("10.192.0.0/11")})
	subnet := func(cell string) netip.Prefix {
		w, err := s.DesiredState(cell)
		if err != nil || w.Network == nil {
			return netip.Prefix{}
		}
		return w.Network.Subnet
	}

	until(t, s, "the cell has a subnet", func() bool { return subnet("a").IsValid() })
	if _, err := s.Create(asAdmin(t), webApp(1)); err != nil {
		t.Fatal(err)
	}

	web, err := s.Status("web")
	if err != nil || !web.App.Address.IsValid() {
		t.Fatalf("the address of web is %v: %v", web.App.Address, err)
	}

	db, err := s.Create(asAdmin(t), app.App{
		Name: "db.shop", Spec: app.Spec{Image: "img", MemoryMB: 64}, Scale: app.Scale{Instances: 1},
	}.WithDefaults())
	if err != nil || !db.Address.IsValid() || db.Address == web.App.Address {
		t.Errorf("db got the address %v, %v; web has %v", db.Address, err, web.App.Address)
	}

	first := subnet("a")
	members.Set(aliveCell("a", 1000), aliveCell("b", 1000))
	until(t, s, "the second cell has a subnet", func() bool { return subnet("b").IsValid() })
	if subnet("a") != first || subnet("b").Overlaps(first) {
		t.Errorf("the subnets are %v and %v, the first was %v", subnet("a"), subnet("b"), first)
	}

	web.App.Scale.Instances = 2
	if a, err := s.Update(asAdmin(t), web.App, app.RolloutOptions{}); err != nil || a.Address != web.App.Address {
		t.Errorf("after an update the address is %v, %v, want %v", a.Address, err, web.App.Address)
	}

	loaded, err := st.Load()
	if err != nil || loaded.Network.Cells["a"].Subnet != first {
		t.Errorf("stored: %+v %v", loaded.Network, err)
	}
}

// A cell that is gone is no peer any more, until it returns with another address. It keeps its
// subnet.
func TestTunnelsFollowCells(t *testing.T) {
	members := newFakeMembers(aliveCell("a", 1000), aliveCell("b", 1000))
	s := startWith(t, scheduler.Config{Store: storetest.Open(t), Members: members.Get, NetworkRange: netip.MustParsePrefix("10.192.0.0/11")})
	var subnet netip.Prefix
	for _, ip := range []string{"192.0.2.1", "192.0.2.2"} {
		at := netip.AddrPortFrom(netip.MustParseAddr(ip), 51820)
		members.Set(aliveCell("a", 1000), aliveCell("b", 1000))
		if err := s.Report(wire.CellReport{Cell: "b", Tunnel: app.Tunnel{Endpoint: at, PublicKey: tunnelKey}}); err != nil {
			t.Fatal(err)
		}

		until(t, s, "b is a peer at "+ip, func() bool {
			peers := s.NetworkPeers()
			return len(peers) == 1 && peers[0].Endpoint == at
		})

		if now := s.NetworkPeers()[0].Subnet; subnet.IsValid() && now != subnet {
			t.Errorf("the subnet changed from %v to %v", subnet, now)
		}

		subnet = s.NetworkPeers()[0].Subnet
		members.Set(aliveCell("a", 1000))
		until(t, s, "b is no peer", func() bool { return len(s.NetworkPeers()) == 0 })
	}
}

// The router of a brain without a cell is a peer of all cells, also while it isn't alive as a cell.
func TestBrainJoinsPrivateNetwork(t *testing.T) {
	members := newFakeMembers(aliveCell("a", 1000))
	s := startWith(t, scheduler.Config{Store: storetest.Open(t), Members: members.Get, NetworkRange: netip.MustParsePrefix("10.192.0.0/11")})
	tunnel := app.Tunnel{Endpoint: netip.MustParseAddrPort("192.0.2.9:51820"), PublicKey: tunnelKey}
	s.ReportBrain("brain-x", wire.BrainReport{Tunnel: tunnel})
	until(t, s, "the brain is a peer", func() bool { return len(s.NetworkPeers()) == 1 && s.NetworkPeers()[0].Tunnel == tunnel })
	if n := s.BrainNetwork("brain-x"); n.Subnet != s.NetworkPeers()[0].Subnet {
		t.Errorf("the brain's part of the network is %+v", n)
	}

	members.Set(aliveCell("a", 1000), aliveCell("b", 1000))
	until(t, s, "another cell has joined", func() bool { return s.NodeNetwork("b") != nil })
	if len(s.NetworkPeers()) != 1 || len(s.Cells()) != 2 {
		t.Errorf("the peers are %+v, the cells %+v", s.NetworkPeers(), s.Cells())
	}
}

func TestTunnelKeyBelongsToOneCell(t *testing.T) {
	members := newFakeMembers(aliveCell("a", 1000), aliveCell("b", 1000))
	s := startWith(t, scheduler.Config{Store: storetest.Open(t), Members: members.Get, NetworkRange: netip.MustParsePrefix("10.192.0.0/11")})
	tunnel := app.Tunnel{Endpoint: netip.MustParseAddrPort("192.0.2.1:51820"), PublicKey: tunnelKey}
	for _, cell := range []string{"a", "b"} {
		if err := s.Report(wire.CellReport{Cell: cell, Tunnel: tunnel}); err != nil {
			t.Fatal(err)
		}
		until(t, s, "there is a peer", func() bool { return len(s.NetworkPeers()) > 0 })
	}

	members.Set(aliveCell("a", 1000), aliveCell("b", 1000), aliveCell("c", 1000))
	until(t, s, "a later change is done", func() bool {
		w, err := s.DesiredState("c")
		return err == nil && w.Network != nil
	})

	if peers := s.NetworkPeers(); len(peers) != 1 || peers[0].Cell != "a" {
		t.Errorf("the peers are %+v", peers)
	}
}

func TestCellsLearnWhatProjectsMayConnectTo(t *testing.T) {
	members := newFakeMembers(aliveCell("a", 1000))
	s := startWith(t, scheduler.Config{Store: storetest.Open(t), Members: members.Get, NetworkRange: netip.MustParsePrefix("10.192.0.0/11")})
	network := func() wire.CellNetwork {
		w, err := s.DesiredState("a")
		if err != nil || w.Network == nil {
			return wire.CellNetwork{}
		}
		return *w.Network
	}

	until(t, s, "the cell has a subnet", func() bool { return network().Subnet.IsValid() })
	for _, rule := range []string{"public", "any"} {
		r, err := app.ParseEgressRule(rule)
		if err != nil {
			t.Fatal(err)
		}

		feed := s.Subscribe(changes.Key{Kind: changes.DesiredState, Name: "a"})
		feed.Next()
		if _, err := s.ChangeProject(asAdmin(t), "shop", func(p app.Project) app.Project {
			return p.WithEgress(app.Egress{Allow: []app.EgressRule{r}})
		}); err != nil {
			t.Fatal(err)
		}
		if told, _ := feed.Next(); len(told) == 0 {
			t.Errorf("the cell isn't told of the rule %s", rule)
		}

		feed.Close()
		if err := s.SetDomain(asAdmin(t), "example.com", rule == "public"); err != nil {
			t.Fatal(err)
		}
		if got := network().Domains; len(got) != map[string]int{"public": 1}[rule] {
			t.Errorf("with the rule %s, the cell has the domains %v", rule, got)
		}
		if got := network().Egress; len(got) != map[string]int{"public": 1}[rule] {
			t.Errorf("with the rule %s, the cell has %v", rule, got)
		}
	}
}

// Each cell learns the addresses and ports of all nodes, also from a brain that has only just started.
func TestCellsLearnOfAllNodes(t *testing.T) {
	node := func(address string, port uint16) app.Node {
		return app.Node{Addresses: []netip.Addr{netip.MustParseAddr(address)}, ControlPorts: []uint16{port}}
	}
	st := storetest.Open(t)
	members := newFakeMembers(aliveCell("a", 1000), aliveCell("b", 1000))
	s := startWith(t, scheduler.Config{Store: st, Members: members.Get, NetworkRange: netip.MustParsePrefix("10.192.0.0/11")})
	brain, b := node("192.0.2.9", 2222), node("192.0.2.2", 9100)
	s.ReportBrain("brain-x", wire.BrainReport{Node: brain})

	until(t, s, "a knows the brain and b", func() bool {
		_ = s.Report(wire.CellReport{Cell: "b", Node: b}) // fails until the cell is known
		w, err := s.DesiredState("a")
		return err == nil && w.Network != nil && w.Network.Nodes.Equal(app.MergeNodes(brain, b)) && len(w.Network.Sources.Cells) == 1
	})

	if loaded, err := st.Load(); err != nil || !loaded.Network.Nodes["b"].Equal(b) {
		t.Errorf("stored: %+v %v", loaded.Network, err)
	}
}

func TestDefaultEgressReachesTheCell(t *testing.T) {
	s := startWith(t, scheduler.Config{
		Store: storetest.Open(t), Members: newFakeMembers(aliveCell("a", 1000)).Get, NetworkRange: netip.MustParsePrefix("10.192.0.0/11"),
		DefaultEgress: func(string) *app.Egress { return &app.Egress{} },
	})

	limited := func() bool {
		w, err := s.DesiredState("a")
		if err != nil || w.Network == nil {
			return false
		}
		_, ok := w.Network.Egress[app.DefaultProject]
		return ok
	}

	if _, err := s.Create(asAdmin(t), webApp(1)); err != nil {
		t.Fatal(err)
	}

	until(t, s, "the project is limited", limited)
	reportRunning(t, s, "a")
	if err := s.Remove(asAdmin(t), "web", false); err != nil {
		t.Fatal(err)
	}
	if !limited() || s.Project("unknown").Egress == nil {
		t.Error("the limit doesn't apply to an instance that is stopping, or to a project without apps")
	}
}

func TestANewNetworkHasAddressesForExistingApps(t *testing.T) {
	st := storetest.Open(t)
	web := webApp(0)
	web.Revision = 1
	if err := st.Commit(app.StoreChange{PutApps: []app.App{web}, PutRevisions: []app.Revision{{App: web}}}); err != nil {
		t.Fatal(err)
	}

	s := startWith(t, scheduler.Config{Store: st, Members: newFakeMembers().Get, NetworkRange: netip.MustParsePrefix("10.192.0.0/11")})
	until(t, s, "web has an address", func() bool {
		status, _ := s.Status("web")
		return status.App.Address.IsValid()
	})
}
