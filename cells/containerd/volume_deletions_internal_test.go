package containerd

import (
	"archive/tar"
	"bytes"
	"errors"
	"io"
	"path"
	"strings"
	"testing"

	"lattice/app"
	"lattice/cells"
	"lattice/internal/safefs"
)

// streamOf returns a stream with entries such as "./ a=1 sub/ sub/b=2".
func streamOf(entries string) func() (io.ReadCloser, error) {
	return func() (io.ReadCloser, error) {
		var b bytes.Buffer
		w := tar.NewWriter(&b)
		for entry := range strings.FieldsSeq(entries) {
			name, text, _ := strings.Cut(entry, "=")
			_ = w.WriteHeader(&tar.Header{Name: "content/" + name, Mode: 0o700, Size: int64(len(text))}) // Close has the error
			_, _ = io.WriteString(w, text)
		}
		return io.NopCloser(&b), w.Close()
	}
}

// A copiedVolume is a volume with its record.
type copiedVolume struct {
	t      *testing.T
	dir    *safefs.Dir
	record cells.VolumeFiles
}

func (v *copiedVolume) check(err error) {
	v.t.Helper()
	if err != nil {
		v.t.Fatal(err)
	}
}

// do carries out a step such as "git ./ a=1". Any first word but app, link, restart and rollback names a source.
func (v *copiedVolume) do(step string) {
	who, entries, _ := strings.Cut(step, " ")
	origin := app.FilesOrigin{Source: who}
	name, text, _ := strings.Cut(entries, "=")
	switch who {
	case "app":
		v.check(errors.Join(makeDirs(v.dir, path.Dir(name)), v.dir.RemoveAll(name)))
		v.check(errors.Join(v.dir.WriteFile(name, strings.NewReader(text)), v.dir.Chmod(name, 0o700)))
		return
	case "link":
		v.check(errors.Join(v.dir.Rename(name, text), v.dir.Symlink(text, name)))
		return
	case "restart":
		resolveConflicts(v.t.Context(), v.dir, &v.record)
		return
	case "rollback":
		origin = app.FilesOrigin{Source: "git", Replaces: v.record.Digest, Rollback: true}
	}

	after, err := followSource(v.t.Context(), streamOf(entries), v.dir, v.record, origin)
	v.check(err)
	v.record = after
	v.record.Digest = entries
}

func (v *copiedVolume) content() string {
	var all []string
	v.check(v.dir.WalkSorted(func(e safefs.Entry) error {
		if !e.Mode().IsRegular() {
			all = append(all, e.Path+"/")
			return nil
		}
		text, err := v.dir.ReadFile(e.Path, 100)
		all = append(all, e.Path+"="+string(text))
		return err
	}))
	return strings.Join(all, " ")
}

func TestCopiedFilesFollowTheirSource(t *testing.T) {
	for _, tt := range []struct{ name, steps, want, conflicts string }{
		{"deleted files", "git ./ a=1 b=1 d/ d/c=1; app log=x; git ./ a=2", "a=2 log=x", ""},
		{"the last file", "git ./ a=1; git ./", "", ""},
		{"bytecode", "git ./ a=1 d/ d/b=1; app d/__pycache__/b=x; git ./ a=1", "a=1 d/ d/__pycache__/ d/__pycache__/b=x", ""},
		{"a store that only adds files", "git ./ a=1 b=1 d/ d/e/ d/t=1; app d/w/u=x; git ./ a=1", "a=1 d/ d/e/ d/t=1 d/w/ d/w/u=x", "d/t"},
		{"and later deploys", "git ./ a=1 d/ d/t=1; app d/u=x; git ./ a=1; git ./ a=2", "a=2 d/ d/t=1 d/u=x", ""},
		{"committed twice", "git ./ a=1 d/ d/t=1; app d/u=x; git ./ a=1 d/ d/t=1 d/u=x; git ./ a=1", "a=1 d/ d/t=1 d/u=x", "d/t"},
		{"a database beside a README", "git ./ r=1 d/ d/t=1 e/ v=1; app d/t=x; git ./ r=1", "d/ d/t=x e/ r=1 v=1", "d/t v"},
		{"changed by the app", "git ./ a=1 b=1 d/ d/c=1 d/e=1; app b=x; git ./ a=1 d/ d/e=1", "a=1 b=x d/ d/e=1", "b"},
		{"a rollback beside changes", "git ./ a=1 b=1 d/ d/c=1; app b=x; app d/e=x; rollback ./ a=1", "a=1 b=x d/ d/e=x", "b"},
		{"SQLite in a transaction", "git ./ a=1 db=1; app db-journal=x; git ./ a=1", "a=1 db=1 db-journal=x", "db"},
		{"then it's the app's", "git ./ a=1 b=1; app b=x; git ./ a=1; git ./ a=2", "a=2 b=x", ""},
		{"written by the app first", "git ./ a=1; app b=x; git ./ a=1 b=x; git ./ a=1", "a=1 b=x", ""},
		{"a rollback", "local ./ a=1 b=1; local ./ a=2 c=1; rollback ./ a=1 b=1", "a=1 b=1", ""},
		{"a rollback to nothing", "git ./; app pid=x; git ./ a=1; rollback ./", "pid=x", ""},
		{"a rollback ends a conflict", "git ./ a=1 b=1; app b=x; git ./ a=1; rollback ./ a=1 b=1", "a=1 b=x", ""},
		{"ignored by Git", "local ./ a=1 photo=1; git ./ a=2; git ./ a=3", "a=3 photo=1", ""},
		{"ignored, with a rollback", "local ./ a=1 photo=1; git ./ a=2; rollback ./ a=1 photo=1; git ./ a=3", "a=3 photo=1", ""},
		{"a database", "git ./ a=1 d/ d/t=1 d/u=1; app d/u=x; git ./ a=1 d/ d/.keep=", "a=1 d/ d/.keep= d/t=1 d/u=x", "d/t d/u"},
		{"SQLite with a log", "git ./ a=1 db=1; app db-wal=x; git ./ a=1", "a=1 db=1 db-wal=x", "db"},
		{"uploads", "local ./ a=1; app b=x; local ./", "a=1 b=x", "a"},
		{"only a part is mounted", "git ./ a=1 d/ d/b=1 d/c=1; git d/ d/b=1", "a=1 d/ d/b=1", ""},
		{"a single file", "git .lattice-file/db=1; git ./", ".lattice-file/ .lattice-file/db=1", ""},
		{"file to directory", "git ./ a=1; git ./ a/ a/b=1", "a/ a/b=1", ""},
		{"directory to file", "git ./ a/ a/b=1; git ./ a=1", "a=1", ""},
		{"directory with the app's file to file", "git ./ a/ z=1; app a/b=x; git ./ a=1 z=1", "a/ a/b=x z=1", "a"},
		{"moved by the app", "git ./ d/ d/a=1 d/b=1; link d=e; git ./ d/ d/a=1", "d/ e/ e/a=1 e/b=1", ""},
		{"a conflict stays", "git ./ a=1; app a=x; git ./ a=2; restart", "a=x", "a"},
		{"a conflict is resolved", "git ./ a=1; app a=x; git ./ a=2; app a=2; restart; git ./ a=3", "a=3", ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			dir, err := safefs.Open(t.TempDir())
			v := copiedVolume{t: t, dir: dir}
			v.check(err)
			defer dir.Close()

			for step := range strings.SplitSeq(tt.steps, "; ") {
				v.do(step)
			}
			if got, conflicts := v.content(), strings.Join(v.record.Conflicts, " "); got != tt.want || conflicts != tt.conflicts {
				t.Errorf("got %q with the conflicts %q, want %q with %q", got, conflicts, tt.want, tt.conflicts)
			}
		})
	}
}
