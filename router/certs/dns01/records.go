// Package dns01 adds and removes the TXT records of ACME's DNS challenge through a provider of libdns. This code runs
// on the leader, for the routers of all nodes, so that only brains have the provider's credentials.
//
// Begin reading at Records.Do.
package dns01

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/libdns/libdns"

	"lattice/app"
	"lattice/app/wire"
	"lattice/internal/lazy"
)

const (
	providerTimeout = 5 * time.Minute  // a hook may wait for a slow provider
	recordLife      = 15 * time.Minute // if the router never asks for its removal
	recordTTL       = time.Minute      // the shortest that Cloudflare accepts
	answerWait      = 2 * time.Second  // for a request
	maxRecords      = 100
)

// Config says how records are made.
type Config struct {
	Provider    string // cloudflare, rfc2136://HOST[:PORT] or exec:PROGRAM; empty: all requests are refused
	Credentials string // a file, which is read for each record; may be empty for a program
	Resolver    string // IP[:PORT] of a name server that sees the zones as the CA does; empty: the machine's own

	// Allowed reports whether the cluster needs a certificate with exactly this name, which may be a wildcard.
	Allowed func(name string) bool

	Log *slog.Logger
}

// Records has the records of the challenges that are under way, and is safe for concurrent use.
type Records struct {
	cfg     Config
	ctx     context.Context // ends with Run
	stop    func()
	working sync.WaitGroup

	mu   sync.Mutex // guards jobs, and additions to working
	jobs map[record]*job
}

type record struct{ domain, value string }

// A job is the life of a record.
type job struct {
	ready   chan struct{} // closed when the name servers have it, or when err is set
	err     error
	release func() // asks for its removal
	removed chan struct{}
}

// New returns an empty Records.
func New(cfg Config) *Records {
	ctx, stop := context.WithCancel(context.Background())
	return &Records{cfg: cfg, ctx: ctx, stop: stop, jobs: map[record]*job{}}
}

// Run stops all work when ctx is done. The records stay, since the CA may be about to look. Routers ask the next leader
// to remove the records.
func (r *Records) Run(ctx context.Context) error {
	<-ctx.Done()
	r.mu.Lock()
	r.stop()
	r.mu.Unlock()
	r.working.Wait()
	return nil
}

var digestSyntax = lazy.Regexp(`^[-_A-Za-z0-9]{43}$`)

// Do carries out wire.ACMEPresent or wire.ACMECleanUp, which may both be repeated. Do waits two seconds at most. The
// error is app.ErrInvalid if the record is refused for good, also by the provider. The lack of a route is another
// error, because the router that asks may have been the first to hear of the route.
func (r *Records) Do(ctx context.Context, req wire.ACMERequest) (resp wire.ACMEResponse, err error) {
	rec := record{req.Name, req.Value}
	present := req.Operation == wire.ACMEPresent
	j, err := r.job(rec, present)
	if err != nil {
		return resp, err
	}

	done := j.ready
	if !present {
		j.release()
		done = j.removed
	}

	ctx, cancel := context.WithTimeout(ctx, answerWait)
	defer cancel()

	select {
	case <-ctx.Done():
		resp.Pending = true
	case <-done:
		if r.ctx.Err() != nil {
			return resp, app.ErrNoLeader
		}
		if present && j.err != nil {
			return resp, app.Invalid("%v", j.err)
		}
	}

	return resp, nil
}

// job returns the job for a record, starting a job if necessary. Unless add is set, a new job only removes the record.
func (r *Records) job(rec record, add bool) (*job, error) {
	r.mu.Lock()
	defer r.mu.Unlock()

	switch j := r.jobs[rec]; {
	case j != nil:
		return j, nil
	case r.ctx.Err() != nil:
		return nil, app.ErrNoLeader
	case r.cfg.Provider == "":
		return nil, app.Invalid("the brains have no DNS provider: start them with --acme-dns")
	case !app.IsHostname(rec.domain) || !digestSyntax().MatchString(rec.value):
		return nil, app.Invalid("the DNS challenge for %.100q is malformed", rec.domain)
	case !r.cfg.Allowed(rec.domain) && !r.cfg.Allowed("*."+rec.domain):
		return nil, app.Forbidden("%s has no route", rec.domain)
	case len(r.jobs) >= maxRecords:
		return nil, fmt.Errorf("%d DNS challenges are under way, which is the limit", maxRecords)
	}

	needed, release := context.WithTimeout(r.ctx, recordLife)
	j := &job{ready: make(chan struct{}), release: release, removed: make(chan struct{})}
	r.jobs[rec] = j

	r.working.Go(func() {
		defer close(j.removed)
		defer release()
		if err := r.keep(needed, rec, j, add); err != nil && r.ctx.Err() == nil {
			r.cfg.Log.Warn("the TXT record of a DNS challenge wasn't removed", "domain", rec.domain, "err", err)
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.jobs, rec)
	})
	return j, nil
}

// keep adds a record, and removes the record when no longer needed. The result is the error of the removal.
func (r *Records) keep(needed context.Context, rec record, j *job, add bool) error {
	p, at, err := r.find(rec)

	change := func(do func(context.Context, string, []libdns.Record) ([]libdns.Record, error)) error {
		ctx, cancel := context.WithTimeout(r.ctx, providerTimeout)
		defer cancel()
		_, err := do(ctx, at.zone, []libdns.Record{libdns.TXT{Name: libdns.RelativeName(at.name, at.zone), Text: rec.value, TTL: recordTTL}})
		if err != nil {
			return fmt.Errorf("zone %s: %w", strings.TrimSuffix(at.zone, "."), err)
		}
		return nil
	}

	if err == nil && add {
		if err = change(p.AppendRecords); err == nil {
			r.cfg.await(needed, at, rec.value)
		}
	}

	j.err = err
	close(j.ready)
	<-needed.Done()
	if at.zone == "" || r.ctx.Err() != nil {
		return nil
	}

	failed := change(p.DeleteRecords) // also after an error, which may have been a lost answer
	if err == nil {
		return failed
	}
	return nil
}

// find returns the provider of a record, and the record's place.
func (r *Records) find(rec record) (provider, place, error) {
	p, err := r.cfg.open()
	if err != nil {
		return nil, place{}, err
	}
	at, err := r.cfg.locate(r.ctx, "_acme-challenge."+rec.domain+".")
	return p, at, err
}
