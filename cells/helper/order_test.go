package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestSpecialFormsInAnOrder(t *testing.T) {
	root := t.TempDir()
	dir := filepath.Join(root, "buildpacks")
	add := func(name string) {
		if err := os.MkdirAll(filepath.Join(dir, name, "1"), 0o755); err != nil {
			t.Fatal(err)
		}
	}

	entry := func(id string) string { return "[[order.group]]\nid = \"" + id + "\"\nversion = \"1\"\n" }
	want := func(packs, text string) {
		t.Helper()
		got, err := orderFile(dir, strings.Fields(packs))
		if (err != nil && !strings.Contains(err.Error(), text)) || (err == nil && got != text) {
			t.Errorf("%s: got %q, %v; want %q", packs, got, err, text)
		}
	}

	add("a_adapt")
	want("a/adapt? missing?", "[[order]]\n"+entry("a/adapt")+"optional = true\n")
	want("*/apt a/adapt", "no buildpack for apt.yml. Add paketo-buildpacks/apt")
	add("fagiani_apt")
	first := "[[order]]\n" + entry("fagiani/apt")
	want("*/apt a/adapt", first+entry("a/adapt"))

	for own, text := range map[string]string{
		"[[order]]\n" + entry("x") + "  [[order]] # y\n" + entry("y"): first + entry("x") + first + entry("y"),
		"order = []\n": "name all buildpacks",
	} {
		if err := os.WriteFile(filepath.Join(root, "order.toml"), []byte(own), 0o644); err != nil {
			t.Fatal(err)
		}
		want("*/apt *", text)
	}
}
