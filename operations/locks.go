package operations

import (
	"context"
	"slices"
	"time"

	"lattice/app"
)

// This file has the locks on things that are smaller than a project.

// A Resource is something that one piece of work uses at a time. It's a phrase that is unique in the cluster, such as "the backups of
// shop".
type Resource string

// A lock is held or wanted. Runner.mu guards it.
type lock struct {
	resources []Resource
	op        *Op // nil if the work isn't an operation
	isHeld    bool
}

// Lock waits until nothing else has any of the resources, and takes them all at once. Callers that want the same resources get them in
// the order of their arrival. If ctx belongs to an operation, its user is told for what it waits. The error is the cause with which ctx
// has ended. Unless Lock fails, the caller must call unlock.
func (r *Runner) Lock(ctx context.Context, resources ...Resource) (unlock func(), err error) {
	own := r.addLock(ctx, resources)
	quietUntil := time.Now().Add(quietWait)
	var announced *Op
	defer func() {
		if announced != nil {
			own.op.setBlocker(nil)
		}
	}()

	for ctx.Err() == nil {
		changed := r.locksChanged.Changed()
		other := r.tryTake(own)
		if other == nil {
			return func() { r.removeLock(own) }, nil
		}

		var retryAt time.Time
		isNews := own.op != nil && other.op != nil && other.op != own.op && other.op != announced
		switch {
		case time.Now().Before(quietUntil):
			retryAt = quietUntil
		case isNews:
			announced = other.op
			own.op.setBlocker(other.op)
			own.op.Printf("%s", own.op.describeWait(other.op))
		}
		awaitChange(ctx, changed, retryAt)
	}

	r.removeLock(own)
	return nil, context.Cause(ctx)
}

// TryLock is Lock for one that doesn't wait. The error is an ErrConflict that names what is in the way.
func (r *Runner) TryLock(ctx context.Context, resources ...Resource) (unlock func(), err error) {
	own := r.addLock(ctx, resources)
	other := r.tryTake(own)
	if other == nil {
		return func() { r.removeLock(own) }, nil
	}

	r.removeLock(own)
	if other.op != nil {
		return nil, own.op.refusal(other.op)
	}
	return nil, app.Conflict("nothing was changed, because something else is changing %s: try again in a moment", resources[0])
}

// IsLocked reports whether anything has a resource.
func (r *Runner) IsLocked(resource Resource) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.ContainsFunc(r.locks, func(l *lock) bool { return l.isHeld && slices.Contains(l.resources, resource) })
}

func (r *Runner) addLock(ctx context.Context, resources []Resource) *lock {
	l := &lock{resources: resources, op: FromContext(ctx)}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.locks = append(r.locks, l)
	return l
}

func (r *Runner) removeLock(l *lock) {
	defer r.locksChanged.Notify()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.locks = slices.DeleteFunc(r.locks, func(other *lock) bool { return other == l })
}

// tryTake marks a lock as held and returns nil, or returns the one that it has to wait for.
func (r *Runner) tryTake(own *lock) *lock {
	r.mu.Lock()
	defer r.mu.Unlock()

	other := obstacle(r.locks, own)
	own.isHeld = other == nil
	return other
}

// obstacle returns the lock that own has to wait for, or nil. An earlier waiter only counts if it wants the very same resources: one
// that wants more may be waiting for another lock of the same work.
func obstacle(all []*lock, own *lock) *lock {
	isWanted := func(resource Resource) bool { return slices.Contains(own.resources, resource) }
	for _, other := range all {
		if other.isHeld && slices.ContainsFunc(other.resources, isWanted) {
			return other
		}
	}

	for _, other := range all[:slices.Index(all, own)] {
		if len(own.resources) > 0 && slices.Equal(other.resources, own.resources) {
			return other
		}
	}
	return nil
}
