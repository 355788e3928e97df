package volumes_test

import (
	"slices"
	"testing"
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/scheduler/volumes"
	"lattice/store/storetest"
)

func TestRestoreDisturbsAConversion(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ old, want app.Converting }{
		"no conversion": {},
		"to the volume": {
			old:  app.Converting{Path: "/srv/db", ToVolume: true},
			want: app.Converting{Path: "/srv/db", ToVolume: true, Writer: app.WrittenByRestore},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			vc := newCopiedApp(t, false).Volumes()
			key := app.VolumeKey{Project: "shop", Name: "data"}
			old := app.StoredVolume{ID: app.NewGUID(), VolumeKey: key, Cell: "a", Converting: c.old}
			restored := app.StoredVolume{ID: app.NewGUID(), VolumeKey: key, Cell: "a"}

			for _, r := range []volumes.Restored{{StoredVolume: old}, {StoredVolume: restored, Replaces: old.ID}} {
				if err := vc.AddRestored(asAdmin(t), []volumes.Restored{r}); err != nil {
					t.Fatal(err)
				}
			}

			all := vc.List()
			i := slices.IndexFunc(all, func(v app.VolumeStatus) bool { return v.ID == restored.ID })
			if i < 0 || all[i].Converting != c.want {
				t.Errorf("got %+v, want the restored volume with %+v", all, c.want)
			}
		})
	}
}

func TestUndoingARestoreDisturbsAConversion(t *testing.T) {
	t.Parallel()
	r := newCopyRig(t, storetest.Open(t), "a")
	vc := r.Volumes()
	key := app.VolumeKey{Project: "shop", Name: "data"}
	kept := app.StoredVolume{ID: app.NewGUID(), VolumeKey: key, Cell: "a", Directory: true}.SetAside(time.Now())
	current := app.StoredVolume{ID: app.NewGUID(), VolumeKey: key, Cell: "a"}
	current.Converting = app.Converting{Path: "/srv/db", ToVolume: true}
	if err := vc.AddRestored(asAdmin(t), []volumes.Restored{{StoredVolume: kept}, {StoredVolume: current}}); err != nil {
		t.Fatal(err)
	}

	found := []app.ReportedVolume{{ID: kept.ID, VolumeKey: kept.VolumeKey}, {ID: current.ID, VolumeKey: key}}
	if err := r.Report(wire.CellReport{Cell: "a", Volumes: found}); err != nil {
		t.Fatal(err)
	}
	r.wait("the cell is known", func() bool { return !slices.ContainsFunc(vc.List(), app.VolumeStatus.IsLost) })

	if err := vc.UndoRestore(asAdmin(t), []volumes.Swap{{Kept: kept, Current: current}}); err != nil {
		t.Fatal(err)
	}

	all := vc.List()
	for _, id := range []string{kept.ID, current.ID} {
		i := slices.IndexFunc(all, func(v app.VolumeStatus) bool { return v.ID == id })
		if i < 0 || all[i].CheckConverting() == nil {
			t.Errorf("the conversion of %s can still be completed: %+v", id, all)
		}
	}
}
