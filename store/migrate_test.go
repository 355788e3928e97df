package store_test

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.etcd.io/bbolt"

	"lattice/app"
	"lattice/internal/keyfile"
	"lattice/internal/table"
	"lattice/store"
	"lattice/store/storetest"
)

const secretsFile = `{"admin":"marker-admin","gossip":{"revision":1,"keys":["a2V5"]},"cells":{"c1":{"join":"j"}}}`

// writeBolt writes values by BUCKET/KEY to a bbolt file, as they are.
func writeBolt(t *testing.T, path string, values map[string][]byte) {
	t.Helper()
	db, err := bbolt.Open(path, 0o600, nil)
	if err != nil {
		t.Fatal(err)
	}

	err = db.Update(func(tx *bbolt.Tx) error {
		for key, value := range values {
			kind, name, _ := strings.Cut(key, "/")
			bucket, err := tx.CreateBucketIfNotExists([]byte(kind))
			if err != nil {
				return err
			}
			if err := bucket.Put([]byte(name), value); err != nil {
				return err
			}
		}
		return nil
	})
	if err := errors.Join(err, db.Close()); err != nil {
		t.Fatal(err)
	}
}

func writeFile(t *testing.T, path, content string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
}

// plainStore returns the path of a store of schema 1, with its files.
func plainStore(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	path := filepath.Join(dir, store.FileName)
	writeBolt(t, path, map[string][]byte{
		"meta/schema": []byte("1"),
		"meta/id":     []byte("first-id"),
		"notes/one":   []byte(`"marker-note"`),
	})
	writeFile(t, filepath.Join(dir, "secrets.json"), secretsFile)
	return path
}

// unmigratedStore returns the path of a store of schema 2 with rows, and with a file of users that belongs into it.
func unmigratedStore(t *testing.T, rows map[string]string, users int) string {
	t.Helper()
	dir := t.TempDir()
	key, err := keyfile.Open(filepath.Join(dir, store.KeyFile))
	if err != nil {
		t.Fatal(err)
	}

	values := map[string][]byte{store.SchemaKey: []byte("2"), "meta/key": []byte(key.Digest(nil, store.KeyFile))}
	for name, value := range rows {
		values[name] = key.Encrypt([]byte(value), name)
	}

	path := filepath.Join(dir, store.FileName)
	writeBolt(t, path, values)
	entries := make([]string, users)
	for i := range entries {
		entries[i] = fmt.Sprintf(`{"name":"u%d","role":"viewer","padding":%q}`, i, strings.Repeat("x", store.MaxWriteBytes/8))
	}
	writeFile(t, filepath.Join(dir, "users.json"), "["+strings.Join(entries, ",")+"]")
	return path
}

// filesIn returns the content of all files below dir by their paths.
func filesIn(t *testing.T, dir string) map[string]string {
	t.Helper()
	files := map[string]string{}
	err := filepath.WalkDir(dir, func(path string, d os.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		content, err := os.ReadFile(path)
		files[strings.TrimPrefix(path, dir+"/")] = string(content)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

func rowsOf(t *testing.T, s *store.Store, kind string) map[string][]byte {
	t.Helper()
	rows, err := s.Rows(kind)
	if err != nil {
		t.Fatal(err)
	}
	return rows
}

func open(t *testing.T, path string) *store.Store {
	t.Helper()
	s, err := store.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	return s
}

func TestPlainStoreIsMigratedOnceAndLeavesNoSecretInClear(t *testing.T) {
	path := plainStore(t)
	dir := filepath.Dir(path)
	s := open(t, path)
	done := s.Migration()
	if done.From != 1 || s.ID() != "first-id" {
		t.Errorf("got %+v with the ID %s", done, s.ID())
	}

	for name, content := range filesIn(t, dir) {
		info, _ := os.Stat(filepath.Join(dir, name))
		if strings.Contains(content, "marker") || info.Mode().Perm() != 0o600 {
			t.Errorf("%s has a secret in clear, or the mode %v", name, info.Mode())
		}
	}

	s.Close()
	if again := open(t, path).Migration(); again != (store.Migration{}) {
		t.Errorf("it was migrated again: %+v", again)
	}

	// The copy has all that was found, so it can take the store's place.
	for _, s := range []*store.Store{open(t, copyOf(t, path)), open(t, filepath.Join(done.Copy, store.FileName))} {
		note, admin := rowsOf(t, s, "notes")["one"], rowsOf(t, s, "trust")["admin"]
		if string(note) != `"marker-note"` || string(admin) != `"marker-admin"` || len(rowsOf(t, s, "files")) > 0 {
			t.Errorf("got the note %s and the admin token %s", note, admin)
		}
	}
}

// copyOf returns the path of a copy of a store and its key.
func copyOf(t *testing.T, path string) string {
	t.Helper()
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(filepath.Dir(path))); err != nil {
		t.Fatal(err)
	}
	return filepath.Join(dir, store.FileName)
}

func TestFailedMigrationChangesNothing(t *testing.T) {
	path := plainStore(t)
	dir := filepath.Dir(path)
	writeFile(t, filepath.Join(dir, "secrets.json"), secretsFile[:30])
	writeFile(t, filepath.Join(dir, store.KeyFile), strings.Repeat("k", 32))
	before := filesIn(t, dir)

	_, err := store.Open(path)
	if err == nil || !strings.Contains(err.Error(), "secrets.json is damaged") || strings.Contains(err.Error(), "marker") {
		t.Errorf("got %v", err)
	}
	if !maps.Equal(before, filesIn(t, dir)) {
		t.Error("the directory was changed")
	}
}

func TestNewerStoreIsRefusedUntouched(t *testing.T) {
	path := filepath.Join(t.TempDir(), store.FileName)
	if err := store.CheckSchema(path); err != nil || len(filesIn(t, filepath.Dir(path))) > 0 {
		t.Fatalf("without a store: got %v, or a new file", err)
	}

	open(t, path).Close()
	if err := store.CheckSchema(path); err != nil {
		t.Fatal(err)
	}

	writeBolt(t, path, map[string][]byte{store.SchemaKey: fmt.Append(nil, store.Schema+1)})
	before := filesIn(t, filepath.Dir(path))
	_, err := store.Open(path)
	for _, err := range []error{err, store.CheckSchema(path)} {
		if !errors.Is(err, app.ErrNewerFormat) || !strings.Contains(err.Error(), "use the version that wrote it") {
			t.Errorf("got %v", err)
		}
	}
	if !maps.Equal(before, filesIn(t, filepath.Dir(path))) {
		t.Error("the directory was changed")
	}
}

func TestNewStoreIsNotMigrated(t *testing.T) {
	path := filepath.Join(t.TempDir(), store.FileName)
	if done := open(t, path).Migration(); done != (store.Migration{}) || len(filesIn(t, filepath.Dir(path))) != 2 {
		t.Errorf("got %+v, or more files than the store and its key", done)
	}
}

// A dyingFile applies so many commits, and fails with the last of them, as a process does that is killed before it can go on.
type dyingFile struct {
	*store.File
	commits *int
}

func (f dyingFile) Commit(b table.Batch) error {
	size := 0
	for key, value := range b {
		size += len(key) + len(value)
	}
	if len(b) > store.MaxWrites || size > store.MaxWriteBytes {
		panic("the commit is too large for etcd")
	}

	err := f.File.Commit(b)
	*f.commits--
	if *f.commits == 0 {
		return errors.New("killed")
	}
	return err
}

func TestMigrationSurvivesAKillAfterAnyCommit(t *testing.T) {
	const users = 2 // which need a commit each
	firstKey := strings.Repeat("s", 32)
	original := unmigratedStore(t, map[string]string{"cluster/id": "id", "cluster/secrets-key": firstKey, "notes/one": "1"}, users)

	for last := 1; ; last++ {
		path := copyOf(t, original)
		f, err := store.OpenFile(path)
		if err != nil {
			t.Fatal(err)
		}

		commits := last
		if s, err := store.New(dyingFile{f, &commits}, f.Key(), filepath.Dir(path)); err == nil {
			s.Close()
			if last < 2*users+2 {
				t.Errorf("the migration took only %d commits", last-1)
			}
			return
		}

		checkWholeOrRefused(t, path, firstKey)
		s := open(t, path)
		if len(rowsOf(t, s, "users")) != users || len(rowsOf(t, s, "notes")) != 1 || string(s.SecretsKey().Bytes()) != firstKey {
			t.Errorf("after commit %d: a row or the key of the secrets is missing", last)
		}

		files := filesIn(t, filepath.Dir(path))
		if _, isLeft := files["users.json"]; isLeft || len(rowsOf(t, s, "migration")) > 0 || files["store-of-schema-2/brain.db"] == "" {
			t.Errorf("after commit %d: something is left over, or the copy is missing", last)
		}
	}
}

// checkWholeOrRefused checks that a version of schema 2 finds its store unchanged, or refuses it both as a file and in etcd.
func checkWholeOrRefused(t *testing.T, path, secretsKey string) {
	t.Helper()
	f, err := store.OpenFile(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()

	values, err := f.Load("")
	if err != nil {
		t.Fatal(err)
	}

	key, _ := f.Key().Decrypt(values["cluster/secrets-key"], "cluster/secrets-key")
	_, missing := os.Stat(filepath.Join(filepath.Dir(path), "users.json"))
	isWhole := string(values[store.SchemaKey]) == "2" && string(key) == secretsKey && values["users/u0"] == nil && missing == nil
	isRefused := string(values[store.SchemaKey]) != "2" && len(key) != len(secretsKey)
	if !isWhole && !isRefused {
		t.Errorf("the store is half migrated, with schema %s", values[store.SchemaKey])
	}
}

func TestAbandonedMigrationIsNotAppliedLater(t *testing.T) {
	path := unmigratedStore(t, map[string]string{"cluster/id": "id", "notes/one": "1"}, 0)
	writeBolt(t, path, map[string][]byte{fmt.Sprintf("migration/%d/notes/one", store.Schema): {}})
	if notes := rowsOf(t, open(t, path), "notes"); string(notes["one"]) != "1" {
		t.Errorf("got %q", notes)
	}
}

func TestMigrationKeepsDamagedRows(t *testing.T) {
	path := unmigratedStore(t, map[string]string{"cluster/id": "id"}, 0)
	writeBolt(t, path, map[string][]byte{"notes/one": []byte("garbage")})
	if note, isThere := rowsOf(t, open(t, path), "notes")["one"]; !isThere || note != nil {
		t.Errorf("got %q, want a damaged row", note)
	}

	// With the store's key in its place, no secret could be read any more.
	path = unmigratedStore(t, map[string]string{"cluster/id": "id"}, 0)
	writeBolt(t, path, map[string][]byte{"cluster/secrets-key": []byte("garbage")})
	if _, err := store.Open(path); err == nil || !strings.Contains(err.Error(), "the key of the secrets is damaged") {
		t.Errorf("got %v", err)
	}
}

func TestEarlierCopyIsNeverReplaced(t *testing.T) {
	path := unmigratedStore(t, map[string]string{"cluster/id": "id", "notes/one": "1"}, 0)
	first := open(t, path)
	if err := errors.Join(first.Write(table.Batch{"notes/one": []byte("2")}), first.Close()); err != nil {
		t.Fatal(err)
	}

	storetest.SetSchema(t, path, 2)
	second := open(t, path)
	for dir, want := range map[string]string{first.Migration().Copy: "1", second.Migration().Copy: "2"} {
		if got := rowsOf(t, open(t, filepath.Join(dir, store.FileName)), "notes")["one"]; string(got) != want {
			t.Errorf("%s has %s, want %s", dir, got, want)
		}
	}
	if first.Migration().Copy == second.Migration().Copy {
		t.Error("both copies have one name")
	}
}

func TestCopyOutlastsANewKey(t *testing.T) {
	path := unmigratedStore(t, map[string]string{"cluster/id": "id", "notes/one": "1"}, 0)
	s := open(t, path)
	secretsKey := s.SecretsKey().Bytes()
	s.Close()
	if err := store.ReplaceKey(path, func(*store.Store) error { return nil }); err != nil {
		t.Fatal(err)
	}

	for _, path := range []string{path, filepath.Join(s.Migration().Copy, store.FileName)} {
		if s := open(t, path); string(rowsOf(t, s, "notes")["one"]) != "1" || !bytes.Equal(s.SecretsKey().Bytes(), secretsKey) {
			t.Errorf("%s has lost a row, or the key of the secrets", path)
		}
	}
}
