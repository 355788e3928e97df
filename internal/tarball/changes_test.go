package tarball

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestChangesKeepWhatOnlyTheOtherSideHas(t *testing.T) {
	put := func(name, text string) {
		if text == "" {
			return
		}
		if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o755), os.WriteFile(name, []byte(text), 0o644)); err != nil {
			t.Fatal(err)
		}
	}

	for _, c := range []struct {
		name, base, local, remote, want string // contents; "" is no file, and the base "any" none
		kept                            bool
	}{
		{"edited", "a", "b", "a", "b", false},
		{"created", "", "b", "", "b", false},
		{"deleted", "a", "", "a", "", false},
		{"edited on both sides", "a", "b", "c", "c", true},
		{"edited alike", "a", "b", "b", "b", false},
		{"created on both sides", "", "b", "c", "c", true},
		{"deleted, but edited there", "a", "", "c", "c", true},
		{"replaced regardless", "any", "b", "c", "b", false},
		{"deleted regardless", "any", "", "c", "", false},
	} {
		dir := t.TempDir()
		put(dir+"/base", c.base)
		put(dir+"/local", c.local)
		put(dir+"/remote/sub/file", c.remote)

		change := Change{From: dir + "/local", To: dir + "/remote/sub/file"}
		if c.base != "any" {
			change.Base = State(nil, dir+"/base")
		}

		gone := Change{From: dir + "/gone", To: dir + "/remote", Base: State(nil, dir)} // only if it is empty
		var stream bytes.Buffer
		kept := false
		err := errors.Join(WriteChanges(&stream, nil, []Change{change, gone}), ApplyChanges(&stream, func(string) { kept = true }))
		if err != nil {
			t.Errorf("%s: %v", c.name, err)
		}
		if got, _ := os.ReadFile(change.To); string(got) != c.want || kept != c.kept {
			t.Errorf("%s: got %q, kept %t; want %q, %t", c.name, got, kept, c.want, c.kept)
		}
	}
}
