// Package alerts tells people when something in the cluster goes wrong, and when the problem is over. Package
// alertrules finds the current problems; this package waits until a problem has persisted, remembers in the store who
// has been told, and sends the messages.
//
// Without receivers, a Set neither polls nor writes, and looks at the cluster only when somebody asks. Start reading at
// Set.Run.
package alerts

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"lattice/app"
	"lattice/diagnose/alertrules"
	"lattice/internal/egress"
	"lattice/internal/keyfile"
	"lattice/internal/table"
)

// checkInterval is how often the cluster is looked at while there are receivers.
const checkInterval = 3 * time.Second

// Kinds of rows in the store.
const (
	kindRecord   = "alert"
	kindReceiver = "alert-receiver"
	kindSilence  = "alert-silence"
	kindLeader   = "alert-leader" // one row with the name of the leader, unless that has stopped in order
)

// Config configures a Set. All fields but Speed are required.
type Config struct {
	Store   table.Store
	Term    context.Context // is done when the store can no longer be written
	Key     *keyfile.Key    // encrypts the URLs of receivers
	Leader  string          // the name of this brain
	Cluster string          // names the cluster in messages

	// Observe returns the state of the cluster, except for the parts that a Set knows itself. Unless project is "", the apps,
	// volumes and releases of other projects may be missing.
	Observe func(project string) alertrules.Input
	Dialer  func(r app.AlertReceiver) egress.Dialer // for the connections to a receiver
	Emit    func(app.Event)
	Log     *slog.Logger

	Speed int // how many times faster than usual alerts begin and end, for tests; 0: as usual
}

// A Set has the alerts, receivers and silences of a cluster during a term, and is safe for concurrent use.
type Set struct {
	cfg       Config
	receivers *table.Table[storedReceiver]
	silences  *table.Table[app.Silence]
	wake      chan struct{}

	mu           sync.Mutex // guards what follows
	tracker      *tracker
	links        map[string]*link // by the name of a receiver
	watching     bool             // there are receivers, so the tracker is up to date
	formerLeader string           // doesn't change
	storedLeader string
}

// Open loads the receivers, the silences and the open alerts.
func Open(cfg Config) (*Set, error) {
	s := &Set{cfg: cfg, wake: make(chan struct{}, 1), tracker: newTracker(time.Now(), cfg.Speed), links: map[string]*link{}}
	var errs [4]error
	var records, leader map[string][]byte
	s.receivers, errs[0] = table.Open[storedReceiver](cfg.Store, kindReceiver)
	s.silences, errs[1] = table.Open[app.Silence](cfg.Store, kindSilence)
	records, errs[2] = cfg.Store.Rows(kindRecord)
	leader, errs[3] = cfg.Store.Rows(kindLeader)
	if err := errors.Join(errs[:]...); err != nil {
		return nil, err
	}

	s.tracker.load(records)
	_ = json.Unmarshal(leader["name"], &s.storedLeader) // without it, there was no failover
	s.formerLeader = s.storedLeader
	s.watching = len(s.receivers.All()) > 0
	return s, nil
}

// Run watches the cluster and sends messages until ctx is done.
func (s *Set) Run(ctx context.Context) error {
	var sending sync.WaitGroup
	for ctx.Err() == nil {
		var tick <-chan time.Time
		if wait := s.check(ctx, &sending); wait > 0 {
			tick = time.After(wait)
		}
		select {
		case <-ctx.Done():
		case <-s.wake:
		case <-tick:
		}
	}
	sending.Wait()
	if s.cfg.Term.Err() == nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.save("")
	}
	return nil
}

func (s *Set) checkSoon() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// check updates the alerts and starts to send the messages that are due. The result is when to check again, or 0 if
// there are no receivers.
func (s *Set) check(ctx context.Context, sending *sync.WaitGroup) time.Duration {
	if len(s.receivers.All()) == 0 {
		s.mu.Lock()
		defer s.mu.Unlock()

		for key := range s.tracker.records {
			s.tracker.changed[key] = true
		}

		clear(s.tracker.records)
		s.watching = false
		s.tracker.pending = nil
		s.save("")
		return 0
	}

	conditions, now := s.detect("")
	s.mu.Lock()
	defer s.mu.Unlock()

	if ctx.Err() != nil { // what was seen may be the end of the term
		return 0
	}

	receivers := s.receivers.All()
	audience := func(a app.Alert) (names []string) {
		for name, r := range receivers {
			if s.wants(r.AlertReceiver, a, now) {
				names = append(names, name)
			}
		}
		return names
	}
	for _, a := range s.tracker.update(now, conditions, !s.watching, audience) {
		s.emit(a)
	}

	s.watching = true
	s.save(s.cfg.Leader)
	wait := checkInterval / s.tracker.speed
	for name, r := range receivers {
		switch l := s.link(name); {
		case now.Before(l.next):
			wait = min(wait, l.next.Sub(now))
		case !l.busy:
			l.busy = true
			wait = min(wait, cmp.Or(time.Duration(r.Heartbeat), wait))
			sending.Go(func() { s.deliver(ctx, r, l) })
		}
	}

	return wait
}

// detect returns the current problems, and the time of the observation. Unless project is "", only that project's are reliable.
func (s *Set) detect(project string) ([]alertrules.Condition, time.Time) {
	in := s.cfg.Observe(project)
	s.mu.Lock()
	in.Leader = s.cfg.Leader
	in.FormerLeader = s.formerLeader
	in.LeadsSince = s.tracker.started
	in.Open = s.tracker.open()
	s.mu.Unlock()
	return alertrules.Detect(in), in.Now
}

func (s *Set) emit(a app.Alert) {
	e := app.Event{Kind: app.EventAlertOpened, Index: app.NoIndex, Message: a.Summary}
	if !a.EndedAt.IsZero() {
		e.Kind = app.EventAlertClosed
	}
	if a.PartOf == "" {
		s.cfg.Emit(e)
	}
}

// save writes the changed records, and the name of the leader. Messages don't wait for the write to succeed, because
// the alert may be about the store's disk. The caller holds s.mu.
func (s *Set) save(leader string) {
	b := table.Batch{}
	var err error
	for key := range s.tracker.changed {
		if r := s.tracker.records[key]; r != nil {
			err = errors.Join(err, b.Put(kindRecord, key, r))
		} else {
			b.Delete(kindRecord, key)
		}
	}

	if leader != s.storedLeader {
		err = errors.Join(err, b.Put(kindLeader, "name", leader))
	}
	if err = errors.Join(err, table.WriteInParts(s.cfg.Store, b)); err == nil {
		clear(s.tracker.changed)
		s.storedLeader = leader
	} else if s.cfg.Term.Err() == nil {
		s.cfg.Log.Warn("can't save which alerts were sent", "err", err)
	}
}

// Alerts returns the open alerts of a project, or with "" all of them, the newest first.
func (s *Set) Alerts(project string) []app.Alert {
	s.mu.Lock()
	all := s.tracker.open()
	watching := s.watching
	s.mu.Unlock()

	if !watching {
		conditions, now := s.detect(project)
		for _, c := range conditions {
			hasMachine := c.PartOf == "" || slices.ContainsFunc(all, func(a app.Alert) bool { return a.ID == c.PartOf })
			if s.tracker.lasted(c, now) && hasMachine {
				all = append(all, c.Alert)
			}
		}
	}

	all = slices.DeleteFunc(all, func(a app.Alert) bool { return project != "" && a.Project != project })
	for i, a := range all {
		all[i].SilencedUntil = s.silencedUntil(a, time.Now())
	}

	slices.SortFunc(all, func(a, b app.Alert) int { return cmp.Or(b.Since.Compare(a.Since), cmp.Compare(a.ID, b.ID)) })
	return all
}

// wants reports whether a receiver is to be told of an alert now.
func (s *Set) wants(r app.AlertReceiver, a app.Alert, now time.Time) bool {
	itself := a.Rule == app.AlertDelivery && a.Problem == cantReach+r.Name
	return r.Hears(a) && !itself && s.silencedUntil(a, now).IsZero()
}

// silencedUntil returns the end of the last silence that covers an alert, or zero.
func (s *Set) silencedUntil(a app.Alert, now time.Time) (until time.Time) {
	for _, silence := range s.silences.Each {
		if silence.Until.After(now) && silence.Until.After(until) && silence.Covers(a) {
			until = silence.Until
		}
	}
	return until
}

// Silences returns the silences that haven't ended, sorted by their end.
func (s *Set) Silences() (all []app.Silence) {
	for _, silence := range s.silences.Each {
		if silence.Until.After(time.Now()) {
			all = append(all, silence)
		}
	}
	slices.SortFunc(all, func(a, b app.Silence) int { return cmp.Or(a.Until.Compare(b.Until), cmp.Compare(a.ID, b.ID)) })
	return all
}

// AddSilence adds a valid silence, or replaces the silence with the same match and project.
func (s *Set) AddSilence(add app.Silence) (app.Silence, error) {
	add.ID = digest(add.Project + "/" + add.Match)
	return add, s.silences.Change(func(changes map[string]*app.Silence) error {
		count := 0
		for id, other := range s.silences.Each {
			if !other.Until.After(time.Now()) {
				changes[id] = nil
			} else if (other.Project == add.Project || other.User == add.User) && id != add.ID {
				count++
			}
		}
		if count >= app.MaxSilences {
			return app.Conflict("there are already %d silences: use a pattern, or end some with 'ltc alert unsilence'", count)
		}

		changes[add.ID] = &add
		return nil
	})
}

// RemoveSilence ends a silence, if it exists.
func (s *Set) RemoveSilence(id string) error {
	defer s.checkSoon()
	return s.silences.Delete(id)
}

// digest returns a short name for a text.
func digest(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:8])
}
