package containerd

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/opencontainers/runtime-spec/specs-go"

	"lattice/app"
	"lattice/cells"
)

func TestShortenRuncError(t *testing.T) {
	tests := []struct{ text, want string }{
		{
			"failed to create shim task: OCI runtime create failed: runc create failed: " +
				"unable to start container process: error during container init: mounting \"x\": busy\n",
			`mounting "x": busy`,
		},
		{"ttrpc: closed", "ttrpc: closed"},
	}
	for _, tt := range tests {
		if got := shortenRuncError(tt.text); got != tt.want {
			t.Errorf("got %q, want %q", got, tt.want)
		}
	}
}

func TestWithoutLoopback(t *testing.T) {
	tests := []struct {
		name, conf, want string
		usable           bool
	}{
		{"plain", "nameserver 10.0.0.2\nsearch x.y\n", "nameserver 10.0.0.2\nsearch x.y\n", true},
		{"stub only", "# stub\nnameserver 127.0.0.53\noptions edns0\n", "# stub\noptions edns0\n", false},
		{"mixed", "nameserver ::1\nnameserver 2001:db8::1\n", "nameserver 2001:db8::1\n", true},
		{"empty", "", "", false},
		{"garbage", "nameserver\nnameserver x\n", "nameserver\n", false},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			got, usable := withoutLoopback([]byte(tt.conf))
			if got != tt.want || usable != tt.usable {
				t.Errorf("got %q %v, want %q %v", got, usable, tt.want, tt.usable)
			}
		})
	}
}

func TestIDRanges(t *testing.T) {
	r := newIDRanges("x")
	emptied := 0
	empty := func() { emptied++ }
	a, err1 := r.allocate("a", "a-0")
	a2, err2 := r.allocate("a", "a-1")
	b, err3 := r.allocate("b", "b-0")
	if err1 != nil || err2 != nil || err3 != nil || a != a2 || a == b {
		t.Fatalf("got %d %d %d, %v %v %v", a, a2, b, err1, err2, err3)
	}
	if _, err := r.allocate("c", "a-0"); err == nil {
		t.Error("a GUID was used twice")
	}

	r.release("a-0", empty)
	r.release("a-0", empty)
	if again, _ := r.allocate("a", "a-2"); again != a {
		t.Errorf("got %d, want the range of the app's other container", again)
	}

	for _, guid := range []string{"a-1", "a-2", "b-0"} {
		if emptied != 0 {
			t.Error("reported as empty too early")
		}
		r.release(guid, empty)
	}

	if emptied != 1 {
		t.Errorf("reported as empty %d times, want once", emptied)
	}

	seen := map[uint32]bool{}
	for i := range maxRanges {
		base, err := r.allocate(string(rune('0'+i)), string(rune('0'+i)))
		if err != nil || seen[base] || base < firstID || base%rangeSize != 0 || base > 0x7ffe0000-rangeSize {
			t.Fatalf("range %d: got %#x, %v", i, base, err)
		}
		seen[base] = true
	}

	if _, err := r.allocate("one more", "one more"); err == nil {
		t.Error("got more ranges than there are")
	}
}

func FuzzWithoutLoopback(f *testing.F) {
	f.Add([]byte("nameserver 127.0.0.53\nnameserver 10.0.0.2\nsearch x\n"))
	f.Add([]byte("nameserver ::1%lo\n\n\x00"))
	f.Fuzz(func(t *testing.T, conf []byte) {
		text, usable := withoutLoopback(conf)
		if again, u := withoutLoopback([]byte(text)); again != text || u != usable {
			t.Errorf("not idempotent: %q became %q", text, again)
		}
	})
}

// TestOpenFiles: Elasticsearch and others refuse to start with fewer than 65,535.
func TestOpenFiles(t *testing.T) {
	most := hostLimit("nofile")
	want := specs.POSIXRlimit{Type: "RLIMIT_NOFILE", Soft: min(65536, most), Hard: min(524288, most)}
	if got := rlimits(app.ContainerOptions{}); !slices.Contains(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestLockingMemoryNeedsNoLimit(t *testing.T) {
	most := hostLimit("memlock")
	unlimited := specs.POSIXRlimit{Type: "RLIMIT_MEMLOCK", Soft: most, Hard: most}
	if got := rlimits(app.ContainerOptions{CapAdd: []string{"IPC_LOCK"}}); !slices.Contains(got, unlimited) {
		t.Errorf("got %v, want also %v", got, unlimited)
	}
}

// TestMovedID: the owners of files survive any way between file systems with and without id-mapped
// mounts, also if an earlier call was interrupted.
func TestMovedID(t *testing.T) {
	const a, b = firstID, firstID + 5*rangeSize
	for _, id := range []uint32{0, 1000, 65534, 65536, 100000, 1000660000, sameIDs + 5} {
		inA := uint32(hostID(a, int(id)))
		for _, step := range []struct{ id, from, to, want uint32 }{
			{id, 0, a, inA}, {inA, a, 0, id}, {inA, a, b, uint32(hostID(b, int(id)))},
			{inA, 0, a, inA}, {id, a, 0, id}, {inA, b, a, inA},
		} {
			if got := movedID(step.id, step.from, step.to); uint32(got) != step.want {
				t.Errorf("%d from %#x to %#x: got %d, want %d", step.id, step.from, step.to, got, step.want)
			}
		}
	}
}

// TestSharedMemory: /dev/shm is as large as the app may use memory, unless it is told otherwise.
func TestSharedMemory(t *testing.T) {
	r := &Runtime{}
	for _, tt := range []struct {
		memory, shm int
		want        string
	}{{300, 0, "size=300m"}, {300, 1000, "size=1000m"}, {0, 0, ""}} {
		mounts := r.baseMounts(cells.Spec{MemoryMB: tt.memory, ContainerOptions: app.ContainerOptions{ShmMB: tt.shm}}, nil)
		i := slices.IndexFunc(mounts, func(m specs.Mount) bool { return m.Destination == "/dev/shm" })
		if got := strings.Join(mounts[i].Options, ","); strings.Contains(got, "size=") != (tt.want != "") || !strings.Contains(got, tt.want) {
			t.Errorf("%+v: got %s", tt, got)
		}
	}
}

func TestCgroupDir(t *testing.T) {
	const hybrid = "3:cpu,cpuacct:/\n2:pids:/system.slice/a:b.service\n0::/user.slice\n"
	for _, tt := range []struct {
		list string
		v2   bool
		want string
	}{
		{hybrid, false, "/sys/fs/cgroup/pids/system.slice/a:b.service"},
		{hybrid, true, "/sys/fs/cgroup/user.slice"},
		{"0::/\n", false, ""},
		{"0::/../other\n", true, ""},
		{"", true, ""},
	} {
		if got, ok := cgroupDir(tt.list, tt.v2); got != tt.want || ok != (tt.want != "") {
			t.Errorf("cgroupDir(%q, %t) = %q, %t; want %q", tt.list, tt.v2, got, ok, tt.want)
		}
	}
}

func TestCgroupHasProcess(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "cgroup.procs"), []byte("0\n123\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for pid, want := range map[int]bool{123: true, 12: false} {
		if got := cgroupHasProcess(dir, pid); got != want {
			t.Errorf("process %d: got %t, want %t", pid, got, want)
		}
	}
}
