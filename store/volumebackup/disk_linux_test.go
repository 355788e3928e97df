package volumebackup_test

import (
	"bytes"
	"errors"
	"syscall"
	"testing"

	"lattice/app"
	"lattice/store/volumebackup"
)

func TestAProjectLeavesRoomForOthers(t *testing.T) {
	dir := t.TempDir()
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, "size=50m"); err != nil {
		t.Skip("can't mount a small disk:", err)
	}
	defer syscall.Unmount(dir, 0)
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
		{"other", "db.bank", 2, nil},
	} {
		b := app.VolumeBackup{Name: tt.name, Volume: app.VolumeKey{App: tt.app, Name: "data"}}
		if _, err := s.Save(t.Context(), b, bytes.NewReader(make([]byte, tt.mb<<20))); !errors.Is(err, tt.want) {
			t.Errorf("%s: got %v, want %v", tt.name, err, tt.want)
		}
	}
}
