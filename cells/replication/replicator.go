package replication

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"lattice/app"
	"lattice/app/sessions"
	"lattice/cells"
	"lattice/internal/backoff"
	"lattice/internal/diskspace"
	"lattice/internal/ratelimit"
)

const (
	maxFullStreams = 4                // to one cell at a time
	syncPatience   = 30 * time.Second // for both cells to hear of a new copy
	syncAttempts   = 3                // enough for a cut stream, a stream that doesn't apply, and a full stream
	syncedFor      = 10 * time.Minute // how long the result of Sync is kept
)

// Peers calls other cells. Any status but 2xx is an error.
type Peers interface {
	Do(ctx context.Context, cell, method, path string, body io.Reader) (*http.Response, error)
}

// A Server answers requests from other cells, and passes the caller's cell ID to the handlers.
type Server interface {
	Handle(pattern string, h func(w http.ResponseWriter, req *http.Request, cell string))
}

// Users are the containers that use volumes.
type Users interface {
	// WhilePaused calls f while the containers that use any of the volumes are frozen, for no longer than limit.
	WhilePaused(ctx context.Context, ids []string, why string, limit time.Duration, f func(context.Context) error) error
	// WhileUnused waits until no container uses the volumes, and then calls f. No such container can start until f
	// returns.
	WhileUnused(ctx context.Context, ids []string, f func() error) error
}

// Config configures a Replicator.
type Config struct {
	Cell    string // this cell's ID
	Volumes cells.VolumeImages
	Users   Users
	Peers   Peers
	Server  Server

	Dir  string            // on the disk that has the volumes
	Disk *diskspace.Keeper // makes room on that disk; may be nil

	Interval time.Duration // the time between rounds; 0 means app.CopyInterval
	// CompareAfter is the delay before a copy is first compared by checksum, except for large copies; 0 means a minute.
	CompareAfter time.Duration

	OnChange func() // called when Describe has news that shouldn't wait; may be nil
	Log      *slog.Logger
}

// A Replicator sends the volumes for which this cell is the primary, and receives the volumes of which this cell keeps
// a copy.
type Replicator struct {
	cfg Config

	process     string        // see ticket
	requests    atomic.Uint64 // the same
	fullStreams ratelimit.Slots[string]
	comparisons ratelimit.Slots[struct{}]
	delivered   deliveries

	mu     sync.Mutex             // guards what follows, and the fields of groups and links that say so
	groups map[string]*group      // that it sends, by DesiredVolume.Group
	synced map[string]syncedState // by volume ID
	copies map[string]*copyState  // that it receives, by volume ID

	announcedAt time.Time // when OnChange was last called for the age of a copy
}

// A syncedState is the last result of Sync, with which the brain may be about to begin an epoch.
type syncedState struct {
	snapshot string
	until    time.Time
}

// New returns a Replicator, and adds its handlers to the Server. Replication doesn't start until Run is called.
func New(cfg Config) *Replicator {
	cfg.Interval = cmp.Or(cfg.Interval, app.CopyInterval)
	cfg.CompareAfter = cmp.Or(cfg.CompareAfter, time.Minute)
	if cfg.OnChange == nil {
		cfg.OnChange = func() {}
	}

	r := &Replicator{
		cfg:         cfg,
		process:     app.NewGUID(),
		delivered:   deliveries{heads: map[volumeEpoch]map[string]head{}},
		fullStreams: ratelimit.Slots[string]{PerKey: maxFullStreams},
		comparisons: ratelimit.Slots[struct{}]{PerKey: 1},
		groups:      map[string]*group{},
		synced:      map[string]syncedState{},
		copies:      map[string]*copyState{},
	}
	cfg.Server.Handle("GET "+pingPath, func(http.ResponseWriter, *http.Request, string) {})
	cfg.Server.Handle("POST "+offerPath, handler(r.answer))
	cfg.Server.Handle("POST "+streamPath, handler(r.receive))
	cfg.Server.Handle("POST "+checksumPath, handler(r.checksumOfCopy))
	return r
}

// Run updates the copies of this cell's volumes until ctx is done.
func (r *Replicator) Run(ctx context.Context) error {
	var running sync.WaitGroup
	defer running.Wait()

	for {
		changed := r.cfg.Volumes.Changed()
		r.follow(ctx, &running)
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		}
	}
}

// Sync carries out an sessions.KindSyncVolumes, and returns the name of the snapshot that the copy has of each volume. Run
// must be running. progress is called about once a second with the bytes that have been sent, before compression.
func (r *Replicator) Sync(ctx context.Context, s sessions.VolumeSync, progress func(bytes int64)) (snapshot string, err error) {
	for start, attempt := time.Now(), 1; ; attempt++ {
		if l := r.linkFor(s.ID, s.Cell); l == nil {
			err = fmt.Errorf("cell %s hasn't been told to copy the volume to cell %s", r.cfg.Cell, s.Cell)
		} else if snapshot, err = l.sync(ctx, s.Final, progress); err == nil {
			return snapshot, nil
		}
		if (attempt >= syncAttempts && time.Since(start) > syncPatience) ||
			!backoff.Sleep(ctx, backoff.Delay(attempt, 20*time.Millisecond, time.Second)) {
			return "", err
		}
	}
}

// Flush sends the current state of all volumes to all their copies. Flush pauses no containers, so call it only after
// Run has returned and all containers have stopped.
func (r *Replicator) Flush(ctx context.Context) error {
	var links []*link
	r.mu.Lock()
	for _, g := range r.groups {
		links = slices.AppendSeq(links, maps.Values(g.links))
	}
	r.mu.Unlock()

	var rounds sync.WaitGroup
	errs := make([]error, len(links))
	now := time.Now()
	for i, l := range links {
		rounds.Go(func() { _, errs[i] = l.round(ctx, now, flush) })
	}
	rounds.Wait()
	return errors.Join(errs...)
}

// Describe sets Image.CurrentAt of copies, and CopyProblems of the volumes whose primary this cell is. Each Image is
// replaced with a new value rather than modified in place.
func (r *Replicator) Describe(volumes []app.ReportedVolume) {
	r.mu.Lock()
	defer r.mu.Unlock()

	for i, v := range volumes {
		desired, ok := r.cfg.Volumes.DesiredFor(v.ID)
		if !ok || v.Image == nil {
			continue
		}

		if !v.Image.Live {
			var known confirmation
			if c := r.copies[v.ID]; c != nil {
				known = c.confirmed
			}
			image := *v.Image
			image.CurrentAt = currentAt(desired.VolumeAssignment, image.Snapshots, known)
			volumes[i].Image = &image
		} else if g := r.groups[desired.Group]; g != nil {
			volumes[i].CopyProblems = g.problems()
		}
	}
}

// follow starts and stops groups and links as desired, and forgets volumes that are gone.
func (r *Replicator) follow(ctx context.Context, running *sync.WaitGroup) {
	all, _ := r.cfg.Volumes.Desired()
	wanted := groupsOf(all, r.cfg.Cell)
	r.delivered.forgetOld()
	r.mu.Lock()
	groups := maps.Clone(r.groups)
	maps.DeleteFunc(r.copies, func(id string, _ *copyState) bool { _, ok := r.cfg.Volumes.DesiredFor(id); return !ok })
	maps.DeleteFunc(r.synced, func(_ string, s syncedState) bool { return time.Now().After(s.until) })
	r.mu.Unlock()

	for name, g := range groups { // first, so that no volume is ever in two groups
		if !slices.EqualFunc(g.volumes, wanted[name], func(a, b app.DesiredVolume) bool { return a.ID == b.ID && a.Epoch == b.Epoch }) {
			g.stop()
			delete(groups, name)
		}
	}

	for name, volumes := range wanted {
		if g := groups[name]; g != nil {
			g.setCopies(ctx, running, volumes)
		} else {
			groups[name] = r.startGroup(ctx, running, volumes)
		}
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	r.groups = groups
}

// linkFor returns the link that sends a volume to a cell, or nil.
func (r *Replicator) linkFor(id, cell string) *link {
	v, _ := r.cfg.Volumes.DesiredFor(id)
	r.mu.Lock()
	defer r.mu.Unlock()
	if g := r.groups[v.Group]; g != nil && slices.Contains(idsOf(g.volumes), id) {
		return g.links[cell]
	}
	return nil
}
