package apply_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"lattice/apply/source"
)

func TestAppFilesIn(t *testing.T) {
	const web = "name: web\nimage: nginx\n"
	for _, tt := range []struct {
		files map[string]string
		want  string
	}{
		{map[string]string{"lattice.yaml": "broken", "web.yaml": web}, "lattice.yaml"},
		{map[string]string{"web.yaml": web, "db.yml": "name: db\nimgae: x", ".gitlab-ci.yml": web}, "db.yml web.yaml"},
		{map[string]string{"mkdocs.yml": "site_name: x", "apps/all.yaml": "apps:\n  - name: web\n    image: ["}, "apps/all.yaml"},
		{map[string]string{"pubspec.yaml": "name: x", "values.yaml": "image: x", "docs/web.yaml": web}, ""},
	} {
		dir := t.TempDir()
		files := fstest.MapFS{}
		for name, text := range tt.files {
			files[name] = &fstest.MapFile{Data: []byte(text)}
		}

		if err := os.CopyFS(dir, files); err != nil {
			t.Fatal(err)
		}
		if got := strings.ReplaceAll(strings.Join(source.AppFilesIn(dir), " "), dir+string(filepath.Separator), ""); got != tt.want {
			t.Errorf("%v: got %q, want %q", tt.files, got, tt.want)
		}
	}
}
