package brain

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"sync"
	"time"

	"lattice/app"
	"lattice/internal/atomicfile"
	"lattice/internal/backoff"
	"lattice/internal/egress"
	"lattice/internal/keyfile"
	"lattice/logs"
	"lattice/logs/drain"
	"lattice/scheduler"
)

// updateLogDrains is how often the log drains are compared with those in the store, and their positions saved.
// After a crash, receivers get the lines of this time twice.
const updateLogDrains = time.Second

// logDrains runs the log drains, and implements api.LogDrains. The scheduler and the store have their secrets only
// encrypted.
type logDrains struct {
	sched  *scheduler.Scheduler
	lines  *logs.Store
	key    *keyfile.Key
	log    *slog.Logger
	dialer func(name string, restricted bool) egress.Dialer
	path   string // of the file with their states

	mu      sync.Mutex // guards what follows
	running map[string]*runningDrain
	states  map[string]drain.State // of the others
}

// A runningDrain runs until stop returns. If it can't be started, it only has a problem.
type runningDrain struct {
	stored  app.StoredLogDrain
	rules   app.Project // when it was started: its connection may be against later ones
	drain   *drain.Drain
	stop    func()
	problem string
}

func (b *brain) openLogDrains(dir string) (*logDrains, error) {
	d := &logDrains{
		sched: b.sched, lines: b.logs, key: b.store.Key(), log: b.log.With("part", "log drains"), path: filepath.Join(dir, "log-drains.json"),
		dialer: b.senderDialer, running: map[string]*runningDrain{}, states: map[string]drain.State{},
	}
	data, err := os.ReadFile(d.path)
	if err == nil {
		err = json.Unmarshal(data, &d.states)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read the positions of the log drains in %s: %w", d.path, err)
	}
	return d, nil
}

// Run runs the log drains until ctx is done.
func (d *logDrains) Run(ctx context.Context) error {
	var saved []byte
	for more := true; more; {
		d.update(ctx)
		more = backoff.Sleep(ctx, updateLogDrains)
		if !more {
			d.stopAll()
		}
		data, err := json.Marshal(d.currentStates())
		if err == nil && !bytes.Equal(data, saved) {
			err = atomicfile.WriteFile(d.path, data)
		}
		if err != nil {
			d.log.Warn("can't save the positions of the log drains", "err", err)
			continue
		}
		saved = data
	}
	return nil
}

// update stops the drains that were changed or removed, and starts those that don't run.
func (d *logDrains) update(ctx context.Context) {
	d.mu.Lock() // first, or the state of a drain that is added meanwhile would be deleted
	defer d.mu.Unlock()
	wanted := map[string]app.StoredLogDrain{}
	for _, s := range d.sched.LogDrains() {
		wanted[s.Name] = s
	}
	for name, r := range d.running {
		if !reflect.DeepEqual(r.stored, wanted[name]) || !reflect.DeepEqual(r.rules, d.rulesOf(r.stored)) {
			d.stop(name)
		}
	}
	for name := range d.states {
		if _, ok := wanted[name]; !ok {
			delete(d.states, name)
		}
	}
	for name, s := range wanted {
		if d.running[name] == nil {
			d.running[name] = d.start(ctx, s)
		}
	}
}

// rulesOf returns the settings that decide where a drain may connect.
func (d *logDrains) rulesOf(s app.StoredLogDrain) app.Project {
	if !s.Restricted {
		return app.Project{}
	}
	_, project := app.SplitName(s.Name)
	return d.sched.Project(project)
}

// start starts a drain. The caller holds d.mu.
func (d *logDrains) start(ctx context.Context, s app.StoredLogDrain) *runningDrain {
	r := &runningDrain{stored: s, rules: d.rulesOf(s), stop: func() {}}
	from, known := d.states[s.Name]
	if !known {
		from.Position = d.lines.Last()
	}
	full, err := d.decrypt(s)
	if err == nil {
		r.drain, err = drain.New(full, d.lines, from, d.dialer(s.Name, s.Restricted))
	}
	if err != nil {
		d.log.Error("can't start a log drain", "drain", s.Name, "err", err)
		r.problem = err.Error()
		return r
	}
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { r.drain.Run(ctx) })
	r.stop = func() { cancel(); running.Wait() }
	return r
}

// stop stops a drain and remembers its state. The caller holds d.mu.
func (d *logDrains) stop(name string) {
	r := d.running[name]
	r.stop()
	if r.drain != nil {
		d.states[name], _, _ = r.drain.Status()
	}
	delete(d.running, name)
}

func (d *logDrains) stopAll() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for name := range d.running {
		d.stop(name)
	}
}

// currentStates returns the states of all drains by name.
func (d *logDrains) currentStates() map[string]drain.State {
	d.mu.Lock()
	defer d.mu.Unlock()
	all := maps.Clone(d.states)
	for name, r := range d.running {
		if r.drain != nil {
			all[name], _, _ = r.drain.Status()
		}
	}
	return all
}

// LogDrains returns all log drains by name, without their secrets.
func (d *logDrains) LogDrains() []app.LogDrainStatus {
	stored := d.sched.LogDrains()
	d.mu.Lock()
	defer d.mu.Unlock()
	all := make([]app.LogDrainStatus, len(stored))
	for i, s := range stored {
		all[i].LogDrain = s.LogDrain
		state := d.states[s.Name]
		if r := d.running[s.Name]; r != nil {
			all[i].Problem = r.problem
			if r.drain != nil {
				state, all[i].Problem, all[i].WaitsFrom = r.drain.Status()
			}
		}
		all[i].Sent, all[i].Dropped, all[i].Reason = state.Sent, state.Dropped, state.Reason
	}
	return all
}

// PutLogDrain adds or replaces a log drain. A new one begins with the lines that arrive from now on. It reports whether
// that changes anything. With dryRun, it does no more than that.
func (d *logDrains) PutLogDrain(ctx context.Context, want app.LogDrain, dryRun bool) (changed bool, err error) {
	if _, err := drain.New(want, d.lines, drain.State{}, d.dialer(want.Name, want.Restricted)); err != nil {
		return false, err
	}
	from := drain.State{Position: d.lines.Last()}
	for _, s := range d.sched.LogDrains() {
		if s.Name != want.Name {
			continue
		}
		if have, err := d.decrypt(s); err == nil && have.Equal(want) && (want.Restricted || !have.Restricted) {
			return false, nil
		}
	}
	if dryRun {
		return true, nil
	}
	secret, err := json.Marshal(want.LogReceiver)
	if err != nil {
		return false, err
	}
	if err := d.sched.PutLogDrain(ctx, app.StoredLogDrain{LogDrain: app.HideSecrets(want), Encrypted: d.key.Encrypt(secret, logDrainKey(want.Name))}); err != nil {
		return false, err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if _, known := d.states[want.Name]; !known && d.running[want.Name] == nil {
		d.states[want.Name] = from
	}
	return true, nil
}

// RemoveLogDrain removes a log drain.
func (d *logDrains) RemoveLogDrain(ctx context.Context, name string) error {
	return d.sched.RemoveLogDrain(ctx, name)
}

func (d *logDrains) decrypt(s app.StoredLogDrain) (app.LogDrain, error) {
	full := s.LogDrain
	secret, err := d.key.Decrypt(s.Encrypted, logDrainKey(s.Name))
	if err == nil {
		full.LogReceiver = app.LogReceiver{}
		err = json.Unmarshal(secret, &full.LogReceiver)
	}
	return full, err
}

// logDrainKey is the name by which a log drain is encrypted. No secret can have it.
func logDrainKey(name string) string { return "log drain " + name }
