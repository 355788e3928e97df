// Package lease makes sure that a volume's primary has stopped serving the volume before another cell begins.
//
// With automatic failover, the instances that use a volume run only while the primary holds a lease from any of the
// volume's witnesses, which are other cells. To fail over, the brain sets a fence. A witness then grants no more
// leases, and reports the fence once the leases already granted have expired. When all witnesses have reported the
// fence, the primary is known to have no lease, even if the primary is unreachable.
//
// No clocks are compared. The primary counts from before sending the request, and a witness from the time of the
// answer, plus a margin. So a lost, late or duplicated message can only make the lease shorter for the primary, or
// longer for the witness.
//
// A witness doesn't save ordinary leases, and after a restart assumes that it has just granted a lease. Long leases are
// saved: a primary requests a long lease before its process stops, and the next process gives that lease back.
//
// Start reading at Leases.Run in holder.go, and at Leases.grant in witness.go.
package lease

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"maps"
	"net/http"
	"os"
	"reflect"
	"slices"
	"sync"
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/internal/atomicfile"
	"lattice/internal/notify"
)

// Path is the URL path, on the port for other cells, at which POST requests must be passed to Leases.Serve.
const Path = "/leases"

const (
	renewals        = 5       // requests to each witness during one lease
	maxMessageBytes = 4 << 20 // enough for 15,000 volumes
	maxInSyncBytes  = 1 << 10 // of the names that a primary can make a witness save for a volume
)

// Peers sends requests to other cells and verifies their identity.
type Peers interface {
	Do(ctx context.Context, cell, method, path string, body io.Reader) (*http.Response, error)
}

// Config configures Leases.
type Config struct {
	Cell  string // the ID of this cell
	File  string // the state file, created only when there is state to save
	Peers Peers

	// Enforce makes the kernel stop the instances that use each volume when Leases.Remaining has passed. The result has
	// the ID of every volume that instances on the cell use, and says whether all of that volume's instances can be
	// stopped this way.
	Enforce func() (map[string]bool, error)

	// Settled reports whether the cell's snapshots of a volume no longer change, because of a fence.
	Settled func(id string, fence uint64) bool

	// InSync returns the copies of this cell's volume that lack at most the writes of the last maxLag, in an epoch.
	InSync func(id string, epoch uint64, maxLag time.Duration) app.InSyncCopies

	Changed func() // is called when the result of Leases.AddTo has changed
	Log     *slog.Logger

	// For tests. All cells of a cluster must have the same durations.
	Duration time.Duration        // 0: app.LeaseDuration
	Long     time.Duration        // 0: app.LongLeaseDuration
	Now      func() time.Duration // nil: the time since the machine booted, including suspends
}

// A volume is a cell's record of a volume that needs a lease, is fenced, or has had another primary.
type volume struct {
	Epoch     uint64   `json:"epoch,omitempty"`
	Primary   string   `json:"primary"`
	Witnesses []string `json:"witnesses,omitempty"`
	Version   uint64   `json:"version,omitempty"` // the version of Witnesses
	Fence     uint64   `json:"fence,omitempty"`

	// Armed means that this cell is the primary, and needs a lease. Armed is set when the first lease arrives, so that
	// turning automatic failover on stops nothing. The brain doesn't rely on the lease before that.
	Armed bool `json:"armed,omitempty"`

	// InSync is what the primary said when it last got a lease from this cell, with this Epoch and Version. It's only saved when
	// the set of cells changes, so that renewals cause no writes.
	InSync app.InSyncCopies `json:"in_sync,omitempty"`

	// Gone means that the brain no longer mentions the volume. That permits nothing: the brain may not know that this
	// cell has the volume. The volume is forgotten once no instance uses it.
	Gone bool `json:"gone,omitempty"`
}

func (v volume) lease(id string) app.VolumeLease {
	return app.VolumeLease{ID: id, Epoch: v.Epoch, Witnesses: v.Witnesses, WitnessVersion: v.Version}
}

// state is the saved part of Leases.
type state struct {
	Volumes map[string]volume `json:"volumes"`        // by ID
	Long    map[string]string `json:"long,omitempty"` // the tokens of the long leases that this cell has granted, by volume
}

// Leases manages the leases that a cell holds as a primary or grants as a witness. The methods are safe for concurrent
// use.
type Leases struct {
	cfg  Config
	wake notify.Signal

	saveMu sync.Mutex // held while the file is written, which must not hold up renewals; lock it before mu

	mu      sync.Mutex // guards the fields below; all times are by Config.Now
	state   state
	changes int  // counts the changes of state
	saved   int  // changes, when it was last saved
	unknown bool // the file was damaged, and the brain hasn't been heard since

	opened   time.Duration            // until when the leases of an earlier process may last, apart from state.Long
	granted  map[string]grant         // the last lease, by volume
	extended map[string]time.Duration // when the leases in state.Long end

	held      map[string]*holding        // by volume
	confirmed map[string]app.VolumeLease // the leases that the kernel enforces, by volume
	used      map[string]bool            // the last result of Config.Enforce
}

// Open loads the state of an earlier process. If the state is damaged, Leases assumes the worst until the brain sends a
// desired state.
func Open(cfg Config) *Leases {
	cfg.Duration = cmp.Or(cfg.Duration, app.LeaseDuration)
	cfg.Long = cmp.Or(cfg.Long, app.LongLeaseDuration)
	if cfg.Now == nil {
		cfg.Now = sinceBoot
	}

	l := &Leases{
		cfg:      cfg,
		wake:     notify.NewSignal(),
		state:    state{map[string]volume{}, map[string]string{}},
		granted:  map[string]grant{},
		extended: map[string]time.Duration{},
		held:     map[string]*holding{},
	}
	l.opened = l.endOf(cfg.Duration)
	s, err := readState(cfg.File)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		cfg.Log.Error("the record of leases is damaged; instances with volumes wait for the brain", "file", cfg.File, "err", err)
		l.unknown, l.opened = true, l.endOf(cfg.Long)
		return l
	}

	maps.Copy(l.state.Volumes, s.Volumes)
	for id, token := range s.Long {
		l.state.Long[id], l.extended[id] = token, l.endOf(cfg.Long)
	}
	return l
}

func readState(file string) (s state, err error) {
	data, err := os.ReadFile(file)
	if err != nil {
		return s, err
	}
	err = json.Unmarshal(data, &s)
	return s, err
}

// endOf returns when a witness may assume that a lease granted now has ended. The margin is for clocks that run at
// different speeds, and for the time that the primary takes to tell the kernel.
func (l *Leases) endOf(d time.Duration) time.Duration {
	return l.cfg.Now() + d + d/100 + l.cfg.Duration/renewals
}

// SetDesired updates the volumes from a desired state. Pass only the brain's latest state: a saved state could undo a
// fence.
func (l *Leases) SetDesired(desired []app.DesiredVolume) {
	l.mu.Lock()
	defer l.mu.Unlock()

	all := map[string]volume{}
	for id, v := range l.state.Volumes {
		v.Gone = true
		all[id] = v
	}

	for _, d := range desired {
		old := l.state.Volumes[d.ID]
		mine := d.Primary == l.cfg.Cell
		var inSync app.InSyncCopies
		if d.Epoch == old.Epoch && d.WitnessVersion == old.Version {
			inSync = old.InSync
		}

		switch {
		case d.Epoch < old.Epoch: // from a brain that was restored from a backup
			all[d.ID] = old
			continue
		case len(d.Witnesses) == 0 && d.Fence == 0 && (mine || d.Epoch == 0):
			delete(all, d.ID)
		default:
			all[d.ID] = volume{
				Epoch:     d.Epoch,
				Primary:   d.Primary,
				Witnesses: d.Witnesses,
				Version:   d.WitnessVersion,
				Fence:     d.Fence,
				InSync:    inSync,
				Armed:     mine && len(d.Witnesses) > 0 && (old.Armed || l.unknown),
			}
		}

		if !all[d.ID].Armed {
			delete(l.held, d.ID)
		}
	}

	if l.unknown || !reflect.DeepEqual(all, l.state.Volumes) {
		l.state.Volumes = all
		l.unknown = false
		l.changes++
		l.wake.Notify()
	}
}

// save writes the state if it has changed.
func (l *Leases) save() error {
	l.saveMu.Lock()
	defer l.saveMu.Unlock()

	l.mu.Lock()
	changes := l.changes
	done := l.changes == l.saved
	data, err := json.Marshal(l.state)
	l.mu.Unlock()
	if done || err != nil {
		return err
	}
	if err := atomicfile.WriteFile(l.cfg.File, data); err != nil {
		return err
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	l.saved = changes
	return nil
}

// AddTo sets the Fences, Lapses and Leases of a report, sorted by volume. The report promises nothing that a restart
// could undo. Snapshots that are listed afterwards are final for these fences.
func (l *Leases) AddTo(r *wire.CellReport) {
	r.Fences = nil
	r.Lapses = nil
	r.Leases = nil

	l.mu.Lock()
	now := l.cfg.Now()
	saved := l.saved == l.changes
	for _, id := range slices.Sorted(maps.Keys(l.state.Volumes)) {
		v := l.state.Volumes[id]
		last := l.granted[id]
		ended := v.Primary != l.cfg.Cell && now >= max(l.opened, last.until, l.extended[id])
		if v.Gone {
			continue
		}

		if ended && slices.Contains(v.Witnesses, l.cfg.Cell) {
			r.Lapses = append(r.Lapses, app.VolumeLapse{ID: id, At: last.endsAt, InSync: v.InSync})
		}
		if ended && saved && v.Fence != 0 {
			r.Fences = append(r.Fences, app.VolumeFence{ID: id, Fence: v.Fence})
		}
		if c := l.confirmed[id]; saved && v.Armed && reflect.DeepEqual(c, v.lease(id)) {
			r.Leases = append(r.Leases, c)
		}
	}
	l.mu.Unlock()
	r.Fences = slices.DeleteFunc(r.Fences, func(f app.VolumeFence) bool { return !l.cfg.Settled(f.ID, f.Fence) })
}
