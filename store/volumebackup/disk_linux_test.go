package volumebackup_test

import (
	"bytes"
	"errors"
	"testing"

	"lattice/app"
	"lattice/internal/diskspace/disktest"
	"lattice/store/volumebackup"
)

func TestAProjectLeavesRoomForOthers(t *testing.T) {
	dir := disktest.New(t, 50)
	s, err := volumebackup.Open(volumebackup.Config{Location: dir})
	if err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		name, app string
		mb        int
		want      error
	}{
		{"huge", "db.shop", 60, app.ErrDiskFull},
		{"large", "db.shop", 45, nil},
		{"more", "web.shop", 2, app.ErrDiskFull},
		{"other", "db.bank", 1, nil},
		{"reserve", "db.zoo", 2, app.ErrDiskFull},
	} {
		b := app.VolumeBackup{Name: tt.name, Volume: app.VolumeKey{App: tt.app, Name: "data"}}
		if _, err := s.Save(t.Context(), b, bytes.NewReader(make([]byte, tt.mb<<20))); !errors.Is(err, tt.want) {
			t.Errorf("%s: got %v, want %v", tt.name, err, tt.want)
		}
	}
	if err := s.CheckRoom(t.Context(), app.VolumeKey{App: "web.shop", Name: "data"}); !errors.Is(err, app.ErrDiskFull) {
		t.Errorf("before a backup: got %v", err)
	}
}
