package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/test/tier"
)

const diaryProject = `name: shop
services:
  db:
    image: box
    command: [sh, -c, "trap 'echo stopped >>/data/diary; exit' TERM; echo started >>/data/diary;
      while :; do date >>/wal/ticks; date >>/data/ticks; sleep 0.2; done"]
    volumes: [data:/data, wal:/wal]
volumes:
  data:
  wal:
`

// A Compose service without a restart policy follows its volumes through a drain, a move and a failover on request.
func TestVolumesMoveAndFailOver(t *testing.T) {
	tier.Long(t, "data")
	t.Parallel()
	l, brain, procs := cluster(t, "c1", "c2")
	brain.registry()
	brain.ltc("registry", "add", "docker.io", "--mirror", "http://"+brain.addr+":5000")
	brain.pushImage(brain.addr+":5000/library/box", boxImage(t))

	file := filepath.Join(t.TempDir(), "compose.yaml")
	if err := os.WriteFile(file, []byte(diaryProject), 0o600); err != nil {
		t.Fatal(err)
	}

	brain.ltc("compose", "-f", file, "up", "-d")
	brain.ltc("volumes", "set", "--project", "shop", "--copies", "1")
	home := brain.volume("data.shop").Cell
	other := map[string]string{"c1": "c2", "c2": "c1"}[home]

	diaryOn := func(cell string) (diary string) {
		t.Helper()
		eventually(t, time.Minute, "it runs on "+cell, func() string {
			all := brain.status("db.shop").Instances
			if len(all) != 1 || all[0].Cell != cell || all[0].State != app.Running {
				return fmt.Sprintf("%+v", all)
			}
			out, err := brain.command(brain.binary, "exec", "db.shop", "--", "cat", "/data/diary").CombinedOutput()
			diary = strings.Join(strings.Fields(string(out)), " ")
			return either(err == nil && strings.HasSuffix(diary, "started"), diary)
		})
		return diary
	}
	before := diaryOn(home)

	t.Log(brain.ltc("cell", "drain", home))
	if v := brain.volume("wal.shop"); v.Cell != other {
		t.Errorf("the drain has ended with the volume on %s", v.Cell)
	}
	if got := diaryOn(other); got != before+" stopped started" {
		t.Errorf("after the drain: got %q, want %q and a restart", got, before)
	}
	brain.ltc("cell", "undrain", home)
	has(t, brain.ltc("volumes", "move", "data.shop", "wal.shop", "--to", home), "wal.shop moved")
	if got := diaryOn(home); got != before+" stopped started stopped started" {
		t.Errorf("after the move: got %q, want %q and two restarts", got, before)
	}

	procs[home].kill() // its container keeps running
	eventually(t, time.Minute, "the command is offered", func() string {
		out := brain.ltc("status", "db.shop") + brain.ltc("explain", "db.shop")
		return either(strings.Contains(out, "volume failover"), out)
	})
	out, err := brain.command(brain.binary, "volumes", "failover", "data.shop").CombinedOutput()
	t.Log(string(out))
	if err == nil || brain.volume("data.shop").Cell != home {
		t.Fatal("it has failed over without a confirmation")
	}
	has(t, string(out), "is lost", "--force", "turn it off")
	t.Log(brain.ltc("volumes", "failover", "data.shop", "wal.shop", "--force"))
	diaryOn(other)

	l.host(home).waitReady(l.host(home).start("cell", "--join", brain.addr))
	eventually(t, time.Minute, "the old instance is gone, and what it wrote is kept", func() string {
		v := brain.volume("data.shop")
		return either(len(v.Stranded) == 1 && len(v.CopyStatus) == 1 && !v.CopyStatus[0].CurrentAt.IsZero(), fmt.Sprintf("%#v", v))
	})
	diaryOn(other)
	has(t, brain.ltc("volumes"), "stranded data on "+home)
	has(t, brain.ltc("events", "--kind", "volume"), "volume.failed_over")
}
