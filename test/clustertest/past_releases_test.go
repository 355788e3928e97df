package clustertest_test

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"lattice/api/client"
	"lattice/node/config"
	"lattice/node/replica/backup"
	"lattice/store"
	"lattice/store/storetest"
	"lattice/test/clustertest"
	"lattice/test/fakehost"
	"lattice/test/needs"
	"lattice/test/releases"
)

// Today's brain and cell start on the data directory of each release, and on its brain's backup. Then they restore its backup of a volume.
// TestUpgradeOfEveryRelease in test/e2e has the same checks with real containers.
func TestDataOfEveryRelease(t *testing.T) {
	t.Parallel()
	for _, r := range releases.All() {
		t.Run(r.String()+"/directory", func(t *testing.T) {
			withDataOf(t, r, func(t *testing.T, dir string) {
				checks := startOnDataOf(t, r, dir, func(dataDir string) { moveOrFail(t, filepath.Join(dir, "data"), dataDir) })
				checks.CheckRecords()
				checks.CheckApps()
				checks.CheckDisk()
			})
		})

		t.Run(r.String()+"/backups", func(t *testing.T) {
			needs.Root(t) // to restore the owners of files
			needs.Programs(t, "restic")
			withDataOf(t, r, func(t *testing.T, dir string) {
				checks := startOnDataOf(t, r, dir, func(dataDir string) { restoreBackupsOf(t, r, dir, dataDir) })
				checks.CheckRecords()
				checks.CheckApps()
				checks.CheckVolumeBackup(releases.Cell)
			})
		})
	}
}

// withDataOf unpacks a release's archive, and runs test a minute after that was written, so that nothing in it has expired.
func withDataOf(t *testing.T, r releases.Release, test func(t *testing.T, dir string)) {
	t.Parallel()
	dir := t.TempDir()
	archive, err := os.Open(r.Archive("../.."))
	if err != nil {
		t.Fatal(err)
	}
	defer archive.Close()

	// The image of a volume is a sparse file of many gigabytes, which package tar would write out.
	unpack := exec.Command("tar", "--extract", "--gzip", "--no-same-owner", "--directory", dir)
	unpack.Stdin = archive
	if out, err := unpack.CombinedOutput(); err != nil {
		t.Fatalf("tar: %v: %s", err, out)
	}

	written, err := time.Parse(time.RFC3339, readOrFail(t, filepath.Join(dir, "files", "written-at")))
	if err != nil {
		t.Fatal(err)
	}
	clustertest.VirtualAt(t, written.Add(time.Minute), func(t *testing.T) { test(t, dir) })
}

func restoreBackupsOf(t *testing.T, r releases.Release, dir, dataDir string) {
	var saved io.Reader = strings.NewReader(readOrFail(t, filepath.Join(dir, "files", "brain.backup")))
	saved, err := backup.Decrypt(saved, func() (string, error) { return clustertest.Passphrase, nil })
	if err != nil {
		t.Fatal(err)
	}
	if _, err := backup.Restore(config.Common{DataDir: dataDir}, saved, false); err != nil {
		t.Fatal(err)
	}

	if r >= releases.V01 {
		moveOrFail(t, filepath.Join(dir, "data", "volume-backups"), filepath.Join(dataDir, "volume-backups"))
	}
}

func startOnDataOf(t *testing.T, r releases.Release, dir string, prepare func(dataDir string)) releases.Cluster {
	c := clustertest.NewWithCellOn(t, prepare, "--cell-id", releases.Cell, "--domain", releases.Domain, "--network", "10.192.0.0/11")
	c.Program("box", fakehost.Serve)
	c.Expedite()

	return releases.Cluster{
		T:       t,
		Release: r,
		Files:   filepath.Join(dir, "files"),
		Connect: func(token, ca string) *client.Client {
			cl, err := client.New(client.Config{URL: c.Ready.API, Token: token, CA: ca, Net: clustertest.Net(t)})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(cl.Close)
			return cl
		},
		Get:  func(host string, header ...string) int { return statusOfHost(t, c.Brain, host, header...) },
		Read: func(name, path string) string { return readInContainer(c.Brain, name, path) },
	}
}

func statusOfHost(t *testing.T, router *clustertest.Node, host string, header ...string) int {
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+router.HTTP, nil)
	if err != nil {
		t.Fatal(err)
	}

	req.Host = host
	for i := 0; i < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
	}
	resp, err := clustertest.HTTPClient(t).Do(req)
	if err != nil {
		return 0
	}
	resp.Body.Close()
	return resp.StatusCode
}

// readInContainer returns what the cell has given to an app's container as its variables, as a secret, or in a volume.
func readInContainer(cell *clustertest.Node, name, path string) string {
	for _, p := range cell.Processes() {
		if p.App != name {
			continue
		}
		if path == releases.Environment {
			return strings.Join(p.Env, "\n")
		}

		for _, secret := range p.Secrets {
			if secret.Path == path {
				return string(secret.Content)
			}
		}
		for _, mount := range p.Mounts {
			if rest, ok := strings.CutPrefix(path, mount.Path); ok {
				content, err := os.ReadFile(mount.Dir + rest)
				return fmt.Sprint(string(content), err)
			}
		}
	}
	return "no container has that file"
}

func readOrFail(t *testing.T, path string) string {
	t.Helper()
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(content)
}

func moveOrFail(t *testing.T, from, to string) {
	t.Helper()
	if err := os.Rename(from, to); err != nil {
		t.Fatal(err)
	}
}

// migrateFrom restarts a single brain as if an earlier release had written its store, with a schema.
func migrateFrom(t *testing.T, c *clustertest.Cluster, schema int) {
	t.Helper()
	c.Brain.Stop()
	storetest.SetSchema(t, filepath.Join(c.Brain.DataDir, "brain", store.FileName), schema)
	c.Brain.Start()
}
