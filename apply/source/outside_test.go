package source

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"lattice/apply"
)

// projectAmongFiles returns a home directory with a project called shop, whose Compose file has a service with some attributes.
func projectAmongFiles(t *testing.T, attributes, more string) (home string) {
	home = resolve(writeFiles(t, map[string]string{
		"shop/compose.yaml": "services: {web: {image: x, " + attributes + "}}\n" + more,
		"shop/own.env":      "A=1",
		"key":               "A=1",
		"base.yaml":         "services: {base: {image: x}}",
		"common/Dockerfile": "FROM x",
		".ssh/id":           "key",
	}))
	t.Setenv("HOME", home)
	if err := os.Symlink("../key", filepath.Join(home, "shop/link")); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(filepath.Join(home, "empty"), 0o700); err != nil {
		t.Fatal(err)
	}
	return home
}

func confirmUploads(t *testing.T, src Source, hasLocalCell bool) error {
	t.Helper()
	f, err := Load(t.Context(), src)
	if err != nil {
		t.Fatal(err)
	}

	e := &apply.Env{Progress: apply.Silent{}, Force: true}
	if err := f.ConfirmUploads(e, hasLocalCell, true); err != nil {
		t.Errorf("a preview is refused: %v", err)
	}
	return f.ConfirmUploads(e, hasLocalCell, false)
}

func TestUploadsFromOutsideNeedConsent(t *testing.T) {
	for _, tt := range []struct {
		attributes, more string
		needs            string
		isFineOnCell     bool
	}{
		{attributes: "env_file: own.env, volumes: ['.:/code']"},
		{attributes: "volumes: ['/etc/localtime:/etc/localtime:ro', '/srv/media:/media']"},
		{attributes: "volumes: ['../empty:/a', '../missing:/b']"},
		{attributes: "env_file: ../key", needs: "key"},
		{attributes: "env_file: link", needs: "key"},
		{attributes: "label_file: ../key", needs: "key"},
		{attributes: "secrets: [s]", more: "secrets: {s: {file: ../key}}", needs: "key"},
		{attributes: "configs: [c]", more: "configs: {c: {file: link}}", needs: "key"},
		{attributes: "build: ../common", needs: "common"},
		{attributes: "build: {context: ., dockerfile: ../common/Dockerfile}", needs: "common/Dockerfile"},
		{attributes: "extends: {file: ../base.yaml, service: base}", needs: "base.yaml"},
		{more: "include: [../base.yaml]", needs: "base.yaml"},
		{attributes: "volumes: ['../key:/key:ro']", needs: "key"},
		{attributes: "volumes: ['~/.ssh:/keys:ro']", needs: ".ssh"},
		{attributes: "volumes: ['../common:/common']", needs: "common", isFineOnCell: true},
	} {
		t.Run(tt.attributes+tt.more, func(t *testing.T) {
			home := projectAmongFiles(t, tt.attributes, tt.more)
			src := Source{Dir: filepath.Join(home, "shop")}
			needed := filepath.Join(home, tt.needs)

			err := confirmUploads(t, src, false)
			if tt.needs == "" {
				if err != nil {
					t.Fatal(err)
				}
				return
			}
			if err == nil || !strings.HasSuffix(apply.FailureText(err), "add --allow-upload "+apply.ShellWord(needed)) {
				t.Fatalf("got %v, want a refusal that names the option for %s", err, needed)
			}
			if err := confirmUploads(t, src, true); (err == nil) != tt.isFineOnCell {
				t.Errorf("on a cell's machine: got %v", err)
			}

			t.Chdir(src.Dir)
			for allowed, isEnough := range map[string]bool{needed: true, "..": true, needed + "x": false, "": false} {
				src.Consent.Allowed = []string{allowed}
				if err := confirmUploads(t, src, false); (err == nil) != isEnough {
					t.Errorf("with %q allowed: got %v", allowed, err)
				}
			}
		})
	}
}

func TestAnAnswerCoversOnlyItsFiles(t *testing.T) {
	home := projectAmongFiles(t, "env_file: link", "")
	var remembered []string
	agrees := true
	src := Source{Dir: filepath.Join(home, "shop")}
	src.Consent.Remembered = func(string) []string { return remembered }
	src.Consent.Ask = func(_, _ string, paths []string) bool {
		if agrees {
			remembered = append(remembered, paths...)
		}
		return agrees
	}

	if err := confirmUploads(t, src, false); err != nil || !slices.Equal(remembered, []string{filepath.Join(home, "key")}) {
		t.Fatalf("got %v after agreeing to %v", err, remembered)
	}
	agrees = false
	if err := confirmUploads(t, src, false); err != nil {
		t.Errorf("the answer wasn't remembered: %v", err)
	}

	link := filepath.Join(src.Dir, "link")
	if err := os.Remove(link); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink("../.ssh/id", link); err != nil {
		t.Fatal(err)
	}
	if confirmUploads(t, src, false) == nil {
		t.Error("the answer also counts for the link's new target")
	}
}

func TestARepositoryIsOneProjectUnlessItIsHome(t *testing.T) {
	top := projectAmongFiles(t, "build: ../common", "")
	if err := os.Mkdir(filepath.Join(top, ".git"), 0o700); err != nil {
		t.Fatal(err)
	}

	src := Source{Dir: filepath.Join(top, "shop")}
	if confirmUploads(t, src, false) == nil {
		t.Error("a repository for dotfiles lets a project upload from the home directory")
	}
	t.Setenv("HOME", t.TempDir())
	if err := confirmUploads(t, src, false); err != nil {
		t.Error(err)
	}
}

func TestFilesOnTheCommandLineNeedNoConsent(t *testing.T) {
	t.Chdir(filepath.Join(projectAmongFiles(t, "", ""), "shop"))
	src := Source{ComposeFiles: []string{"compose.yaml", "../base.yaml"}, EnvFiles: []string{"../key"}}
	if err := confirmUploads(t, src, false); err != nil {
		t.Error(err)
	}
}
