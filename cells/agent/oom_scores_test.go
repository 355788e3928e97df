package agent

import (
	"math/rand/v2"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/cells"
	"lattice/cells/agent/lifecycle"
)

func TestOOMScore(t *testing.T) {
	postgres := cells.Image{Ports: []int{5432}, Volumes: []string{"/var/lib/postgresql"}}
	volume := []app.Volume{{Source: "data", Path: "/data"}}

	for name, c := range map[string]struct {
		image  cells.Image
		change func(*wire.Assignment)
		want   int
	}{
		"an app":                    {cells.Image{Ports: []int{80}}, func(*wire.Assignment) {}, 0},
		"an app with uploads":       {cells.Image{Ports: []int{80}}, func(as *wire.Assignment) { as.App.Volumes = volume }, 0},
		"a proxy for a database":    {cells.Image{Ports: []int{5432}}, func(*wire.Assignment) {}, 0},
		"a managed database":        {cells.Image{}, func(as *wire.Assignment) { as.App.ServiceTemplate = "redis" }, serviceOOMScore},
		"an official image":         {postgres, func(*wire.Assignment) {}, databaseOOMScore},
		"a database with its score": {postgres, func(as *wire.Assignment) { as.App.OOMScoreAdj = 300 }, 300},
		"a task in its image":       {postgres, func(as *wire.Assignment) { as.Task = &app.TaskAssignment{} }, 0},
		"a fork's database":         {postgres, func(as *wire.Assignment) { as.Fork = "staging" }, forkOOMScore},
		"an image without ports": {cells.Image{}, func(as *wire.Assignment) {
			as.App.Ports = []int{3306}
			as.App.Volumes = volume
		}, databaseOOMScore},
	} {
		var as wire.Assignment
		c.change(&as)
		if got := oomScore(&as, c.image); got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}

func TestChooseLeak(t *testing.T) {
	var (
		none     = containerSize{}
		leak     = containerSize{app: "leak", bytes: 300, usual: 20}
		blamed   = containerSize{app: "leak", bytes: 300, usual: 20, isBlamed: true}
		marked   = containerSize{app: "leak", bytes: 300, usual: 20, isJustMarked: true}
		large    = containerSize{app: "large", bytes: 600, usual: 550}
		first    = containerSize{app: "scaled", bytes: 150}
		second   = containerSize{app: "scaled", bytes: 160}
		fork     = containerSize{app: "fork", bytes: 400, isFork: true}
		database = containerSize{app: "db", bytes: 600, usual: 50, isProtected: true}
		full     = cells.Memory{Total: 1000, Free: 50}
		eased    = cells.Memory{Total: 1000, Free: 120}
		busy     = cells.Memory{Total: 1000, Free: 400}
		roomy    = cells.Memory{Total: 1000, Free: 600}
	)

	for name, c := range map[string]struct {
		all        []containerSize
		memory     cells.Memory
		inShortage bool
		want       containerSize
	}{
		"no containers":                {nil, full, true, none},
		"unknown memory":               {[]containerSize{leak}, cells.Memory{}, true, none},
		"growth with room to spare":    {[]containerSize{leak}, busy, false, none},
		"a known leak grows again":     {[]containerSize{blamed}, busy, false, blamed},
		"the same on an empty cell":    {[]containerSize{blamed}, roomy, false, none},
		"a cell that is almost full":   {[]containerSize{large, leak}, full, false, leak},
		"a cell that is not yet full":  {[]containerSize{large, leak}, eased, false, none},
		"a kill that is not yet known": {[]containerSize{large, marked}, eased, false, marked},
		"a marked leak has shrunk":     {[]containerSize{marked}, busy, false, none},
		"nothing has grown much":       {[]containerSize{large}, full, true, none},
		"a kill has made room":         {[]containerSize{leak}, roomy, true, leak},
		"an app's instances add up":    {[]containerSize{first, leak, second}, full, false, second},
		"only a database has grown":    {[]containerSize{database, large}, full, true, none},
		"a fork has to go first":       {[]containerSize{fork, leak}, full, false, none},
		"the fork is being evicted":    {[]containerSize{fork, leak}, full, true, leak},
		"a database has grown further": {[]containerSize{database, leak}, full, true, leak},
	} {
		if got := chooseLeak(c.all, c.memory, c.inShortage); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

// A cell may stay between 80% and 90% full for days. An app that has grown once must not be the next leak's victim all that time.
func TestLeakMarkEndsOnABusyCell(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		grown := new(instance)
		grown.current.Store(new(lifecycle.State))
		grown.oomScore.Store(new(0))
		a := new(Agent)

		for _, step := range []struct {
			name     string
			after    time.Duration
			free     int64
			hasKill  bool
			isMarked bool
		}{
			{name: "a busy cell", free: 150},
			{name: "another app's spike", after: usageInterval, free: 50, isMarked: true},
			{name: "just after the spike", after: usageInterval, free: 150, isMarked: true},
			{name: "long after the spike", after: shortageTime, free: 150},
			{name: "another app's kill", after: usageInterval, free: 150, hasKill: true, isMarked: true},
			{name: "the end of the shortage", after: shortageTime, free: 150},
		} {
			time.Sleep(step.after)
			a.cfg.Memory = func() cells.Memory { return cells.Memory{Total: 1000, Free: step.free} }
			if step.hasKill {
				a.shortage.at = time.Now()
			}

			a.markLeak([]containerSize{{instance: grown, app: "grown", bytes: 150, usual: 20}})
			if isMarked := a.shortage.marked == grown; isMarked != step.isMarked {
				t.Errorf("%s: the app is marked: %t, want %t", step.name, isMarked, step.isMarked)
			}
		}
	})
}

func TestChooseLeakKeepsTheOrder(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	sometimes := func() bool { return r.IntN(4) == 0 }

	chosen := 0
	for range 5000 {
		all := make([]containerSize, r.IntN(5))
		for i := range all {
			all[i] = containerSize{
				new(instance), strconv.Itoa(r.IntN(3)), r.Int64N(400), r.Int64N(200), sometimes(), sometimes(), sometimes(), sometimes(),
			}
		}
		inShortage := sometimes()
		leak := chooseLeak(all, cells.Memory{Total: 1000, Free: r.Int64N(300)}, inShortage)
		if leak.instance == nil {
			continue
		}

		chosen++
		for _, other := range all {
			overtakesFork := other.isFork && !inShortage
			if leak.isProtected || overtakesFork || leak.growth() <= 0 {
				t.Fatalf("chose %+v from %+v", leak, all)
			}
		}
	}
	if chosen == 0 {
		t.Error("no leak was ever chosen")
	}
}
