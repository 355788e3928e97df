package e2e

import (
	"fmt"
	"maps"
	"os/exec"
	"strings"
	"testing"
	"time"

	"lattice/test/tier"
)

func TestThreeMachinesLoseTheirLeader(t *testing.T) {
	tier.Long(t, "brains")
	t.Parallel()
	c := newTrio(t).grow()
	leader, _, _ := c.whole()
	c.survives("the leader's power is cut", leader, func() { c.powerOff(leader) })
	c.powerOn(leader)
	c.whole()
}

func TestThreeMachinesLosePower(t *testing.T) {
	tier.Manual(t, "make three-machines-test")
	t.Parallel()
	c := newTrio(t).grow()
	_, follower, _ := c.whole()
	c.survives("a follower's power is cut", follower, func() { c.powerOff(follower) })
	c.powerOn(follower)
	c.whole()
	c.spread()

	leader, follower, survivor := c.whole()
	c.powerOff(leader, follower)
	c.refuses(survivor)
	c.client.awaitHolder(floating4, leader, follower)
	c.undisturbed("without a majority", func() { time.Sleep(3 * time.Second) })
	c.powerOn(follower)
	c.works(follower, survivor)

	c.powerOff(follower, survivor)
	c.powerOn(c.machines...)
	c.whole()
}

func TestThreeMachinesInEveryPartition(t *testing.T) {
	tier.Manual(t, "make three-machines-test")
	t.Parallel()
	c := newTrio(t).grow()

	// Each pair says that the first machine doesn't hear the second: l is the leader, f and o are the followers.
	for _, tt := range []struct{ name, deaf, majority, minority string }{
		{"the leader is cut off", "lf lo fl ol", "fo", "l"},
		{"a follower is cut off", "fl fo lf of", "lo", "f"},
		{"the leader hears nobody", "lf lo", "fo", "l"},
		{"nobody hears the leader", "fl ol", "fo", "l"},
		{"a follower hears nobody", "fl fo", "lo", "f"},
		{"nobody hears a follower", "lf of", "lo", "f"},
		{"the leader and a follower are apart", "lf fl", "o", ""},
		{"the followers are apart", "fo of", "lfo", ""},
		{"each is alone", "lf lo fl fo ol of", "", "lfo"},
	} {
		t.Log(tt.name)
		l, f, o := c.whole()
		hosts := func(letters string) (all []*host) {
			for _, letter := range letters {
				all = append(all, map[rune]*host{'l': l, 'f': f, 'o': o}[letter])
			}
			return all
		}

		deaf := map[*host][]*host{}
		for pair := range strings.FieldsSeq(tt.deaf) {
			two := hosts(pair)
			deaf[two[0]] = append(deaf[two[0]], two[1])
		}

		var heals []func()
		for h, to := range deaf {
			heals = append(heals, h.drop(to...))
		}

		time.Sleep(detection)
		if tt.majority != "" {
			c.accepts(hosts(tt.majority)...)
		}

		for _, h := range hosts(tt.minority) {
			if c.create(h, fmt.Sprint("refused-", time.Now().UnixNano())) == "" {
				t.Errorf("%s: %s accepts a change", tt.name, h.name)
			}
		}

		if n := len(c.holders(floating4)); n != 1 { // ARP still works
			t.Errorf("%s: %d machines have the floating address", tt.name, n)
		}
		for _, heal := range heals {
			heal()
		}
	}
	c.whole()
}

func TestThreeMachinesWithAFullDisk(t *testing.T) {
	tier.Manual(t, "make three-machines-test")
	t.Parallel()
	c := newTrio(t).grow()
	for _, role := range []string{"the leader", "a follower"} {
		victim, follower, _ := c.whole()
		if role == "a follower" {
			victim = follower
		}

		before := guids(victim.status("web"))
		c.undisturbed("the disk of "+role+" is full", func() {
			for range 10 {
				c.disks[victim].fill()
				time.Sleep(time.Second)
			}
			c.accepts(c.machines...)
			c.disks[victim].free()
			c.whole()
		})

		if after := guids(victim.status("web")); !maps.Equal(before, after) {
			t.Errorf("containers before: %v, after: %v", before, after)
		}
	}
}

// Lattice restarts on each machine under load. No request may fail, and no container may be replaced.
func TestThreeMachinesRestartOneByOne(t *testing.T) {
	tier.Manual(t, "make three-machines-test")
	t.Parallel()
	c := newTrio(t).grow()
	before := guids(c.machines[0].status("web"))

	c.handingOver("restarts", func() {
		for _, h := range c.machines {
			if code := c.procs[h].stop(); code != 0 {
				t.Errorf("%s: exit code %d", h.name, code)
			}
			c.accepts(c.without(h)...)
			c.powerOn(h)
			c.whole()
		}
	})

	if after := guids(c.machines[0].status("web")); !maps.Equal(before, after) {
		t.Errorf("containers before: %v, after: %v", before, after)
	}
}

func TestThreeMachinesShrinkToOneBrain(t *testing.T) {
	tier.Manual(t, "make three-machines-test")
	t.Parallel()
	c := newTrio(t).grow()
	leader, follower, last := c.whole()
	before := guids(last.status("web"))

	c.handingOver("two brains are removed", func() {
		last.ltc("brains", "remove", leader.name)
		last.ltc("brains", "remove", follower.name)
		eventually(t, time.Minute, "one brain is left", func() string {
			_, why := last.brainsAreWell(c.token, 1)
			return why
		})
		c.accepts(last)
		last.running("web", 3, anywhere)
	})

	if after := guids(last.status("web")); !maps.Equal(before, after) {
		t.Errorf("containers before: %v, after: %v", before, after)
	}

	c.powerOff(last)
	c.powerOn(last)
	c.accepts(last)
	last.running("web", 3, anywhere) // the former brains' cells have reported again
}

// TestDocsOnThreeMachines follows the page on three Debians, and then upgrades them one by one under load.
func TestDocsOnThreeMachines(t *testing.T) {
	tier.Long(t, "machines")
	t.Parallel()
	l := newLab(t, "lab-1", "lab-2", "lab-3", "client")
	machines := map[string]*machine{}
	for _, h := range l.hosts[:3] {
		machines[h.name] = h.boot()
	}

	acquaint(t, machines)
	shell := func(where, script string) *exec.Cmd {
		return machines[where].inside("bash", "-eo", "pipefail", "-c", "cd /root; "+script)
	}
	first, second := machines["lab-1"], machines["lab-2"]
	await := func(script string) {
		t.Helper()
		eventually(t, time.Minute, script, func() string {
			out, err := second.try("sh", "-c", script)
			return either(err == nil, fmt.Sprint(out, err))
		})
	}

	const page = "tutorials/three-machines.md"
	const well = "ltc brains 2>&1 | grep 'Any 1 brain may fail' && [ $(ltc cells | grep -c ALIVE) = 3 ]"
	all := steps(t, page)
	for i, s := range all {
		switch {
		case s.part == "Pull the plug" && all[i-1].part != s.part:
			first.setPort("down")
			await("ltc brains 2>&1 | grep 'One more failure' && ltc list | grep 3/3 && ! ltc status hello | grep lab-1")
		case s.run == "ltc brains" && i == len(all)-1:
			first.setPort("up")
			await(well)
		case s.run == "ltc brains":
			await(well) // as a reader would
		}
		s.try(t, page, shell)
	}

	await("ltc list | grep 4/4 && [ $(ltc status hello -o json | grep -c guid) = 4 ]")
	containers := second.sh("ltc status hello -o json | grep guid")
	requests := l.host("client").loadAcrossHandovers("10.99.0.200", "hello.apps.example.com")

	for _, h := range l.hosts[:3] {
		m := machines[h.name]
		m.copyBinary(m.binary, "a newer version")
		has(t, m.sh("/root/lattice install up"), "wrote /usr/local/bin/lattice")
		await(well)
	}

	requests.end(t, "upgrades")
	if now := second.sh("ltc status hello -o json | grep guid"); now != containers {
		t.Errorf("containers before the upgrades:\n%s\nafter:\n%s", containers, now)
	}

	for _, h := range l.hosts[:3] { // the network outlives a machine
		machines[h.name].sh("systemctl stop lattice; lattice down")
	}
}
