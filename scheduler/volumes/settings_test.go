package volumes_test

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/scheduler"
	"lattice/scheduler/volumes"
	"lattice/store/storetest"
)

// A settingsTest is a scheduler with the cell a, and the app web with one volume.
type settingsTest struct {
	*scheduler.Scheduler
	t  *testing.T
	id string
}

// withCell runs a test in a bubble, with the cell but no app yet.
func withCell(t *testing.T, test func(settingsTest)) {
	synctest.Test(t, func(t *testing.T) {
		s := settingsTest{Scheduler: start(t, storetest.Open(t), newFakeMembers(aliveCell("a", 1<<20)), time.Minute), t: t}
		time.Sleep(2 * time.Minute)
		test(s)
	})
}

func withVolume(t *testing.T, settings map[string]app.VolumeSettings, test func(settingsTest)) {
	withCell(t, func(s settingsTest) {
		s.ok(nil, s.Report(wire.CellReport{Cell: "a", Snapshots: true}))
		s.ok(s.Create(asAdmin(s.t), appWithVolume("web", settings)))
		time.Sleep(time.Minute)

		s.id = s.Volumes().List()[0].ID
		s.has(nil, 0)
		test(s)
	})
}

func (s settingsTest) setQuota(q app.Quota) {
	s.t.Helper()
	s.ok(s.ChangeProject(asAdmin(s.t), app.DefaultProject, func(p app.Project) app.Project { p.Quota = q; return p }))
}

func (s settingsTest) ok(_ any, err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s settingsTest) refused(_ any, err error) {
	s.t.Helper()
	if !errors.Is(err, app.ErrQuota) {
		s.t.Fatalf("got %v, want a refusal because of the quota; the usage is %+v", err, s.Projects()[0].Usage)
	}
}

func appWithVolume(name string, settings map[string]app.VolumeSettings) app.App {
	a := webApp(1)
	a.Name = name
	a.Volumes = []app.Volume{{Source: "data", Path: "/data"}}
	a.VolumeSettings = settings
	return a
}

// has lets the cell report the volume.
func (s settingsTest) has(image *app.VolumeImage, mb int64) {
	v := app.ReportedVolume{ID: s.id, VolumeKey: app.VolumeKey{App: "web", Name: "data"}, Image: image, Bytes: mb << 20}
	s.ok(nil, s.Report(wire.CellReport{Cell: "a", Snapshots: true, Volumes: []app.ReportedVolume{v}}))
	time.Sleep(time.Minute)
}

func imageWith(kinds ...app.SnapshotKind) *app.VolumeImage {
	image := &app.VolumeImage{Live: true}
	for i, kind := range kinds {
		image.Snapshots = append(image.Snapshots, app.Snapshot{Name: app.SnapshotName(time.Unix(int64(i), 0)), Kind: kind})
	}
	return image
}

func (s settingsTest) change(r app.VolumeSettingsChange) error {
	if !r.Cluster && r.Project == "" {
		r.Volumes = []string{s.id}
	}
	return s.Volumes().ChangeVolumeSettings(asAdmin(s.t), r)
}

func (s settingsTest) edit(settings map[string]app.VolumeSettings) error {
	st, err := s.Status("web")
	s.ok(nil, err)
	st.App.VolumeSettings = settings
	after, err := s.Update(asAdmin(s.t), st.App, app.RolloutOptions{})
	if err == nil && after.Revision != st.App.Revision {
		s.t.Error("a change of volume settings has made a new revision")
	}
	return err
}

func (s settingsTest) expect(want string) {
	s.t.Helper()
	if got := s.Volumes().List()[0].Policy.String(); got != want {
		s.t.Fatalf("the volume has %s, want %s", got, want)
	}
}

func (s settingsTest) fails(err, kind error, text string) {
	s.t.Helper()
	if !errors.Is(err, kind) || !strings.Contains(err.Error(), text) {
		s.t.Fatalf("got %v, want %v with %q", err, kind, text)
	}
}

func limitedTo(mb int) app.VolumeSettings { return app.VolumeSettings{SizeMB: &mb} }

func TestTheMostSpecificVolumeSettingApplies(t *testing.T) {
	withVolume(t, nil, func(s settingsTest) {
		s.expect("a plain directory")
		s.ok(nil, s.change(app.VolumeSettingsChange{Cluster: true, Set: limitedTo(100)}))
		s.expect("snapshots, a limit of 100M")
		s.ok(nil, s.change(app.VolumeSettingsChange{Project: "other", Set: limitedTo(900)}))
		s.expect("snapshots, a limit of 100M")
		s.ok(nil, s.change(app.VolumeSettingsChange{Project: app.DefaultProject, Set: limitedTo(200)}))
		s.expect("snapshots, a limit of 200M")
		s.ok(nil, s.edit(map[string]app.VolumeSettings{"*": limitedTo(300)}))
		s.expect("snapshots, a limit of 300M")
		s.ok(nil, s.edit(map[string]app.VolumeSettings{"*": limitedTo(300), "data": limitedTo(400)}))
		s.expect("snapshots, a limit of 400M")
		s.ok(nil, s.change(app.VolumeSettingsChange{Set: limitedTo(500)}))
		s.expect("snapshots, a limit of 500M")
		s.ok(nil, s.change(app.VolumeSettingsChange{Inherit: []string{"size"}}))
		s.expect("snapshots, a limit of 400M")
		s.ok(nil, s.Remove(asAdmin(s.t), "web", false))
		s.expect("snapshots, a limit of 400M")
	})
}

func TestVolumeSettingsSurviveARestart(t *testing.T) {
	st := storetest.Open(t)
	cells := newFakeMembers()
	s, end := run(t, st, cells)
	set := app.VolumeSettings{Copies: new(0), SizeMB: new(64)}
	err := s.Volumes().ChangeVolumeSettings(asAdmin(t), app.VolumeSettingsChange{Cluster: true, Set: set})
	end()
	if err != nil {
		t.Fatal(err)
	}

	s, end = run(t, st, cells)
	defer end()

	if got := s.Volumes().ClusterVolumeSettings().String(); got != "copies 0, size 64M" {
		t.Errorf("got %q", got)
	}
}

func TestKeepingData(t *testing.T) {
	all := func(keep, copies int) map[string]app.VolumeSettings {
		return map[string]app.VolumeSettings{"data": {KeepSnapshots: &keep, Copies: &copies}}
	}
	withVolume(t, nil, func(s settingsTest) {
		ctx := volumes.KeepingData(asAdmin(s.t))
		deploy := func(settings map[string]app.VolumeSettings) error {
			st, err := s.Status("web")
			s.ok(nil, err)
			st.App.VolumeSettings = settings
			_, err = s.Update(ctx, st.App, app.RolloutOptions{})
			return err
		}
		s.ok(nil, deploy(all(3, 1))) // fewer than the default, but it has had no snapshots
		s.ok(nil, deploy(all(5, 2)))
		s.fails(deploy(all(4, 2)), app.ErrForbidden, "'ltc volume set web/data/0 --keep-snapshots 4'")
		s.fails(deploy(nil), app.ErrForbidden, "'ltc volume set web/data/0 --copies 0'")
		s.ok(nil, s.change(app.VolumeSettingsChange{Set: app.VolumeSettings{Copies: new(0)}}))
		s.ok(nil, deploy(nil))

		s.ok(nil, s.change(app.VolumeSettingsChange{Set: app.VolumeSettings{Snapshots: new(true)}}))
		s.ok(nil, s.Remove(ctx, "web", false))
		time.Sleep(time.Minute)
		_, err := s.Create(ctx, appWithVolume("web", map[string]app.VolumeSettings{"data": {Snapshots: new(true), KeepSnapshots: new(1)}}))
		s.fails(err, app.ErrForbidden, "--keep-snapshots 1")
	})
}

func TestSnapshotsAreOnlyDeletedOnRequest(t *testing.T) {
	file := map[string]app.VolumeSettings{"data": {SizeMB: new(100), KeepSnapshots: new(20)}}
	withVolume(t, file, func(s settingsTest) {
		s.expect("snapshots, a limit of 100M")
		s.has(imageWith(app.SnapshotScheduled, app.SnapshotScheduled, app.SnapshotManual, app.SnapshotTransient), 1)
		off := app.VolumeSettingsChange{Set: app.VolumeSettings{Snapshots: new(false)}}
		s.fails(s.change(off), app.ErrInvalid, "add --size none")

		s.ok(nil, s.edit(map[string]app.VolumeSettings{"data": off.Set}))
		s.ok(nil, s.change(app.VolumeSettingsChange{Cluster: true, Inherit: []string{"snapshots"}}))
		s.expect("snapshots")
		if s.Volumes().List()[0].Policy.KeepSnapshots != 20 {
			t.Errorf("an edited file has lowered the number of snapshots: %+v", s.Volumes().List()[0].Policy)
		}
		s.fails(s.change(app.VolumeSettingsChange{Set: app.VolumeSettings{KeepSnapshots: new(1)}}), app.ErrConflict, "1 snapshot of web/data/0")
		s.fails(s.change(off), app.ErrConflict, "3 snapshots of web/data/0")
		s.fails(s.change(app.VolumeSettingsChange{Cluster: true, Set: off.Set}), app.ErrConflict, "3 snapshots of web/data/0")
		s.expect("snapshots")

		off.DeleteSnapshots = true
		s.has(imageWith(app.SnapshotStranded), 1)
		s.fails(s.change(off), app.ErrInvalid, "stranded")
		s.has(imageWith(app.SnapshotManual), 1)
		s.ok(nil, s.change(off))
		s.expect("a plain directory")

		// The consent is used up.
		s.has(nil, 1)
		s.has(imageWith(app.SnapshotManual), 1)
		s.expect("snapshots")
	})
}

func TestAVolumeKeepsItsSnapshotsWhileItsGroupHasCopies(t *testing.T) {
	withCell(t, func(s settingsTest) {
		a := appWithVolume("web", map[string]app.VolumeSettings{"log": {Copies: new(1)}})
		a.Volumes = append(a.Volumes, app.Volume{Source: "log", Path: "/log"})
		s.ok(s.Create(asAdmin(s.t), a))
		s.ok(nil, s.Report(wire.CellReport{Cell: "a", Snapshots: true}))
		time.Sleep(time.Minute)
		s.id = s.Volumes().List()[0].ID
		off := app.VolumeSettingsChange{Set: app.VolumeSettings{Snapshots: new(false)}, DeleteSnapshots: true}
		s.fails(s.change(off), app.ErrInvalid, "used together with a volume that has copies")
	})
}

func TestVolumeSettingsThatCantWork(t *testing.T) {
	withVolume(t, nil, func(s settingsTest) {
		s.has(nil, 200)
		s.fails(s.change(app.VolumeSettingsChange{Set: limitedTo(100)}), app.ErrInvalid, "holds 200M")
		s.fails(s.change(app.VolumeSettingsChange{Cluster: true, Set: limitedTo(100)}), app.ErrInvalid, "holds 200M")
		s.fails(s.edit(map[string]app.VolumeSettings{"*": limitedTo(100)}), app.ErrInvalid, "holds 200M")
		s.fails(s.edit(map[string]app.VolumeSettings{"*": {SnapshotSchedule: new("often")}}), app.ErrInvalid, "invalid schedule")
		s.fails(s.change(app.VolumeSettingsChange{Set: app.VolumeSettings{Copies: new(3)}}), app.ErrInvalid, "0 to 2")
		s.ok(nil, s.Report(wire.CellReport{Cell: "a", NoSnapshots: "install btrfs-progs"}))
		s.fails(s.change(app.VolumeSettingsChange{Set: limitedTo(300)}), app.ErrInvalid, "install btrfs-progs")
		s.fails(s.change(app.VolumeSettingsChange{Cluster: true, Set: limitedTo(300)}), app.ErrInvalid, "install btrfs-progs")
		s.expect("a plain directory")
	})
}

func TestQuotaForTheSizesOfVolumes(t *testing.T) {
	withVolume(t, nil, func(s settingsTest) {
		ctx := asAdmin(s.t)
		quota := app.Quota{VolumeMB: new(2000)}
		_, err := s.ChangeProject(ctx, app.DefaultProject, func(p app.Project) app.Project { p.Quota = quota; return p })
		s.fails(err, app.ErrInvalid, "1 volume without a size limit")
		s.ok(nil, s.change(app.VolumeSettingsChange{Set: limitedTo(500)}))
		s.setQuota(quota)

		s.refused(nil, s.change(app.VolumeSettingsChange{Set: limitedTo(2001)}))
		s.refused(nil, s.change(app.VolumeSettingsChange{Set: limitedTo(0)}))
		s.refused(s.Create(ctx, appWithVolume("big", map[string]app.VolumeSettings{"*": limitedTo(1501)})))
		s.refused(s.Create(ctx, appWithVolume("boundless", map[string]app.VolumeSettings{"data": limitedTo(0)})))
		s.ok(s.Create(ctx, appWithVolume("x", nil)))

		for range 2 { // before and after its volume exists
			if u := s.Projects()[0].Usage; u.VolumeMB != 500+app.DefaultVolumeMB || u.UnlimitedVolumes != 0 {
				t.Errorf("the usage is %+v", u)
			}
			s.refused(s.Scale(ctx, "x", 2))
			s.refused(nil, s.change(app.VolumeSettingsChange{Project: app.DefaultProject, Set: limitedTo(1501)}))
			s.refused(nil, s.change(app.VolumeSettingsChange{Project: app.DefaultProject, Inherit: []string{"size"}}))
			time.Sleep(time.Minute)
		}
		s.ok(nil, s.change(app.VolumeSettingsChange{Set: limitedTo(976)}))

		s.setQuota(app.Quota{VolumeMB: new(4000)})
		s.has(nil, 3000) // as after restoring a large backup
		s.refused(s.Scale(ctx, "x", 2))
	})
}
