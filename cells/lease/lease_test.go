package lease

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/test/tier"
)

// A world is cells whose requests reach each other's handlers, in a bubble with a simulated clock. The cell "a" is the
// primary of the volume "v", and has an instance that uses it.
type world struct {
	t     *testing.T
	dir   string
	began time.Time

	mu        sync.Mutex // guards what follows
	cells     map[string]*Leases
	stops     map[string]func()
	gate      time.Time // when the kernel of "a" cuts the instance off
	gated     bool
	ungatable bool
	unsettled bool
	link      func(to string) (there, back time.Duration, copies int) // nil: every message arrives at once; a negative time loses it
	late      sync.WaitGroup
}

func inWorld(t *testing.T, test func(w *world)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t, dir: t.TempDir(), began: time.Now(), cells: map[string]*Leases{}, stops: map[string]func(){}}
		defer func() {
			for _, id := range []string{"a", "b", "c", "d"} {
				w.kill(id)
			}
			w.late.Wait()
		}()

		for _, id := range []string{"a", "b", "c", "d"} {
			w.start(id)
		}
		test(w)
	})
}

func (w *world) change(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

func (w *world) cell(id string) (l *Leases) {
	w.change(func() { l = w.cells[id] })
	return l
}

func (w *world) start(id string) {
	var l *Leases
	l = Open(Config{
		Cell: id, File: filepath.Join(w.dir, id), Peers: peers{w, id}, Changed: func() {}, Log: slog.New(slog.DiscardHandler),
		Now: func() time.Duration { return time.Since(w.began) + time.Duration(id[0])*time.Hour },
		InSync: func(string, uint64, time.Duration) app.InSyncCopies {
			return app.InSyncCopies{"b": app.SnapshotName(time.Now())}
		},
		Settled: func(string, uint64) (ok bool) { w.change(func() { ok = !w.unsettled }); return ok },
		Enforce: func() (map[string]bool, error) {
			used := map[string]bool{}
			left, limited := l.Remaining("v")
			if id == "a" {
				w.change(func() {
					w.gate = time.Now().Add(left)
					w.gated = limited
					used["v"] = !w.ungatable
				})
			}
			return used, nil
		},
	})

	l.Inherit(func() (left map[string]time.Duration) {
		w.change(func() { left = map[string]time.Duration{"v": max(0, time.Until(w.gate))} })
		return left
	})

	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = l.Run(ctx) })
	w.change(func() { w.cells[id], w.stops[id] = l, func() { cancel(); running.Wait() } })
}

func (w *world) kill(id string) {
	stop := func() {}
	w.change(func() {
		if w.cells[id] != nil {
			stop = w.stops[id]
			w.cells[id] = nil
		}
	})
	stop()
}

// stop ends the process of "a" in order. Extend needs only one witness, so stop waits until its request has reached the other.
func (w *world) stop() error {
	defer synctest.Wait()
	l := w.cell("a")
	w.kill("a")
	return l.Extend(context.Background())
}

func (w *world) tell(as app.VolumeAssignment, primary string, cells ...string) {
	for _, id := range cells {
		if l := w.cell(id); l != nil {
			l.SetDesired([]app.DesiredVolume{{ID: "v", Primary: primary, VolumeAssignment: as}})
		}
	}
	synctest.Wait()
}

func (w *world) report(id string) (r wire.CellReport) {
	if l := w.cell(id); l != nil {
		l.AddTo(&r)
	}
	return r
}

func (w *world) serves() (ok bool) {
	w.change(func() { ok = !w.gated || time.Now().Before(w.gate) })
	return ok
}

// during checks something for a while, which must be as wanted all the time.
func (w *world) during(d time.Duration, what string, ok func() bool) {
	w.t.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		synctest.Wait()
		if !ok() {
			w.t.Fatalf("%s: not so, %v before the end", what, time.Until(end))
		}
	}
}

func (w *world) after(d time.Duration, what string, ok func() bool) {
	w.t.Helper()
	time.Sleep(d)
	w.during(1, what, ok)
}

func (w *world) isCutOff() bool { return !w.serves() }

func (w *world) hasFenced(id string) func() bool {
	return func() bool { return len(w.report(id).Fences) > 0 }
}

func not(f func() bool) func() bool { return func() bool { return !f() } }

func (w *world) confirms() bool { return len(w.report("a").Leases) > 0 }

func (w *world) cut(cells ...string) {
	w.change(func() {
		w.link = func(to string) (there, back time.Duration, copies int) {
			if slices.Contains(cells, to) {
				return -1, -1, 1
			}
			return 0, 0, 1
		}
	})
}

type peers struct {
	*world
	from string
}

func (p peers) Do(ctx context.Context, to, method, path string, body io.Reader) (*http.Response, error) {
	data, _ := io.ReadAll(body)
	answers := make(chan *http.Response, 10)
	for i, copies := 0, 1; i < copies; i++ {
		var there, back time.Duration
		p.change(func() {
			if p.link != nil {
				there, back, copies = p.link(to)
			}
		})

		p.late.Go(func() {
			time.Sleep(there)
			rec := httptest.NewRecorder()
			l := p.cell(to)
			if there < 0 || l == nil {
				return
			}

			l.Serve(rec, httptest.NewRequest(method, path, bytes.NewReader(data)), p.from)
			time.Sleep(back)
			if back >= 0 && rec.Code == http.StatusOK {
				answers <- rec.Result()
			}
		})
	}

	select {
	case r := <-answers:
		return r, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

var (
	leased = app.VolumeAssignment{Witnesses: []string{"b", "c"}, WitnessVersion: 1}
	fenced = app.VolumeAssignment{Witnesses: []string{"b", "c"}, WitnessVersion: 1, Fence: 7}
)

// inLeasedWorld is inWorld after automatic failover was turned on.
func inLeasedWorld(t *testing.T, test func(w *world)) {
	t.Helper()
	inWorld(t, func(w *world) {
		w.tell(leased, "a", "b", "c", "a")
		w.after(10*time.Second, "the primary confirms", w.confirms)
		test(w)
	})
}

func TestEitherWitnessIsEnough(t *testing.T) {
	inLeasedWorld(t, func(w *world) {
		w.cut("b")
		w.during(time.Minute, "it serves without b", w.serves)
		if b, c := w.report("b").Lapses, w.report("c").Lapses; len(b) != 1 || b[0].At.IsZero() || len(c) != 0 {
			t.Errorf("lapses of b: %v, of c: %v", b, c)
		}
		w.cut("b", "c")
		w.after(app.LeaseDuration, "it stops without both", w.isCutOff)
		w.cut("c")
		w.after(time.Second, "it goes on", w.serves)
	})
}

func TestTurningItOnOrOffStopsNothing(t *testing.T) {
	inWorld(t, func(w *world) {
		w.tell(leased, "a", "a")
		w.during(time.Minute, "it serves, and promises nothing", func() bool { return w.serves() && !w.confirms() })
		w.tell(leased, "a", "c")
		w.during(3*time.Second, "it serves", w.serves)
		w.during(time.Second, "it confirms", w.confirms)
		w.tell(app.VolumeAssignment{}, "a", "a", "c")
		w.during(time.Minute, "it serves again", w.serves)
	})
}

func TestNothingIsWrittenWithoutLeases(t *testing.T) {
	inWorld(t, func(w *world) {
		w.tell(app.VolumeAssignment{Copies: []string{"b"}}, "a", "a", "b")
		time.Sleep(time.Minute)
		if files, err := os.ReadDir(w.dir); len(files) > 0 || err != nil {
			t.Errorf("files: %v, %v", files, err)
		}
	})
}

func TestFenceWaitsForLeasesAndSnapshots(t *testing.T) {
	inLeasedWorld(t, func(w *world) {
		w.tell(fenced, "a", "b")
		w.during(app.LeaseDuration, "its last lease still runs", not(w.hasFenced("b")))
		w.after(2*time.Second, "b has fenced", w.hasFenced("b"))
		w.change(func() { w.unsettled = true })
		w.during(time.Second, "a snapshot is still arriving", not(w.hasFenced("b")))
		w.during(time.Minute, "c hasn't heard", w.serves)
	})
}

func TestFenceSurvivesARestart(t *testing.T) {
	inLeasedWorld(t, func(w *world) {
		w.tell(fenced, "a", "b", "c")
		w.kill("b")
		w.start("b")
		w.during(app.LeaseDuration, "it may just have granted a lease", not(w.hasFenced("b")))
		w.during(time.Minute, "it grants none", w.isCutOff)
		w.after(0, "b has fenced", w.hasFenced("b"))
		w.tell(leased, "a", "b")
		w.after(time.Second, "the failover was cancelled", w.serves)
	})
}

func TestWhatCantBeSavedIsNotPromised(t *testing.T) {
	inLeasedWorld(t, func(w *world) {
		for _, id := range []string{"a", "b", "c"} {
			if file := filepath.Join(w.dir, id); errors.Join(os.Remove(file), os.Mkdir(file, 0o700)) != nil {
				t.Fatal("can't block", file)
			}
		}

		w.tell(app.VolumeAssignment{Witnesses: []string{"c"}, WitnessVersion: 2}, "a", "a")
		w.tell(fenced, "a", "b")
		w.during(time.Minute, "no promises", func() bool { return w.serves() && !w.confirms() && !w.hasFenced("b")() })
		if w.stop() == nil {
			t.Error("got a long lease that isn't saved")
		}
	})
}

func TestRestartsOfThePrimary(t *testing.T) {
	inLeasedWorld(t, func(w *world) {
		w.kill("a")
		w.during(2*time.Second, "it outlives the process", w.serves)
		w.cut("b", "c")
		w.start("a")
		w.during(time.Second, "the next process inherits the lease", w.serves)
		w.cut()
		w.during(time.Minute, "and renews it", w.serves)

		if err := w.stop(); err != nil {
			t.Fatal(err)
		}
		w.kill("b")
		w.start("b")
		w.tell(fenced, "a", "b", "c")
		w.during(time.Minute, "the long lease lasts", func() bool { return w.serves() && !w.hasFenced("b")() && !w.hasFenced("c")() })
		w.start("a")
		w.during(10*time.Second, "the failover isn't cancelled yet", w.serves)
		w.tell(leased, "a", "b", "c")
		w.during(5*time.Second, "it goes on", w.serves)

		w.kill("a")
		w.tell(fenced, "a", "b", "c")
		w.after(7*time.Second, "the long lease was given back", func() bool { return w.isCutOff() && w.hasFenced("b")() && w.hasFenced("c")() })
	})
}

func TestLateReturnDoesNotEndALaterLease(t *testing.T) {
	inLeasedWorld(t, func(w *world) {
		b := w.cell("b")
		token := b.grant("a", request{Volumes: []wish{{ID: "v"}}, Long: true}).Granted["v"]
		w.kill("a")
		b.grant("a", request{Volumes: []wish{{ID: "v"}}, Long: true})
		b.grant("a", request{Volumes: []wish{{ID: "v", Return: token}}})
		w.tell(fenced, "a", "b")
		w.during(app.LongLeaseDuration, "the second lease lasts", not(w.hasFenced("b")))
		w.after(5*time.Second, "and ends", w.hasFenced("b"))
	})
}

// While Lattice is stopped, the instances write and nothing is copied. The brain must know for how long.
func TestLapseOfALongLease(t *testing.T) {
	inLeasedWorld(t, func(w *world) {
		stopped := time.Now()
		if err := w.stop(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * app.LongLeaseDuration)
		lapses := slices.Concat(w.report("b").Lapses, w.report("c").Lapses)
		if !slices.ContainsFunc(lapses, func(l app.VolumeLapse) bool { return l.At.Sub(stopped) >= app.LongLeaseDuration }) {
			t.Errorf("it stopped at %v, and the lapses are %v", stopped, lapses)
		}
	})
}

func TestFormerPrimaryStaysCutOff(t *testing.T) {
	inLeasedWorld(t, func(w *world) {
		moved := app.VolumeAssignment{Epoch: 1, Witnesses: []string{"a", "c"}}
		w.tell(moved, "b", "b", "c")
		w.kill("a")
		w.change(func() { w.gated, w.gate = false, time.Time{} }) // it boots
		w.start("a")
		w.during(time.Minute, "with its old state", w.isCutOff)
		w.tell(leased, "a", "b", "c")
		w.during(time.Minute, "with a brain from a backup", w.isCutOff)
		w.cell("a").SetDesired(nil)
		w.during(time.Minute, "with a brain that doesn't mention the volume", w.isCutOff)
		w.tell(app.VolumeAssignment{Epoch: 1}, "b", "a")
		w.during(time.Minute, "when leases are turned off", w.isCutOff)
		w.tell(app.VolumeAssignment{Epoch: 2}, "a", "a")
		w.during(time.Minute, "the volume has moved back", w.serves)
	})
}

func TestNewWitnessesAreConfirmedWhenTheOldLeasesHaveEnded(t *testing.T) {
	inLeasedWorld(t, func(w *world) {
		w.tell(app.VolumeAssignment{Witnesses: []string{"c", "d"}, WitnessVersion: 2}, "a", "a", "c", "d")
		w.during(3*time.Second, "b's lease still runs", not(w.confirms))
		w.after(3*time.Second, "it confirms the new list", func() bool { return w.confirms() && w.report("a").Leases[0].WitnessVersion == 2 })
		w.change(func() { w.ungatable = true })
		w.after(time.Second, "but not for an instance without a gate", not(w.confirms))
	})
}

func TestDamagedFilePermitsNothing(t *testing.T) {
	inLeasedWorld(t, func(w *world) {
		for _, id := range []string{"a", "b"} {
			w.kill(id)
			if err := os.WriteFile(filepath.Join(w.dir, id), []byte("{"), 0o600); err != nil {
				t.Fatal(err)
			}
			w.start(id)
		}

		w.during(10*time.Second, "it waits for the brain", w.isCutOff)
		w.tell(fenced, "a", "b")
		w.during(time.Minute, "b may have granted a long lease", not(w.hasFenced("b")))
		w.tell(leased, "a", "a")
		w.after(time.Second, "it has a lease from c", w.serves)
	})
}

// Whatever happens to messages and processes, the instance is cut off while both witnesses report the brain's current fence.
func TestNeverServesWhenFenced(t *testing.T) {
	tier.Integration(t)
	checked := 0
	for seed := range uint64(20) {
		inLeasedWorld(t, func(w *world) {
			r := rand.New(rand.NewPCG(seed, 1))
			links := rand.New(rand.NewPCG(seed, 2))
			delay := func() time.Duration {
				return []time.Duration{-1, 0, 0, time.Duration(links.IntN(4900)) * time.Millisecond, 20 * time.Second}[links.IntN(5)]
			}
			w.change(func() {
				w.link = func(string) (there, back time.Duration, copies int) { return delay(), delay(), 1 + links.IntN(2) }
			})
			as := leased
			reported := map[string]uint64{}

			for step := range uint64(1500) {
				id := []string{"a", "b", "c"}[r.IntN(3)]
				switch n := r.IntN(300); {
				case n < 4:
					as.Fence = []uint64{0, step + 1}[r.IntN(2)]
				case n < 30:
					w.tell(as, "a", id)
				case n < 60 && w.cell(id) == nil:
					w.start(id)
				case n > 296 && w.cell("a") != nil:
					_ = w.stop()
				case n > 290:
					w.kill(id)
				}

				synctest.Sleep(200 * time.Millisecond)
				for _, f := range w.report(id).Fences {
					reported[id] = f.Fence
				}

				if as.Fence != 0 && maps.Equal(reported, map[string]uint64{"b": as.Fence, "c": as.Fence}) {
					checked++
					if w.serves() {
						t.Fatalf("seed %d, step %d: it serves although both witnesses have reported the fence", seed, step)
					}
				}
			}
		})
	}
	if checked == 0 {
		t.Error("no fence was ever complete")
	}
}

func FuzzServe(f *testing.F) {
	f.Add(`{"volumes":[{"id":"v","epoch":1,"return":"x"}],"long":true}`)
	f.Fuzz(func(t *testing.T, body string) {
		l := Open(Config{Cell: "b", File: filepath.Join(t.TempDir(), "b")})
		l.SetDesired([]app.DesiredVolume{{ID: "v", Primary: "a", VolumeAssignment: leased}})
		l.Serve(httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, Path, bytes.NewReader([]byte(body))), "c")
		if got := fmt.Sprint(l.granted, l.extended); got != "map[] map[]" {
			t.Errorf("a cell that isn't the primary got %s", got)
		}
	})
}
