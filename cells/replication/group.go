package replication

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"lattice/app"
	"lattice/internal/backoff"
	"lattice/internal/diskspace"
	"lattice/internal/notify"
)

// maxPause limits how long the users of several volumes are frozen for a snapshot.
const maxPause = 10 * time.Second

// A group is a set of volumes that are copied together, on their primary. A group lasts as long as the members and
// their epochs stay the same.
type group struct {
	r       *Replicator
	volumes []app.DesiredVolume // only their IDs, keys, epochs and bases stay valid
	origin  time.Time           // the origin of the ticks, which all links share in order to send the same heads
	cancel  context.CancelFunc
	done    chan struct{} // closed when it no longer deletes snapshots

	snapshotting notify.Mutex // held while snapshots are taken or deleted; guards head
	head         head

	links     map[string]*link // by cell; guarded by r.mu
	wantsMore bool             // the group has fewer copies than the policy asks for; guarded by r.mu
}

// A head is the newest snapshot of a group.
type head struct {
	name      string
	ids       []string  // of the volumes that have it
	checkedAt time.Time // when the volumes were last found unchanged
}

// A member is a volume of a group, with its snapshots at some moment.
type member struct {
	app.DesiredVolume
	snapshots []app.Snapshot
}

// newest returns the newest transient snapshot of the current epoch; zero: there is none.
func (m member) newest() app.Snapshot { return newestHead(m.snapshots, m.Epoch) }

func (r *Replicator) startGroup(ctx context.Context, running *sync.WaitGroup, volumes []app.DesiredVolume) *group {
	g := &group{r: r, volumes: volumes, origin: time.Now().Add(-rand.N(r.cfg.Interval)), done: make(chan struct{}), links: map[string]*link{}}
	g.setCopies(ctx, running, volumes) // before anything is deleted
	ctx, g.cancel = context.WithCancel(ctx)
	running.Go(func() {
		defer close(g.done)
		for backoff.Sleep(ctx, r.cfg.Interval) {
			g.prune()
		}
	})
	return g
}

// setCopies starts and stops links.
func (g *group) setCopies(ctx context.Context, running *sync.WaitGroup, volumes []app.DesiredVolume) {
	wanted := copiesOf(volumes)
	var obsolete []*link
	g.r.mu.Lock()
	for _, cell := range wanted {
		if g.links[cell] == nil {
			g.links[cell] = g.startLink(ctx, running, cell)
		}
	}

	for cell, l := range g.links {
		if !slices.Contains(wanted, cell) {
			obsolete = append(obsolete, l)
			delete(g.links, cell)
		}
	}

	g.wantsMore = slices.ContainsFunc(volumes, func(v app.DesiredVolume) bool { return len(v.Copies) < v.Policy.Copies })
	g.r.mu.Unlock()
	stopLinks(obsolete)
}

// stop returns when the group no longer takes, sends or deletes anything.
func (g *group) stop() {
	g.cancel()
	g.r.mu.Lock()
	links := slices.Collect(maps.Values(g.links))
	g.r.mu.Unlock()
	stopLinks(links)
	<-g.done
}

// nextTick returns when the next round is due.
func (g *group) nextTick() time.Time {
	return g.origin.Add((time.Since(g.origin)/g.r.cfg.Interval + 1) * g.r.cfg.Interval)
}

// members returns the volumes that are images by now, and fails while any volume has yet to begin its epoch, because a
// round without that volume would break up the sets that the copies have.
func (g *group) members() (all []member, err error) {
	for _, v := range g.volumes {
		image, ok := g.r.cfg.Volumes.Image(v.ID)
		if !ok {
			continue
		}
		if !image.Live || image.Epoch != v.Epoch {
			return nil, fmt.Errorf("volume %s isn't ready on cell %s", v.VolumeKey, g.r.cfg.Cell)
		}
		all = append(all, member{v, image.Snapshots})
	}

	return all, nil
}

// headFor returns a snapshot of the members that has all that was written before o.since, and takes a new snapshot if
// necessary. The head is kept until the link's next round. held lists the snapshots of the link's copy.
func (g *group) headFor(ctx context.Context, l *link, members []member, o order, held map[string][]string) (head, error) {
	g.snapshotting.Lock()
	defer g.snapshotting.Unlock()

	var ids []string
	for _, m := range members {
		ids = append(ids, m.ID)
	}

	if g.head.checkedAt.Before(o.since) || !slices.Equal(ids, g.head.ids) {
		h := head{ids: ids, checkedAt: time.Now()}
		unchanged, err := g.unchanged(members)
		if err != nil {
			return head{}, err
		}

		for _, name := range unchanged { // a restart needs no new snapshot
			if name == g.head.name || (g.head.name == "" && slices.Contains(held[ids[0]], name)) {
				h.name = name
			}
		}

		if h.name == "" {
			if h.name, err = g.snapshot(ctx, ids, o.purpose); err != nil {
				return head{}, fmt.Errorf("take a snapshot: %w", err)
			}
		}
		g.head = h
	}

	g.r.mu.Lock()
	defer g.r.mu.Unlock()
	l.needs = append(l.needs, g.head.name)
	return g.head, nil
}

// unchanged returns the transient snapshots of the current epochs since which no member has changed, oldest first.
func (g *group) unchanged(members []member) ([]string, error) {
	var common []string
	for i, m := range members { // all of them, so that their data is written out before their users are paused
		same, err := g.r.cfg.Volumes.Unchanged(m.ID)
		if err != nil {
			return nil, fmt.Errorf("volume %s: %w", m.VolumeKey, err)
		}

		image, _ := g.r.cfg.Volumes.Image(m.ID) // another link may have taken one meanwhile
		if i == 0 {
			common = same
		}
		common = slices.DeleteFunc(slices.Clone(common), func(name string) bool {
			s, _ := named(image.Snapshots, name)
			return s.Kind != app.SnapshotTransient || s.Epoch != m.Epoch || !slices.Contains(same, name)
		})
	}

	return common, nil
}

// snapshot takes simultaneous snapshots of the volumes. The leftovers of a failure never become a head.
func (g *group) snapshot(ctx context.Context, ids []string, p purpose) (name string, err error) {
	take := func(context.Context) error {
		s, release, err := g.r.cfg.Volumes.Snapshot(ids, app.Snapshot{Kind: app.SnapshotTransient})
		if err == nil {
			name = s.Name
			release()
		}
		return err
	}

	if len(ids) == 1 || p == flush {
		err = take(ctx)
	} else {
		err = g.r.cfg.Users.WhilePaused(ctx, ids, "a copy of its volumes", maxPause, take)
	}
	return name, err
}

// prune deletes the hidden snapshots that no copy needs, including leftovers of other operations.
func (g *group) prune() {
	g.snapshotting.Lock()
	defer g.snapshotting.Unlock()

	members, _ := g.members() // empty while the group isn't ready
	for _, m := range members {
		for _, s := range m.snapshots {
			if !s.Kind.IsHidden() || g.needs(m, s) {
				continue
			}
			err := g.r.cfg.Volumes.DeleteSnapshot(m.ID, s.Name)
			if err != nil && !errors.Is(err, app.ErrConflict) && !errors.Is(err, app.ErrNotFound) {
				g.r.cfg.Log.Warn("can't delete a snapshot that was taken for a copy", "volume", m.VolumeKey.String(), "err", err)
			}
		}
	}
}

// needs reports whether a transient snapshot is still of use. Without the snapshot, a copy that is away needs a full
// stream on returning, which is better than a full disk here. The caller holds snapshotting.
func (g *group) needs(m member, s app.Snapshot) bool {
	hasRoom := diskspace.Measure(g.r.cfg.Dir).Room() > 0
	g.r.mu.Lock()
	defer g.r.mu.Unlock()

	if synced := g.r.synced[m.ID]; synced.snapshot == s.Name && time.Now().Before(synced.until) {
		return true
	}
	for _, l := range g.links {
		if s.Name == cmp.Or(g.head.name, m.newest().Name) || (slices.Contains(l.needs, s.Name) && (hasRoom || l.failures < spareAfter)) {
			return true
		}
	}
	return s.Name == m.Base && g.wantsMore && hasRoom // for the former primary
}

// problems returns app.ReportedVolume.CopyProblems. The caller holds r.mu.
func (g *group) problems() (all map[string]string) {
	for cell, l := range g.links {
		if l.problem != "" {
			if all == nil {
				all = map[string]string{}
			}
			all[cell] = l.problem
		}
	}
	return all
}
