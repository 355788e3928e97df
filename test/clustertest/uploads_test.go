package clustertest_test

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"lattice/api"
	"lattice/app"
	"lattice/test/clustertest"
	"lattice/test/needs"
	"lattice/test/tier"
)

// tarOf returns a function that writes a tar stream. files are names and contents in turns.
func tarOf(files ...string) func(io.Writer) error {
	return func(w io.Writer) error {
		out := tar.NewWriter(w)
		for pair := range slices.Chunk(files, 2) {
			if err := out.WriteHeader(&tar.Header{Name: pair[0], Mode: 0o644, Size: int64(len(pair[1]))}); err != nil {
				return err
			}
			if _, err := io.WriteString(out, pair[1]); err != nil {
				return err
			}
		}
		return out.Close()
	}
}

func gzipped(t *testing.T, files ...string) string {
	var packed strings.Builder
	zip := gzip.NewWriter(&packed)
	must(0, tarOf(files...)(zip))(t)
	must(0, zip.Close())(t)
	return packed.String()
}

// halfOf returns a function that writes the beginning of an archive, and then ends with err.
func halfOf(write func(io.Writer) error, err error) func(io.Writer) error {
	return func(w io.Writer) error {
		var all bytes.Buffer
		_ = write(&all) // a buffer takes everything
		_, _ = w.Write(all.Bytes()[:all.Len()/2])
		return err
	}
}

func TestUploadedDeploys(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	c := clustertest.NewWithCell(t)
	ctx := t.Context()
	editor := addUser(t, c, "editor", "shop")
	must(0, c.PushImage("cluster/shop/web", editor.token))(t)
	shop := api.DeployUpload{Name: "shop", Compose: true}
	files := func(services string) func(io.Writer) error {
		return tarOf("compose.yaml", "services: {"+services+"}", "large", strings.Repeat("x", 100_000))
	}
	const web, worker = "web: {image: cluster/shop/web, expose: [8080]}", "worker: {image: cluster/shop/web}"
	expectApps := func(when, want string) {
		t.Helper()
		if got := strings.Join(appNames(t, c), " "); got != want {
			t.Errorf("%s: got the apps %q, want %q", when, got, want)
		}
	}

	expectDeploy(t, editor.Client, must(editor.UploadDeploy(ctx, shop, files(web+", "+worker)))(t), app.ReleaseSucceeded, "")
	expectApps("after the first deploy", "web.shop worker.shop")

	if d, err := editor.UploadDeploy(ctx, shop, halfOf(files(web), io.ErrUnexpectedEOF)); err == nil {
		expectDeploy(t, editor.Client, d, app.ReleaseFailed, "")
	}
	withHostPath := files("web: {image: cluster/shop/web, volumes: ['/etc:/host']}")
	expectDeploy(t, editor.Client, must(editor.UploadDeploy(ctx, shop, withHostPath))(t), app.ReleaseFailed, "/etc")
	expectApps("after a broken upload and a refused one", "web.shop worker.shop")

	for _, name := range []string{"zebra", "zebra/web", "web.zebra"} {
		if _, err := editor.UploadDeploy(ctx, api.DeployUpload{Name: name, Compose: true}, files(web)); err == nil {
			t.Errorf("an editor of shop has deployed %s", name)
		}
	}

	expectDeploy(t, editor.Client, must(editor.UploadDeploy(ctx, shop, files(web)))(t), app.ReleaseSucceeded, "")
	expectApps("after a service was left out", "web.shop")
}

func TestVolumeImports(t *testing.T) {
	needs.Root(t)
	clustertest.Virtual(t, testVolumeImports)
}

func testVolumeImports(t *testing.T) {
	c := clustertest.New(t)
	ctx := t.Context()
	c.AddCell("a")
	c.Program("keeper", keeper)
	editor := addUser(t, c, "editor", "shop")
	request := api.VolumeImport{Volume: must(app.ParseVolumeKey("db.shop/data/0"))(t)}
	content := func(text string) func(io.Writer) error {
		return tarOf("file", text, "large", strings.Repeat("x", 100_000))
	}
	expectData := func(text string) {
		t.Helper()
		c.WaitRunning("db.shop", 1)
		c.Wait("db has "+text, func() bool { return hasLine(t, c, "db.shop", "has: "+text+" <nil>") })
	}

	must(editor.ImportVolume(ctx, request, content("first")))(t)
	c.Create("db.shop", 1, app.Spec{
		Command: []string{"keeper"}, Check: app.Check{Type: app.CheckNone}, Volumes: []app.Volume{{Source: "data", Path: "/data"}},
	})
	expectData("first")
	first := findVolume(t, c, "db.shop/data/0").ID
	expectError(t, "a second import", errorOf(editor.ImportVolume(ctx, request, content("second"))), app.ErrExists)

	request.Replace = true
	for what, write := range map[string]func(io.Writer) error{
		"a source that fails": halfOf(content("broken"), io.ErrUnexpectedEOF),
		"half an archive":     halfOf(content("broken"), nil),
		"a cut between files": halfOf(tarOf("file", "broken"), nil),
		"an empty archive":    tarOf(),
		"a path outside":      tarOf("../file", "broken"),
	} {
		if _, err := editor.ImportVolume(ctx, request, write); err == nil || findVolume(t, c, "db.shop/data/0").ID != first {
			t.Errorf("%s: got %v, want an error and the volume as it was", what, err)
		}
	}

	result := must(editor.ImportVolume(ctx, request, content("second")))(t)
	expectData("second")
	if len(result.Kept) != 1 {
		t.Errorf("the replaced data is kept as %v", result.Kept)
	}

	request.Volume = must(app.ParseVolumeKey("data.zebra"))(t)
	if _, err := editor.ImportVolume(ctx, request, content("mine")); err == nil {
		t.Error("an editor of shop has imported a volume of zebra")
	}
}

func TestImportsKeepTheSizeLimit(t *testing.T) {
	tier.Integration(t)
	clustertest.Virtual(t, testImportsKeepTheSizeLimit)
}

func testImportsKeepTheSizeLimit(t *testing.T) {
	needs.Btrfs(t)

	c := clustertest.New(t)
	ctx := t.Context()
	cell := c.AddCell("a")
	c.Program("keeper", keeper)
	editor := addUser(t, c, "editor", "shop")
	limit := app.VolumeSettingsChange{Project: "shop", Set: app.VolumeSettings{SizeMB: new(app.MinVolumeMB)}}
	expectError(t, "setting the limit", c.Client.ChangeVolumeSettings(ctx, limit), nil)

	request := api.VolumeImport{Volume: must(app.ParseVolumeKey("db.shop/data/0"))(t)}
	tooLarge := tarOf("file", "large", "zeros", strings.Repeat("x", app.MinVolumeMB<<20))
	expectError(t, "too much data", errorOf(editor.ImportVolume(ctx, request, tooLarge)), app.ErrInvalid)

	must(editor.ImportVolume(ctx, request, tarOf("file", "small")))(t)
	c.Create("db.shop", 1, app.Spec{
		Command: []string{"keeper"}, Check: app.Check{Type: app.CheckNone}, Volumes: []app.Volume{{Source: "data", Path: "/data"}},
	})
	c.Wait("db has the data", func() bool { return hasLine(t, c, "db.shop", "has: small <nil>") })
	c.Wait("the volume is an image", func() bool { return findVolume(t, c, "db.shop/data/0").Image != nil })

	// A conversion needs room for a second copy, and the app would have no limit until then.
	forms := must(filepath.Glob(filepath.Join(cell.DataDir, "*", "volumes", findVolume(t, c, "db.shop/data/0").ID+"*")))(t)
	if len(forms) == 0 || strings.Contains(strings.Join(forms, " "), ".old-") {
		t.Errorf("the volume didn't arrive as an image: %v", forms)
	}
}
