// Package operations keeps track of the leader's long work, and decides what happens when two pieces of it meet in a project. It knows
// no feature: a feature begins an operation, waits for its claims, does the work and ends it.
//
// rules.go has the pure table of claims, claims.go the queue of each project, locks.go the locks on smaller things, and recovery.go what
// happens to interrupted work. Begin with Runner.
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
	Store   table.Store
	StoreID string // changes when the store is restored from a backup
	Emit    func(app.Event)
	Log     *slog.Logger
}

// A record is an operation as it is stored.
type record struct {
	app.Operation
	Checkpoint *checkpoint `json:"checkpoint,omitempty"` // nil unless the work may be half done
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
	// IsPlanned is for a deploy or an edit that has made its plan without the claim.
	IsPlanned bool
	// IsMigration is for a deploy that only stands for a migration which is still running. It calls Op.Resume.
	IsMigration bool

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

	life    context.Context // of the work that Serve settles
	endLife context.CancelFunc

	saving notify.Mutex // held during flush; locked before mu

	changed          notify.Broadcast // after any change of an operation
	queuesChanged    notify.Broadcast
	locksChanged     notify.Broadcast
	unsettledChanged notify.Broadcast // wakes Serve

	mu       sync.Mutex
	records  map[string]record   // by ID
	unsaved  map[string]bool     // the IDs of the records that differ from the store
	open     map[string]*Op      // by ID
	queues   map[string][]*place // by project, in order of arrival
	locks    []*lock             // in order of arrival
	releases Releases
	terms    []context.Context // see EndWith

	settlers  map[app.OperationKind]settler
	inherited []*Op // those that Serve has yet to settle
}

// Releases has the records of the operations that make releases.
type Releases interface {
	History(project string) []app.Release // of all projects if project is empty
	Release(id string) (app.Release, bool)
}

// Open loads the records. An operation that an earlier leader has left gets its claims back if it has a checkpoint, and is marked as
// interrupted otherwise.
func Open(cfg Config) (*Runner, error) {
	records, err := table.Open[record](cfg.Store, recordKind)
	if err != nil {
		return nil, fmt.Errorf("load the operations: %w", err)
	}

	r := &Runner{
		cfg:      cfg,
		records:  records.All(),
		unsaved:  map[string]bool{},
		open:     map[string]*Op{},
		queues:   map[string][]*place{},
		settlers: map[app.OperationKind]settler{},
	}
	r.life, r.endLife = context.WithCancel(context.Background())
	for _, id := range records.Damaged() { // nothing can be settled from them
		r.unsaved[id] = true
	}
	for _, rec := range records.All() {
		r.takeOver(rec)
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
	spec.ID = cmp.Or(spec.ID, app.NewOperationID())
	spec.Projects = slices.Compact(slices.Sorted(slices.Values(spec.Projects)))

	o := r.newOp(ctx, spec, who)
	begun := o.record
	if err := r.add(o); err != nil {
		o.cancel(nil)
		return nil, err
	}

	if spec.Unrecorded {
		r.flush() // otherwise the next leader could resume a removal that had ended before this deploy
		return o, nil
	}
	r.save(record{Operation: begun})
	return o, nil
}

func (r *Runner) newOp(ctx context.Context, spec Spec, who app.Principal) *Op {
	o := &Op{runner: r, spec: spec, owner: who, parent: parentOf(ctx, spec), record: spec.newRecord(who)}
	o.undo = context.WithValue(ctx, opKey{}, o)
	o.ctx, o.cancel = context.WithCancelCause(o.undo)
	return o
}

func (s Spec) newRecord(who app.Principal) app.Operation {
	return app.Operation{
		ID:        s.ID,
		Kind:      s.Kind,
		Projects:  s.Projects,
		Subject:   excerpt(s.Subject, maxLineBytes),
		User:      who.Name,
		UserID:    who.ID,
		ByAdmin:   isUnlimited(who) && s.Cancel == nil,
		State:     app.OperationRunning,
		CreatedAt: time.Now().UTC(),
	}
}

// isStopping reports whether the term is ending. The caller holds r.mu.
func (r *Runner) isStopping() bool {
	return slices.ContainsFunc(r.terms, func(term context.Context) bool { return term.Err() != nil })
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

// finish replaces an open operation with its record, which hasn't ended if it's left to the next leader.
func (r *Runner) finish(o *Op, rec record) {
	if !o.spec.Unrecorded {
		r.save(rec)
	}
	if !o.spec.Unrecorded && !o.spec.NoEvent && rec.Ended() {
		r.cfg.Emit(endEvent(rec.Operation))
	}

	o.releaseAll()
	o.edit(func() {
		o.record = rec.Operation
		delete(r.open, rec.ID)
	})
}

// save stores a record, and deletes those that it displaces. A failure doesn't stop the work, because a removal or a backup matters most
// when the brain's disk is full. The record is then kept in memory, and stored with the next one.
func (r *Runner) save(rec record) {
	r.mu.Lock()
	r.records[rec.ID] = rec
	r.unsaved[rec.ID] = true
	for _, id := range expired(slices.Collect(maps.Values(r.records))) {
		delete(r.records, id)
		r.unsaved[id] = true
	}
	r.mu.Unlock()

	r.flush()
}

// flush returns when the records that differ from the store are written, or that has failed.
func (r *Runner) flush() {
	r.saving.Lock()
	defer r.saving.Unlock()

	r.mu.Lock()
	changed := map[string]record{}
	for id := range r.unsaved {
		changed[id] = r.records[id]
	}
	clear(r.unsaved)
	r.mu.Unlock()
	if len(changed) == 0 {
		return
	}

	if err := r.write(changed); err != nil {
		r.cfg.Log.Warn("can't record operations, will retry", "count", len(changed), "err", err)
		r.mu.Lock()
		defer r.mu.Unlock()
		for id := range changed {
			r.unsaved[id] = true
		}
	}
}

// write stores records by ID, and deletes those that are zero.
func (r *Runner) write(records map[string]record) error {
	rows := table.Batch{}
	for id, rec := range records {
		if rec.ID == "" {
			rows.Delete(recordKind, id)
			continue
		}
		if err := rows.Put(recordKind, id, rec); err != nil {
			return err
		}
	}
	return table.WriteInParts(r.cfg.Store, rows)
}

// expired returns the IDs of the records that are no longer kept. It sorts all. What Lattice does by itself is counted apart, so that
// frequent backups don't displace what users have done.
func expired(all []record) (ids []string) {
	type group struct {
		projects string
		isOfUser bool
	}

	slices.SortFunc(all, func(a, b record) int { return newestFirst(a.Operation, b.Operation) })
	counts := map[group]int{}
	kept := 0
	for _, o := range all {
		g := group{strings.Join(o.Projects, " "), o.User != ""}
		counts[g]++
		isSettled := o.Ended() && o.Checkpoint == nil
		if isSettled && (counts[g] > keptPerProject || kept >= keptInAll) {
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
	record := r.records[id].Operation
	if o := r.open[id]; o != nil {
		record = o.current()
	}
	releases := r.releases
	r.mu.Unlock()

	if releases != nil {
		if d, isRelease := releases.Release(id); isRelease {
			return withRelease(record, d), true
		}
	}
	return record, record.ID != ""
}

// List returns all operations, newest first.
func (r *Runner) List() []app.Operation {
	r.mu.Lock()
	all := map[string]app.Operation{}
	for id, rec := range r.records {
		all[id] = rec.Operation
	}
	for id, o := range r.open {
		all[id] = o.current()
	}
	releases := r.releases
	r.mu.Unlock()

	if releases != nil {
		for _, d := range releases.History("") {
			all[d.ID] = withRelease(all[d.ID], d)
		}
	}
	return slices.SortedFunc(maps.Values(all), newestFirst)
}

// withRelease returns the operation of a release. open is zero unless that operation is open.
func withRelease(open app.Operation, d app.Release) app.Operation {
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
