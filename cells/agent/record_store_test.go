package agent

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"testing"
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/cells/agent/lifecycle"
	"lattice/internal/keyfile"
)

func TestDeleteAppRecordsKeepsTasks(t *testing.T) {
	dir := t.TempDir()
	r := recordStore{dir: dir}
	started := time.Now().UTC()
	for _, rec := range []lifecycle.Record{
		{Assignment: &wire.Assignment{ID: "app"}, GUID: "g"},
		{Assignment: &wire.Assignment{ID: "task", Task: &app.TaskAssignment{}}, GUID: "h", Run: app.AttemptStatus{StartedAt: started}},
	} {
		if err := r.save(rec); err != nil {
			t.Fatal(err)
		}
	}

	if err := DeleteAppRecords(dir); err != nil {
		t.Fatal(err)
	}

	left, err := r.load()
	if err != nil || len(left) != 1 || left[0].Assignment.ID != "task" || !left[0].Run.StartedAt.Equal(started) {
		t.Errorf("%+v %v", left, err)
	}
	if err := os.WriteFile(filepath.Join(dir, "damaged.json"), []byte("{"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := DeleteAppRecords(dir); err != nil {
		t.Errorf("with an unreadable record: %v", err)
	}
	if _, err := os.Stat(r.path("damaged")); err != nil {
		t.Errorf("an unreadable record must stay, because it may belong to a task: %v", err)
	}
	if err := DeleteAppRecords(filepath.Join(dir, "nothing")); err != nil {
		t.Errorf("without a directory: %v", err)
	}
}

func TestRecordsHaveNoSecretsInClear(t *testing.T) {
	key, err := keyfile.Open(filepath.Join(t.TempDir(), "key"))
	if err != nil {
		t.Fatal(err)
	}

	r := recordStore{t.TempDir(), key}
	want := lifecycle.Record{GUID: "g", StopSignal: "SIGINT", Assignment: &wire.Assignment{ID: "p1"}}
	want.Assignment.App.Env = map[string]string{"KEY": "marker"}
	if err := r.save(want); err != nil {
		t.Fatal(err)
	}

	for range 2 {
		if got, err := r.load(); err != nil || !reflect.DeepEqual(got, []lifecycle.Record{want}) {
			t.Errorf("got %+v, %v; want %+v", got, err, want)
		}
		if data, err := os.ReadFile(r.path("p1")); err != nil || bytes.Contains(data, []byte("marker")) {
			t.Errorf("the file has %s, %v", data, err)
		}
	}

	if got, err := (recordStore{dir: r.dir}).load(); err != nil || got[0].StopSignal != "SIGINT" {
		t.Errorf("without the key: got %+v, %v; want the stop signal", got, err)
	}
	if r.key, err = keyfile.Open(filepath.Join(t.TempDir(), "key")); err != nil {
		t.Fatal(err)
	}
	if got, err := r.load(); len(got) > 0 || !errors.As(err, new(damagedRecord)) {
		t.Errorf("with another key: got %+v, %v; want a damaged record, because the redacted one must never run", got, err)
	}
}
