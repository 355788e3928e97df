package databases

import (
	"fmt"
	"reflect"
	"testing"

	"lattice/app"
	"lattice/apply/database"
)

func versionOn(volume string) version {
	return version{DatabaseVersion: app.DatabaseVersion{Volume: volume, Image: "image-of-" + volume}}
}

func volumesNamed(names ...string) map[string]app.VolumeStatus {
	all := map[string]app.VolumeStatus{}
	for _, name := range names {
		all[name] = app.VolumeStatus{StoredVolume: app.StoredVolume{ID: name}}
	}
	return all
}

func TestVolumeNamesAreNeverReused(t *testing.T) {
	r := record{Versions: []version{versionOn("data-2"), versionOn("data")}}
	volumes := volumesNamed("data-2", "data-3")
	if name, kept := r.freeVolume("data", volumes), r.kept(volumes); name != "data-4" || len(kept) > 0 {
		t.Errorf("got the name %s, and the kept versions %v", name, kept)
	}
}

func TestServingUndoesEveryStep(t *testing.T) {
	old, next := versionOn("data"), versionOn("data-2")
	for _, template := range database.Templates() {
		original, err := template.App(t.Context(), "db", old.DatabaseVersion, nil)
		if err != nil {
			t.Fatal(err)
		}

		a := original
		c := &change{From: old.Volume, Args: a.Args, Scratch: []string{"upgrade", next.Volume}}
		for _, v := range []version{old, next, next} {
			a = transferring(template, a, v, c)
			isCutOff := a.IsUpgrading() && len(a.Args) == len(original.Args)+len(template.LocalOnly)
			if !isCutOff || a.Image != v.Image || volumeAt(a, template.DataPath) != v.Volume || len(a.NamedVolumes()) != 2 {
				t.Errorf("%s: %s runs with %v on %v", template.Name, a.Image, a.Args, a.Volumes)
			}
			if back := serving(template, a, old, c); !reflect.DeepEqual(back, original) {
				t.Errorf("%s: got %+v, want %+v", template.Name, back, original)
			}
		}
	}
}

func TestRecordFollowsItsAppUnlessItIsChanging(t *testing.T) {
	template := database.Templates()[0]
	r := record{Versions: []version{versionOn("data-2"), versionOn("data")}}
	a := app.App{Spec: app.Spec{Image: "minor", Volumes: []app.Volume{{Source: "data", Path: template.DataPath}}}}
	if got := r.following(template, a).Versions; len(got) != 2 || got[0].Volume != "data" || got[0].Image != "minor" {
		t.Errorf("got %v", got)
	}

	r.Change = &change{From: "data"}
	if got := r.following(template, a); !reflect.DeepEqual(got, r) {
		t.Errorf("got %v", got)
	}
}

func TestOnlyTheSameStoreDeletesAnUnfinishedVolume(t *testing.T) {
	c := &change{From: "data", Scratch: []string{"upgrade", "data-2"}, To: versionOn("data-2"), StoreID: "same"}
	for id, want := range map[string]string{"same": "data 1 [upgrade data-2]", "restored": "data 2 [upgrade]"} {
		r := record{Versions: []version{versionOn("data")}, Change: c}.inStore(id)
		if got := fmt.Sprintf("%s %d %v", r.Versions[0].Volume, len(r.Versions), r.Change.Scratch); got != want {
			t.Errorf("%s: got %q, want %q", id, got, want)
		}
	}
}
