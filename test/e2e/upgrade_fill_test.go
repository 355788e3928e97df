package e2e

import (
	"archive/tar"
	"bytes"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"testing"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"golang.org/x/crypto/bcrypt"

	testlab "lattice/test/lab"
	"lattice/test/needs"
	"lattice/test/releases"
	"lattice/test/tier"
)

// A usedCluster is a cluster of a past release, with everything in it that the release can store.
type usedCluster struct {
	*lab
	release  releases.Release
	current  string // the program under test
	brain    *host
	services *host  // has the private registry, and receives logs and alerts
	files    string // the directory with what the users keep: tokens, keys, a Compose project and the brain's backups

	mu       sync.Mutex
	received []string // the path, the header X-Key and the body of each request to the receiver
}

// newUsedCluster makes the machines, whose lab runs the release. The caller starts the cluster, and then calls fill.
func newUsedCluster(t *testing.T, r releases.Release, more ...string) *usedCluster {
	t.Helper()
	needs.Programs(t, "musl-gcc", "docker-registry", "ssh", "restic", "mkfs.btrfs", "redis-server")
	l := newLab(t, append([]string{releases.Cell}, more...)...)
	c := &usedCluster{lab: l, release: r, current: l.binary, brain: l.hosts[0], files: filepath.Join(l.dir, "files")}
	c.services = l.addHost("services", releases.Services)
	l.binary = releaseBinary(t, r)
	if err := os.Mkdir(c.files, 0o700); err != nil {
		t.Fatal(err)
	}

	box := tinyImage(t)
	saveImage(t, filepath.Join(c.files, "box.tar"), "box:latest", box)
	c.startRegistry(box)
	c.startReceiver()
	return c
}

// tinyImage returns an image with nothing but the program of box.c.
func tinyImage(t *testing.T) v1.Image {
	t.Helper()
	program := filepath.Join(t.TempDir(), "box")
	check(t, testlab.Run("musl-gcc", "-static", "-Os", "-s", "-o", program, "../releases/testdata/box.c"))
	content, err := os.ReadFile(program)
	check(t, err)

	var b bytes.Buffer
	w := tar.NewWriter(&b)
	check(t, w.WriteHeader(&tar.Header{Name: "bin/box", Mode: 0o755, Size: int64(len(content))}))
	_, err = w.Write(content)
	check(t, err)
	check(t, w.Close())
	layer, err := testlab.Layer(b.Bytes())
	check(t, err)

	config := v1.Config{Cmd: []string{"box"}, Env: []string{"PATH=/bin"}, ExposedPorts: map[string]struct{}{"8080/tcp": {}}}
	img, err := mutate.ConfigFile(empty.Image,
		&v1.ConfigFile{OS: "linux", Architecture: runtime.GOARCH, RootFS: v1.RootFS{Type: "layers"}, Config: config})
	check(t, err)
	img, err = mutate.AppendLayers(img, layer)
	check(t, err)
	return img
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (c *usedCluster) hash(password string) string {
	hash, err := bcrypt.GenerateFromPassword([]byte(password), bcrypt.MinCost)
	check(c.t, err)
	return string(hash)
}

func (c *usedCluster) startRegistry(box v1.Image) {
	h := c.services
	users := h.write("htpasswd", "puller:"+c.hash("registry-password")+"\n")
	h.registryAt(5000, "", fmt.Sprintf("auth:\n  htpasswd:\n    realm: test\n    path: %s\n", users))

	redis, err := testlab.DatabaseImage("/usr/bin/redis-server")
	check(c.t, err)
	for name, img := range map[string]v1.Image{"private:1": box, "redis:7": redis} {
		tag, options := h.tagAs(h.addr+":5000/"+name, "puller", "registry-password")
		check(c.t, remote.Write(tag, img, options...))
	}
}

func (c *usedCluster) startReceiver() {
	ln, err := c.services.in.Listen(":8000")
	check(c.t, err)
	server := &http.Server{Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		c.mu.Lock()
		defer c.mu.Unlock()
		c.received = append(c.received, fmt.Sprintf("%s %s %s", r.URL.Path, r.Header.Get("X-Key"), body))
	})}
	go server.Serve(ln)
	c.t.Cleanup(func() { server.Close() })
}

// fill stores everything with the release's own ltc.
func (c *usedCluster) fill() {
	c.t.Helper()
	script, err := filepath.Abs("../releases/testdata/fill.sh")
	check(c.t, err)
	cmd := c.brain.command("timeout", "900", "sh", script)
	cmd.Dir = c.files
	cmd.Env = append(cmd.Env, "PATH="+filepath.Dir(c.binary)+":"+os.Getenv("PATH"), fmt.Sprintf("RELEASE=%d", c.release),
		"BRAIN="+c.brain.addr, "SERVICES="+c.services.addr, "ROUTE_HASH="+c.hash(releases.RoutePassword))
	if out, err := cmd.CombinedOutput(); err != nil {
		c.t.Fatalf("fill.sh: %v\n%s", err, tail(out, 4000))
	}

	c.brain.script(c.files, `cp "$LATTICE_CLI_HOME/.lattice/config.json" .
		ltc ca >apps-ca.crt
		ssh-keyscan -t ed25519 -p 2222 `+c.brain.addr+` >known-hosts`)
}

// useCopyOfProgram keeps the path of the release's build, which is in somebody's home, out of the data.
func (c *usedCluster) useCopyOfProgram() {
	bin := filepath.Join(c.dir, "bin")
	c.run("cp", "-a", filepath.Dir(c.binary), bin)
	c.binary = filepath.Join(bin, "lattice")
}

// packTestData writes the archive $2 of the lab's directory $1. It leaves out programs, unpacked images and caches. The only large
// file in the brain's registry is the layer of Redis, which is a cache too.
const packTestData = `cd "$1"
	find one/brain/images -type f -size +1M -delete
	tar --create --sparse --sort=name --numeric-owner --transform 's,^one,data,S' --use-compress-program 'gzip -9n' --file "$2" \
		--exclude one/cell/bin --exclude one/cell/containerd --exclude one/cell/volumes/.reserve --exclude one/backup-cache \
		--exclude one/cell/volumes/.backups/cache --exclude '*_5000' --exclude files/box.tar files one`

// TestWriteDataOfReleases writes the archives that test/clustertest opens. It leaves those alone that exist.
func TestWriteDataOfReleases(t *testing.T) {
	tier.Manual(t, "make release-data")
	forEachRelease(t, func(t *testing.T, r releases.Release) {
		archive, err := filepath.Abs(r.Archive("../.."))
		check(t, err)
		if _, err := os.Stat(archive); err == nil {
			t.Skipf("%s exists", archive)
		}

		c := newUsedCluster(t, r)
		c.useCopyOfProgram()
		node := c.brain.up()
		c.fill()
		node.stop()
		c.brain.ltc("down")

		c.brain.write("files/written-at", time.Now().UTC().Format(time.RFC3339))
		c.run("sh", "-ec", packTestData, "sh", c.dir, archive)
	})
}
