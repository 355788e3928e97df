package history

import (
	"log/slog"
	"math/rand/v2"
	"net/http/httptest"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"lattice/api"
	"lattice/api/server"
	"lattice/app"
)

type samples = map[server.MetricsSubject]sample

var (
	web   = server.MetricsSubject{App: "web"}
	cell  = server.MetricsSubject{Cell: "c1"}
	start = time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)
	spans = []time.Duration{time.Hour, 24 * time.Hour, maxAge}
)

// A brain is a History with a clock.
type brain struct {
	*History
	t   *testing.T
	now time.Time
}

func newBrain(t *testing.T) *brain {
	return &brain{Open(Config{File: filepath.Join(t.TempDir(), "history"), Log: slog.New(slog.DiscardHandler)}), t, start}
}

// run measures the same for a while.
func (b *brain) run(d time.Duration, all samples) {
	for end := b.now.Add(d); b.now.Before(end); b.now = b.now.Add(interval) {
		b.record(b.now, all)
	}
}

func (b *brain) mustSave() int64 {
	b.t.Helper()
	if err := b.save(); err != nil {
		b.t.Fatal(err)
	}
	info, err := os.Stat(b.cfg.File)
	if err != nil {
		b.t.Fatal(err)
	}
	return info.Size()
}

func (b *brain) restarted() *brain { return &brain{Open(b.cfg), b.t, b.now} }

func (b *brain) view(of server.MetricsSubject, span time.Duration) api.MetricsSeries {
	if s := b.series[of]; s != nil {
		return s.view(b.now.Add(-interval), span)
	}
	return api.MetricsSeries{}
}

func (b *brain) mustShowTheSameAs(other *brain) {
	b.t.Helper()
	b.now = other.now
	for _, of := range []server.MetricsSubject{web, cell} {
		for _, span := range spans {
			if got, want := b.view(of, span), other.view(of, span); !reflect.DeepEqual(got, want) {
				b.t.Fatalf("%v of %v: got %d points and %v, want %d and %v", span, of, len(got.Points), got.Deploys, len(want.Points), want.Deploys)
			}
		}
	}
}

// serve lets other brains reach b.
func (b *brain) serve(name string, others ...*brain) app.Brain {
	srv := httptest.NewTLSServer(b.History)
	b.t.Cleanup(srv.Close)
	for _, other := range others {
		other.cfg.Client = srv.Client()
	}
	return app.Brain{Name: name, API: strings.TrimPrefix(srv.URL, "https://")}
}

func using(cpuPercent float32, deploys ...time.Time) samples {
	s := sample{created: start, values: [valueCount]float32{cpu: cpuPercent}}
	for i, at := range deploys {
		s.deploys = append(s.deploys, api.MetricsDeploy{At: at, Revision: uint64(i + 1), Cause: "update"})
	}
	return samples{web: s, cell: {values: s.values}}
}

// cpuOf returns the CPU values of a series, with -1 for a gap.
func cpuOf(s api.MetricsSeries) (all []float64) {
	for _, p := range s.Points {
		all = append(all, -1)
		if p != nil {
			all[len(all)-1] = p[cpu]
		}
	}
	return all
}

func TestResolutions(t *testing.T) {
	b := newBrain(t)
	b.run(time.Hour, using(10, start))
	b.run(time.Hour, using(30))
	b.now = b.now.Add(2 * time.Hour)
	b.run(150*time.Second, samples{web: {created: start, values: [valueCount]float32{cpu: 2, requests: 9, median: 10}}})
	b.run(150*time.Second, samples{web: {created: start, values: [valueCount]float32{cpu: 4, requests: 1, median: 110}}})

	n := func(v float64, count int) []float64 { return slices.Repeat([]float64{v}, count) }
	for i, want := range [][]float64{slices.Concat(n(2, 15), n(4, 15)), slices.Concat(n(10, 12), n(30, 12), n(-1, 24), n(3, 1)), {20, -1, 3}} {
		s := b.view(web, spans[i])
		if got := cpuOf(s); !slices.Equal(got, want) || len(s.Deploys) != min(i, 1) {
			t.Errorf("%v: got %v and %v, want %v", spans[i], got, s.Deploys, want)
		}
	}
	if s := b.view(web, maxAge); s.Points[2][median] != 20 || s.Step != 7200 || !s.At.Equal(start.Add(4*time.Hour)) {
		t.Errorf("got %v every %d s until %v, want a latency of 20", s.Points[2], s.Step, s.At)
	}
	if p := b.Latest(); p.Apps["web"][cpu] != 4 || len(p.Cells) != 0 || len(b.Trends(20)["web"]) != 20 {
		t.Errorf("got %+v, and the trends %v", p, b.Trends(20))
	}
}

func TestSeriesEndWithTheirApps(t *testing.T) {
	b := newBrain(t)
	b.run(time.Minute, using(1, start))
	b.run(interval, samples{web: {created: b.now}})
	if s := b.view(web, time.Hour); len(s.Points) != 1 || len(s.Deploys) != 0 {
		t.Errorf("a new app has %d points and the deploys %v", len(s.Points), s.Deploys)
	}

	b.mustSave()
	b.run(interval, nil)
	b.mustSave()
	if data, _ := os.ReadFile(b.cfg.File); strings.Contains(string(data), "web") || b.series[web] != nil {
		t.Error("a removed app is still there")
	}
	if len(b.view(cell, time.Hour).Points) != 6 {
		t.Error("a cell that is away has lost its points")
	}

	b.now = b.now.Add(maxAge)
	b.run(interval, nil)
	if len(b.series) != 0 {
		t.Error("a cell is kept after 30 days")
	}
}

func TestAWrongClockCostsLittle(t *testing.T) {
	for _, wrong := range []time.Time{time.Unix(60, 0), start.AddDate(10, 0, 0)} {
		b := newBrain(t)
		b.run(2*time.Hour, using(1))
		b.mustSave()
		right := b.now
		b.now = wrong
		b.run(2*time.Hour, using(9))
		b.mustSave()
		b.now = right
		b.run(time.Hour, using(1))

		for i, want := range []int{360, 36, 2} {
			if got := cpuOf(b.view(web, spans[i])); !slices.Equal(got, slices.Repeat([]float64{1}, want)) {
				t.Errorf("%v after the clock said %v: got %v", spans[i], wrong, got)
			}
		}

		b.mustSave()
		b.restarted().mustShowTheSameAs(b)
	}
}

// The worst app has values that take the most space, and is deployed all the time.
func TestAnAppTakesLessThanAMegabyte(t *testing.T) {
	b := newBrain(t)
	of := server.MetricsSubject{App: strings.Repeat("a", 63) + "." + strings.Repeat("p", 63)}
	measure := func(step time.Duration) {
		s := sample{deploys: []api.MetricsDeploy{{At: b.now.Add(1), Revision: 1 << 20, Cause: "rollback"}}}
		for i := range s.values {
			s.values[i] = rand.Float32() * 1e9
		}
		b.record(b.now, samples{of: s})
		b.now = b.now.Add(step)
	}

	for range 40 * 24 * 12 {
		measure(5 * time.Minute)
	}

	var largest int64
	for i := range 2 * 360 {
		measure(interval)
		if i%saveEvery == 0 {
			largest = max(largest, b.mustSave())
		}
	}

	s := b.series[of]
	inMemory := cap(s.Deploys) * int(reflect.TypeFor[api.MetricsDeploy]().Size())
	for i, ps := range s.Points {
		inMemory += cap(ps) * int(reflect.TypeFor[point]().Size())
		if len(b.view(of, spans[i]).Points) != resolutions[i].points() {
			t.Errorf("%v has %d points", spans[i], len(b.view(of, spans[i]).Points))
		}
	}

	t.Logf("%d bytes on disk, %d in memory", largest, inMemory)
	if largest+int64(inMemory) > 500_000 {
		t.Error("that is too close to the limit of 1 MB")
	}
}

func TestAnIdleClusterSavesSeldom(t *testing.T) {
	with := func(value int, n float32) samples {
		s := using(1, start)[web]
		s.values[value] = n
		return samples{web: s, cell: {values: [valueCount]float32{cpu: 50}}}
	}

	idle := with(memory, 1<<20)
	for name, tt := range map[string]struct {
		then samples
		d    time.Duration
		want bool
	}{
		"idle":          {with(memory, 2<<20), idleSave - interval, false},
		"idle for long": {idle, idleSave, true},
		"a request":     {with(requests, 0.1), interval, true},
		"work":          {with(cpu, 10), interval, true},
		"a leak":        {with(memory, 30<<20), interval, true},
		"a deploy":      {using(1, start, start.Add(time.Minute)), interval, true},
		"removed":       {nil, interval, true},
	} {
		b := newBrain(t)
		b.run(time.Minute, idle)
		if !b.worthSaving() {
			t.Fatal("the first measurements aren't saved")
		}

		b.mustSave()
		b.run(tt.d, tt.then)
		if b.worthSaving() != tt.want {
			t.Errorf("%s: worth saving: %v", name, !tt.want)
		}
	}
}

func TestADamagedFileKeepsItsBeginning(t *testing.T) {
	b := newBrain(t)
	var ends []int
	for i := range 3 {
		b.run(time.Minute, using(float32(i), b.now))
		ends = append(ends, int(b.mustSave()))
	}

	b.restarted().mustShowTheSameAs(b)
	whole, _ := os.ReadFile(b.cfg.File)
	for at := 0; at < len(whole); at += 61 {
		flipped := slices.Clone(whole)
		flipped[at] ^= 0x40
		intact, _ := slices.BinarySearch(ends, at+1)
		for _, data := range [][]byte{whole[:at], flipped, append(whole[:at:at], make([]byte, 4096)...)} {
			if err := os.WriteFile(b.cfg.File, data, 0o600); err != nil {
				t.Fatal(err)
			}
			if got := len(b.restarted().view(web, time.Hour).Points); got < 6*intact || got > 18 {
				t.Fatalf("damage at byte %d of %v: got %d points", at, ends, got)
			}
		}
	}

	b = b.restarted()
	b.run(time.Minute, using(7))
	b.mustSave()
	b.restarted().mustShowTheSameAs(b)

	if err := os.Remove(b.cfg.File); err != nil {
		t.Fatal(err)
	}
	b.run(time.Minute, using(8))
	if b.save() == nil {
		t.Error("appending to a deleted file is no error")
	}
	b.mustSave()
	b.restarted().mustShowTheSameAs(b)
}

func TestFailover(t *testing.T) {
	first := newBrain(t)
	second := newBrain(t)
	third := newBrain(t)

	follow := func(b *brain, leader app.Brain) {
		t.Helper()
		if err := b.follow(t.Context(), leader); err != nil {
			t.Fatal(err)
		}
		b.mustSave()
	}

	leader := first.serve("first", second)
	for i := range 4 {
		first.run(4*time.Minute, using(float32(i), first.now))
		follow(second, leader)
	}

	second.mustShowTheSameAs(first)
	second.restarted().mustShowTheSameAs(first)

	// A brain that knows nothing takes over.
	standby := second.serve("second", third)
	third.cfg.Brains = func() ([]app.Brain, <-chan struct{}) {
		return []app.Brain{standby, {Name: "dead", API: "127.0.0.1:1"}}, nil
	}
	leader = third.serve("third", second)
	follow(second, leader)
	second.mustShowTheSameAs(first)
	for try := 0; len(third.series) == 0 && try < 10; try++ { // it has a time limit
		third.catchUp(t.Context())
	}
	third.mustShowTheSameAs(first)

	third.run(time.Minute, samples{cell: {}})
	follow(second, leader)
	second.restarted().mustShowTheSameAs(third)
}

func TestWithRollbacks(t *testing.T) {
	later := start.Add(time.Hour)
	revisions := []api.MetricsDeploy{{At: start, Revision: 1}, {At: later, Revision: 2}}
	for name, tt := range map[string]struct {
		rollout *app.Rollout
		want    []uint64
	}{
		"none":        {nil, nil},
		"an update":   {&app.Rollout{From: 1, To: 2, StartedAt: later.Add(time.Millisecond)}, nil},
		"that failed": {&app.Rollout{From: 1, To: 2, StartedAt: later, State: app.RolloutFailed}, []uint64{1}},
		"back":        {&app.Rollout{From: 2, To: 1, StartedAt: later.Add(time.Second)}, []uint64{1}},
		"and forth":   {&app.Rollout{From: 1, To: 2, StartedAt: later.Add(time.Minute)}, []uint64{2}},
	} {
		var got []uint64
		for _, d := range withRollbacks(revisions, tt.rollout)[2:] {
			got = append(got, d.Revision)
		}
		if !slices.Equal(got, tt.want) {
			t.Errorf("%s: got rollbacks to %v, want %v", name, got, tt.want)
		}
	}
}

func TestProjectAddsUpItsApps(t *testing.T) {
	using := func(n float32) sample {
		return sample{created: start, values: [valueCount]float32{cpu: n, requests: n, median: n, p95: 2 * n}}
	}
	deployed := using(2)
	deployed.deploys = []api.MetricsDeploy{{At: start, Revision: 2, Cause: "update"}}

	b := newBrain(t)
	b.run(interval, samples{{App: "web.shop"}: using(1), {App: "web.blog"}: using(50), cell: using(70)})
	b.run(interval, samples{{App: "web.shop"}: using(1), {App: "api.shop"}: deployed})

	got := b.projectView("shop", b.now.Add(-interval), time.Hour)
	want := []*api.MetricsPoint{{cpu: 1, requests: 1, median: 1, p95: 2}, {cpu: 3, requests: 3, median: 2, p95: 4}}
	if !reflect.DeepEqual(got.Points, want) || len(got.Deploys) != 1 || got.Deploys[0].App != "api.shop" {
		t.Errorf("got the CPU values %v and %+v", cpuOf(got), got)
	}
	if got := b.projectView(app.DefaultProject, b.now, time.Hour); len(got.Points) > 0 {
		t.Errorf("a cell counts for the default project: %v", cpuOf(got))
	}
}
