package doctor_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/diagnose/doctor"
)

var now = time.Date(2026, 5, 1, 12, 0, 0, 0, time.UTC)

func healthyCell(id string) app.Cell {
	return app.Cell{ID: id, State: app.CellAlive, Version: "1", Capacity: app.Resources{MemoryMB: 4096},
		HostStatus: &app.HostStatus{DiskFreeMB: 50_000, DiskTotalMB: 100_000, InodesFree: -1, CertificateExpiresAt: now.Add(24 * time.Hour)}}
}

func TestCluster(t *testing.T) {
	web := func(ins ...app.Instance) []app.Status {
		return []app.Status{{App: app.App{Name: "web", Spec: app.Spec{Image: "nginx"}, Scale: app.Scale{Instances: 2}}, Instances: ins}}
	}
	up := app.Instance{State: app.Running}
	for name, tt := range map[string]struct {
		change func(*doctor.ClusterInput)
		check  string
		state  app.FindingState
		says   string // a part of it
	}{
		"versions": {
			func(f *doctor.ClusterInput) { f.Cells[0].Version = "2" }, "versions", app.FindingWarning, "1: the brain, this ltc; 2: c1",
		},
		"no cells":    {func(f *doctor.ClusterInput) { f.Cells = nil }, "cells", app.FindingBroken, "no cell has joined"},
		"a dead cell": {func(f *doctor.ClusterInput) { f.Cells[0].State = app.CellDead }, "cell c1", app.FindingBroken, "is dead"},
		"a suspect cell": {
			func(f *doctor.ClusterInput) { f.Cells[0].State = app.CellSuspect }, "cells", app.FindingBroken, "none of 1 accepts instances",
		},
		"a drained cell": {func(f *doctor.ClusterInput) { f.Cells[0].Draining = true }, "cell c1", app.FindingWarning, "draining"},
		"full cells":     {func(f *doctor.ClusterInput) { f.Cells[0].Used.MemoryMB = 4000 }, "room", app.FindingWarning, "96 MiB"},
		"silent":         {func(f *doctor.ClusterInput) { f.Cells[0].HostStatus = nil }, "host of c1", app.FindingUnknown, "has not reported"},
		"clock": {func(f *doctor.ClusterInput) {
			f.Cells[0].HostStatus.ClockSkew = app.Duration(-10 * time.Second)
		}, "clock of c1", app.FindingWarning, "10s behind"},
		"clock far": {func(f *doctor.ClusterInput) {
			f.Cells[0].HostStatus.ClockSkew = app.Duration(2 * time.Minute)
		}, "clock of c1", app.FindingBroken, "2m0s ahead of"},
		"disk": {
			func(f *doctor.ClusterInput) { f.Cells[0].HostStatus.DiskFreeMB = 100 }, "disk of c1", app.FindingBroken, "100 of 100000 MiB",
		},
		"low disk": {
			func(f *doctor.ClusterInput) { f.Cells[0].HostStatus.DiskFreeMB = 1000 }, "disk of c1", app.FindingWarning, "only 1000",
		},
		"inodes": {
			func(f *doctor.ClusterInput) { f.Cells[0].HostStatus.InodesFree = 10 }, "disk of c1", app.FindingBroken, "10 more files",
		},
		"certificate": {func(f *doctor.ClusterInput) {
			f.Cells[0].HostStatus.CertificateExpiresAt = now.Add(-time.Hour)
		}, "certificate of c1", app.FindingBroken, "it expired on"},
		"firewall": {
			func(f *doctor.ClusterInput) { f.Cells[0].HostStatus.Warnings = []string{"ufw"} }, "host of c1", app.FindingWarning, "ufw",
		},
		"tunnel": {func(f *doctor.ClusterInput) { f.Cells[0].Unreachable = []string{"b1"} },
			"tunnels", app.FindingWarning, "no connection between b1 and c1"},
		"closed ports": {func(f *doctor.ClusterInput) {
			f.Cells[0].HostStatus.Firewall.Closed = []app.ClosedPorts{{For: "apps", Ports: []string{"80/tcp"}}}
		}, "firewall of c1", app.FindingWarning, "ports for apps are closed to other machines: 80/tcp"},
		"no room": {func(f *doctor.ClusterInput) {
			f.Apps = web(up, app.Instance{Index: 1, State: app.Unclaimed, Reason: "needs"})
		}, "app web", app.FindingWarning, "1 of 2 instances are running: instance 1 can't be placed: needs"},
		"waits its turn": {func(f *doctor.ClusterInput) {
			f.Apps = web(up, app.Instance{Index: 1, State: app.Unclaimed, Reason: "needs", Cause: app.CauseTurn})
		}, "apps", app.FindingOK, "1 of 1"},
		"crash loop": {func(f *doctor.ClusterInput) {
			f.Apps = web(app.Instance{State: app.Crashed, Crashes: 5, Reason: "exited"})
		}, "app web", app.FindingBroken, "none of 2 instances is running: instance 0 crashed 5 times: exited"},
		"up in a crash loop": {func(f *doctor.ClusterInput) {
			f.Apps = web(app.Instance{State: app.Running, Crashes: 5, Reason: "exited", Since: now})
		}, "app web", app.FindingBroken, "instance 0 crashed 5 times: exited"},
		"no such command": {func(f *doctor.ClusterInput) {
			f.Apps = web(app.Instance{State: app.Crashed, Crashes: 1, Reason: "no such file", Cause: app.CauseCommand})
		}, "app web", app.FindingBroken, "instance 0 can't be started: no such file"},
		"starting": {func(f *doctor.ClusterInput) { f.Apps = web(app.Instance{State: app.Claimed}) }, "apps", app.FindingOK, "1 of 1"},
		"failed change": {func(f *doctor.ClusterInput) {
			f.Apps = web(up)
			f.Apps[0].App.Rollout = &app.Rollout{State: app.RolloutFailed, Reason: "it crashed"}
		}, "app web", app.FindingWarning, "it crashed"},
		"a closed port": {func(f *doctor.ClusterInput) {
			f.Apps = web(up, app.Instance{Index: 1, State: app.Running, Reason: "nothing listens on port 9090", Cause: app.CauseClosedPort})
		}, "app web", app.FindingWarning, "2 of 2 instances are running: instance 1 has a closed port"},
		"strays": {func(f *doctor.ClusterInput) { f.Strays = 3 }, "strays", app.FindingWarning, "3 instances"},
		"events": {func(f *doctor.ClusterInput) {
			f.Events = []app.Event{{Kind: app.EventsLost, At: now, Message: "5 events are not on disk"}}
		}, "events", app.FindingWarning, "5 events"},
	} {
		f := doctor.ClusterInput{Program: "ltc", Now: now, Client: "1", Brain: "1", Cells: []app.Cell{healthyCell("c1")}}
		for _, x := range doctor.Cluster(f) {
			if x.State != app.FindingOK || x.Fix != "" {
				t.Fatalf("a healthy cluster: %+v", x)
			}
		}

		tt.change(&f)
		hit := false
		for _, x := range doctor.Cluster(f) {
			hit = hit || (x.Check == tt.check && x.State == tt.state && strings.Contains(x.Message, tt.says))
			if (x.State == app.FindingBroken || x.State == app.FindingWarning) && x.Fix == "" {
				t.Errorf("%s: %q does not say how to fix it", name, x.Message)
			}
		}
		if !hit {
			t.Errorf("%s: got %+v, want %s of %s: %q", name, doctor.Cluster(f), tt.state, tt.check, tt.says)
		}
	}
}

func TestLaggingMachinesAreNamed(t *testing.T) {
	for protocol, want := range map[app.PeerProtocol]string{
		app.UnnumberedProtocol: "can't be managed: cell a", app.CurrentProtocol: "",
	} {
		cell := healthyCell("a")
		cell.Protocol = protocol

		got := ""
		for _, f := range doctor.Cluster(doctor.ClusterInput{Now: now, Cells: []app.Cell{cell}}) {
			if f.Check == "upgrade" {
				got = f.Message
			}
		}
		if (got == "") != (want == "") || !strings.HasSuffix(got, want) {
			t.Errorf("protocol %d: got %q, want %q", protocol, got, want)
		}
	}
}

func TestBrainThatIsOlderThanTheLeaderIsNamed(t *testing.T) {
	for leader, want := range map[string]string{"new": "can't lead, or be recovered: brain old", "old": ""} {
		brains := []app.Brain{{Name: "new", Protocol: app.CurrentProtocol}, {Name: "old", Protocol: app.OldestProtocol}}
		brains[slices.IndexFunc(brains, func(b app.Brain) bool { return b.Name == leader })].Role = app.BrainLeader

		got := ""
		for _, f := range doctor.Cluster(doctor.ClusterInput{Now: now, Brains: brains}) {
			if f.Check == "upgrade" {
				got = f.Message
			}
		}
		if (got == "") != (want == "") || !strings.HasSuffix(got, want) {
			t.Errorf("with the %s one as the leader: got %q, want %q", leader, got, want)
		}
	}
}
