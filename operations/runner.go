// Package operations keeps track of the leader's long work, and decides what happens when two pieces of it meet in a project. It knows
// no feature: a feature begins an operation, waits for its claims, does the work and ends it.
//
// rules.go has the pure table of claims, and claims.go the queue of each project. Begin with Runner.
package operations

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"lattice/app"
	"lattice/internal/notify"
	"lattice/internal/table"
)

const recordKind = "operations"

// Limits of a Runner.
const (
	MaxOpenPerUser = 100 // waiting or running; admins have no limit
	keptPerProject = 40  // records of operations that have ended
	keptInAll      = 2000
)

// ErrTooMany is the kind of error for a user who has MaxOpenPerUser operations.
var ErrTooMany = fmt.Errorf("too many operations: %w", app.ErrUnavailable)

// Config configures a Runner. All fields are required.
type Config struct {
	Store table.Store
	Emit  func(app.Event)
	Log   *slog.Logger
}

// A Spec describes an operation to begin.
type Spec struct {
	ID       string // empty: a new one
	Kind     app.OperationKind
	Projects []string // that it claims; none for work on the whole cluster
	Subject  string   // see app.Operation

	// ClaimsNothing is for work that leaves its project's apps and data alone, unlike others of its kind.
	ClaimsNothing bool
	// ClaimsLate is for work that first receives its input, which a client could drag out. It calls ClaimNow before it changes anything.
	ClaimsLate bool
	// IsPlanned is for a deploy that has made its plan without the claim.
	IsPlanned bool

	// Unrecorded is for work that has a record of its own, or needs none. Such an operation is forgotten when it ends.
	Unrecorded bool
	// NoEvent is for work that reports its end itself.
	NoEvent bool

	// Print, if not nil, gets each line of output.
	Print func(line string)

	// Cancel, if not nil, is called before the operation's context is cancelled for an editor of its projects, and can refuse that.
	// It replaces the rule that only admins cancel an admin's operations.
	Cancel func(who app.Principal) error
}

// A Runner has the operations of a term, and the records of earlier ones. It is safe for concurrent use.
type Runner struct {
	cfg Config

	saving  notify.Mutex    // held during save; locked before mu
	unsaved map[string]bool // the IDs of the records that differ from the store

	changed       notify.Broadcast // after any change of an operation
	queuesChanged notify.Broadcast

	mu       sync.Mutex
	records  map[string]app.Operation // by ID
	open     map[string]*Op           // by ID
	queues   map[string][]*place      // by project, in order of arrival
	releases Releases
	terms    []context.Context // see EndWith
}

// Releases has the records of the operations that make releases.
type Releases interface {
	Deploys(project string) []app.Deploy // of all projects if project is empty
	Deploy(id string) (app.Deploy, bool)
}

// Open loads the records, and marks the operations that an earlier leader has left as interrupted.
func Open(cfg Config) (*Runner, error) {
	records, err := table.Open[app.Operation](cfg.Store, recordKind)
	if err != nil {
		return nil, fmt.Errorf("load the operations: %w", err)
	}

	r := &Runner{cfg: cfg, records: records.All(), unsaved: map[string]bool{}, open: map[string]*Op{}, queues: map[string][]*place{}}
	for _, id := range records.Damaged() { // they are only history
		r.unsaved[id] = true
	}

	for _, record := range records.All() {
		if record.Ended() {
			continue
		}

		record.State = app.OperationInterrupted
		record.Error = "the leader has stopped or changed before it could record the result: check that, and run the command again if needed"
		record.EndedAt = time.Now().UTC()
		r.save(record)
		cfg.Emit(endEvent(record))
	}
	return r, nil
}

// InMemory returns a Runner without a store.
func InMemory(emit func(app.Event), log *slog.Logger) *Runner {
	r, _ := Open(Config{Store: &table.Memory{}, Emit: emit, Log: log}) // reading an empty map can't fail
	return r
}

// SetReleases adds the releases to the operations that Get and List know.
func (r *Runner) SetReleases(releases Releases) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.releases = releases
}

// EndWith makes the Runner grant no claim once ctx has ended. A leader that stops abandons its work halfway, and the operations that
// wait for that work must not begin on what it has left.
func (r *Runner) EndWith(ctx context.Context) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.terms = append(r.terms, ctx)
}

// Begin registers an operation of the principal of ctx, whose context ends with ctx. It doesn't wait for any claim. If ctx belongs to
// another operation or to a release, the new one shares its claims. Unless Begin fails, the caller must call Op.Run or Op.End.
func (r *Runner) Begin(ctx context.Context, spec Spec) (*Op, error) {
	who := app.PrincipalFromContext(ctx)
	spec.ID = cmp.Or(spec.ID, NewID())
	spec.Projects = slices.Compact(slices.Sorted(slices.Values(spec.Projects)))

	o := &Op{runner: r, spec: spec, owner: who, parent: parentOf(ctx, spec)}
	o.record = app.Operation{
		ID:        spec.ID,
		Kind:      spec.Kind,
		Projects:  spec.Projects,
		Subject:   excerpt(spec.Subject, maxLineBytes),
		User:      who.Name,
		UserID:    who.ID,
		ByAdmin:   isUnlimited(who) && spec.Cancel == nil,
		State:     app.OperationRunning,
		CreatedAt: time.Now().UTC(),
	}
	o.undo = context.WithValue(ctx, opKey{}, o)
	o.ctx, o.cancel = context.WithCancelCause(o.undo)

	record := o.record
	if err := r.add(o); err != nil {
		o.cancel(nil)
		return nil, err
	}
	if !spec.Unrecorded {
		r.save(record)
	}
	return o, nil
}

// isUnlimited reports whether who is an admin, or Lattice itself.
func isUnlimited(who app.Principal) bool { return who.IsAdmin() || who.Name == "" }

// Run is Begin and Op.Run.
func (r *Runner) Run(ctx context.Context, spec Spec, work func(context.Context) error) error {
	o, err := r.Begin(ctx, spec)
	if err != nil {
		return err
	}
	return o.Run(work)
}

// NewID returns a random ID for an operation.
func NewID() string { return strings.ReplaceAll(app.NewGUID(), "-", "")[:12] }

// parentOf returns the ID of the operation on whose behalf a new one works, or "".
func parentOf(ctx context.Context, spec Spec) string {
	if parent := FromContext(ctx); parent != nil {
		return cmp.Or(parent.parent, parent.spec.ID)
	}
	if len(spec.Projects) == 1 && !spec.Unrecorded {
		return app.ReleaseID(ctx, spec.Projects[0])
	}
	return ""
}

func (r *Runner) add(o *Op) error {
	defer r.changed.Notify()
	r.mu.Lock()
	defer r.mu.Unlock()

	if r.open[o.spec.ID] != nil {
		return app.Conflict("the operation %s has already begun", o.spec.ID)
	}

	count := 0
	for _, other := range r.open {
		if other.owner.User() == o.owner.User() {
			count++
		}
	}
	if count >= MaxOpenPerUser && !isUnlimited(o.owner) {
		return fmt.Errorf("%w: %s has %d that haven't ended, which 'ltc operations' lists", ErrTooMany, o.owner.Name, count)
	}

	r.open[o.spec.ID] = o
	return nil
}

// finish replaces an open operation with its record.
func (r *Runner) finish(o *Op, record app.Operation) {
	if !o.spec.Unrecorded {
		r.save(record)
	}
	if !o.spec.Unrecorded && !o.spec.NoEvent {
		r.cfg.Emit(endEvent(record))
	}

	o.releaseAll()
	o.edit(func() {
		o.record = record
		delete(r.open, record.ID)
	})
}

// save stores a record, and deletes those that it displaces. A failure doesn't stop the work, because a removal or a backup matters most
// when the brain's disk is full. The record is then kept in memory, and stored with the next one.
func (r *Runner) save(record app.Operation) {
	r.saving.Lock()
	defer r.saving.Unlock()

	r.mu.Lock()
	r.records[record.ID] = record
	r.unsaved[record.ID] = true
	for _, id := range expired(slices.Collect(maps.Values(r.records))) {
		delete(r.records, id)
		r.unsaved[id] = true
	}

	changed := map[string]app.Operation{}
	for id := range r.unsaved {
		changed[id] = r.records[id]
	}
	r.mu.Unlock()

	if err := r.write(changed); err != nil {
		r.cfg.Log.Warn("can't record an operation", "operation", record.ID, "kind", record.Kind, "err", err)
		return
	}
	clear(r.unsaved)
}

// write stores records by ID, and deletes those that are zero.
func (r *Runner) write(records map[string]app.Operation) error {
	rows := table.Batch{}
	for id, record := range records {
		if record.ID == "" {
			rows.Delete(recordKind, id)
			continue
		}
		if err := rows.Put(recordKind, id, record); err != nil {
			return err
		}
	}
	return table.WriteInParts(r.cfg.Store, rows)
}

// expired returns the IDs of the records that are no longer kept. It sorts all. What Lattice does by itself is counted apart, so that
// frequent backups don't displace what users have done.
func expired(all []app.Operation) (ids []string) {
	type group struct {
		projects string
		isOfUser bool
	}

	slices.SortFunc(all, newestFirst)
	counts := map[group]int{}
	kept := 0
	for _, o := range all {
		g := group{strings.Join(o.Projects, " "), o.User != ""}
		counts[g]++
		if o.Ended() && (counts[g] > keptPerProject || kept >= keptInAll) {
			ids = append(ids, o.ID)
			continue
		}
		kept++
	}
	return ids
}

func newestFirst(a, b app.Operation) int {
	return cmp.Or(b.CreatedAt.Compare(a.CreatedAt), strings.Compare(a.ID, b.ID))
}

// endEvent returns the event for an operation that has ended. It leaves the error out, which could quote data.
func endEvent(o app.Operation) app.Event {
	e := app.Event{Kind: app.EventOperationSucceeded, Index: app.NoIndex, Actor: o.User, Message: o.String() + " has succeeded"}
	if len(o.Projects) == 1 {
		e.App = app.JoinName(o.Projects[0], o.Projects[0])
	}
	if o.State != app.OperationSucceeded {
		e.Kind = app.EventOperationFailed
		e.Message = fmt.Sprintf("%s has ended as %s: 'ltc operation show %s' says why", o, o.State, o.ID)
	}
	return e
}

// Changed returns a channel that is closed at the next change of any operation.
func (r *Runner) Changed() <-chan struct{} { return r.changed.Changed() }

// Get returns an operation, and whether it is known.
func (r *Runner) Get(id string) (app.Operation, bool) {
	r.mu.Lock()
	record := r.records[id]
	if o := r.open[id]; o != nil {
		record = o.current()
	}
	releases := r.releases
	r.mu.Unlock()

	if releases != nil {
		if d, isRelease := releases.Deploy(id); isRelease {
			return withRelease(record, d), true
		}
	}
	return record, record.ID != ""
}

// List returns all operations, newest first.
func (r *Runner) List() []app.Operation {
	r.mu.Lock()
	all := maps.Clone(r.records)
	for id, o := range r.open {
		all[id] = o.current()
	}
	releases := r.releases
	r.mu.Unlock()

	if releases != nil {
		for _, d := range releases.Deploys("") {
			all[d.ID] = withRelease(all[d.ID], d)
		}
	}
	return slices.SortedFunc(maps.Values(all), newestFirst)
}

// withRelease returns the operation of a release. open is zero unless that operation is open.
func withRelease(open app.Operation, d app.Deploy) app.Operation {
	o := d.Operation()
	if open.ID == "" || d.Ended() {
		return o
	}

	o.Step = open.Step
	o.WaitsFor = open.WaitsFor
	if open.State == app.OperationWaiting {
		o.State = open.State
	}
	return o
}

// Cancel asks an operation to stop and to undo its work, and doesn't wait for that. The error is an ErrConflict if the operation has
// ended, or an ErrForbidden.
func (r *Runner) Cancel(who app.Principal, id string) error {
	r.mu.Lock()
	o := r.open[id]
	r.mu.Unlock()

	if o == nil {
		return app.Conflict("the operation %.100s has already ended", id)
	}
	return o.cancelFor(who)
}
