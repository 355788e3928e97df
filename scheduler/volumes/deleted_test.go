package volumes_test

import (
	"testing"
	"testing/synctest"
	"time"

	"lattice/app"
	"lattice/store/storetest"
)

func TestADeletedVolumeExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { testTheEndOfADeletedVolume(t, app.KeepDeletedFor-time.Minute) })
}

func TestADeletedVolumeThatGaveWayIsForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { testTheEndOfADeletedVolume(t, 0) })
}

// testTheEndOfADeletedVolume lets a volume expire after it was kept for a time, or for 0, has its cell delete it unasked.
func testTheEndOfADeletedVolume(t *testing.T, kept time.Duration) {
	s, stop := run(t, storetest.Open(t), newFakeMembers(aliveCell("a", 1024)))
	defer stop()

	onCell := app.ReportedVolume{ID: "0123456789", VolumeKey: app.VolumeKey{App: "db", Name: "data"}}
	report(t, s, "a", onCell)
	until(t, s, "it's recorded", func() bool { return len(s.Volumes().List()) == 1 && s.Volumes().List()[0].State == app.VolumeOrphan })
	if err := s.Volumes().SoftDelete(asAdmin(t), onCell.ID); err != nil {
		t.Fatal(err)
	}

	time.Sleep(kept)
	report(t, s, "a", onCell)
	if w, _ := s.DesiredState("a"); len(w.DeleteVolumes) != 0 || len(w.Expendable) != 1 || len(s.Volumes().List()) != 0 {
		t.Fatalf("before its expiry, the cell gets %+v", w)
	}

	if kept > 0 {
		time.Sleep(2 * time.Minute)
		if w, _ := s.DesiredState("a"); len(w.DeleteVolumes) != 1 || len(w.Expendable) != 0 {
			t.Fatalf("after its expiry, the cell gets %+v", w)
		}
	}
	report(t, s, "a")
	time.Sleep(time.Second)
	if all := s.Volumes().WithDeleted(); len(all) != 0 {
		t.Errorf("got %+v, want no volumes", all)
	}
}
