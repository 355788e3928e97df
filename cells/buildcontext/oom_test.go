package buildcontext

import (
	"strings"
	"testing"
	"testing/fstest"

	"lattice/cells"
)

func TestWhyKilled(t *testing.T) {
	const ownLimit, shortage = "the build exceeded its memory limit of 64 MiB: increase it with -m", "its cell ran out of memory"
	const v1Kill = "oom_kill_disable 0\nunder_oom 0\noom_kill 2\n"
	before := cells.OOM{Kills: 1, LimitHits: 3}
	uncounted := func(peak string) map[string]string {
		return map[string]string{
			"memory/memory.oom_control":              v1Kill,
			"memory/memory.failcnt":                  "3\n",
			"memory/memory.memsw.failcnt":            "0\n",
			"memory/memory.memsw.limit_in_bytes":     "67108864\n",
			"memory/memory.memsw.max_usage_in_bytes": peak + "\n",
		}
	}

	for name, c := range map[string]struct {
		files map[string]string
		want  string
	}{
		"no cgroup":           {nil, ""},
		"v2, an earlier kill": {map[string]string{"memory.events": "max 90\noom 4\noom_kill 1\n"}, ""},
		"v2, its own limit":   {map[string]string{"memory.events": "max 90\noom 4\noom_kill 2\noom_group_kill 0\n"}, ownLimit},
		"v2, the cell":        {map[string]string{"memory.events": "max 90\noom 3\noom_kill 2\noom_group_kill 0\n"}, shortage},
		"v1, the cell":        {map[string]string{"memory/memory.oom_control": v1Kill, "memory/memory.failcnt": "3\n"}, shortage},
		"v1, its own limit": {map[string]string{
			"memory/memory.oom_control": v1Kill, "memory/memory.failcnt": "3\n", "memory/memory.memsw.failcnt": "70\n",
		}, ownLimit},
		"v1 without a count, its own limit": {uncounted("67108864"), ownLimit},
		"v1 without a count, the cell":      {uncounted("33554432"), shortage},
	} {
		cgroup := fstest.MapFS{}
		for file, text := range c.files {
			cgroup[file] = &fstest.MapFile{Data: []byte(text)}
		}

		got := WhyKilled(before, readOOM(cgroup), 64, "-m")
		if !strings.HasPrefix(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
