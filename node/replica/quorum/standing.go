package quorum

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/internal/backoff"
)

// Path is where other brains expect a Quorum's ServeHTTP.
const Path = "/brains/standing"

const (
	questionInterval = 500 * time.Millisecond
	questionTimeout  = 3 * time.Second
	maxMessage       = 64 << 10    // bytes
	passedOn         = "passed-on" // query parameter of a question that must not be passed on again
)

// A standing is the leader's answer to a brain that asks about its membership. A brain that was removed can't learn
// that from etcd, which may no longer run anywhere.
type standing struct {
	Removed bool             `json:"removed"`
	Brains  []api.BrainEntry `json:"brains"` // the leader first
}

// ServeHTTP tells another brain its standing. The caller must have authenticated that brain. A follower passes the
// question on, because a brain that was away may not know the leader.
func (q *Quorum) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	var asker api.BrainEntry
	if err := json.NewDecoder(io.LimitReader(req.Body, maxMessage)).Decode(&asker); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}

	s := standing{}
	err := error(app.ErrNoLeader)
	all, _ := q.Brains()
	leader := slices.IndexFunc(all, func(b app.Brain) bool { return b.Role == app.BrainLeader && b.Name != q.cfg.Name })

	if r := q.roster.Load(); r != nil {
		s, err = r.standingOf(asker)
	} else if leader >= 0 && !req.URL.Query().Has(passedOn) {
		s, err = ask(req.Context(), q.cfg.Client, all[leader].API, "?"+passedOn, asker)
	}
	if err != nil {
		http.Error(w, err.Error(), api.StatusCode(err))
		return
	}
	_ = json.NewEncoder(w).Encode(s) // it asks again
}

// askWhenInDoubt asks the other brains while this brain knows no leader or has an outdated record, until ctx is done.
// Brains that have left etcd's group are asked too, because such a brain may have been made a single brain.
func (q *Quorum) askWhenInDoubt(ctx context.Context) {
	for more := true; more; more = backoff.Sleep(ctx, questionInterval) {
		replaced := q.replaced.Changed()
		m, saved := q.current()
		if m == nil {
			select {
			case <-ctx.Done():
			case <-replaced:
			}
			continue
		}

		status, _ := m.Status()
		self := q.self(saved.ID)
		r := q.roster.Load()
		inDoubt := leaderOf(status, self.Name) == "" || entryOf(saved.Brains, self.Name) != self
		if inDoubt && r != nil {
			_, _ = r.standingOf(self) // tried again
		}

		q.askOthers(ctx, m, slices.DeleteFunc(slices.Clone(saved.Brains), func(e api.BrainEntry) bool {
			return e.Name == self.Name || (!inDoubt && usable(peerOf(status.Peers, e.Name)))
		}))
	}
}

// askOthers asks some brains whether this brain still belongs to their group, and acts on the answer.
func (q *Quorum) askOthers(ctx context.Context, m *member, others []api.BrainEntry) {
	_, saved := q.current()
	lostVote := m.removed() // before the question, so that the answer is the newer of the two
	s, ok := askAll(ctx, q.cfg.Client, others, q.self(saved.ID))
	switch {
	case !ok:
	case s.Removed:
		q.switchMu.Lock()
		defer q.switchMu.Unlock()
		if now, _ := q.current(); now != m || ctx.Err() != nil {
			return
		}
		saved.Removed = true
		if err := (memberFile{ID: saved.ID, Name: saved.Name, Brains: s.Brains, Removed: true}).write(q.cfg.Dir); err != nil {
			q.cfg.Log.Warn("this brain was removed from its cluster, but can't record that, retrying", "err", err)
			return
		}
		q.set(m, saved)
		q.fail(ErrRemoved)
	case lostVote && ctx.Err() == nil:
		if err := q.joinAgain(m, s.Brains); err != nil {
			q.cfg.Log.Warn("can't join the other brains again, retrying", "err", err)
		}
	}
}

// WasRemoved asks the other brains whether they have removed this one, in which case Run is about to end with ErrRemoved.
// The result is false for a single brain, and if no leader answers within 3 seconds.
func (q *Quorum) WasRemoved(ctx context.Context) bool {
	if q.Single() {
		return false
	}

	_, saved := q.current()
	self := q.self(saved.ID)
	others := slices.DeleteFunc(slices.Clone(saved.Brains), func(e api.BrainEntry) bool { return e.Name == self.Name })
	s, _ := askAll(ctx, q.cfg.Client, others, self)
	return s.Removed
}

// askAll returns the first answer of any brain, which always comes from a leader.
func askAll(ctx context.Context, client *http.Client, brains []api.BrainEntry, self api.BrainEntry) (s standing, ok bool) {
	ctx, cancel := context.WithTimeout(ctx, questionTimeout)
	defer cancel()

	var first sync.Once
	var all sync.WaitGroup
	for _, to := range brains {
		all.Go(func() {
			if answer, err := ask(ctx, client, to.API, "", self); err == nil {
				first.Do(func() { s, ok = answer, true; cancel() })
			}
		})
	}
	all.Wait()
	return s, ok
}

func ask(ctx context.Context, client *http.Client, address, query string, self api.BrainEntry) (s standing, err error) {
	body, err := json.Marshal(self)
	if err != nil {
		return s, err
	}

	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "https://"+address+Path+query, bytes.NewReader(body))
	if err != nil {
		return s, err
	}

	resp, err := client.Do(req)
	if err != nil {
		return s, err
	}
	defer resp.Body.Close()

	if resp.StatusCode != http.StatusOK {
		return s, fmt.Errorf("%s answers %s", address, resp.Status)
	}

	err = json.NewDecoder(io.LimitReader(resp.Body, maxMessage)).Decode(&s)
	return s, err
}
