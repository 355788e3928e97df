package app

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// mounter returns an app that mounts paths of /srv/shop on a cell. They may end in :ro.
func mounter(cell string, paths ...string) App {
	a := App{Name: "web.shop"}
	a.PlacementRules.Cell = cell
	for _, p := range paths {
		name, readOnly := strings.CutSuffix(p, ":ro")
		g := Grant{Dir: "/srv/shop", UID: 1000, Proof: "old"}
		a.Volumes = append(a.Volumes, Volume{Source: g.Dir + name, Path: name, ReadOnly: readOnly, Grant: g})
	}
	return a
}

func TestPlanPathRestores(t *testing.T) {
	backup := func(cell, path string) VolumeBackup {
		p := MountedPaths([]App{mounter(cell, path)})[0]
		return VolumeBackup{Snapshot: cell + path, Project: "shop", Cell: cell, Directory: p.Mount.Source, Rights: p.Rights(), At: time.Now()}
	}
	backups := []VolumeBackup{backup("a", "/db"), backup("b", "/db"), backup("a", "/db/wal"), backup("a", "/conf:ro"), backup("a", "/old")}
	backups[4].Rights = ""

	asRoot := mounter("a", "/db")
	asRoot.Volumes[0].Grant.UID = 0
	stranger := mounter("a", "/db")
	stranger.Name = "web.other"

	for name, tt := range map[string]struct {
		apps []App
		want string
	}{
		"outer first":         {[]App{mounter("a", "/db/wal", "/db")}, "[a/db a/db/wal]"},
		"reader and writer":   {[]App{mounter("b", "/db:ro"), mounter("b", "/db")}, "[b/db]"},
		"second fire":         {[]App{mounter("new", "/conf:ro")}, "[a/conf:ro]"},
		"no digest of rights": {[]App{mounter("a", "/old")}, "[a/old]"},
		"same path twice":     {[]App{mounter("a", "/db"), mounter("b", "/db")}, "[a/db its place is taken"},
		"another cell's data": {[]App{mounter("b", "/old"), mounter("a", "/old")}, "[it has no backup a/old]"},
		"forged user":         {[]App{asRoot}, "other rights"},
		"forged write access": {[]App{mounter("a", "/conf")}, "other rights"},
		"another project":     {[]App{stranger}, "no backup"},
	} {
		var got []string
		for _, r := range PlanPathRestores(tt.apps, backups) {
			got = append(got, cmp.Or(r.Problem, r.Backup.Snapshot))
		}
		if !strings.Contains(fmt.Sprint(got), tt.want) {
			t.Errorf("%s: got %v, want %s", name, got, tt.want)
		}
	}
}

func TestRelocationRenewsOnlyRestoredMounts(t *testing.T) {
	a := mounter("a", "/conf:ro", "/conf", "/db")
	a.Declared = &Declared{Spec: a.Spec}
	renewed := a.Volumes[0]
	renewed.Grant.Proof = "new"
	r := Relocation{Cell: "spare", Mounts: map[string][]Volume{DirectoryName("shop", "a", renewed.Source): {renewed}}}

	c := r.Change(StoreState{
		Apps: []App{a, {Name: "free"}}, Revisions: []Revision{{App: a}}, Schedules: []Schedule{{Name: "job.shop", Task: Task{App: a}}},
		Placements: []Placement{{ID: "running"}, {ID: "done", Ended: &Instance{}}},
		Volumes:    []StoredVolume{{ID: "data"}, {ID: "deleted", Removing: true}},
	})
	for i, s := range []Spec{c.PutApps[0].Spec, c.PutApps[0].Declared.Spec, c.PutRevisions[0].App.Spec, c.PutSchedules[0].Task.App.Spec} {
		got := []string{s.PlacementRules.Cell, s.Volumes[0].Grant.Proof, s.Volumes[1].Grant.Proof, s.Volumes[2].Grant.Proof}
		if !slices.Equal(got, []string{"spare", "new", "old", "old"}) {
			t.Errorf("spec %d: got %v", i, got)
		}
	}
	if got := fmt.Sprint(c.DeletePlacements, c.DeleteVolumes); got != "[running] [deleted]" || c.PutApps[1].PlacementRules.Cell != "" {
		t.Errorf("it deletes %s, and an app without a cell becomes %+v", got, c.PutApps[1])
	}
}

func TestLeftOutOfBackups(t *testing.T) {
	a := mounter("a", "/db", "/conf:ro")
	a.Volumes = append(a.Volumes, Volume{Source: "data"}, Volume{Source: "/etc/localtime"}, Volume{Source: "/run/dbus"})
	if got := LeftOutOfBackups([]App{a}, nil); got != "" {
		t.Errorf("got %q", got)
	}

	a.Volumes = append(a.Volumes, Volume{Source: "nfs://nas/media"}, Volume{Source: "/mnt/photos", ReadOnly: true})
	if got := LeftOutOfBackups([]App{a}, nil); !strings.HasSuffix(got, ": /mnt/photos (web.shop), nfs://nas/media (web.shop)") {
		t.Errorf("got %q", got)
	}
}

func TestBackupsNameTheDirectoriesOfRemovedServices(t *testing.T) {
	running := mounter("a", "/uploads")
	for name, tt := range map[string]struct {
		use   DirectoryUse
		named bool
	}{
		"after compose down":        {DirectoryUse{App: "db.shop", Cell: "a", Name: "./db"}, true},
		"same path on another cell": {DirectoryUse{App: "old.shop", Cell: "b", Name: "./uploads"}, true},
		"renamed service":           {DirectoryUse{App: "old.shop", Cell: "a", Name: "./uploads"}, false},
		"within a mount":            {DirectoryUse{App: "old.shop", Cell: "a", Name: "./uploads/small"}, false},
		"taken out of the file":     {DirectoryUse{Cell: "a", Name: "./db"}, false},
		"in a volume":               {DirectoryUse{App: "db.shop", Name: "./db", Volume: "db"}, false},
	} {
		tt.use.Dir = "/srv/shop"
		got := LeftOutOfBackups([]App{running}, []Project{{Name: "shop", Directories: []DirectoryUse{tt.use}}})
		if (got != "") != tt.named || (tt.named && !strings.Contains(got, tt.use.HostPath()+" ("+tt.use.App+")")) {
			t.Errorf("%s: got %q", name, got)
		}
	}
}
