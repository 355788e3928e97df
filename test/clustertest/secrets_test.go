package clustertest_test

import (
	"encoding/base64"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"lattice/app"
	"lattice/test/clustertest"
)

// printSecrets prints the first line of the container's secrets.
func printSecrets(p *clustertest.Process) int {
	for _, s := range p.Secrets {
		line, _, _ := strings.Cut(string(s.Content), "\n")
		p.Println(s.Path, "has", line)
	}
	<-p.Stopped
	return 0
}

func TestSecrets(t *testing.T) { clustertest.Virtual(t, testSecrets) }

func testSecrets(t *testing.T) {
	c := clustertest.New(t)
	c.Program("secrets", printSecrets)
	cell := c.AddCell("a")

	set := func(content string, apps ...string) {
		t.Helper()
		change, err := c.SetSecret(t.Context(), "key", []byte(content), false)
		if err != nil || !change.Changed || strings.Join(change.Apps, " ") != strings.Join(apps, " ") {
			t.Fatalf("got %+v, %v", change, err)
		}
	}

	set("first-value")
	c.Create("web", 1, app.Spec{
		Command: []string{"secrets"}, Check: app.Check{Type: app.CheckNone}, Secrets: []app.SecretFile{{Secret: "key"}},
	})
	printed := func(want string) {
		t.Helper()
		c.Wait("the app has printed "+want, func() bool { return hasLine(t, c, "web", want) })
	}
	printed("/run/secrets/key has first-value")

	// The machine starts again while there is no brain.
	cell.PowerOff()
	c.Brain.Stop()
	cell.Start()
	c.Wait("the container runs again", func() bool { return cell.Containers() == 1 })
	c.Brain.Start()

	if _, err := c.SetSecret(t.Context(), "key", make([]byte, app.MaxSecretBytes+1), false); !errors.Is(err, app.ErrInvalid) {
		t.Errorf("a secret that is too large: %v", err)
	}

	set("second-value\n"+strings.Repeat("x", app.MaxSecretBytes-len("second-value\n")), "web")
	printed("/run/secrets/key has second-value")
	c.WaitRunning("web", 1)

	for _, dir := range []string{c.Brain.DataDir, cell.DataDir} {
		for _, value := range []string{"first-value", "second-value"} {
			for _, file := range filesWith(t, dir, value) {
				if !strings.Contains(file, "/logs/") { // the app has printed it
					t.Errorf("%s is in %s", value, file)
				}
			}
		}
	}

	stored := filepath.Join(cell.DataDir, "cell", "secrets")
	c.Wait("the cell has only the secret that it needs", func() bool { files, _ := os.ReadDir(stored); return len(files) == 1 })

	if err := c.RemoveSecret(t.Context(), "key"); !errors.Is(err, app.ErrConflict) {
		t.Errorf("remove one in use: %v", err)
	}
	if err := c.RemoveApp(t.Context(), "web", false); err != nil {
		t.Fatal(err)
	}
	c.Wait("the cell has no secret left", func() bool { files, _ := os.ReadDir(stored); return len(files) == 0 })
	if err := c.RemoveSecret(t.Context(), "key"); err != nil {
		t.Error(err)
	}
}

// filesWith returns the files below dir that contain text, as it is or in base64.
func filesWith(t *testing.T, dir, text string) (found []string) {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return err
		}

		content, err := os.ReadFile(path)
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if strings.Contains(string(content), text) || strings.Contains(string(content), base64.StdEncoding.EncodeToString([]byte(text))) {
			found = append(found, path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return found
}
