package e2e

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"lattice/app"
	"lattice/test/tier"
)

// A volume's instance outlives restarts of Lattice, stops with its lease, and never answers beside its successor.
func TestVolumeHasOneWriter(t *testing.T) {
	tier.Long(t, "data")
	t.Parallel()
	l, brain, procs := cluster(t, "c1", "c2", "c3")
	token := brain.token()
	brain.registry()
	brain.ltc("registry", "add", "docker.io", "--mirror", "http://"+brain.addr+":5000")
	brain.pushImage(brain.addr+":5000/library/box", boxImage(t))
	brain.ltc("create", "db", "box", "--volume", "data:/data", "--ports", "8080", "--stop-grace", "1s", "--", "sh", "-c",
		`trap 'echo stopped >>/data/state; exit' TERM; echo running >>/data/state; busybox httpd -f -p 8080 -h /data & wait`)
	brain.ltc("volumes", "set", "db/data/0", "--copies", "2", "--failover", "auto")
	v := brain.awaitProtected(token)

	instance := func(what string, ok func(app.Instance) bool) (in app.Instance) {
		t.Helper()
		eventually(t, 2*time.Minute, what, func() string {
			all := brain.status("db").Instances
			for _, in = range all {
				if in.State == app.Running && ok(in) {
					return ""
				}
			}
			return fmt.Sprintf("%+v", all)
		})
		return in
	}

	serves := func(in app.Instance) bool { return in.StateText() == "RUNNING" }
	old := instance("it runs", serves)
	machine := l.host(v.Cell)
	ask := func(in app.Instance) (string, error) { return l.host(in.Cell).bodyAt(in.IP+":8080", "http://db/state") }

	answers := func(in app.Instance, want string) (body string) {
		t.Helper()
		eventually(t, time.Minute, "it answers on "+in.Cell, func() string {
			var err error
			body, err = ask(in)
			return either(err == nil && strings.HasSuffix(body, want), fmt.Sprint(body, err))
		})
		return body
	}

	start := func(h *host) {
		procs[h.name] = h.start("cell", "--join", brain.addr)
		h.waitReady(procs[h.name])
	}

	t.Log("Lattice stops for longer than a lease")
	procs[machine.name].stop()
	time.Sleep(app.LeaseDuration + time.Second)
	answers(old, "running")
	start(machine)
	brain.awaitProtected(token)
	instance("it's still the same container", func(in app.Instance) bool { return serves(in) && in.GUID == old.GUID })

	t.Log("the witnesses can't be reached, but the brain can")
	machine.nft("add table ip cut; add chain ip cut out { type filter hook output priority 0; }; add rule ip cut out tcp dport 7947 drop")
	instance("it's frozen", func(in app.Instance) bool { return in.Cause == app.CauseLease })
	has(t, brain.ltc("status", "db"), "PAUSED", "no other cell confirms")
	machine.nft("delete table ip cut")
	instance("it's thawed", func(in app.Instance) bool { return serves(in) && in.GUID == old.GUID && in.Crashes == 0 })
	answers(old, "running")
	brain.awaitProtected(token)

	t.Log("the machine is cut off, and its Lattice is dead")
	procs[machine.name].kill()
	machine.setPort("nomaster")
	var lastAnswer time.Time // when the last request began that it answered
	var asking sync.WaitGroup
	done := make(chan struct{})
	stopAsking := sync.OnceFunc(func() { close(done); asking.Wait() })
	defer stopAsking()

	asking.Go(func() {
		for last := false; !last; {
			select {
			case <-done:
				last = true
			case <-time.After(20 * time.Millisecond):
			}
			began := time.Now()
			if _, err := ask(old); err == nil {
				lastAnswer = began
			}
		}
	})

	brain.awaitVolume(token, "the next epoch is stored", func(now app.VolumeStatus) bool { return now.Epoch > v.Epoch })
	promoted := time.Now()
	next := instance("it runs elsewhere", func(in app.Instance) bool { return serves(in) && in.Cell != old.Cell })
	answers(next, "running")
	machine.setPort("master", "sw")
	start(machine)
	brain.awaitVolume(token, "what it wrote as it stopped is stranded", func(v app.VolumeStatus) bool { return hasStranded(v, old.Cell) })
	stopAsking()
	if lastAnswer.After(promoted) {
		t.Errorf("the old instance still answered %v after the failover", lastAnswer.Sub(promoted))
	}

	t.Log("a cell that goes down in order hands over all that was written")
	brain.awaitProtected(token)
	before := answers(next, "running")
	l.host(next.Cell).ltc("down")
	third := instance("it runs on another cell", func(in app.Instance) bool { return serves(in) && in.Cell != next.Cell })
	answers(third, before+"\nstopped\nrunning")
}
