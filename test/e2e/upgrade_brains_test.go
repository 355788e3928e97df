package e2e

import (
	"fmt"
	"maps"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	bolt "go.etcd.io/bbolt"

	"lattice/app"
	"lattice/store"
	"lattice/test/releases"
	"lattice/test/tier"
)

// An agingTrio is three machines that begin with an older program.
type agingTrio struct {
	*trio
	older, current string // the programs
	before         map[int]string
	oldSchema      int
}

func newAgingTrio(t *testing.T, older string) *agingTrio {
	t.Helper()
	c := &agingTrio{trio: newTrioOf(t, older).grow(), older: older, current: testedBinary(t)}
	first := c.machines[0]
	first.ltc("create", "changed", "lattice/hello")
	first.ltc("create", "notes", "lattice/hello", "-u", "root", "-v", "data:/data")
	first.ltc("cp", first.write("note", "written before the upgrade"), "notes:/data/note")
	c.before = guids(first.status("web"))
	c.oldSchema = first.schema()
	return c
}

// schema returns the schema of the store, as the leader saves it for a backup.
func (h *host) schema() (schema int) {
	h.t.Helper()
	code, saved := h.api("GET", "/api/v1/store", "", true)
	if code != 200 {
		h.t.Fatalf("get the store: %d %s", code, saved)
	}

	db, err := bolt.Open(h.write("snapshot.db", saved), 0o600, &bolt.Options{ReadOnly: true})
	check(h.t, err)
	defer db.Close()
	check(h.t, db.View(func(tx *bolt.Tx) (err error) {
		schema, err = strconv.Atoi(string(tx.Bucket([]byte("meta")).Get([]byte("schema"))))
		return err
	}))
	return schema
}

// expectMigrated checks the store's schema, and that a migration has left exactly one copy of the store, or none has begun.
func (c *agingTrio) expectMigrated(through *host, want bool) {
	c.t.Helper()
	copies, err := filepath.Glob(filepath.Join(c.dir, "*", "brain", store.CopyPrefix+"*"))
	check(c.t, err)

	wantSchema, wantCopies := c.oldSchema, 0
	if want {
		wantSchema, wantCopies = store.Schema, 1
	}
	if schema := through.schema(); schema != wantSchema || len(copies) != wantCopies {
		c.t.Fatalf("the store has schema %d and the copies %v, want schema %d and %d copies", schema, copies, wantSchema, wantCopies)
	}
}

// upgrade restarts a machine's Lattice with today's program, and waits until all brains are healthy, as the guide says.
func (c *agingTrio) upgrade(h *host) {
	c.t.Helper()
	if code := c.procs[h].stop(); code != 0 {
		c.t.Errorf("%s: exit code %d", h.name, code)
	}
	c.binary = c.current
	c.powerOn(h)
	c.whole()
}

// changeWithBothClients replaces the container of an app through a brain, with the older ltc and with today's.
func (c *agingTrio) changeWithBothClients(through *host) {
	c.t.Helper()
	for _, ltc := range []string{c.older, c.current} {
		c.binary = ltc
		step := fmt.Sprint(time.Now().UnixNano())
		through.ltc("update", "changed", "-e", "STEP="+step)
		has(c.t, through.ltc("status", "changed", "--show-env"), step)
	}
}

func (c *agingTrio) expectSameContainers() {
	c.t.Helper()
	if after := guids(c.machines[0].status("web")); !maps.Equal(c.before, after) {
		c.t.Errorf("containers before: %v, after: %v", c.before, after)
	}
}

// expectUpgraded checks that all machines run today's program, which goes on with the old apps.
func (c *agingTrio) expectUpgraded() {
	c.t.Helper()
	first := c.machines[0]
	c.expectMigrated(first, true)
	for _, cell := range query[[]app.Cell](first, "/cells") {
		has(c.t, first.ltc("--version"), cell.Version)
	}

	c.undisturbed("an update after the upgrade", func() { first.ltc("update", "web", "-e", "UPGRADED=1") })
	first.ltc("restart", "notes")
	has(c.t, first.ltc("cp", "notes:/data/note", "-"), "written before the upgrade")
}

// Three machines are upgraded one at a time, while a client sends requests and makes changes.
func TestUpgradeOfThreeMachines(t *testing.T) {
	tier.Long(t, "upgrades")
	for _, leaderAt := range []string{"first", "last"} {
		t.Run("leader "+leaderAt, func(t *testing.T) {
			t.Parallel()
			c := newAgingTrio(t, olderBinary(t))
			leader, follower, other := c.whole()
			order := []*host{follower, other, leader}
			if leaderAt == "first" {
				order = []*host{leader, follower, other}
			}

			c.handingOver("the upgrades", func() {
				for i, h := range order {
					c.upgrade(h)
					c.expectMigrated(h, i == len(order)-1)
					c.changeWithBothClients(h)
				}
			})
			c.expectSameContainers()
			c.expectUpgraded()
		})
	}
}

// The last old brain is switched off, so the other two go on without it. When it returns, it must stay out of the way.
func TestUpgradeWithoutTheThirdMachine(t *testing.T) {
	tier.Long(t, "upgrades")
	t.Parallel()
	c := newAgingTrio(t, olderBinary(t))
	old, second, third := c.whole()
	c.upgrade(second)
	c.upgrade(third)
	c.expectMigrated(second, false)

	c.binary = c.older
	c.powerOff(old)
	eventually(t, 3*time.Minute, "an upgraded brain leads", func() string {
		return c.create(second, fmt.Sprint("at-", time.Now().UnixNano()))
	})
	c.works(second, third)
	c.expectMigrated(second, true)

	// With the old brain back, each of the others stops in turn. So the old one is needed for the majority, and could lead.
	c.powerOn(old)
	c.binary = c.current
	for _, pair := range [][2]*host{{second, third}, {third, second}} {
		stopped, rest := pair[0], pair[1]
		c.awaitBrains(rest, "all brains have the store", func(b app.Brain) bool { return b.Healthy })
		c.procs[stopped].stop()
		c.accepts(rest)
		c.awaitBrains(rest, rest.name+" leads", func(b app.Brain) bool { return (b.Role == app.BrainLeader) == (b.Name == rest.name) })
		c.expectMigrated(rest, true)
		c.powerOn(stopped)
	}

	c.awaitBrains(second, "all brains have the store", func(b app.Brain) bool { return b.Healthy })
	c.upgrade(old)
	c.expectUpgraded()
}

// awaitBrains waits until something is true for each of the three brains, as the one on h sees them.
func (c *agingTrio) awaitBrains(h *host, what string, ok func(app.Brain) bool) {
	c.t.Helper()
	eventually(c.t, 2*time.Minute, what, func() string {
		var all []app.Brain
		why := h.fetch("/brains", c.token, &all)
		good := 0
		for _, b := range all {
			if ok(b) {
				good++
			}
		}
		return either(good == len(c.machines), fmt.Sprintf("%s %+v", why, all))
	})
}

// Brains of 0.2.0, the first release that had several, don't work beside today's. So all are stopped first.
func TestUpgradeOfThreeStoppedMachines(t *testing.T) {
	tier.Long(t, "upgrades")
	t.Parallel()
	c := newAgingTrio(t, releaseBinary(t, releases.V02))
	for _, h := range c.machines {
		c.procs[h].stop()
	}

	c.binary = c.current
	c.powerOn(c.machines...)
	c.whole()
	c.expectUpgraded()
}
