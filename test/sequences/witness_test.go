package sequences

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"
)

// A report is what testdata/writer sends when it starts, and after each write.
type report struct {
	Writer          string // unique for each process
	Service         string
	Index           int    `json:",string"`
	Variable, Image string // together, its version
	Stopping        bool   // it has got the stop signal
	HasBallast      bool   // it has carried out orders.Ballast
	Broken          bool   // it never answers a client
	Stores          []store

	at time.Time
}

// A store is one file of a writer.
type store struct {
	Name      string // of its kind of mount
	Records   string // the whole file, with a record on each line
	Error     string // why it can't be used
	Contended bool   // another process had its lock
}

// orders are the answer to a report.
type orders struct{ Crash, Idle, Ballast bool }

// A storeKey identifies data that must outlast containers, and the names of their services.
type storeKey struct {
	mount string
	role  string // db or cache; for a volume of an instance, the service's name
	index int
}

// A ledger has the acknowledged records of each store.
type ledger map[storeKey]string

// A witness hears from all writers of a project, and so notices violations that only last for a moment.
// A record is acknowledged once the witness has seen it.
type witness struct {
	mu       sync.Mutex
	acked    ledger
	rewinds  map[storeKey][]string // earlier states to which a store may go back
	writers  map[string]report     // the last report of each
	ignored  string                // a kind of mount whose records aren't meant to last
	idle     bool                  // writers don't write
	ballast  bool                  // writers keep changing a large file
	crashing *report               // the instance that fails for as long as it has this version
	down     *report               // the instance that has crashed and isn't back yet
	rolling  bool                  // no healthy instance may stop while one is down
	recovers bool                  // nobody attends the deploy, so a broken version's records may be rolled back
	first    *violation

	diskFails bool // writes may fail, and then acknowledge nothing
}

func newWitness() *witness {
	return &witness{acked: ledger{}, rewinds: map[storeKey][]string{}, writers: map[string]report{}}
}

func (w *witness) ServeHTTP(resp http.ResponseWriter, req *http.Request) {
	var r report
	if json.NewDecoder(req.Body).Decode(&r) == nil {
		_ = json.NewEncoder(resp).Encode(w.hear(r)) // the writer may have been killed
	}
}

// locked calls fn, which may use the witness's fields.
func (w *witness) locked(fn func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	fn()
}

func (r report) sameInstance(other *report) bool {
	return other != nil && r.Service == other.Service && r.Index == other.Index
}

func (r report) key(s store) storeKey {
	if mountNamed(s.Name).perInstance {
		return storeKey{s.Name, r.Service, r.Index}
	}
	return storeKey{s.Name, strings.TrimRight(r.Service, "0123456789"), r.Index}
}

func (w *witness) hear(r report) orders {
	w.mu.Lock()
	defer w.mu.Unlock()

	r.at = time.Now()
	w.writers[r.Writer] = r
	for _, s := range r.Stores {
		if s.Name != w.ignored {
			w.checkStore(r, s)
		}
	}

	crash := r.sameInstance(w.crashing) && r.Variable == w.crashing.Variable && r.Image == w.crashing.Image
	switch {
	case crash:
		w.down = &r
	case r.sameInstance(w.down):
		w.down = nil
	case w.rolling && w.down != nil && r.Stopping:
		w.found(healthyStopped, "", "the healthy instance %d was stopped while instance %d was down", r.Index, w.down.Index)
	}
	return orders{Crash: crash, Idle: w.idle, Ballast: w.ballast}
}

func (w *witness) checkStore(r report, s store) {
	key := r.key(s)
	if r.Broken && w.recovers {
		w.rewinds[key] = append(w.rewinds[key], w.acked[key])
	}

	has := func(records string) bool { return strings.HasPrefix(s.Records, records) }
	switch {
	case strings.Contains(s.Records, forkPrefix):
		w.found(changedByFork, s.Name, "%s/%d has a record that a fork has written", r.Service, r.Index)
	case s.Contended:
		w.found(twoWriters, s.Name, "%s/%d started while another container was writing to its data", r.Service, r.Index)
	case s.Error != "" && w.diskFails:
	case s.Error != "":
		w.found(recordsLost, s.Name, "%s/%d can't use its data: %s", r.Service, r.Index, s.Error)
	case has(w.acked[key]) || slices.ContainsFunc(w.rewinds[key], has):
		w.acked[key] = s.Records
	default:
		w.found(recordsLost, s.Name, "%s/%d lacks some of the %d acknowledged records; its file has %d",
			r.Service, r.Index, strings.Count(w.acked[key], "\n"), strings.Count(s.Records, "\n"))
	}
}

func (w *witness) found(k kind, mount, format string, args ...any) {
	if w.first == nil {
		w.first = &violation{kind: k, mount: mount, detail: fmt.Sprintf(format, args...)}
	}
}

// err returns the first violation, or nil.
func (w *witness) err() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.first == nil {
		return nil
	}
	return w.first
}

// mark returns what has been acknowledged so far.
func (w *witness) mark() ledger {
	w.mu.Lock()
	defer w.mu.Unlock()
	return maps.Clone(w.acked)
}

// allowRewind lets the stores that match lose what was written after a mark, until confirm is called for their writers.
// With a nil mark they may lose everything.
func (w *witness) allowRewind(mark ledger, match func(storeKey) bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for key := range w.acked {
		if match(key) {
			w.rewinds[key] = append(w.rewinds[key], mark[key])
		}
	}
}

// confirm ends allowRewind for the stores in the reports.
func (w *witness) confirm(reports []report) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, r := range reports {
		for _, s := range r.Stores {
			delete(w.rewinds, r.key(s))
		}
	}
}

// heardSince returns the last report of each writer that has sent one after t.
func (w *witness) heardSince(t time.Time) []report {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.DeleteFunc(slices.Collect(maps.Values(w.writers)), func(r report) bool { return r.at.Before(t) })
}
