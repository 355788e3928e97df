package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/internal/diskspace/disktest"
	"lattice/test/tier"
)

// TestVolumeImage follows a volume with real containers through its conversion, a crash of Lattice, its size limit, a full disk,
// and `lattice down`.
func TestVolumeImage(t *testing.T) {
	tier.Long(t, "data")
	t.Parallel()
	d := newDisk(t, 2000)
	l := newLab(t, "one")
	h := l.host("one")
	d.hold(h)
	h.registry()
	h.pushImage("10.99.0.1:5000/box:1", boxImage(t))
	p := h.up()
	h.ltc("registry", "add", "10.99.0.1:5000", "--plain-http")
	h.ltc("create", "db", "10.99.0.1:5000/box:1", "-m", "128", "--no-routes", "--no-monitor", "-v", "data:/data", "--",
		"sh", "-c", `trap 'echo stopped >>/data/log; exit 0' TERM; while :; do sleep 0.1; done`)
	sh := func(script string) string {
		_, stdout, stderr := h.lattice("exec", "db", "--", "sh", "-c", script)
		return stdout + stderr
	}

	await := func(what, script, want string) {
		t.Helper()
		eventually(t, 2*time.Minute, what, func() string { out := sh(script); return either(strings.Contains(out, want), "got "+out) })
	}

	devices := func() int {
		out, err := exec.Command("losetup", "--list", "--output", "BACK-FILE").Output()
		if err != nil {
			t.Fatal(err)
		}
		return strings.Count(string(out), d.dir)
	}
	await("it writes", "echo precious >/data/file && cat /data/file", "precious")

	h.ltc("volumes", "set", "db/data/0", "--size", "32M")
	await("it has all that it wrote", "cat /data/file /data/log", "precious\nstopped\n")
	if mount := sh("cat /proc/mounts"); !strings.Contains(mount, " /data btrfs rw,nosuid,nodev,noatime") {
		t.Errorf("its mounts are\n%s", mount)
	}

	guid := h.status("db").Instances[0].GUID
	p.kill()
	p = h.up()
	await("it reaches its limit", "dd if=/dev/urandom of=/data/big bs=1M count=64 conv=fsync", "quota exceeded")
	eventually(t, time.Minute, "the volume is reported as full", func() string {
		v := h.volume("db/data/0")
		return either(strings.Contains(v.Problem, "size limit"), fmt.Sprintf("%+v", v))
	})

	h.ltc("volumes", "set", "db/data/0", "--size", "200M")
	await("it has grown", "dd if=/dev/urandom of=/data/big bs=1M count=40 conv=fsync && echo written", "written")
	if in := h.status("db").Instances[0]; in.GUID != guid || devices() != 1 {
		t.Errorf("the image has %d loop devices, and the instance is %+v", devices(), in)
	}

	free := disktest.Fill(t, d.dir, 4<<20)
	eventually(t, 2*time.Minute, "the full disk is reported", func() string {
		out := sh("dd if=/dev/urandom of=/data/more bs=1M count=100 conv=fsync; sync /data")
		v := h.volume("db/data/0")
		return either(strings.Contains(v.Problem, "not enough disk space"), fmt.Sprintf("%s %+v", out, v))
	})
	free()
	await("it recovers", "echo again >>/data/file && cat /data/file", "precious\nagain\n")
	if in := h.status("db").Instances[0]; in.Crashes > 0 || in.State == app.Crashed {
		t.Errorf("it counts as crashed: %+v", in)
	}

	if code, _, stderr := h.lattice("down"); code != 0 || devices() != 0 {
		t.Fatalf("down: exit code %d, %d loop devices: %s", code, devices(), stderr)
	}
	p.stop()
	h.up()
	await("it's mounted again", "cat /data/file", "precious\nagain\n")
	if content, err := os.ReadFile(filepath.Join(h.data(), h.volume("db/data/0").Dir, "file")); !strings.Contains(string(content), "again") {
		t.Errorf("the reported directory has %q (%v)", content, err)
	}
}
