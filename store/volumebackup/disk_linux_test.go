package volumebackup

import (
	"errors"
	"net/http"
	"testing"

	"lattice/app"
	"lattice/internal/diskspace/disktest"
	"lattice/test/tier"
)

func TestAProjectLeavesRoomForOthers(t *testing.T) {
	tier.Integration(t)
	s := open(t, Config{Location: disktest.New(t, 50)})
	for _, tt := range []struct {
		project string
		mb      int
		want    error
	}{{"shop", 60, app.ErrDiskFull}, {"shop", 45, nil}, {"shop", 2, app.ErrDiskFull}, {"bank", 1, nil}, {"zoo", 2, app.ErrDiskFull}} {
		r := s.repository(tt.project)
		a := s.newAccess(t.Context(), r, appending)
		a.held.Store(s.sizeOf(t.Context(), r))

		var err error
		if data := random(tt.mb << 20); request(a, "POST /data/"+idOf(data), data).Code != http.StatusOK {
			err = a.Explain(errors.New("restic has failed"))
		}
		a.Close()
		if !errors.Is(err, tt.want) {
			t.Errorf("%+v: got %v", tt, err)
		}
	}

	if _, err := s.Append(t.Context(), "shop", 1, true); !errors.Is(err, app.ErrDiskFull) {
		t.Errorf("before a backup: got %v", err)
	}
}
