package auth

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"lattice/app"
)

// Somebody is guessing once guessingThreshold passwords were wrong within guessingWindow. That lasts until none has been for as long.
const (
	guessingThreshold = 20
	guessingWindow    = time.Hour

	maxNamedTargets = 5 // in a problem
)

// FailedLogins notices that passwords are being guessed. The zero value is ready to use, and is safe for concurrent use.
type FailedLogins struct {
	mu     sync.Mutex  // guards the fields below
	recent []time.Time // of the last guessingThreshold failures, oldest first
	since  time.Time   // when the guessing began; zero if there is none
	byUser map[string]int
	from   string // the address of the last failure
}

// Add records a wrong password. user must exist: other names may be passwords that were typed into the wrong field.
func (f *FailedLogins) Add(user, address string, now time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()

	if f.isQuiet(now) {
		f.recent = nil
		f.since = time.Time{}
		f.byUser = map[string]int{}
	}

	f.recent = append(f.recent[max(0, len(f.recent)+1-guessingThreshold):], now)
	f.byUser[user]++
	f.from = address
	if f.since.IsZero() && len(f.recent) == guessingThreshold && now.Sub(f.recent[0]) <= guessingWindow {
		f.since = f.recent[0]
	}
}

func (f *FailedLogins) isQuiet(now time.Time) bool {
	return len(f.recent) == 0 || now.Sub(f.recent[len(f.recent)-1]) > guessingWindow
}

// Problems returns one problem while passwords are being guessed, and otherwise none.
func (f *FailedLogins) Problems(now time.Time) []app.Problem {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.since.IsZero() || f.isQuiet(now) {
		return nil
	}

	users := slices.Sorted(maps.Keys(f.byUser))
	slices.SortStableFunc(users, func(a, b string) int { return f.byUser[b] - f.byUser[a] })
	var counts []string
	for _, user := range users[:min(len(users), maxNamedTargets)] {
		counts = append(counts, fmt.Sprintf("%d for %s", f.byUser[user], user))
	}

	return []app.Problem{{
		What:  "keeps refusing wrong passwords",
		Error: fmt.Sprintf("somebody may be guessing: the failed logins are %s, and the last came from %s", strings.Join(counts, ", "), f.from),
		Since: f.since,
		Rule:  app.AlertFailedLogins,
		Advice: "look for logins that you don't recognize in 'ltc events --kind audit.login', " +
			"and admit only your own addresses with 'ltc cluster set --api-allow NETWORKS'",
	}}
}
