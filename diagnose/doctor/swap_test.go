package doctor_test

import (
	"slices"
	"strings"
	"testing"

	"lattice/app"
	"lattice/diagnose/doctor"
)

func TestSwap(t *testing.T) {
	for name, tt := range map[string]struct {
		swapMB int
		state  app.SleepState
		stop   bool
		warns  bool
	}{
		"frozen": {0, app.SleepAsleep, false, true}, "with swap": {1024, app.SleepAsleep, false, false},
		"stopped": {0, app.SleepAsleep, true, false}, "awake": {0, app.SleepAwake, false, false},
	} {
		c := healthyCell("c1")
		c.HostStatus.SwapMB = tt.swapMB
		sleep := &app.SleepStatus{SleepPolicy: app.SleepPolicy{Stop: tt.stop}, State: tt.state, AwakeBytes: 600 << 20}
		web := app.Status{
			App: app.App{Name: "web", Scale: app.Scale{Instances: 1}}, Instances: []app.Instance{{Cell: "c1", State: app.Running, Sleep: sleep}},
		}
		in := doctor.ClusterInput{Program: "ltc", Now: now, Client: "1", Brain: "1", Cells: []app.Cell{c}, Apps: []app.Status{web}}
		fs := slices.DeleteFunc(doctor.Cluster(in), func(f app.Finding) bool { return f.State == app.FindingOK || f.Loss != nil })
		if !tt.warns && len(fs) == 0 {
			continue
		}
		if !tt.warns || len(fs) != 1 || fs[0].Rule != "" {
			t.Fatalf("%s: got %+v", name, fs)
		}

		for _, want := range []string{"free up to 600", "fallocate -l 2G", "secrets", "'ltc update web --sleep-mode stop'"} {
			if got := fs[0].Message + "; " + fs[0].Fix; !strings.Contains(got, want) {
				t.Errorf("%s: %q lacks %q", name, got, want)
			}
		}
	}
}

func TestSwapAdviceKeepsOneModeInAProject(t *testing.T) {
	for mode, want := range map[app.SleepMode]string{"": "--project shop", app.SleepFreeze: "web.shop"} {
		sleep := &app.SleepStatus{State: app.SleepAsleep, AwakeBytes: 1 << 20}
		web := app.Status{
			App:       app.App{Name: "web.shop", Scale: app.Scale{Instances: 1, SleepMode: mode}},
			Instances: []app.Instance{{Cell: "c1", State: app.Running, Sleep: sleep}},
		}
		fs := doctor.Cluster(doctor.ClusterInput{
			Program: "ltc", Now: now, Client: "1", Brain: "1", Cells: []app.Cell{healthyCell("c1")}, Apps: []app.Status{web},
		})
		if !slices.ContainsFunc(fs, func(f app.Finding) bool {
			return strings.Contains(f.Fix, "'ltc update "+want+" --sleep-mode stop'") && strings.HasSuffix(f.Fix, "/etc/fstab")
		}) {
			t.Errorf("with the mode %q: got %+v, want advice for %s that ends with the commands for swap", mode, fs, want)
		}
	}
}
