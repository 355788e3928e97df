package quorum

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func listing(t *testing.T, dir string) string {
	t.Helper()
	found, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}

	var names []string
	for _, e := range found {
		names = append(names, e.Name())
	}
	return strings.Join(names, " ")
}

func dirWith(t *testing.T, names, member string) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "brain")
	err := os.Mkdir(dir, 0o700)
	for name := range strings.FieldsSeq(names) {
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, name), []byte(member), 0o600))
	}
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestOpenKeepsTheCopyThatCounts(t *testing.T) {
	const valid = `{"id":"1","name":"a"}`
	for _, tt := range []struct{ what, files, member, want, wantErr string }{
		{"a new brain", "", "", "", ""},
		{"growing, or shrunk but not cleaned up", "brain.db etcd etcd.old", "", "brain.db", ""},
		{"shrinking, or grown but not cleaned up", "brain.db etcd member.json", valid, "etcd member.json", ""},
		{"the member file is lost", "etcd", "", "etcd", "member.json is missing"},
		{"the member file is empty", "brain.db etcd member.json", "{}", "brain.db etcd member.json", "damaged"},
		{"another name", "etcd member.json", `{"id":"1","name":"b"}`, "etcd member.json", "know this one as b"},
		{"removed", "etcd member.json", `{"id":"1","removed":true}`, "etcd member.json", "was removed"},
	} {
		dir := dirWith(t, tt.files, tt.member)
		_, err := Open(Config{Dir: dir, Name: "a"})
		checkError(t, tt.what, err, tt.wantErr)
		if got := listing(t, dir); got != tt.want {
			t.Errorf("%s: got the files %q, want %q", tt.what, got, tt.want)
		}
	}
}

func TestRetireDeletesNothing(t *testing.T) {
	dir := dirWith(t, "bind.json etcd images joined-with member.json store.key", `{"id":"1","name":"a"}`)
	movedTo, err := Retire(dir)
	if err != nil || listing(t, movedTo) != "etcd images member.json store.key" {
		t.Fatalf("got %q, %v", movedTo, err)
	}
	if again, err := Retire(dir); again != "" || err != nil {
		t.Errorf("the second time: got %q, %v, want nothing to move", again, err)
	}
	if local, err := Inspect(dir); !local.Removed || local.Token == "" || err != nil {
		t.Errorf("got %+v, %v, want a removed brain that knows its token", local, err)
	}
}
