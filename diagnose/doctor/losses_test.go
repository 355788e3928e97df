package doctor_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/diagnose/doctor"
)

// protectedCluster has three machines. On a, there are web and db, whose volume fails over by itself.
func protectedCluster() doctor.ClusterInput {
	in := doctor.ClusterInput{Program: "ltc", Now: now}
	for _, name := range []string{"a", "b", "c"} {
		in.Cells = append(in.Cells, healthyCell(name))
		in.Brains = append(in.Brains, app.Brain{Name: name, Healthy: true})
	}

	db := app.App{Name: "db", Spec: app.Spec{MemoryMB: 3000, Volumes: []app.Volume{{Source: "data", Path: "/data"}}}}
	in.Apps = []app.Status{
		{App: db, Instances: []app.Instance{{Cell: "a", State: app.Running}}},
		{App: app.App{Name: "web"}, Instances: []app.Instance{{Cell: "a", State: app.Running}}},
	}
	v := app.VolumeStatus{State: app.VolumeInUse, Policy: app.VolumePolicy{Snapshots: true, Copies: 1, AutoFailover: true}}
	v.VolumeKey = app.VolumeKey{App: "db", Name: "data"}
	v.Cell = "a"
	v.Provisioned = true
	v.Witnesses = []string{"b", "c"}
	v.Handover.Leased = true
	v.CopyStatus = []app.CopyStatus{{Cell: "b", CurrentAt: now.Add(-3 * time.Second)}}
	in.Volumes = []app.VolumeStatus{v}
	return in
}

func TestLosses(t *testing.T) {
	type input = *doctor.ClusterInput
	plain := func(backupAge time.Duration, backupsOn string) func(input) {
		return func(in input) {
			in.Volumes[0].CopyStatus = nil
			in.Volumes[0].LastBackup = now.Add(-backupAge)
			in.BackupsOn = backupsOn
		}
	}
	for name, tt := range map[string]struct {
		change func(input)
		want   string // brain, backups, apps that stop, need a failover and restart, data
	}{
		"protected":       {func(input) {}, "false false [] [] [db web] []"},
		"manual failover": {func(in input) { in.Volumes[0].Policy.AutoFailover = false }, "false false [] [db] [web] []"},
		"no lease yet":    {func(in input) { in.Volumes[0].Handover.Leased = false }, "false false [] [db] [web] []"},
		"a dead witness":  {func(in input) { in.Cells[2].State = app.CellDead }, "false false [] [db] [web] []"},
		"a late copy":     {func(in input) { in.Volumes[0].CopyStatus[0].CurrentAt = now.Add(-time.Hour) }, "false false [] [db] [web] []"},
		"a first copy":    {func(in input) { in.Volumes[0].CopyStatus[0].CurrentAt = time.Time{} }, "false false [db] [] [web] [db/data/0]"},
		"a dead copy":     {func(in input) { in.Cells[1].State = app.CellDead }, "false false [db] [] [web] [db/data/0]"},
		"no room":         {func(in input) { in.Cells[1].Used.MemoryMB = 2000 }, "false false [db] [] [web] []"},
		"the only brain":  {func(in input) { in.Brains = in.Brains[:1] }, "true false [db web] [] [] []"},
		"the majority":    {func(in input) { in.Brains[2].Healthy = false }, "true false [db web] [] [] []"},
		"a recent backup": {plain(time.Hour, "b"), "false false [db] [] [web] []"},
		"an old backup":   {plain(72*time.Hour, ""), "false false [db] [] [web] [db/data/0 (backed up 3d0h ago)]"},
		"a local backup":  {plain(time.Hour, "a"), "false true [db] [] [web] [db/data/0 (backed up to this machine)]"},
		"other instances": {func(in input) {
			in.Volumes[0].Policy.AutoFailover = false
			for i := range in.Apps {
				in.Apps[i].Instances = append(in.Apps[i].Instances, app.Instance{Index: 1, Cell: "c", State: app.Running})
			}
		}, "false false [] [db/0] [] []"},
		"a directory": {func(in input) {
			in.Apps[1].App.Volumes = []app.Volume{{Source: "/srv/a"}, {Source: "/srv/b"}, {Source: "/srv/c", ReadOnly: true}}
			in.DirectoryBackups = map[string]time.Time{app.DirectoryName("default", "a", "/srv/b"): now}
		}, "false false [web] [] [db] [/srv/a]"},
		"stranded data": {func(in input) { in.Volumes[0].Stranded = []app.StrandedSnapshot{{Cell: "a"}} },
			"false false [] [] [db web] [the stranded data of db/data/0]"},
	} {
		in := protectedCluster()
		tt.change(&in)
		l := doctor.Losses(in)[0].Loss
		if got := fmt.Sprint(l.Brain, l.Backups, l.Stops, l.NeedsFailover, l.Restarts, l.Data); l.Machine != "a" || got != tt.want {
			t.Errorf("%s: %s loses %s, want %s", name, l.Machine, got, tt.want)
		}
	}
}

func TestVolumeWarnings(t *testing.T) {
	type input = *doctor.ClusterInput
	for want, change := range map[string]func(input){
		"":                              func(input) {},
		"ltc volume failover db/data/0": func(in input) { in.Volumes[0].CellUnavailable = true },
		"its copy on b is 1h0m old":     func(in input) { in.Volumes[0].CopyStatus[0].CurrentAt = now.Add(-time.Hour) },
		"set db/data/0 --size 200M":     func(in input) { in.Volumes[0].Policy.SizeMB, in.Volumes[0].Bytes = 100, 95<<20 },
		"stranded snapshot":             func(in input) { in.Volumes[0].Stranded = []app.StrandedSnapshot{{Cell: "c"}} },
		"install btrfs-progs":           func(in input) { in.Cells[1].NoSnapshots = "install btrfs-progs" },
		"the package restic":            func(in input) { in.Cells[1].HostStatus.NoRestic = true },
	} {
		in := protectedCluster()
		change(&in)
		fs := slices.DeleteFunc(doctor.Cluster(in), func(f app.Finding) bool { return !strings.HasPrefix(f.Check, "volume") })
		if len(fs) != min(1, len(want)) || !strings.Contains(fmt.Sprint(fs), want) {
			t.Errorf("got %v, want %q", fs, want)
		}
	}
}
