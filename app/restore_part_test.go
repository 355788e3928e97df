package app_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"lattice/app"
)

func volumeOf(name, source string, role app.VolumeRole) app.VolumeStatus {
	v := app.VolumeStatus{Role: role, State: app.VolumeInUse}
	v.ID = name + "-" + source
	v.VolumeKey = app.VolumeKey{App: name, Name: source}
	if role == app.VolumeRoleCurrent {
		v.Apps = []string{name}
	}
	return v
}

func TestRestoreIsWholeOrNamed(t *testing.T) {
	var apps []app.App
	var volumes []app.VolumeStatus
	for _, name := range []string{"web", "db"} {
		apps = append(apps, app.App{Name: name, Spec: app.Spec{Volumes: []app.Volume{{Source: "data", Path: "/data"}}}})
		volumes = append(volumes, volumeOf(name, "data", app.VolumeRoleCurrent))
	}
	volumes = append(volumes, volumeOf("db", "old", app.VolumeRoleKept))

	remedy := func(part string) app.Remedy { return app.NewRemedy("works", "rollback", "--only", part) }
	for _, c := range []struct{ saved, only, want string }{
		{"web-data db-data", "", "This goes back: db/data/0, web/data/0."},
		{"web-data", "", "but not db/data/0"},
		{"web-data db-old", "", "but not db/data/0"},
		{"web-data", "", "--only web/data/0"},
		{"web-data", "web", "This goes back: web/data/0. This stays as it is: db/data/0."},
		{"web-data db-data", "db/data/0", "This goes back: db/data/0. This stays as it is: web/data/0."},
		{"web-data", "web db", `"db" is no app or volume with a snapshot`},
		{"db-old", "", "deleted or replaced"},
	} {
		snapshots := []app.ReleaseSnapshot{{Name: "s", Volumes: strings.Fields(c.saved)}}
		part, err := app.ChooseRestorePart(apps, volumes, snapshots, strings.Fields(c.only), remedy)
		got := part.String()
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("with %s, only %q: got %q", c.saved, c.only, got)
		}
	}
}

func TestADatabaseGoesBackToItsMoment(t *testing.T) {
	db := app.App{Name: "db", Spec: app.Spec{Volumes: []app.Volume{{Source: "data-2", Path: "/data"}, {Source: "exports", Path: "/out"}}}}
	volumes := []app.VolumeStatus{
		volumeOf("db", "data", app.VolumeRoleKept), volumeOf("db", "data-2", app.VolumeRoleCurrent),
		volumeOf("db", "exports", app.VolumeRoleCurrent),
	}
	moment := app.ReleaseSnapshot{Name: "a", Databases: map[string]time.Time{"db": time.Unix(1, 0)}}
	later := app.ReleaseSnapshot{Name: "b", Volumes: []string{"db-data-2", "db-exports"}}
	remedy := func(part string) app.Remedy { return app.NewRemedy("works", "rollback", "--only", part) }

	_, err := app.ChooseRestorePart([]app.App{db}, volumes, []app.ReleaseSnapshot{moment}, nil, remedy)
	if !strings.Contains(fmt.Sprint(err), "db/data-2/0 would go back, but not db/exports/0") {
		t.Errorf("with another volume: %v", err)
	}

	for only, want := range map[string]string{"": "1 [db/exports/0]", "db/data-2/0": "1 []", "db/exports/0": "0 [db/exports/0]"} {
		part, err := app.ChooseRestorePart([]app.App{db}, volumes, []app.ReleaseSnapshot{moment, later}, strings.Fields(only), remedy)
		if got := fmt.Sprint(len(app.DatabasesIn(part.Snapshots)), part.FromSnapshots()); got != want || err != nil {
			t.Errorf("only %q: got %s and %v, want %s", only, got, err, want)
		}
	}
}

func TestBackupsOfADatabaseSpanItsVersions(t *testing.T) {
	backupOf := func(name, source string, hour int, template string) app.VolumeBackup {
		b := app.VolumeBackup{Volume: app.VolumeKey{App: name, Name: source}, At: time.Date(2027, 1, 1, hour, 0, 0, 0, time.UTC)}
		b.Name = fmt.Sprint(name, "/", source, "@", hour)
		b.Database.Template = template
		return b
	}
	names := func(all []app.VolumeBackup) (names []string) {
		for _, b := range all {
			names = append(names, b.Name)
		}
		return names
	}

	ofDatabase := []app.VolumeBackup{
		backupOf("db", "data", 1, "postgres"), backupOf("db", "data-2", 2, "postgres"), backupOf("db", "data-3", 3, "postgres"),
	}
	known := []app.VolumeStatus{volumeOf("db", "data", app.VolumeRoleCurrent)}
	unused := app.UnusedBackups(known, append(slices.Clip(ofDatabase), backupOf("new", "data", 2, ""), backupOf("new", "data", 1, "")))
	if got := names(unused); !slices.Equal(got, []string{"db/data-3@3", "new/data@2"}) {
		t.Errorf("unused: %v", got)
	}

	for hour, want := range map[int]string{1: "db/data@1", 2: "db/data-2@2", 9: "db/data-3@3"} {
		point, chosen, err := app.ChooseBackups(known, ofDatabase, time.Date(2027, 1, 1, hour, 0, 0, 0, time.UTC))
		if got := strings.Join(names(chosen), " "); got != want || err != nil || len(point.Without) > 0 {
			t.Errorf("at %d: got %s without %v, error %v", hour, got, point.Without, err)
		}
	}
}

func TestOldBackupsOfKeptDataAreLeftOut(t *testing.T) {
	volumes := []app.VolumeStatus{volumeOf("db", "data", app.VolumeRoleKept), volumeOf("db", "data-2", app.VolumeRoleCurrent)}
	at := func(hour int) time.Time { return time.Date(2027, 1, 1, hour, 0, 0, 0, time.UTC) }
	backups := app.BackupsOfUsedData(volumes, []app.VolumeBackup{
		{Volume: volumes[0].VolumeKey, At: at(3)}, {Volume: volumes[0].VolumeKey, At: at(2)}, {Volume: volumes[0].VolumeKey, At: at(1)},
		{Volume: volumes[1].VolumeKey, At: at(2)},
	})

	for hour, want := range map[int]string{1: "data", 2: "data-2", 3: "data-2"} {
		_, chosen, err := app.ChooseBackups(volumes[1:], backups, at(hour))
		if err != nil || len(chosen) != 1 || chosen[0].Volume.Name != want {
			t.Errorf("at %d: got %v, error %v", hour, chosen, err)
		}
	}
}

func TestKeptDataHasItsWayBack(t *testing.T) {
	current := volumeOf("db", "data-3", app.VolumeRoleCurrent)
	current.Image = &app.VolumeImage{Snapshots: []app.Snapshot{{Name: "a", Kind: app.SnapshotManual}, {Name: "b", Kind: app.SnapshotReplaced}}}
	current.Stranded = []app.StrandedSnapshot{{Snapshot: app.Snapshot{Name: "c"}}}
	replaced := volumeOf("web-1", "data", app.VolumeRoleKept)
	replaced.Replaced = &app.ReplacedVolume{Volume: app.VolumeKey{App: "web", Name: "data"}}
	orphan := volumeOf("gone", "data", app.VolumeRoleCurrent)
	orphan.State = app.VolumeOrphan
	volumes := []app.VolumeStatus{
		current, replaced, orphan, volumeOf("db", "data", app.VolumeRoleKept), volumeOf("db", "data-2", app.VolumeRoleKept),
		volumeOf("db", "upgrade", app.VolumeRoleFilling),
	}

	database := func(string) *app.Database {
		return &app.Database{Kept: []app.DatabaseVersion{{Volume: "data-2"}, {Volume: "data"}}}
	}
	imported := app.KeptByImports("db", map[string]int64{"app_before_import_20270101_020304": 1})
	all := slices.Concat(app.KeptInVolumes(volumes, database), imported)
	var got []string
	for _, k := range all {
		got = append(got, fmt.Sprint(k.Origin, k.WayBack.Command[:min(2, len(k.WayBack.Command))]))
	}

	want := "failover[volume rollback] rollback[volume rollback] restore[volume restore] removal[] " +
		"version_change[database rollback] version_change[database rollback] import[database dump]"
	if strings.Join(got, " ") != want || all[len(all)-1].At.Hour() != 2 {
		t.Errorf("got %v", got)
	}
}

func TestBindingsKeepTheirVariables(t *testing.T) {
	get := func(name string) (app.ServiceSpec, error) {
		if name == "my" {
			return app.ServiceSpec{Template: "mariadb", URLVariable: "DATABASE_URL"}, nil
		}
		return app.ServiceSpec{Template: "postgres", URLVariable: "DATABASE_URL"}, nil
	}

	for changes, want := range map[string]string{
		"a b":          "a=DATABASE_URL b=B_URL",
		"a b a":        "a=DATABASE_URL b=B_URL",
		"a b c -b":     "a=DATABASE_URL c=C_URL",
		"a b c -a":     "b=B_URL c=C_URL",
		"a my -a":      "my=MY_URL",
		"a b -a":       "b=B_URL+DATABASE_URL",
		"a b -a a":     "b=B_URL+DATABASE_URL a=A_URL",
		"a b -a a -b":  "a=A_URL+DATABASE_URL",
		"a b c -a new": "b=B_URL c=C_URL new=DATABASE_URL",
	} {
		var a app.App
		for change := range strings.FieldsSeq(changes) {
			if name, isRemoval := strings.CutPrefix(change, "-"); isRemoval {
				a, _, _ = a.WithoutBinding(name, get)
				continue
			}
			a, _ = a.WithBinding(app.ServiceBinding{Service: change}, get)
		}

		var got []string
		for _, b := range a.Services {
			got = append(got, strings.TrimSuffix(b.Service+"="+b.Variable+"+"+b.Alias, "+"))
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s: got %v", changes, got)
		}
	}
}
