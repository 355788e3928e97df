package source

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"lattice/apply"
	"lattice/test/gittest"
)

func TestIgnoredValuesNeedConsent(t *testing.T) {
	for _, tt := range []struct {
		attributes, more, override string
		needs                      string
	}{
		{attributes: "env_file: public.env"},
		{attributes: "environment: {PLAIN: value}"},
		{attributes: "env_file: [{path: absent.secret, required: false}]"},
		{attributes: "volumes: ['./own.secret:/key:ro']"},
		{attributes: "environment: {A: '${KEY}'}", needs: ".env"},
		{attributes: "environment: [KEY]", needs: ".env"},
		{attributes: "env_file: .env", needs: ".env"},
		{attributes: "env_file: own.secret", needs: "own.secret"},
		{attributes: "env_file: link", needs: "own.secret"},
		{attributes: "label_file: own.secret", needs: "own.secret"},
		{attributes: "secrets: [s]", more: "secrets: {s: {file: own.secret}}", needs: "own.secret"},
		{attributes: "secrets: [s]", more: "secrets: {s: {environment: KEY}}", needs: ".env"},
		{attributes: "build: {context: ., secrets: [s]}", more: "secrets: {s: {file: own.secret}}", needs: "own.secret"},
		{attributes: "build: ."},
		{attributes: "build: {context: ., dockerfile: own.secret}", needs: "own.secret"},
		{attributes: "build: {context: lib, dockerfile: ../own.secret}", needs: "own.secret"},
		{attributes: "extends: {file: lib/base.secret, service: base}", needs: "lib/base.secret"},
		{more: "include: [lib/base.secret]", needs: "lib/base.secret"},
		{override: "services: {web: {environment: {OTHER: own}}}", needs: "compose.override.yaml"},
	} {
		t.Run(tt.attributes+tt.more+tt.override, func(t *testing.T) {
			files := map[string]string{
				"compose.yaml":    "services: {web: {image: x, " + tt.attributes + "}}\n" + tt.more,
				".gitignore":      ".env\n*.secret\ncompose.override.yaml",
				"Dockerfile":      "FROM x",
				".env":            "KEY=mine",
				"own.secret":      "KEY=mine",
				"public.env":      "COLOUR=green",
				"lib/base.secret": "services: {base: {image: x}}",
			}
			if tt.override != "" {
				files["compose.override.yaml"] = tt.override
			}
			dir := resolve(writeFiles(t, files))
			if err := os.Symlink("own.secret", filepath.Join(dir, "link")); err != nil {
				t.Fatal(err)
			}

			confirm := func(onlyGitFilesOf string, allowed ...string) error {
				f, err := Load(t.Context(), Source{Dir: dir, Project: "shop", Consent: Consent{Allowed: allowed}})
				if err != nil {
					t.Fatal(err)
				}
				return f.ConfirmUploads(&apply.Env{Progress: apply.Silent{}, Force: true, OnlyGitFilesOf: onlyGitFilesOf}, false, false)
			}
			if err := confirm(""); err != nil {
				t.Errorf("'compose up' is refused: %v", err)
			}

			err := confirm(dir)
			if tt.needs == "" {
				if err != nil {
					t.Fatal(err)
				}
				return
			}
			needed := filepath.Join(dir, tt.needs)
			if err == nil || !strings.HasSuffix(apply.FailureText(err), "add --allow-upload "+apply.ShellWord(needed)) {
				t.Fatalf("got %v, want a refusal that names the option for %s", err, needed)
			}
			if text := apply.FailureText(err); strings.Contains(text, "=mine") {
				t.Errorf("the error has a value: %s", text)
			}
			if err := confirm(dir, needed); err != nil {
				t.Errorf("with that option: got %v", err)
			}
		})
	}
}

func TestAFileThatGitTracksNeedsNoConsent(t *testing.T) {
	repo := gittest.New(t)
	repo.Commit("local.env", "COLOUR=green")
	repo.Commit(".gitignore", "*.env")
	repo.Commit("compose.yaml", "services: {web: {image: x, env_file: local.env}}")

	f, err := Load(t.Context(), Source{Dir: repo.Dir})
	if err != nil {
		t.Fatal(err)
	}
	if err := f.ConfirmUploads(&apply.Env{Progress: apply.Silent{}, OnlyGitFilesOf: repo.Dir}, false, false); err != nil {
		t.Error(err)
	}
}
