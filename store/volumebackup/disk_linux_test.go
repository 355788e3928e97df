package volumebackup

import (
	"bytes"
	"errors"
	"net/http"
	"strconv"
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

func TestWALLeavesRoomForOthers(t *testing.T) {
	tier.Integration(t)
	s := withPassphrase(t, Config{Location: disktest.New(t, 50)}, passphrase)
	for i, tt := range []struct {
		database string
		mb       int
		want     error
	}{{"db.shop", 60, app.ErrDiskFull}, {"db.shop", 42, nil}, {"other.shop", 5, app.ErrDiskFull}, {"db.bank", 1, nil}} {
		if err := s.PutWAL(t.Context(), tt.database, "h", strconv.Itoa(i), bytes.NewReader(random(tt.mb<<20))); !errors.Is(err, tt.want) {
			t.Errorf("%+v: got %v", tt, err)
		}
	}
}
