package vcap

import (
	"os"
	"os/exec"
	"strconv"
	"testing"
	"testing/fstest"
)

func TestProfileShell(t *testing.T) {
	dir := t.TempDir()
	if err := os.CopyFS(dir, fstest.MapFS{
		"profile.d/a":          {Data: []byte("export ORDER=buildpack")},
		"app/.profile.d/a b":   {Data: []byte("ORDER+=,first")},
		"app/.profile.d/b.sh":  {Data: []byte("ORDER+=,second; false")},
		"app/.profile.d/dir/x": {Data: []byte("ORDER+=,never")},
		"app/.profile":         {Data: []byte("ORDER+=,profile; set -eu")},
	}); err != nil {
		t.Fatal(err)
	}

	args := append(ProfileShell(), `false; [[ $BASH ]] && echo -n "$ORDER $0 $1 $$"`, "zero", "o n e")
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Dir = dir + "/app"
	cmd.Env = []string{"PATH=/nowhere"}

	got, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatal(err, string(got))
	}

	// No shell stays in between that would keep signals from the command.
	if want := "buildpack,first,second,profile zero o n e " + strconv.Itoa(cmd.Process.Pid); string(got) != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
