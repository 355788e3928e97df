package doctor_test

import (
	"testing"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/diagnose/doctor"
)

func TestProtections(t *testing.T) {
	type change func(*doctor.ClusterInput)
	noCopy := func(in *doctor.ClusterInput) { in.Volumes[0].CopyStatus = nil }
	noVolume := func(in *doctor.ClusterInput) { in.Volumes = nil }
	deadCopy := func(in *doctor.ClusterInput) { in.Cells[1].State = app.CellDead }
	onSameMachine := func(in *doctor.ClusterInput) { in.BackupsOn = "a" }
	snapshot := func(in *doctor.ClusterInput) {
		in.Volumes[0].Image = &app.VolumeImage{Snapshots: make([]app.Snapshot, 1)}
	}
	directoryBackup := func(in *doctor.ClusterInput) {
		in.DirectoryBackups = map[string]time.Time{app.DirectoryName(app.DefaultProject, "a", "/srv"): now}
	}

	backup := func(age time.Duration) change {
		return func(in *doctor.ClusterInput) { in.Volumes[0].LastBackup = now.Add(-age) }
	}
	state := func(s app.VolumeState) change {
		return func(in *doctor.ClusterInput) { in.Volumes[0].State = s }
	}
	mount := func(v app.Volume) change {
		return func(in *doctor.ClusterInput) { in.Apps[1].App.Volumes = []app.Volume{v} }
	}

	recovery := func(volume string, windows int) change {
		db := app.Database{Recovery: &app.Recovery{Windows: make(app.TimeRanges, windows)}}
		db.Volume = volume
		return func(in *doctor.ClusterInput) { in.Databases = map[string]app.Database{"db": db} }
	}

	const volume = "db/data/0"
	nfs := mount(app.Volume{Source: "nfs://nas/a"})
	directory := mount(app.Volume{Source: "/srv", Path: "/srv"})
	for name, tt := range map[string]struct {
		changes []change
		level   api.ProtectionLevel
		data    string
		partial bool
		atRisk  bool // Losses lists it
	}{
		"a copy":                {nil, api.ProtectionCopy, volume, false, false},
		"a copy and a backup":   {[]change{backup(time.Hour)}, api.ProtectionFull, volume, false, false},
		"a copy, an old backup": {[]change{backup(48 * time.Hour)}, api.ProtectionCopy, volume, false, false},
		"a dead copy":           {[]change{deadCopy}, api.ProtectionNone, volume, false, true},
		"snapshots":             {[]change{noCopy, snapshot}, api.ProtectionSnapshots, volume, false, true},
		"recovery":              {[]change{noCopy, snapshot, recovery("data", 1)}, api.ProtectionRecovery, volume, false, true},
		"no base backup yet":    {[]change{noCopy, recovery("data", 0)}, api.ProtectionNone, volume, false, true},
		"another's recovery":    {[]change{noCopy, recovery("data-2", 1)}, api.ProtectionNone, volume, false, true},
		"a backup":              {[]change{noCopy, snapshot, backup(time.Hour)}, api.ProtectionBackup, volume, false, false},
		"an old backup":         {[]change{noCopy, backup(48 * time.Hour)}, api.ProtectionOldBackup, volume, false, true},
		"a local backup":        {[]change{noCopy, backup(time.Hour), onSameMachine}, api.ProtectionLocalBackup, volume, false, true},
		"lost":                  {[]change{state(app.VolumeLost)}, api.ProtectionUnavailable, volume, false, false},
		"an orphan":             {[]change{noCopy, state(app.VolumeOrphan)}, api.ProtectionNone, volume, false, true},
		"a spare":               {[]change{state(app.VolumeSpare)}, "", "", false, false},
		"also a directory":      {[]change{directory}, api.ProtectionNone, "/srv", true, true},
		"a directory's backup":  {[]change{noVolume, directory, directoryBackup}, api.ProtectionBackup, "/srv", false, false},
		"a read-only directory": {[]change{noVolume, mount(app.Volume{Source: "/srv", ReadOnly: true})}, "", "", false, false},
		"NFS":                   {[]change{noVolume, nfs}, api.ProtectionExternal, "nfs://nas/a", false, false},
	} {
		in := protectedCluster()
		for _, apply := range tt.changes {
			apply(&in)
		}

		got := doctor.Protections(in)[app.DefaultProject]
		if got.Level != tt.level || got.Data != tt.data || got.Partial != tt.partial {
			t.Errorf("%s: got %+v, want %q for %q, partial: %v", name, got, tt.level, tt.data, tt.partial)
		}
		if lost := doctor.Losses(in)[0].Loss.Data; (len(lost) > 0) != tt.atRisk {
			t.Errorf("%s: the level is %q, but the machine's loss would lose %q", name, got.Level, lost)
		}
	}
}
