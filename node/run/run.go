// Package run starts the parts of a process in order and stops them in reverse order, each within a time limit, and
// reports which part hung. Begin with Group.
package run

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"
)

// A Group is a set of parts that run and stop together. The zero value is ready
// to use. A Group can be run only once.
type Group struct {
	Log *slog.Logger // logs why and how the group stops, at debug level; nil: no log

	parts []*part
}

type part struct {
	name  string
	run   func(context.Context) error
	stop  context.CancelFunc
	done  chan struct{} // closed when run has returned
	err   error         // returned by run; set when done is closed
	early bool          // run returned before it was asked to stop
}

// Add appends a part. Run starts parts in the order added, and stops them in reverse, so add a part after its
// dependencies. f must block, and return nil soon after the context is done.
func (g *Group) Add(name string, f func(context.Context) error) {
	g.parts = append(g.parts, &part{name: name, run: f, done: make(chan struct{})})
}

// Run runs all parts until ctx is done or any part returns. Run then stops each part in turn, last added first, and
// waits at most grace for each. The result has an error for each part that failed, returned too early or is still
// running, prefixed with the name of the part. The error that caused the stop comes first.
func (g *Group) Run(ctx context.Context, grace time.Duration) error {
	ended := make(chan *part, len(g.parts))
	for _, p := range g.parts {
		// Not ctx itself: a part keeps running until the parts that need it
		// have stopped.
		pctx, stop := context.WithCancel(context.WithoutCancel(ctx))
		p.stop = stop
		go func() {
			p.err = p.run(pctx)
			p.early = pctx.Err() == nil
			close(p.done)
			ended <- p
		}()
	}

	var cause *part
	var errs []error
	select {
	case <-ctx.Done():
		g.debug("stopping", "reason", context.Cause(ctx))
	case cause = <-ended:
		errs = append(errs, cause.failure())
		g.debug("stopping", "part", cause.name, "reason", cause.failure())
	}

	for _, p := range slices.Backward(g.parts) {
		if err := g.end(p, grace); err != nil && p != cause {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// end stops p and returns its error.
func (g *Group) end(p *part, grace time.Duration) error {
	began := time.Now()
	p.stop()
	select {
	case <-p.done:
		g.debug("stopped", "part", p.name, "took", time.Since(began))
		return p.failure()
	case <-time.After(grace):
		return fmt.Errorf("%s: still running %v after it was asked to stop", p.name, grace)
	}
}

// failure returns the error of a part that is done.
func (p *part) failure() error {
	switch {
	case p.err != nil:
		return fmt.Errorf("%s: %w", p.name, p.err)
	case p.early:
		return fmt.Errorf("%s: stopped unexpectedly", p.name)
	}
	return nil
}

func (g *Group) debug(msg string, args ...any) {
	if g.Log != nil {
		g.Log.Debug(msg, args...)
	}
}
