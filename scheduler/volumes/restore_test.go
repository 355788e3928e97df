package volumes_test

import (
	"slices"
	"testing"

	"lattice/app"
	"lattice/scheduler/volumes"
)

func TestRestoreDisturbsAConversion(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ old, want app.Converting }{
		"no conversion": {},
		"to the volume": {
			old:  app.Converting{Path: "/srv/db", ToVolume: true},
			want: app.Converting{Path: "/srv/db", ToVolume: true, Writer: app.WrittenByRestore},
		},
		"to the directory": {
			old:  app.Converting{Path: "/srv/db"},
			want: app.Converting{Path: "/srv/db", Writer: app.WrittenByRestore},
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
