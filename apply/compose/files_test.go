package compose_test

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"lattice/app"
	"lattice/apply/compose"
)

func sum(path string) string {
	digest := sha256.Sum256([]byte(path))
	return fmt.Sprintf("%x", digest[:4])
}

func TestFilesOfThisMachine(t *testing.T) {
	home, err := os.UserHomeDir()
	if err != nil {
		t.Fatal(err)
	}

	dir := t.TempDir()
	project := filepath.Join(dir, "project")
	for name, text := range map[string]string{"project/nginx.conf": "x", "project/site/index.html": "x", "other/a.conf": "x"} {
		if err := errors.Join(os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o755),
			os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}

	if err := os.Mkdir(filepath.Join(project, "data"), 0o755); err != nil {
		t.Fatal(err)
	}

	for volume, want := range map[string]any{
		"./data:/var/lib/mysql": app.Volume{
			Source: "data", Path: "/var/lib/mysql", Shared: true, Folder: project + "/data",
		},
		".:/code": app.Volume{
			Source: "project", Path: "/code", Shared: true, Folder: project,
		},
		"./db/data:/data": app.Volume{
			Source: "db_data", Path: "/data", Shared: true, Folder: project + "/db/data",
		},
		"./db/named:/data": app.Volume{
			Source: "db_named-" + sum(project+"/db/named"), Path: "/data", Shared: true, Folder: project + "/db/named",
		},
		"../other/x:/data:ro": app.Volume{
			Source: "x", Path: "/data", ReadOnly: true, Shared: true, Folder: dir + "/other/x",
		},
		"~/minecraft_data:/data": app.Volume{
			Source: "minecraft_data", Path: "/data", Shared: true, Folder: home + "/minecraft_data",
		},
		"/app/node_modules": app.Volume{
			Source: "path_app_node-modules-82e5e9c8", Path: "/app/node_modules",
		},
		"./nginx.config:/etc/a.cfg": "so the service gets an empty directory",
		"/srv/media/:/media":        app.Volume{Source: "/srv/media", Path: "/media"},
		"./nginx.conf:/etc/nginx/nginx.conf": app.ConfigFile{
			Path: "/etc/nginx/nginx.conf", Source: project + "/nginx.conf", Writable: true,
		},
		"./nginx.conf:/etc/nginx/nginx.conf:readonly": app.ConfigFile{
			Path: "/etc/nginx/nginx.conf", Source: project + "/nginx.conf",
		},
		project + "/nginx.conf:/nginx.conf:ro": app.ConfigFile{Path: "/nginx.conf", Source: project + "/nginx.conf"},
		"${CONF:-../other/a.conf}:/a.conf:ro":  app.ConfigFile{Path: "/a.conf", Source: dir + "/other/a.conf"},
		"./site/:/usr/share/nginx/html/:ro":    app.ConfigFile{Path: "/usr/share/nginx/html", Source: project + "/site"},
		dir + "/other/a.conf:/a.conf:ro": app.Volume{
			Source: dir + "/other/a.conf", Path: "/a.conf", ReadOnly: true,
		},
		"{type: bind, source: /srv/media, target: /media}":             app.Volume{Source: "/srv/media", Path: "/media"},
		"/etc/localtime:/etc/localtime":                                app.ConfigFile{Path: "/etc/localtime", Source: "/etc/localtime"},
		"/usr/share/zoneinfo/No/Where:/etc/localtime:ro":               "so the image's is used",
		"{type: bind, source: ./site, target: /site, read_only: true}": app.ConfigFile{Path: "/site", Source: project + "/site"},
	} {
		if !strings.HasPrefix(volume, "{") {
			volume = "'" + volume + "'"
		}
		p, err := compose.Load(t.Context(), nil, project,
			[]compose.File{{Name: "c.yaml", Content: []byte("services: {web: {image: x, volumes: [" + volume + "]}}\nvolumes: {db_named: {}}")}},
			nil)
		if err != nil {
			t.Errorf("%s: %v", volume, err)
			continue
		}
		if f, ok := want.(app.ConfigFile); ok && (!slices.Equal(p.Specs[0].App.ConfigFiles, []app.ConfigFile{f}) || len(p.Unsupported) > 0) {
			t.Errorf("%s: got  %+v %q\nwant %+v", volume, p.Specs[0].App.ConfigFiles, p.Unsupported, want)
		}
		if v, ok := want.(app.Volume); ok && (!slices.Equal(p.Specs[0].App.Volumes, []app.Volume{v}) || len(p.Unsupported) > 0) {
			t.Errorf("%s: got %+v %q, want %+v", volume, p.Specs[0].App.Volumes, p.Unsupported, want)
		}
		if why, ok := want.(string); ok && !strings.Contains(fmt.Sprint(p.Unsupported, p.Notes), why) {
			t.Errorf("%s: got %q %q, want %q", volume, p.Unsupported, p.Notes, why)
		}
	}
}

// A directory that one service writes to is a volume for all.
func TestSharedDirectory(t *testing.T) {
	p, err := load(t, "services:\n  php: {image: x, volumes: ['./src:/var/www']}\n  nginx: {image: x, volumes: ['./src:/var/www:ro']}", nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range p.Specs {
		if v := s.App.Volumes; len(v) != 1 || v[0].Source != "src" || !v[0].Shared || v[0].ReadOnly != (s.App.Name == "nginx") {
			t.Errorf("%s: got %+v", s.App.Name, v)
		}
	}
}

func TestConfigs(t *testing.T) {
	const text = `
services:
  web:
    image: x
    configs:
      - site
      - {source: inline, target: /etc/app.conf, uid: "103", mode: 0440}
      - {source: variable, target: token}
configs:
  site: {file: ./site.conf}
  inline: {content: "port=${PORT}\n"}
  variable: {environment: TOKEN}
  unused: {external: true}
`

	p, err := load(t, text, map[string]string{"PORT": "80", "TOKEN": "t"})
	if err != nil || len(p.Unsupported)+len(p.Notes) > 0 {
		t.Fatalf("%v %q %q", err, p.Unsupported, p.Notes)
	}

	got := p.Specs[0].App.ConfigFiles
	if len(got) != 3 || filepath.Base(got[0].Source) != "site.conf" {
		t.Fatalf("got %+v", got)
	}

	got[0].Source = ""
	want := []app.ConfigFile{
		{Path: "/site", Mode: "0444"}, {Path: "/etc/app.conf", Content: "port=80\n", Mode: "0440", User: "103:0", Writable: true},
		{Path: "/token", Content: "t", Mode: "0444", Writable: true},
	}
	if !slices.Equal(got, want) {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
}
