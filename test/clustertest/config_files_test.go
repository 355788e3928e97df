package clustertest_test

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"lattice/api"
	"lattice/app"
	"lattice/registry/archive"
	"lattice/test/clustertest"
)

// upload uploads a file with that text and returns its digest.
func upload(t *testing.T, c *clustertest.Cluster, text string) string {
	t.Helper()
	return uploadAs(t, c, c.Ready.Token, text)
}

// uploadAs is upload by the user with that token.
func uploadAs(t *testing.T, c *clustertest.Cluster, token, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "app.conf")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}

	f, err := archive.PackFiles(nil, path, "", func(string, string) {})
	if err == nil {
		err = f.Push(t.Context(), registryAs(c, token))
	}
	if err != nil {
		t.Fatal(err)
	}
	return f.Digest
}

func registryAs(c *clustertest.Cluster, token string) archive.Remote {
	base, via := c.RegistryEndpoint()
	return archive.Remote{Host: base.Host, Token: token, Transport: via}
}

func readFiles(ctx context.Context, from archive.Remote, digest string) string {
	r, err := archive.OpenFiles(ctx, from, digest)
	if err != nil {
		return err.Error()
	}
	defer r.Close()
	text, err := io.ReadAll(r)
	return fmt.Sprint(string(text), err)
}

// Config files are on all cells, are kept as long as a revision needs them and in backups, and
// viewers can neither read them nor guess their content.
func TestConfigFiles(t *testing.T) { clustertest.Virtual(t, testConfigFiles) }

func testConfigFiles(t *testing.T) {
	c := clustertest.New(t)
	c.AddCell("a")
	c.AddCell("b")

	c.Program("show", func(p *clustertest.Process) int {
		p.Println("file:", p.Files[0].Path, p.Files[0].Image)
		<-p.Stopped
		return 0
	})

	first := upload(t, c, "password=s3cret")
	second := upload(t, c, "password=other")
	spec := func(digest string) app.Spec {
		return app.Spec{Command: []string{"show"}, Check: app.Check{Type: app.CheckNone},
			PlacementRules: app.PlacementRules{OnePerCell: true}, ConfigFiles: []app.ConfigFile{{Path: "/etc/app.conf", Digest: digest}}}
	}
	c.Create("web", 2, spec(first))
	c.Wait("the file is in the container", func() bool { return hasLine(t, c, "web", "file: /etc/app.conf "+app.FilesImage(first)) })

	a := c.Status("web").App
	a.ConfigFiles = spec(second).ConfigFiles
	if a, err := c.UpdateApp(t.Context(), a, app.RolloutOptions{}, false); err != nil || a.Revision != 2 {
		t.Fatalf("got revision %d, %v, want another for a changed file", a.Revision, err)
	}
	c.Wait("the new file is in the container", func() bool { return hasLine(t, c, "web", app.FilesImage(second)) })
	a.ConfigFiles = spec("sha256:" + strings.Repeat("0", 64)).ConfigFiles
	if _, err := c.UpdateApp(t.Context(), a, app.RolloutOptions{}, false); err == nil || !strings.Contains(err.Error(), "upload them first") {
		t.Errorf("an unknown file: got %v", err)
	}

	viewer, err := c.AddUser(t.Context(), api.UserRequest{Name: "vic", Role: "viewer"})
	if err != nil {
		t.Fatal(err)
	}
	if got := readFiles(t.Context(), registryAs(c, viewer.Token), first); strings.Contains(got, "s3cret") {
		t.Error("a viewer can read a config file")
	}
	if s, err := c.ClientWithToken(viewer.Token).App(t.Context(), "web"); err != nil ||
		len(s.App.ConfigFiles) != 1 || strings.Contains(fmt.Sprint(s), second) {
		t.Errorf("a viewer sees %v, %v", s.App.ConfigFiles, err)
	}

	images, err := c.Images(t.Context())
	if err != nil || slices.ContainsFunc(images, func(i app.StoredImage) bool { return i.Digest == first }) {
		t.Errorf("files are listed as images: %v, %v", images, err)
	}

	prune := func(want int) {
		t.Helper()
		if p, err := c.PruneImages(t.Context(), api.PruneRequest{}); err != nil || len(p.Images) != want {
			t.Errorf("pruned %v, %v, want %d", p.Images, err, want)
		}
	}

	prune(0) // the first revision needs the first file
	backup := c.Backup()
	if err := c.RemoveApp(t.Context(), "web", false); err != nil {
		t.Fatal(err)
	}

	prune(2)
	c.Brain.Stop()
	c.Restore(backup)
	c.Brain.Start()
	if got := readFiles(t.Context(), registryAs(c, c.Ready.Token), second); !strings.Contains(got, "password=other") {
		t.Errorf("after a restore: %s", got)
	}
}
