package drain

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"reflect"
	"sync"
	"time"

	"lattice/app"
	"lattice/app/redact"
	"lattice/internal/atomicfile"
	"lattice/internal/backoff"
	"lattice/internal/egress"
	"lattice/internal/keyfile"
	"lattice/logs"
)

// updateInterval is how often the log drains are compared with the store, and their positions saved. After a crash,
// receivers get the lines of this time twice.
const updateInterval = time.Second

// A Store has the log drains that should run, with their secrets encrypted, and the rules of projects.
type Store interface {
	LogDrains() []app.StoredLogDrain
	PutLogDrain(ctx context.Context, d app.StoredLogDrain) error
	RemoveLogDrain(ctx context.Context, name string) error
	Project(name string) app.Project
}

// A DialerFunc returns how to connect for a drain, which a restricted user may have added.
type DialerFunc = func(name string, restricted bool) egress.Dialer

// A Set runs all log drains of a Store, and is safe for concurrent use.
type Set struct {
	store  Store
	lines  *logs.Store
	key    *keyfile.Key
	log    *slog.Logger
	dialer DialerFunc
	path   string // of the file with their states

	mu      sync.Mutex // guards what follows
	running map[string]*runningDrain
	states  map[string]State // of the others
}

// A runningDrain runs until stop returns. A drain that can't be started only has a problem.
type runningDrain struct {
	stored  app.StoredLogDrain
	rules   app.Project // the rules at the start; the connection may violate later rules
	drain   *Drain
	stop    func()
	problem string
}

// OpenSet returns the drains of store, which continue from the positions in the file at path. key encrypts their secrets.
func OpenSet(path string, store Store, lines *logs.Store, key *keyfile.Key, dialer DialerFunc, log *slog.Logger) (*Set, error) {
	d := &Set{store: store, lines: lines, key: key, log: log, path: path, dialer: dialer}
	d.running = map[string]*runningDrain{}
	var err error
	if d.states, err = ReadStates(path); errors.Is(err, atomicfile.ErrDamaged) {
		log.Warn("the positions of the log drains are lost, so they continue like new ones", "file", d.path)
	} else if err != nil {
		return nil, err
	}
	return d, nil
}

// ReadStates returns the states in the file of a Set by name. After an error, such as atomicfile.ErrDamaged, the map is
// empty.
func ReadStates(path string) (map[string]State, error) {
	states := map[string]State{}
	err := atomicfile.ReadJSON(path, &states)
	if err == nil && states == nil {
		err = atomicfile.ErrDamaged
	}
	if err != nil {
		return map[string]State{}, fmt.Errorf("read the positions of the log drains in %s: %w", path, err)
	}
	return states, nil
}

// Advance lets drains continue from the states that another brain has, where these are further ahead. Advance has no
// effect once the logs have been resumed.
func (d *Set) Advance(states map[string]State) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for name, s := range states {
		if s.Position > d.states[name].Position && d.running[name] == nil {
			d.states[name] = s
		}
	}
}

// Run runs the log drains until ctx is done. The drains don't start while the logs are paused.
func (d *Set) Run(ctx context.Context) error {
	if d.lines.Wait(ctx) != nil {
		return nil
	}

	var saved []byte
	for more := true; more; {
		d.update(ctx)
		more = backoff.Tick(ctx, updateInterval)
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

// update stops the drains that were changed or removed, and starts the drains that don't run.
func (d *Set) update(ctx context.Context) {
	d.mu.Lock() // first, or the state of a drain that is added meanwhile would be deleted
	defer d.mu.Unlock()

	wanted := map[string]app.StoredLogDrain{}
	for _, s := range d.store.LogDrains() {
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
func (d *Set) rulesOf(s app.StoredLogDrain) app.Project {
	if !s.Restricted {
		return app.Project{}
	}
	return d.store.Project(app.ProjectOf(s.Name))
}

// start starts a drain. The caller holds d.mu.
func (d *Set) start(ctx context.Context, s app.StoredLogDrain) *runningDrain {
	r := &runningDrain{stored: s, rules: d.rulesOf(s), stop: func() {}}
	from, known := d.states[s.Name]
	if !known {
		from.Position = d.lines.Last()
	}

	var err error
	if r.drain, err = d.newDrain(s, from); err != nil {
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

func (d *Set) newDrain(s app.StoredLogDrain, from State) (*Drain, error) {
	full, err := d.decrypt(s)
	if err != nil {
		return nil, err
	}
	return New(full, d.lines, from, d.dialer(s.Name, s.Restricted))
}

// stop stops a drain and remembers its state. The caller holds d.mu.
func (d *Set) stop(name string) {
	r := d.running[name]
	r.stop()
	if r.drain != nil {
		d.states[name], _, _ = r.drain.Status()
	}
	delete(d.running, name)
}

func (d *Set) stopAll() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for name := range d.running {
		d.stop(name)
	}
}

// currentStates returns the states of all drains by name.
func (d *Set) currentStates() map[string]State {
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
func (d *Set) LogDrains() []app.LogDrainStatus {
	stored := d.store.LogDrains()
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

		all[i].Sent = state.Sent
		all[i].Dropped = state.Dropped
		all[i].Reason = state.Reason
	}

	return all
}

// PutLogDrain adds or replaces a log drain, and reports whether that is a change. A new drain begins with the lines
// that arrive from now on. With dryRun, nothing is saved.
func (d *Set) PutLogDrain(ctx context.Context, want app.LogDrain, dryRun bool) (changed bool, err error) {
	if _, err := New(want, d.lines, State{}, d.dialer(want.Name, want.Restricted)); err != nil {
		return false, err
	}

	want.Owner = app.PrincipalFromContext(ctx).Owner()
	from := State{Position: d.lines.Last()}
	for _, s := range d.store.LogDrains() {
		if s.Name != want.Name {
			continue
		}

		have, err := d.decrypt(s)
		gainsRights := have.Restricted && !want.Restricted
		takesOver := have.Owner.Name == "" || want.ApplySet == "" // an unchanged file changes nothing, whoever applies it
		gainsOwner := takesOver && have.Owner != want.Owner && have.Restricted == want.Restricted
		if err == nil && have.Equal(want) && !gainsRights && !gainsOwner {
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
	if err := d.store.PutLogDrain(ctx,
		app.StoredLogDrain{LogDrain: redact.HideSecrets(want), Encrypted: d.key.Encrypt(secret, logDrainKey(want.Name))}); err != nil {
		return false, err
	}

	d.mu.Lock()
	defer d.mu.Unlock()

	if _, known := d.states[want.Name]; !known && d.running[want.Name] == nil {
		d.states[want.Name] = from
	}
	return true, nil
}

// Work returns the log drains with their owners, sorted by name.
func (d *Set) Work() []app.Work {
	var all []app.Work
	for _, s := range d.store.LogDrains() {
		all = append(all, app.Work{
			Kind:       app.WorkLogDrain,
			Name:       s.Name,
			Project:    app.ProjectOf(s.Name),
			Owner:      s.Owner,
			NeedsAdmin: !s.Restricted,
		})
	}
	return all
}

// RemoveLogDrain removes a log drain.
func (d *Set) RemoveLogDrain(ctx context.Context, name string) error {
	return d.store.RemoveLogDrain(ctx, name)
}

func (d *Set) decrypt(s app.StoredLogDrain) (app.LogDrain, error) {
	full := s.LogDrain
	secret, err := d.key.Decrypt(s.Encrypted, logDrainKey(s.Name))
	if err != nil {
		return full, err
	}
	full.LogReceiver = app.LogReceiver{}
	err = json.Unmarshal(secret, &full.LogReceiver)
	return full, err
}

// logDrainKey is the name by which a log drain is encrypted. No secret can have it.
func logDrainKey(name string) string { return "log drain " + name }
