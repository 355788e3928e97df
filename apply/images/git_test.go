package images

import (
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"lattice/apply/manifest"
)

// The repository is served as plain files, so there are no shallow copies.
func TestCheckOut(t *testing.T) {
	dir := t.TempDir()
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", `git init -q -b main work && cd work && mkdir app && ln -s /etc link
		save() { echo $1 | tee file >app/file && git add . && git -c user.name=Ann -c user.email=ann@example.com commit -q -m $1; }
		save first && git tag v1 && git rev-parse --short HEAD && save second
		git clone -q --bare . ../app.git && git -C ../app.git update-server-info`)
	cmd.Dir = dir

	commit, err := cmd.Output()
	if err != nil {
		t.Fatal(err)
	}

	srv := httptest.NewServer(http.FileServer(http.Dir(dir)))
	defer srv.Close()

	for fragment, want := range map[string]string{
		"": "second", "#v1:app": "first", "#" + strings.TrimSpace(string(commit)): "first",
		"#nothing": "fetch", "#main:link": "has no directory", "#main:../work": "write #BRANCH", "#--upload-pack=id": "write #BRANCH",
	} {
		g, _ := manifest.ParseGitURL(strings.Replace(srv.URL, "//", "//ann:s3cret@", 1) + "/app.git" + fragment)
		context, err := checkOut(t.Context(), g, t.TempDir())
		got, _ := os.ReadFile(filepath.Join(context, "file"))
		if err != nil {
			got = []byte(err.Error())
		} else if _, err := os.Stat(filepath.Join(context, ".git")); err == nil {
			t.Errorf("%s: .git is part of the context", fragment)
		}
		if !strings.Contains(string(got), want) || strings.Contains(string(got), "s3cret") {
			t.Errorf("%s: got %q, want %q", fragment, got, want)
		}
	}
}
