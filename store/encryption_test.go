package store_test

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"lattice/app"
	"lattice/internal/table"
	"lattice/store"
	"lattice/store/storetest"
)

func TestStoreHasNothingInClear(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "brain.db")
	s := storetest.OpenAt(t, path)
	task := app.Task{Name: "job", App: app.App{Spec: app.Spec{Env: map[string]string{"KEY": "marker-task"}}}}
	record := table.Batch{"records/app/2": []byte("marker-new")}
	if err := errors.Join(s.Commit(app.StoreChange{PutTasks: []app.Task{task}}), s.Write(record)); err != nil {
		t.Fatal(err)
	}

	files, _ := os.ReadDir(dir)
	if len(files) != 2 {
		t.Errorf("got the files %v, want the store and its key", files)
	}
	if data, err := os.ReadFile(path); err != nil || bytes.Contains(data, []byte("marker")) {
		t.Errorf("the file has a value in clear, or can't be read: %v", err)
	}
}

func TestOpenNeedsTheRightKey(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "brain.db")
	keyPath := filepath.Join(dir, store.KeyFile)

	s, err := store.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(s.Commit(created("web")), s.Close()); err != nil {
		t.Fatal(err)
	}

	right, _ := os.ReadFile(keyPath)
	for name, key := range map[string][]byte{"missing": nil, "short": right[:5], "another": make([]byte, len(right))} {
		os.Remove(keyPath)
		if key != nil {
			os.WriteFile(keyPath, key, 0o600)
		}
		if _, err := store.Open(path); err == nil || !strings.Contains(err.Error(), "lattice brain restore") {
			t.Fatalf("%s: got %v, want advice", name, err)
		}
		if now, _ := os.ReadFile(keyPath); !bytes.Equal(now, key) {
			t.Errorf("%s: the key was replaced", name)
		}
	}

	os.WriteFile(keyPath, right, 0o600)
	if st, err := storetest.OpenAt(t, path).Load(); err != nil || len(st.Apps) != 1 {
		t.Errorf("with the right key again: got %+v, %v", st, err)
	}
}
