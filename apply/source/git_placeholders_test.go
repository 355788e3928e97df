package source

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"lattice/app"
	"lattice/apply"
	"lattice/internal/safefs"
)

func TestGitPlaceholders(t *testing.T) {
	pointer := lfsPointerStart + "v1\noid sha256:" + strings.Repeat("a", 64) + "\nsize 12345\n"
	dir := writeFiles(t, map[string]string{
		".gitmodules":        "\tpath = web/theme\r\n\tpath = web/fetched\n\tpath = web/docs/theme\n\tpath = \"my lib\"\n\tpath = web/gone\n",
		"web/.dockerignore":  "docs",
		"web/Dockerfile":     strings.Repeat("#", len(pointer)),
		"web/logo.png":       pointer,
		"web/docs/video.mp4": pointer,
		"web/fetched/file":   "content",
	})
	for _, name := range []string{"web/theme", "web/docs/theme", "my lib"} {
		if err := os.Mkdir(filepath.Join(dir, name), 0o700); err != nil {
			t.Fatal(err)
		}
	}

	reader := &safefs.Reader{}
	build, err := OpenBuildContext(reader, filepath.Join(dir, "web"), app.Build{})
	if err != nil {
		t.Fatal(err)
	}

	for isOnBrain, want := range map[bool]string{false: "<nil>", true: `"web/theme", "web/logo.png"`} {
		e := &apply.Env{Progress: apply.Silent{}, Unattended: isOnBrain}
		if _, err := OpenForUpload(e, reader, build.Dir, app.Build{}, nil); !strings.HasSuffix(fmt.Sprint(err), want) {
			t.Errorf("on the brain %t: got %v, want %s", isOnBrain, err, want)
		}
	}

	for _, c := range []struct {
		path    string
		include fileFilter
		want    string
	}{
		{"web", build.include, "[web/theme] [web/logo.png]"},
		{"web", includeAll, "[web/theme web/docs/theme] [web/docs/video.mp4 web/logo.png]"},
		{"web/logo.png", includeAll, "[] [logo.png]"},
		{"web/fetched", includeAll, "[] []"},
		{"my lib", includeAll, "[my lib] []"},
		{"my lib/src", includeAll, "[my lib] []"},
	} {
		path := filepath.Join(dir, c.path)
		if got := fmt.Sprint(emptySubmodules(path, c.include), lfsPointers(reader, path, c.include)); got != c.want {
			t.Errorf("%s: got %s, want %s", c.path, got, c.want)
		}
	}
}
