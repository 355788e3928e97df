package e2e

import (
	"archive/tar"
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"golang.org/x/sys/unix"

	"lattice/app"
	testlab "lattice/test/lab"
	"lattice/test/tier"
)

// TestPowerCuts cuts the power of a machine during deploys, pushes, builds and restores. Afterwards, only the commands
// that hadn't succeeded are repeated, and every app must run with the right content. Nothing but logs may have been
// damaged, not even what Lattice would repair. The first cut of each kind comes right after its last command, and the others at random.
//
// $POWER_CUTS is the number of cuts, and $POWER_SEED chooses their moments; see `make power-test`.
func TestPowerCuts(t *testing.T) {
	tier.Long(t, "faults")
	t.Parallel()
	cuts := numberFromEnv(t, "POWER_CUTS", 8)
	seed := numberFromEnv(t, "POWER_SEED", int(time.Now().Unix()))
	t.Logf("%d cuts, SEED=%d", cuts, seed)
	p := &powerTest{disk: newDisk(t, 4096), random: rand.New(rand.NewPCG(uint64(seed), 0)), want: map[string]int{}}
	p.host = newLab(t, "one").host("one")
	p.disk.hold(p.host)
	p.powerOn()
	p.bring("box:1", boxImage(t))
	p.setPassphrase()

	kinds := []struct {
		name  string
		steps func(n int) []powerStep
		took  time.Duration // without a cut
	}{{name: "push", steps: p.push}, {name: "deploy", steps: p.deploy}, {name: "build", steps: p.build}, {name: "restore", steps: p.restore}}
	for n := range cuts {
		kind := &kinds[n%len(kinds)]
		steps := kind.steps(n)
		delay := time.Hour
		if kind.took > 0 {
			delay = time.Duration(p.random.Int64N(int64(kind.took * 5 / 4)))
		}

		done, took := p.runUntilCut(steps, delay)
		if done == len(steps) {
			kind.took = took
		} else {
			kind.took += kind.took / 20 // the machine may have become slower
		}

		t.Logf("cut %d: %s, after %v and %d of %d commands", n+1, kind.name, took.Round(time.Millisecond), done, len(steps))
		p.powerOff()
		p.powerOn()
		for _, step := range steps[done:] {
			p.repeat(step)
		}
		p.checkApps()
	}
}

func numberFromEnv(t *testing.T, name string, unset int) int {
	n, err := strconv.Atoi(cmp.Or(os.Getenv(name), strconv.Itoa(unset)))
	if err != nil {
		t.Fatalf("$%s: %v", name, err)
	}
	return n
}

// A powerTest is a host whose data directory is a disk of its own.
type powerTest struct {
	*host
	disk   *disk
	random *rand.Rand
	proc   *proc
	want   map[string]int // by app: the round whose files it must have
}

// A powerStep runs a command that can be repeated.
type powerStep func() error

// step returns a step that runs ltc with the given input.
func (p *powerTest) step(input string, args ...string) powerStep {
	return func() error {
		cmd := p.command(p.binary, args...)
		cmd.Stdin = strings.NewReader(input)
		var out bytes.Buffer
		cmd.Stdout = &out
		cmd.Stderr = &out
		if err := cmd.Start(); err != nil {
			return err
		}
		defer time.AfterFunc(3*time.Minute, func() { cmd.Process.Kill() }).Stop()

		if err := cmd.Wait(); err != nil {
			return fmt.Errorf("ltc %s: %w\n%s", strings.Join(args, " "), err, &out)
		}
		return nil
	}
}

// files returns random files for round n. The file "sums" has their checksums, and "round" has n.
func (p *powerTest) files(n int) map[string]string {
	files := map[string]string{"round": strconv.Itoa(n)}
	sums := ""
	random := rand.NewChaCha8([32]byte{byte(n), byte(n >> 8)})
	for i := range 20 {
		content := make([]byte, 1+i*i*200)
		random.Read(content)
		name := fmt.Sprintf("dir%d/file%d", i%3, i)
		files[name] = string(content)
		sums = sums + fmt.Sprintf("%x  %s\n", sha256.Sum256(content), name)
	}

	files["sums"] = sums
	return files
}

// apply returns a step that makes an app serve the files of round n in dir, but only if they are intact.
// condition is a further shell command that must succeed, and settings are lines of an app file.
func (p *powerTest) apply(name string, n int, dir, condition, settings string, flags ...string) powerStep {
	p.want[name] = n
	script := fmt.Sprintf("cd %s && test -s sums && sha256sum -c -s sums && %s && exec /bin/busybox httpd -f -p 8080", dir, condition)
	file := fmt.Sprintf("name: %s\nuser: root\nports: [8080]\ncommand: [sh, -c, %q]\n%s\n", name, script, settings)
	path := filepath.Join(p.folder("apps", map[string]string{name + ".yaml": file}), name+".yaml")
	return p.step("", append([]string{"apply", "-f", path}, flags...)...)
}

// push deploys a new image, with a new volume that is filled from it.
func (p *powerTest) push(n int) []powerStep {
	ref := fmt.Sprint("pushed:", n)
	file := filepath.Join(p.dir, "pushed.tar")
	saveImage(p.t, file, ref, withLayerOf(p.t, boxImage(p.t), "files/", p.files(n)))

	var leave []string
	for earlier := range n {
		leave = append(leave, fmt.Sprintf("--leave-data=pushed/v%d/0", earlier))
	}

	return []powerStep{
		p.step("", "push", file, ref),
		p.apply("pushed", n, "/files", "true", fmt.Sprintf("image: cluster/%s\nvolumes: [{source: v%d, path: /files/dir1}]", ref, n), leave...),
	}
}

// deploy changes a secret, a config file and the files that are copied to a volume.
func (p *powerTest) deploy(n int) []powerStep {
	p.folder("apps/seed", p.files(n))
	secret := fmt.Sprint("secret", n)
	return []powerStep{
		p.step(strconv.Itoa(n), "secret", "set", secret),
		p.apply("seeded", n, "/data", "/bin/busybox cmp round /config && /bin/busybox cmp round /run/secrets/"+secret,
			fmt.Sprintf("image: cluster/box:1\nvolumes: [{source: data, path: /data, directory: ./seed}]\n"+
				"config_files: [{path: /config, content: '%d'}]\nsecrets: [{secret: %s}]", n, secret)),
	}
}

// build builds an image, and uses a file from the cache of an earlier build for it.
func (p *powerTest) build(n int) []powerStep {
	p.folder("build/files", p.files(n))
	dir := p.folder("build", map[string]string{"Dockerfile": "FROM cluster/box:1\nUSER root\nRUN cat /bin/busybox >/cached\n" +
		"COPY files /source\nRUN /bin/busybox cp -r /source /files && cat /cached >/copy\n"})
	ref := fmt.Sprint("built:", n)
	return []powerStep{
		p.step("", "build", ref, dir),
		p.apply("built", n, "/files", "/bin/busybox cmp /copy /bin/busybox", "image: cluster/"+ref),
	}
}

// restore backs up the volume that deploy has filled, and restores it over that of another app.
func (p *powerTest) restore(int) []powerStep {
	return []powerStep{
		p.step("", "volumes", "backup", "seeded"),
		func() error {
			out, err := p.in.Output(p.binary, "volumes", "backups", "-o", "json")
			var all []app.VolumeBackup
			if err != nil || json.Unmarshal([]byte(out), &all) != nil || len(all) == 0 {
				return fmt.Errorf("no backups in %q: %v", out, err)
			}
			newest := slices.MaxFunc(all, func(a, b app.VolumeBackup) int { return strings.Compare(a.Name, b.Name) })
			return p.step("", "volumes", "restore", newest.Name, "--as", "restored/data/0", "--force")()
		},
		p.apply("restored", p.want["seeded"], "/data", "true", "image: cluster/box:1\nvolumes: [{source: data, path: /data}]"),
	}
}

// runUntilCut runs steps, and cuts off the disk after delay or when they are done. It returns how many had succeeded by then.
func (p *powerTest) runUntilCut(steps []powerStep, delay time.Duration) (done int, took time.Duration) {
	var succeeded atomic.Int32
	var isCut atomic.Bool
	ended := make(chan error, 1)
	began := time.Now()

	go func() {
		defer close(ended)
		for _, step := range steps {
			if err := step(); err != nil || isCut.Load() {
				ended <- err
				return
			}
			succeeded.Add(1)
		}
	}()

	select {
	case <-time.After(delay):
	case err := <-ended:
		if err != nil {
			p.t.Fatal(err)
		}
	}

	done = int(succeeded.Load())
	took = time.Since(began)
	isCut.Store(true)
	p.disk.cutOff()
	p.proc.kill()

	for { // ltc may be waiting for the brain to come back
		p.killProcesses()
		select {
		case <-ended:
			return done, took
		case <-time.After(100 * time.Millisecond):
		}
	}
}

// repeat runs a step that a cut has interrupted.
func (p *powerTest) repeat(step powerStep) {
	if err := step(); err != nil {
		p.t.Fatalf("after the cut: %v", err)
	}
}

// cutOff stops all writing to the disk at once. What is only in the page cache or in the open transaction of the
// journal is lost, as in a power cut.
func (d *disk) cutOff() {
	const shutdown, noLogFlush = 0x8004587d, 2 // EXT4_IOC_SHUTDOWN, EXT4_GOING_FLAGS_NOLOGFLUSH
	f, err := os.Open(d.dir)
	if err == nil {
		defer f.Close()
		err = unix.IoctlSetPointerInt(int(f.Fd()), shutdown, noLogFlush)
	}
	if err != nil {
		d.t.Fatal(err)
	}
}

// stateDir returns the host's directory in /run.
func (h *host) stateDir() string {
	sum := sha256.Sum256([]byte(h.data()))
	return fmt.Sprintf("/run/lattice/%x", sum[:4])
}

// controlGroups returns those that are the parents of the host's containers.
func (h *host) controlGroups() (dirs []string) {
	for _, top := range hierarchies() {
		dirs = append(dirs, filepath.Join(top, "lattice", filepath.Base(h.stateDir())))
	}
	return dirs
}

// killProcesses kills what runs on the host and in its containers, and returns how many processes there were.
func (h *host) killProcesses() int {
	list, _ := exec.Command("ip", "netns", "pids", h.ns).Output()
	for _, dir := range h.controlGroups() {
		groups, _ := filepath.Glob(filepath.Join(dir, "*"))
		for _, group := range groups {
			procs, _ := os.ReadFile(filepath.Join(group, "cgroup.procs"))
			list = append(list, procs...)
			if len(procs) > 0 { // a container that is paused for a backup
				_ = os.WriteFile(filepath.Join(group, "freezer.state"), []byte("THAWED"), 0) // v1 only
			}
		}
	}

	killed := 0
	for text := range strings.FieldsSeq(string(list)) {
		if pid, _ := strconv.Atoi(text); pid > 0 && pid != os.Getpid() { // one of our threads may be in the namespace
			syscall.Kill(pid, syscall.SIGKILL)
			killed++
		}
	}
	return killed
}

// powerOff removes all that a machine has in memory, and mounts the disk again.
func (p *powerTest) powerOff() {
	eventually(p.t, long, "all processes end", func() string { return either(p.killProcesses() == 0, "some still run") })
	for _, dir := range p.controlGroups() {
		eventually(p.t, long, dir+" is gone", func() string { return removeGroup(dir) })
	}

	mounts, err := os.ReadFile("/proc/self/mounts")
	if err != nil {
		p.t.Fatal(err)
	}

	for _, line := range slices.Backward(strings.Split(strings.TrimSpace(string(mounts)), "\n")) {
		if at := strings.Fields(line)[1]; strings.HasPrefix(at, p.stateDir()+"/") || strings.HasPrefix(at+"/", p.disk.dir+"/") {
			if err := unix.Unmount(at, unix.MNT_DETACH); err != nil {
				p.t.Errorf("unmount %s: %v", at, err)
			}
		}
	}

	if err := os.RemoveAll(p.stateDir()); err != nil {
		p.t.Error(err)
	}

	p.nft("flush", "ruleset")
	for line := range strings.Lines(p.run("ip", "-n", p.ns, "-brief", "link")) {
		if name, _, _ := strings.Cut(strings.Fields(line)[0], "@"); name != "lo" && name != "eth0" {
			_ = exec.Command("ip", "-n", p.ns, "link", "del", name).Run() // that of a container goes by itself
		}
	}

	image := filepath.Join(filepath.Dir(p.disk.dir), "image")
	// A mount namespace of another program may have a copy of the mount. Then we would get the same dead file system again.
	for deadline := time.Now().Add(2 * time.Second); p.run("losetup", "--associated", image) != ""; time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			p.run("cp", "--sparse=always", image, image+".new")
			p.run("mv", image+".new", image)
			break
		}
	}
	p.run("mount", "-o", "loop", image, p.disk.dir)
}

func (p *powerTest) powerOn() {
	p.procs = p.procs[max(0, len(p.procs)-1):] // the logs that are shown after a failure
	for _, old := range p.procs {
		if err := os.Rename(old.log, filepath.Join(p.dir, "before.log")); err != nil {
			p.t.Fatal(err)
		}
		old.log = filepath.Join(p.dir, "before.log")
	}
	p.proc = p.up("--disk-mb", "100000")
}

// checkApps waits until all apps serve the right files.
func (p *powerTest) checkApps() {
	for name, n := range p.want {
		eventually(p.t, long, name+" has its files", func() string {
			code, body, err := p.get(name+"."+domain, "/round")
			if code == 200 && body == strconv.Itoa(n) {
				return ""
			}
			_, status := p.api("GET", "/api/v1/apps/"+name, "", true)
			return fmt.Sprintf("got %d %.100q %v, want %d; %s", code, body, err, n, status)
		})
	}

	log, _ := os.ReadFile(p.proc.log)
	for line := range strings.Lines(string(log)) {
		isUnsynced := strings.Contains(line, "part=logs") || strings.Contains(line, "part=history") // a cut may tear their ends
		damage := strings.Contains(line, "damaged") && !isUnsynced
		if damage || strings.Contains(line, "level=ERROR") || strings.Contains(line, "is not a log") {
			p.t.Fatalf("after the cut: %s", line)
		}
	}
}

// withLayerOf returns img with another layer, which has the files below dir.
func withLayerOf(t *testing.T, img v1.Image, dir string, files map[string]string) v1.Image {
	t.Helper()
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if err := w.WriteHeader(&tar.Header{Name: dir + name, Mode: 0o644, Size: int64(len(files[name]))}); err != nil {
			t.Fatal(err)
		}
		io.WriteString(w, files[name])
	}
	w.Close()
	layer, err := testlab.Layer(b.Bytes())
	if err == nil {
		img, err = mutate.AppendLayers(img, layer)
	}
	if err != nil {
		t.Fatal(err)
	}
	return img
}
