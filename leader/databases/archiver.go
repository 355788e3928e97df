package databases

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"lattice/app"
	"lattice/app/sessions"
	"lattice/apply/database"
	"lattice/internal/backoff"
)

// Once a minute, a round has each database that is awake archive its WAL, and prunes its archive. Base backups and the copy to the backup
// location run beside the rounds, because they can take long. The database never waits for any of this.

const archiveKind = "database-archives"

const (
	dueInterval    = 2 * time.Second // between two looks for rounds that are due
	roundInterval  = time.Minute
	busyInterval   = 10 * time.Second // between two rounds while room is short, or the server writes more than busyBytes in one
	busyBytes      = 128 << 20
	roundTimeout   = 30 * time.Minute
	baseTimeout    = 24 * time.Hour
	baseRetryDelay = 5 * time.Minute
	maxBasesAtOnce = 2
)

// An archiveRecord exists for each database that has point-in-time recovery, or whose data may have had it.
type archiveRecord struct {
	IsOff bool `json:"is_off,omitempty"` // Data is then the last that was cleared of its archive and its replication slot

	MaxMB int `json:"max_mb,omitempty"` // see api.RecoverySettings

	Data   string `json:"data,omitempty"`   // what the database ran on in the last round; see Manager.dataOf
	Tenure string `json:"tenure,omitempty"` // changes with Data; see package database
	Head   uint64 `json:"head,omitempty"`   // see database.Inventory

	IsCurrent bool  `json:"is_current,omitempty"` // the last window of the current volume reached the last round
	IsPaused  bool  `json:"is_paused,omitempty"`  // the last round has found no room to go on; see database.Upkeep
	Bytes     int64 `json:"bytes,omitempty"`
	MaxBytes  int64 `json:"max_bytes,omitempty"`

	Volumes map[string]history `json:"volumes,omitempty"` // by ID; also those that the database has used earlier
}

// A history is what an archive can restore.
type history struct {
	Version version        `json:"version"`
	Windows app.TimeRanges `json:"windows"`
}

// An archiver is what the leader knows about a database's archive besides its record.
type archiver struct {
	mu        sync.Mutex // guards all fields
	nextAt    time.Time  // of the next round
	container string     // the GUID of the one that had the last round
	isRunning bool       // Run has begun a round
	latest    *archiveRecord
	stopBase  context.CancelFunc // nil unless a base backup is being taken
	baseFrom  uint64             // see database.Inventory.Plan
	baseAfter time.Time          // when a base backup may be tried again
	readers   int                // restores and uploads that need the files of an earlier round
	restores  int                // those of the readers that are restores
	troubles  map[task]trouble

	copying map[database.FileKind]bool // the uploads that are running: of base backups, or of all other files
	offsite map[string]app.TimeRanges  // by tenure; nil until the location was read

	offsiteBases []string // the names of the base backups that were last seen there, and then their tenure
}

func (m *Manager) archiverOf(name string) *archiver {
	a, exists := m.archivers.Load(name)
	if !exists {
		a, _ = m.archivers.LoadOrStore(name, &archiver{troubles: map[task]trouble{}, copying: map[database.FileKind]bool{}})
	}
	return a.(*archiver)
}

func (a *archiver) locked(do func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	do()
}

// keepFiles keeps rounds from deleting files until release is called, unless the database needs the room.
func (a *archiver) keepFiles() (release func()) {
	add := func(n int) {
		a.locked(func() {
			a.readers += n
			a.restores += n
		})
	}
	add(1)
	return func() { add(-1) }
}

// archiveOf returns the record of a database's archive with the times of the last round, which aren't stored while nothing else changes.
func (m *Manager) archiveOf(name string) (rec archiveRecord, isOn bool) {
	rec, exists := m.archives.Get(name)
	if !exists || rec.IsOff {
		return archiveRecord{}, false
	}

	a := m.archiverOf(name)
	a.locked(func() {
		if a.latest != nil && a.latest.Tenure == rec.Tenure {
			rec.Volumes = a.latest.Volumes
		}
	})
	return rec, true
}

// canRecover reports whether a database can have point-in-time recovery.
func (m *Manager) canRecover(name string, t *database.Template, major string) bool {
	return t.CanRecover(major) && m.cfg.Scheduler.Project(app.ProjectOf(name)).Fork == nil
}

// dataOf identifies the data in a volume. It changes with each restore, rollback, failover and move.
func (m *Manager) dataOf(v app.VolumeStatus) string {
	return fmt.Sprint(m.cfg.StoreID, "/", v.ID, "/", v.Epoch)
}

// Run keeps the archives until ctx is done.
func (m *Manager) Run(ctx context.Context) error {
	var running sync.WaitGroup
	defer running.Wait()

	ctx = app.WithPrincipal(ctx, app.System())
	running.Go(func() { m.sweepOffsite(ctx) })
	for backoff.Tick(ctx, dueInterval) {
		for name := range m.archives.All() {
			s, err := m.load(name)
			i := slices.IndexFunc(s.status.Instances, func(in app.Instance) bool { return in.Accepting() && !in.Asleep() })
			if err != nil || s.Change != nil || i < 0 {
				continue
			}

			if a := m.archiverOf(name); a.beginRound(s.status.Instances[i].GUID) {
				running.Go(func() {
					defer a.locked(func() { a.isRunning = false })
					m.keepArchive(ctx, s, &running)
				})
			}
		}
	}
	return nil
}

// beginRound reports whether a round is due in a container, and marks it as running then. A new container may have other data, which has
// no protection until its first round.
func (a *archiver) beginRound(container string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()

	if a.isRunning || (container == a.container && time.Now().Before(a.nextAt)) {
		return false
	}
	a.isRunning = true
	a.container = container
	a.nextAt = time.Now().Add(roundInterval - dueInterval)
	return true
}

// keepArchive makes a round, and starts the work that is due in running.
func (m *Manager) keepArchive(ctx context.Context, s service, running *sync.WaitGroup) {
	name := s.status.App.Name
	a := m.archiverOf(name)
	r, err := m.round(ctx, s, true)
	if errors.Is(err, errNoArchive) {
		if err := m.clearNewData(ctx, s); err != nil && ctx.Err() == nil {
			m.cfg.Log.Warn("can't drop the replication slot of a database without point-in-time recovery", "database", name, "err", err)
		}
		return
	}
	if ctx.Err() != nil {
		return
	}
	a.report(archiving, err)
	if r.server == nil {
		return
	}

	m.beginCopies(ctx, r, running)
	a.locked(func() {
		if r.upkeep.BaseBytes == 0 || a.stopBase != nil || time.Now().Before(a.baseAfter) {
			return
		}

		ctx, cancel := context.WithTimeout(ctx, baseTimeout)
		a.stopBase = cancel
		a.baseFrom = r.Head
		running.Go(func() { m.takeBase(ctx, a, r) })
	})
}

func (m *Manager) takeBase(ctx context.Context, a *archiver, r roundResult) {
	release, err := m.baseSlots.Acquire(ctx, struct{}{})
	if err == nil {
		err = r.server.TakeBase(ctx, r.upkeep.BaseBytes)
		release()
	}

	a.report(takingBase, err)
	a.locked(func() {
		a.stopBase()
		a.stopBase = nil
		a.baseFrom = 0
		a.nextAt = time.Now().Add(dueInterval) // it can only be used with the WAL that follows it
		if t := a.troubles[takingBase]; err != nil && t.last.After(t.since) {
			a.baseAfter = time.Now().Add(baseRetryDelay)
		}
	})
}

// A roundResult is an archive after a round.
type roundResult struct {
	database.Inventory
	upkeep database.Upkeep
	server *database.Server // nil if the archive wasn't listed
	tenure string
	backup app.DatabaseBackup
}

var errNoArchive = errors.New("point-in-time recovery is off")

// round archives the WAL of a database that is ready, and prunes and records its archive. Without isBackground, it wakes the database.
func (m *Manager) round(ctx context.Context, s service, isBackground bool) (r roundResult, err error) {
	ctx, cancel := context.WithTimeout(app.WithPrincipal(ctx, app.System()), roundTimeout)
	defer cancel()

	name := s.status.App.Name
	a := m.archiverOf(name)
	endTurn, err := m.turns.Acquire(ctx, name)
	if err != nil {
		return r, err
	}
	defer endTurn()

	rec, isOn := m.archiveOf(name)
	if !isOn {
		return r, errNoArchive
	}
	if major := s.Versions[0].Major; !s.template.CanRecover(major) {
		return r, fmt.Errorf("the version %s of %s doesn't support that", cmp.Or(major, "unknown"), s.Template)
	}
	server, volume, err := m.archiveServer(s, isBackground)
	if err != nil {
		return r, err
	}

	if data := m.dataOf(volume); rec.Data != data {
		rec.Data = data
		rec.Tenure = strings.ToLower(rand.Text()[:12])
		rec.IsCurrent = false
		rec.IsPaused = false
		if err := m.archives.Put(name, rec); err != nil {
			return r, err
		}
	}

	var baseFrom uint64 // from before the listing, which may just miss the base backup
	var isBeingRead, isRestoring bool
	a.locked(func() {
		baseFrom = a.baseFrom
		isBeingRead = a.readers > 0
		isRestoring = a.restores > 0 || !isBackground
	})
	if r.Inventory, err = server.ArchiveWAL(ctx, rec.Tenure, rec.IsPaused); err != nil {
		return r, err
	}
	r.upkeep = r.Plan(time.Now(), int64(rec.MaxMB)<<20, baseFrom)
	if isRestoring {
		r.upkeep = r.upkeep.DuringRestore()
	}
	if !isBeingRead || r.upkeep.HasShrunk {
		if err := server.RemoveFiles(ctx, r.upkeep.Remove); err != nil {
			return r, err
		}
	}

	r.Files = r.Files.Without(r.upkeep.Remove)
	r.server = server
	r.tenure = rec.Tenure
	r.backup = m.Describe(volume.VolumeKey)
	a.report(growing, describePause(name, r))
	if loss := describeLoss(name, r.upkeep); loss != nil {
		a.report(keeping, loss)
	}
	if err := m.recordRound(s, rec, volume.ID, r); err != nil || r.Problem == "" {
		return r, err
	}
	return r, errors.New(r.Problem)
}

// archiveServer returns the server of a database, and the volume that it runs on.
func (m *Manager) archiveServer(s service, isBackground bool) (*database.Server, app.VolumeStatus, error) {
	// The instance is older than the volume's epoch. If that has changed since, its container is gone, or is on another cell.
	name := s.status.App.Name
	i := slices.IndexFunc(s.status.Instances, app.Instance.Accepting)
	volume := m.volumesOf(name)[s.Versions[0].Volume]
	if i < 0 || s.status.Instances[i].Cell != volume.Cell {
		return nil, volume, errBusy(name)
	}

	server := m.serverIn(s.status.App, s.template, s.status.Instances[i])
	server.LimitMB = volume.Policy.SizeMB
	open := server.Open
	server.Open = func(ctx context.Context, r sessions.Request) (sessions.Conn, error) {
		r.Background = isBackground
		return open(ctx, r)
	}
	return server, volume, nil
}

// recordRound updates the record of an archive. An idle database causes no writes to the store.
func (m *Manager) recordRound(s service, was archiveRecord, volumeID string, r roundResult) error {
	name := s.status.App.Name
	windows := r.Files.Windows()

	rec := was
	rec.Head = r.Head
	rec.Bytes = r.Files.Bytes()
	rec.MaxBytes = r.upkeep.MaxBytes
	rec.IsCurrent = r.IsCurrent() && !r.upkeep.Pause
	rec.IsPaused = r.upkeep.Pause
	rec.Volumes = maps.Collect(maps.All(was.Volumes))
	rec.Volumes[volumeID] = history{Version: s.Versions[0], Windows: windows}
	maps.DeleteFunc(rec.Volumes, func(id string, h history) bool {
		return id != volumeID && len(h.Windows.Since(time.Now().Add(-app.RecoveryWindow))) == 0
	})

	a := m.archiverOf(name)
	a.locked(func() {
		a.latest = &rec
		isBusy := was.Head != 0 && r.Head > was.Head+busyBytes
		if isBusy || was.IsPaused || rec.IsPaused {
			a.nextAt = time.Now().Add(busyInterval)
		}
	})

	hasSameStart := func(a, b app.TimeRange) bool { return a.From.Equal(b.From) }
	isUnchanged := rec.Head == was.Head && rec.IsCurrent == was.IsCurrent && rec.IsPaused == was.IsPaused && rec.Bytes == was.Bytes &&
		slices.EqualFunc(windows, was.Volumes[volumeID].Windows, hasSameStart)
	if isUnchanged && was.MaxBytes != 0 {
		return nil
	}
	return m.putArchive(name, rec)
}

// putArchive stores the record of an archive, unless that was deleted meanwhile.
func (m *Manager) putArchive(name string, rec archiveRecord) error {
	return m.archives.Change(func(changes map[string]*archiveRecord) error {
		if stored, exists := m.archives.Get(name); exists && !stored.IsOff {
			changes[name] = &rec
		}
		return nil
	})
}

// catchUp brings the archive of a database up to date before that leaves its volume. After a failure, its window ends a little earlier.
func (m *Manager) catchUp(ctx context.Context, s service) {
	name := s.status.App.Name
	if s.Change == nil && s.status.ServerState() == "ready" {
		if _, err := m.round(ctx, s, false); err != nil && !errors.Is(err, errNoArchive) {
			m.cfg.Log.Warn("can't archive the last WAL of a database", "database", name, "err", err)
		}
	}
	if rec, isOn := m.archiveOf(name); isOn {
		_ = m.putArchive(name, rec) // the next write reports a store that fails
	}
}

// recoveryOf returns nil unless a database has point-in-time recovery.
func (m *Manager) recoveryOf(s service) *app.Recovery {
	name := s.status.App.Name
	rec, isOn := m.archiveOf(name)
	if !isOn {
		return nil
	}

	r := &app.Recovery{Bytes: rec.Bytes, MaxBytes: rec.MaxBytes}
	if problems := m.problemsOf(name, time.Now()); len(problems) > 0 {
		r.Problem = problems[0].String()
	}
	for _, src := range m.sourcesOf(s) {
		r.Windows = append(r.Windows, src.Windows...)
		if src.tenure != "" {
			r.Offsite = append(r.Offsite, src.Windows...)
		}
	}

	r.Windows = append(app.TimeRanges{}, r.Windows.Since(time.Time{})...)
	r.Offsite = r.Offsite.Since(time.Time{})
	return r
}
