package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/internal/oomscore"
	testlab "lattice/test/lab"
	"lattice/test/tier"
)

// An app with many small workers uses up the cell's memory, beside a database that is larger than each of them, and a fork.
func TestLeakSparesTheDatabase(t *testing.T) {
	tier.Long(t, "faults")
	t.Parallel()
	redis, err := testlab.DatabaseImage("/usr/bin/redis-server")
	if err != nil {
		t.Fatal(err)
	}

	h := newLab(t, "a").host("a")
	h.up("--memory-mb", "300")
	h.bring("cluster/redis", redis)
	h.bring("cluster/box", boxImage(t))
	h.script(h.dir, `ltc service create db redis --image cluster/redis
		echo 'SETRANGE large 50000000 x' | ltc service shell db
		ltc create web.shop lattice/hello
		ltc fork shop staging
		ltc create leak cluster/box --no-check --no-routes -- sleep 9999`)
	db := h.status("db").Instances[0]

	const workers = "for i in $(seq 12); do dd if=/dev/zero bs=30M count=1 | sleep 15 & sleep 0.3; done; wait"
	h.lattice("exec", "leak", "--", "sh", "-c", workers) // the shell itself may be killed

	var alert app.Alert
	eventually(t, 2*time.Minute, "an alert names the app", func() string {
		alerts := query[[]app.Alert](h, "/alerts")
		i := slices.IndexFunc(alerts, func(a app.Alert) bool { return strings.Contains(a.Summary, "has used up the memory") })
		if i < 0 {
			return "there is none"
		}
		alert = alerts[i]
		return ""
	})
	if alert.Subject != "leak" {
		t.Errorf("the alert is %+v", alert)
	}

	if after := h.status("db").Instances[0]; after.GUID != db.GUID || after.RecentFailures.Count > 0 {
		t.Errorf("the database has suffered: %+v", after)
	}
	if fork := h.asleep("web.staging"); fork.Crashes > 0 {
		t.Errorf("the fork has crashed: %+v", fork)
	}
	h.ltc("exec", "web.staging", "--", "/bin/hello", "task")

	_, advice, _ := h.lattice("explain", "leak")
	has(t, advice, "its cell ran out of memory", "update leak -m ")
}

// The kernel would rather kill an app with one large process than any of the many small workers that have used up the memory.
func TestLeakSparesALargerProcess(t *testing.T) {
	tier.Long(t, "faults")
	t.Parallel()
	h := newLab(t, "a").host("a")
	h.up("--memory-mb", "300")
	h.bring("cluster/box", boxImage(t))
	h.script(h.dir, `ltc create large lattice/hello -e ALLOW_HARM=1
		curl -sS --fail -H 'Host: large.lattice.localhost' 'http://127.0.0.1/eat?mb=60'
		ltc create leak cluster/box --no-check --no-routes -- sh -c 'mkfifo /tmp/grow
			while :; do read mb </tmp/grow && { dd if=/dev/zero bs=${mb}M count=1 | sleep 9999 & }; done'`)
	large := h.status("large").Instances[0]
	leak := h.status("leak").Instances[0]

	const size = 300 << 20
	grow := func(mb string) { h.lattice("exec", "leak", "--", "sh", "-c", "echo "+mb+" >/tmp/grow") } // it may be killed
	eventually(t, 5*time.Minute, "the leak has the higher score", func() string {
		for anonymousBytes(t, leak.GUID)+anonymousBytes(t, large.GUID) < size*9/10 { // each time, because the sum can shrink again
			grow("4")
		}
		return expectLowerOOMScore(t, large.GUID, leak.GUID)
	})

	eventually(t, 2*time.Minute, "the leak is blamed for a shortage", func() string {
		if h.status("leak").Instances[0].MemoryGrowth.At.IsZero() {
			grow("20")
			return "it isn't"
		}
		return ""
	})
	if after := h.status("large").Instances[0]; after.GUID != large.GUID || after.RecentFailures.Count > 0 {
		t.Errorf("the other app has suffered: %+v", after)
	}
}

// Databases that the last release has started keep their containers and their lower scores.
func TestUpgradeProtectsRunningDatabases(t *testing.T) {
	tier.Long(t, "upgrades")
	t.Parallel()
	redis, err := testlab.DatabaseImage("/usr/bin/redis-server")
	if err != nil {
		t.Fatal(err)
	}

	l := newLab(t, "a")
	h := l.host("a")
	now := l.binary
	l.binary = olderBinary(t)
	older := h.start("up")
	h.waitReady(older)
	h.bring("cluster/redis", redis)
	h.script(h.dir, `ltc database create managed redis --image cluster/redis
		ltc create own cluster/redis -p 6379 --volume data:/data --no-routes -- redis-server
		ltc create web lattice/hello`)
	managed := h.status("managed").Instances[0].GUID
	own := h.status("own").Instances[0].GUID
	web := h.status("web").Instances[0].GUID

	older.stop()
	l.binary = now
	h.waitReady(h.start("up"))
	eventually(t, time.Minute, "the same containers have their scores", func() string {
		return expectLowerOOMScore(t, managed, own) + expectLowerOOMScore(t, own, web)
	})
}

// memoryCgroup returns the directory of a running container's memory cgroup.
func memoryCgroup(t *testing.T, guid string) string {
	v1, _ := filepath.Glob("/sys/fs/cgroup/memory/lattice/*/" + guid)
	v2, _ := filepath.Glob("/sys/fs/cgroup/lattice/*/" + guid)
	dirs := append(v1, v2...)
	if len(dirs) == 0 {
		t.Fatalf("container %s has ended", guid)
	}
	return dirs[0]
}

// anonymousBytes returns a container's memory without any caches.
func anonymousBytes(t *testing.T, guid string) int64 {
	stat := filepath.Join(memoryCgroup(t, guid), "memory.stat")
	v1, _ := testlab.ReadNumber(stat, "total_rss ")
	v2, _ := testlab.ReadNumber(stat, "anon ")
	return int64(max(v1, v2))
}

// expectLowerOOMScore returns a complaint unless a process of the first container has a lower score than any of the second.
func expectLowerOOMScore(t *testing.T, first, second string) string {
	lowest := func(guid string) int {
		pids, err := os.ReadFile(filepath.Join(memoryCgroup(t, guid), "cgroup.procs"))
		if err != nil {
			t.Fatal(err)
		}

		result := oomscore.Max
		for text := range strings.FieldsSeq(string(pids)) {
			pid, _ := strconv.Atoi(text)
			if score, err := oomscore.Get(pid); err == nil {
				result = min(result, score)
			}
		}
		return result
	}

	if a, b := lowest(first), lowest(second); a >= b {
		return fmt.Sprintf("%s has the score %d, and %s has %d. ", first, a, second, b)
	}
	return ""
}
