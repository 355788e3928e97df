package apply

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"lattice/app"
	"lattice/internal/safefs"
)

// A transcript is a Progress that keeps the messages.
type transcript struct {
	Silent
	strings.Builder
}

func (p *transcript) Info(format string, args ...any) { fmt.Fprintf(p, format+"\n", args...) }

func TestReportsOfFilesAndPorts(t *testing.T) {
	dir := writeFiles(t, map[string]string{
		"compose.yaml":          "services: {db: {image: mysql}}",
		"compose.override.yaml": `services: {db: {ports: ["3306:3306", "127.0.0.1:33060:33060"]}}`,
		"built.yaml":            "services: {web: {build: .}}",
		"profile.yaml":          "services: {db: {image: mysql}, web: {build: ., profiles: [web]}}",
		"other.yaml":            "services: {web: {build: {dockerfile: Dockerfile.dev}}}",
		"apps/web.yaml":         "{name: web, image: nginx}",
		"Dockerfile":            "FROM scratch",
	})

	const unused = "Dockerfile isn't built"
	all := []string{"Using compose.yaml, compose.override.yaml.", unused, "db.shop would open port 3306 to the network"}
	for name, c := range map[string]struct {
		src  Source
		want []string // the beginnings of the lines
	}{
		"on a laptop":               {Source{}, all},
		"in a repository":           {Source{Repository: dir}, all},
		"a service is built":        {Source{ComposeFiles: []string{"built.yaml"}}, nil},
		"built in another profile":  {Source{ComposeFiles: []string{"profile.yaml"}}, nil},
		"another Dockerfile":        {Source{Paths: []string{"other.yaml"}}, []string{unused}},
		"a directory":               {Source{Paths: []string{"apps"}}, []string{"Using apps/web.yaml."}},
		"app files in a repository": {Source{Repository: dir, Paths: []string{"apps/web.yaml"}}, []string{"Using apps/web.yaml.", unused}},
	} {
		c.src.Dir = dir
		c.src.Project = "shop"
		f, err := Load(t.Context(), c.src)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		d, err := Plan(f, State{}, Options{Preview: true})
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}

		var said transcript
		e := Engine{Progress: &said}
		e.reportFiles(f)
		got := slices.Concat(slices.Collect(strings.Lines(said.String())), f.Notes, d.portsToOpen())
		if !slices.EqualFunc(got, c.want, strings.HasPrefix) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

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
	build, err := openSource(reader, filepath.Join(dir, "web"), app.Build{})
	if err != nil {
		t.Fatal(err)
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
