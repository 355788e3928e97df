package alerts

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"lattice/app"
	"lattice/diagnose/alertrules"
)

const (
	// clearTime is how long a condition must be gone before the alert is over. The time doubles each time the alert
	// comes back within flapWindow, at most maxDoublings times.
	clearTime    = 15 * time.Second
	flapWindow   = 15 * time.Minute
	maxDoublings = 5

	// A new leader closes no alert before the cells have reported, and background work has had time to fail again.
	settleTime        = 30 * time.Second
	problemSettleTime = 3 * time.Minute

	keepUndelivered = 24 * time.Hour // after the end of an alert
	maxUndelivered  = 2000           // ended alerts
)

// A record is an alert that is open, or that is over and still has to be sent.
type record struct {
	Alert      app.Alert `json:"alert"`
	OpenedAt   time.Time `json:"opened_at"`
	Occurrence string    `json:"occurrence,omitempty"`
	Told       []string  `json:"told,omitempty"`  // the receivers that have been told of the alert
	Owed       []string  `json:"owed,omitempty"`  // the receivers that are still due a message after the alert has ended
	Quiet      bool      `json:"quiet,omitempty"` // the alert has expired or was replaced, so there is no all-clear

	// FirstSummary is the summary in the alert's first message.
	FirstSummary string        `json:"first_summary,omitempty"`
	FirstRule    app.AlertRule `json:"first_rule,omitempty"`

	lastSeen time.Time // of its condition; zero: in an earlier term
}

func (r *record) key() string { return fmt.Sprintf("%x-%s", r.OpenedAt.UnixNano(), digest(r.Alert.ID)) }
func (r *record) ended() bool { return !r.Alert.EndedAt.IsZero() }

// A flap says how often an alert has ended lately.
type flap struct {
	count int
	last  time.Time
}

// A tracker turns conditions into alerts, and knows who has been told. A tracker does no I/O.
type tracker struct {
	started time.Time // of the term
	speed   time.Duration

	records map[string]*record   // by key
	changed map[string]bool      // keys of records that must be saved or deleted
	pending map[string]time.Time // since when conditions without an alert have lasted, by ID
	flaps   map[string]flap      // by ID
}

func newTracker(started time.Time, speed int) *tracker {
	return &tracker{
		started: started,
		speed:   time.Duration(max(1, speed)),
		records: map[string]*record{},
		changed: map[string]bool{},
		flaps:   map[string]flap{},
	}
}

// load adds the records of an earlier term. Damaged records are deleted, and any remaining problem is then announced
// again.
func (t *tracker) load(rows map[string][]byte) {
	for key, data := range rows {
		if r := new(record); json.Unmarshal(data, r) == nil && r.key() == key {
			t.records[key] = r
		} else {
			t.changed[key] = true
		}
	}
}

// passed reports whether d has passed between since and now.
func (t *tracker) passed(d time.Duration, since, now time.Time) bool {
	return now.Sub(since) >= d/t.speed
}

// open returns the open alerts.
func (t *tracker) open() (all []app.Alert) {
	for _, r := range t.records {
		if !r.ended() {
			all = append(all, r.Alert)
		}
	}
	return all
}

// lasted reports whether c seems to have lasted long enough, for when it hasn't been watched.
func (t *tracker) lasted(c alertrules.Condition, now time.Time) bool {
	return !c.Doubtful && t.passed(c.Hold, c.Since, now) && t.passed(min(c.Hold, settleTime), t.started, now)
}

// update opens and closes alerts, and returns the changed alerts. audience returns the receivers that would be told of
// an alert now. With catchUp, conditions may have begun before watching started.
func (t *tracker) update(now time.Time, all []alertrules.Condition, catchUp bool, audience func(app.Alert) []string) (changes []app.Alert) {
	open := map[string]*record{}
	pending := map[string]time.Time{}
	for _, r := range t.records {
		if !r.ended() {
			open[r.Alert.ID] = r
		}
	}

	end := func(r *record, at time.Time, quiet bool) {
		r.Owed = audience(r.Alert)
		r.Alert.EndedAt = at
		r.Quiet = quiet

		if quiet {
			r.Owed = slices.DeleteFunc(r.Owed, func(name string) bool { return slices.Contains(r.Told, name) })
		} else {
			r.Owed = slices.Compact(slices.Sorted(slices.Values(append(r.Owed, r.Told...))))
			t.flaps[r.Alert.ID] = flap{t.flaps[r.Alert.ID].count + 1, now}
		}

		t.changed[r.key()] = true
		changes = append(changes, r.Alert)
		delete(open, r.Alert.ID)
	}

	for _, c := range all {
		r := open[c.ID]
		if r != nil {
			r.lastSeen = now
		}
		if c.Doubtful {
			continue
		}
		if r != nil && r.Occurrence == c.Occurrence {
			c.Since = r.Alert.Since
			c.PartOf = r.Alert.PartOf
			r.Alert = c.Alert // only its texts change, which isn't worth a write
			continue
		}

		first := cmp.Or(t.pending[c.ID], now)
		if (!t.passed(c.Hold, first, now) && !(catchUp && t.lasted(c, now))) || (c.PartOf != "" && open[c.PartOf] == nil) {
			pending[c.ID] = first
			continue
		}
		if r != nil {
			end(r, now, true)
		}
		if c.Since.IsZero() || (c.Rule == app.AlertAppDown && !catchUp) { // an app's is only a guess: when its last instance started
			c.Since = first
		}

		c.Since = c.Since.UTC()
		r = &record{Alert: c.Alert, OpenedAt: now, Occurrence: c.Occurrence, lastSeen: now}
		open[c.ID] = r
		t.records[r.key()] = r
		t.changed[r.key()] = true
		changes = append(changes, r.Alert)
	}

	t.pending = pending
	maps.DeleteFunc(t.flaps, func(id string, f flap) bool { return open[id] == nil && t.passed(flapWindow, f.last, now) })
	for id, r := range open {
		settle := settleTime
		if alertrules.IsProblem(id) {
			settle = problemSettleTime
		}

		switch {
		case !r.Alert.Expires.IsZero() && !now.Before(r.Alert.Expires):
			end(r, now, true)
		case r.lastSeen.IsZero() && !t.passed(settle, t.started, now):
		case t.passed(clearTime<<min(t.flaps[id].count, maxDoublings), r.lastSeen, now):
			end(r, cmp.Or(r.lastSeen, now).UTC(), false)
		}
	}

	t.prune(now)
	return changes
}

// prune deletes the records that nobody waits for, and gives up on the oldest of the others.
func (t *tracker) prune(now time.Time) {
	kept := 0
	for _, key := range slices.Backward(slices.Sorted(maps.Keys(t.records))) {
		r := t.records[key]
		if !r.ended() {
			continue
		}
		if len(r.Owed) == 0 || now.Sub(r.Alert.EndedAt) > keepUndelivered || kept == maxUndelivered {
			delete(t.records, key)
			t.changed[key] = true
		} else {
			kept++
		}
	}
}

// A notice is a message that is due: that an alert has begun, or that it's over.
type notice struct {
	*record
	over bool
}

// maxSingle is how many notices in a row get a message each. More than that are sent as one.
const maxSingle = 5

// due returns the notices for the next message to a receiver, which all say the same of their alerts. wants reports
// whether it's to be told of an open alert.
func (t *tracker) due(receiver string, wants func(app.Alert) bool) []notice {
	var all []notice
	for _, r := range t.records {
		told := slices.Contains(r.Told, receiver)
		if slices.Contains(r.Owed, receiver) || (!r.ended() && !told && wants(r.Alert)) {
			all = append(all, notice{r, told})
		}
	}

	at := func(n notice) time.Time {
		if n.over {
			return n.Alert.EndedAt
		}
		return n.OpenedAt
	}

	slices.SortFunc(all, func(a, b notice) int { return cmp.Or(at(a).Compare(at(b)), cmp.Compare(a.Alert.ID, b.Alert.ID)) })
	if i := slices.IndexFunc(all, func(n notice) bool { return n.over != all[0].over }); i >= 0 {
		all = all[:i]
	}
	if len(all) > maxSingle {
		return all
	}
	return all[:min(len(all), 1)]
}

// delivered records that a receiver has got notices.
func (t *tracker) delivered(receiver string, all []notice) {
	for _, n := range all {
		if !n.over {
			n.Told = append(n.Told, receiver)
			n.FirstSummary = cmp.Or(n.FirstSummary, n.Alert.Summary)
			n.FirstRule = cmp.Or(n.FirstRule, n.Alert.Rule)
			if n.ended() && !slices.Contains(n.Owed, receiver) { // it has ended on the way
				n.Owed, t.records[n.key()] = append(n.Owed, receiver), n.record
			}
		}

		if n.over || n.Quiet {
			n.Owed = without(n.Owed, receiver)
		}
		t.changed[n.key()] = true
	}
}

// forget removes a receiver from all records.
func (t *tracker) forget(receiver string) {
	for key, r := range t.records {
		if slices.Contains(r.Told, receiver) || slices.Contains(r.Owed, receiver) {
			r.Told = without(r.Told, receiver)
			r.Owed = without(r.Owed, receiver)
			t.changed[key] = true
		}
	}
}

func without(names []string, name string) []string {
	return slices.DeleteFunc(names, func(other string) bool { return other == name })
}
