package source

import (
	"archive/tar"
	"compress/gzip"
	"io"
	"slices"
	"strings"
	"testing"

	"lattice/app"
	"lattice/apply"
	"lattice/internal/safefs"
)

// filesIn returns the sorted files in a tar stream.
func filesIn(stream io.Reader) (names []string, _ error) {
	in := tar.NewReader(stream)
	for {
		h, err := in.Next()
		if err == io.EOF {
			return slices.Sorted(slices.Values(names)), nil
		}
		if err != nil {
			return nil, err
		}
		if h.Typeflag != tar.TypeDir {
			names = append(names, strings.TrimPrefix(h.Name, "./"))
		}
	}
}

// uploadFor returns the files that a build gets.
func uploadFor(e *apply.Env, dir string, b app.Build) ([]string, error) {
	src, err := OpenForUpload(e, &safefs.Reader{}, dir, b, nil)
	if err != nil {
		return nil, err
	}

	packed := src.Pack(nil, func(string, string) {})
	defer packed.Close()
	stream, err := gzip.NewReader(packed)
	if err != nil {
		return nil, err
	}
	return filesIn(stream)
}

// inUTF16 encodes ASCII text as Windows PowerShell does.
func inUTF16(text string) string {
	return "\xff\xfe" + strings.Join(strings.Split(strings.ReplaceAll(text, "\n", "\r\n"), ""), "\x00") + "\x00"
}

func TestWhichFilesABuildGets(t *testing.T) {
	type files = map[string]string
	packs := app.Build{Builder: "any"}
	for name, c := range map[string]struct {
		files     files
		build     app.Build
		isOnBrain bool
		want      string // the files, or a part of the error
	}{
		"Git's rules":            {files{".gitignore": "*\n!*.go\n!*/"}, packs, false, "main.go"},
		"nested rules":           {files{"config/.gitignore": "*"}, packs, false, "main.go"},
		"chosen already":         {files{".gitignore": "*"}, packs, true, ".gitignore config/key main.go"},
		".cfignore replaces Git": {files{".gitignore": "*.go", ".cfignore": "key\n!config/"}, packs, false, ".gitignore main.go"},
		".cfignore on the brain": {files{".cfignore": inUTF16("/config/\n")}, packs, true, "main.go"},
		"a large nested file":    {files{"config/.gitignore": strings.Repeat("a\n", 1<<20)}, packs, false, "the limit is 1 MiB"},

		"not Git's rules": {files{"Dockerfile": "", ".gitignore": "*"}, app.Build{}, false, ".gitignore Dockerfile config/key main.go"},
		"Docker's file first": {
			files{"Dockerfile": "", ".dockerignore": "*\n!*.go", ".containerignore": "*"}, app.Build{}, false, ".dockerignore Dockerfile main.go",
		},
		"UTF-16":               {files{"Dockerfile": "", ".dockerignore": inUTF16("config\n.*\n")}, app.Build{}, false, "Dockerfile main.go"},
		"a large file":         {files{"Dockerfile": "", ".dockerignore": strings.Repeat("a\n", 1<<20)}, app.Build{}, false, "the limit is"},
		"UTF-16 with no mark":  {files{"Dockerfile": inUTF16("FROM a")[2:]}, app.Build{}, false, "line 1 has a NUL byte"},
		"a comment in Latin-1": {files{"Dockerfile": "# f\xfcr"}, app.Build{}, false, "Dockerfile config/key main.go"},
	} {
		c.files["main.go"], c.files["config/key"] = "", ""
		got, err := uploadFor(&apply.Env{Progress: apply.Silent{}, Unattended: c.isOnBrain}, writeFiles(t, c.files), c.build)
		isRefused := err != nil && strings.Contains(err.Error(), c.want)
		if !isRefused && strings.Join(got, " ") != c.want {
			t.Errorf("%s: got %q, %v, want %s", name, got, err, c.want)
		}
	}
}

func TestDockerfileInUTF16IsLikeAnyOther(t *testing.T) {
	const text = "FROM a\nEXPOSE 80\n"
	dir := writeFiles(t, map[string]string{"Containerfile": inUTF16(text)})
	src, err := OpenBuildContext(&safefs.Reader{}, dir, app.Build{})
	if err != nil {
		t.Fatal(err)
	}
	if b := src.WithReadableDockerfile(app.Build{Dockerfile: "Containerfile"}); b.Inline != text || b.Dockerfile != "" {
		t.Errorf("got the build %+v", b)
	}
	if d, err := ParseDockerfile([]byte(inUTF16(text)), ""); err != nil || !slices.Equal(d.Ports, []int{80}) {
		t.Errorf("got %v, %v", d, err)
	}
}

func TestRepositoriesOfLimitedUsers(t *testing.T) {
	for _, tt := range []struct{ name, projects, want string }{
		{"web:1", "", "web:1"},
		{"web:1", "shop blog", "shop/web:1"},
		{"web.shop", "shop", "shop/web"},
		{"blog/web", "shop blog", "blog/web"},
		{"team/web", "shop", "shop/team/web"},
	} {
		if got := apply.RepoFor(tt.name, strings.Fields(tt.projects), "shop"); got != tt.want {
			t.Errorf("%s with access to %q: got %s, want %s", tt.name, tt.projects, got, tt.want)
		}
	}
}
