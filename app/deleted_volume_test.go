package app_test

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"lattice/app"
)

var deletedAt = time.Date(2026, 12, 24, 3, 30, 0, 0, time.UTC)

func TestADeletedVolumeComesBackAsItWas(t *testing.T) {
	shared := app.VolumeKey{Project: "shop", Name: "book"}
	for name, v := range map[string]app.StoredVolume{
		"of a project":     {VolumeKey: shared, ComposeName: "shop_book", Before: app.VolumeKey{App: "web.shop", Name: "book"}},
		"with a plan":      {VolumeKey: app.VolumeKey{App: "db", Name: "data", Index: 1}, Backups: &app.VolumeBackupPlan{Cron: "@daily"}},
		"set aside":        app.StoredVolume{ID: "0123456789", VolumeKey: shared}.SetAside(deletedAt.Add(-time.Hour)),
		"with a long name": {VolumeKey: app.VolumeKey{Project: "shop", Name: strings.Repeat("x", app.MaxNameBytes)}},
	} {
		v.ID = "0123456789"
		deleted := v.SoftDeleted(app.Deletion{}, deletedAt)
		isNamesake := deleted.Is(v.VolumeKey) || deleted.Is(v.SetAside(deletedAt).VolumeKey)
		if isNamesake || !deleted.IsValid() || deleted.Backups != nil || deleted.ComposeName != "" {
			t.Errorf("%s: it's kept as %+v", name, deleted)
		}
		if want := deletedAt.AddDate(0, 0, 7); !deleted.Deleted.ExpiresAt.Equal(want) {
			t.Errorf("%s: it expires at %v, want %v", name, deleted.Deleted.ExpiresAt, want)
		}
		if got := deleted.Undeleted(app.StoredVolume{}); !reflect.DeepEqual(got, v) {
			t.Errorf("%s: got %+v, want %+v", name, got, v)
		}
	}
}

func TestAnAnonymousVolumeReturnsToItsService(t *testing.T) {
	v := app.StoredVolume{ID: "0123456789", VolumeKey: app.VolumeKey{App: "db.shop", Name: "path_data"}}
	if got := v.Detached().SoftDeleted(app.Deletion{}, deletedAt).Undeleted(app.StoredVolume{}); got.VolumeKey != v.VolumeKey {
		t.Errorf("got %s, want %s", got.VolumeKey, v.VolumeKey)
	}
}

func TestWhoSeesADeletedVolume(t *testing.T) {
	v := app.StoredVolume{ID: "0123456789", VolumeKey: app.VolumeKey{Project: "shop", Name: "book"}}
	v = v.SoftDeleted(app.Deletion{Editors: []string{"1"}}, deletedAt)
	shop := []string{"shop"}
	for name, tt := range map[string]struct {
		who  app.Principal
		sees bool
	}{
		"an admin":                  {app.AdminToken(), true},
		"its editor":                {app.Principal{ID: "1", Role: app.RoleEditor, Projects: shop}, true},
		"a later editor":            {app.Principal{ID: "2", Role: app.RoleEditor, Projects: shop}, false},
		"a later editor of all":     {app.Principal{ID: "2", Role: app.RoleEditor}, false},
		"its editor, now a viewer":  {app.Principal{ID: "1", Role: app.RoleViewer, Projects: shop}, false},
		"its editor, now elsewhere": {app.Principal{ID: "1", Role: app.RoleEditor, Projects: []string{"blog"}}, false},
		"the project's own work":    {app.ProjectPrincipal("shop"), false},
		"nobody":                    {app.Principal{}, false},
	} {
		if got := !v.IsHiddenFrom(tt.who); got != tt.sees {
			t.Errorf("%s: got %v, want %v", name, got, tt.sees)
		}
	}
}

func TestOneCommandBringsBackWhatOneHasDeleted(t *testing.T) {
	var all []app.VolumeStatus
	add := func(id, name, project string, ago time.Duration) {
		v := app.StoredVolume{ID: id, VolumeKey: app.VolumeKey{Project: project, Name: name}}
		all = append(all, app.VolumeStatus{StoredVolume: v.SoftDeleted(app.Deletion{}, deletedAt.Add(-ago))})
	}
	add("book", "book", "shop", 0)
	add("earlier files", "files", "shop", 20*time.Second)
	add("files", "files", "shop", time.Second)
	add("namesake", "book", "shop", 2*time.Second)
	add("earlier", "cache", "shop", time.Hour)
	add("foreign", "posts", "blog", 0)

	kept := app.KeptInVolumes(all, func(string) *app.Database { return nil })[0]
	want := fmt.Sprintf("volume restore --undo %s %s", all[0].VolumeKey, all[2].VolumeKey)
	if got := strings.Join(kept.WayBack.Command, " "); got != want || !slices.Equal(kept.VolumeIDs, []string{"book", "files"}) {
		t.Errorf("got %q for %v, want %q", got, kept.VolumeIDs, want)
	}
}

// diskWith returns a full disk of 1000 bytes. Each word is PROJECT:BYTES for a volume in use, or PROJECT:BYTES:ID for a deleted one, of
// which the first is the oldest.
func diskWith(volumes string) (disk app.DiskUse, expendable []app.ExpendableVolume) {
	disk.Total = 1000
	for i, word := range strings.Fields(volumes) {
		parts := strings.Split(word, ":")
		v := app.ReportedVolume{VolumeKey: app.VolumeKey{Project: parts[0], Name: "data"}}
		fmt.Sscan(parts[1], &v.Bytes)
		if len(parts) > 2 {
			v.ID = parts[2]
			expendable = append(expendable, app.ExpendableVolume{ID: v.ID, Project: parts[0], DeletedAt: deletedAt.AddDate(0, 0, i)})
		}
		disk.Volumes = append(disk.Volumes, v)
	}
	return disk, expendable
}

func TestNextToGiveWay(t *testing.T) {
	for volumes, want := range map[string]string{
		"a:10:old a:900:new":             "old",
		"a:10:alone":                     "alone",
		"b:10:small a:400:own a:400":     "own",
		"b:10:small a:900":               "",
		"b:300:large a:600":              "large",
		"b:100:less a:90:more a:90:last": "more",
		"a:10:own a:900 b:10":            "own",
		"a:900":                          "",
	} {
		if got := app.NextToGiveWay(diskWith(volumes)); got != want {
			t.Errorf("%s: got %q, want %q", volumes, got, want)
		}
	}
}

func TestNoProjectPushesAnotherBelowItsShare(t *testing.T) {
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 0))
		volumes := fmt.Sprintf("victim:%d:protected other:%d", random.IntN(26), random.IntN(900))
		for i := range random.IntN(20) {
			volumes += fmt.Sprintf(" other:%d:%d", random.IntN(200), i)
		}

		disk, expendable := diskWith(volumes)
		for id := app.NextToGiveWay(disk, expendable); id != ""; id = app.NextToGiveWay(disk, expendable) {
			if id == "protected" {
				t.Fatalf("seed %d: %s has pushed it out", seed, volumes)
			}
			disk.Volumes = slices.DeleteFunc(disk.Volumes, func(v app.ReportedVolume) bool { return v.ID == id })
		}
	}
}
