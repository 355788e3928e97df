package alerts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"time"

	"lattice/app"
	"lattice/internal/messenger"
)

const (
	firstRetry   = 2 * time.Second
	longestRetry = time.Minute
	longestBusy  = time.Hour   // that a receiver can ask to be left alone
	failingAfter = time.Minute // of failures in a row, which are then a problem
)

// cantReach begins the Problem of a receiver, and is followed by its name.
const cantReach = "can't send to the receiver "

// A storedReceiver is a receiver whose URL is redacted.
type storedReceiver struct {
	app.AlertReceiver
	Encrypted []byte `json:"sealed"` // the encrypted URL
}

// A link is the state of the deliveries to one receiver.
type link struct {
	busy  bool      // deliver is running
	next  time.Time // no attempt before this time
	retry time.Duration

	sentAt, failingSince time.Time
	problem              string
}

// link returns the link to a receiver. The caller holds s.mu.
func (s *Set) link(name string) *link {
	if s.links[name] == nil {
		s.links[name] = &link{}
	}
	return s.links[name]
}

// record notes the result of an attempt, and when to make the next attempt.
func (l *link) record(err error, now time.Time, speed time.Duration) {
	if err == nil {
		*l = link{busy: l.busy, sentAt: now.UTC()}
		return
	}

	l.problem = err.Error()
	l.failingSince = cmp.Or(l.failingSince, now.UTC())
	l.retry = min(max(firstRetry, 2*l.retry), longestRetry)
	l.next = now.Add(l.retry / speed)
	if busy := new(messenger.BusyError); errors.As(err, &busy) {
		l.next = now.Add(min(max(busy.RetryAfter, l.retry/speed), longestBusy))
	}
}

// deliver sends a receiver all that is due, up to the first failure.
func (s *Set) deliver(ctx context.Context, r storedReceiver, l *link) {
	s.mu.Lock()
	defer s.mu.Unlock()
	defer func() { l.busy = false }()

	for ctx.Err() == nil && s.links[r.Name] == l {
		begun := time.Now()
		due := s.tracker.due(r.Name, func(a app.Alert) bool { return s.wants(r.AlertReceiver, a, begun) })
		if len(due) == 0 && r.Heartbeat == 0 {
			return
		}

		m := s.message(due)
		s.mu.Unlock()
		err := s.send(ctx, r, m)

		s.mu.Lock()
		if s.links[r.Name] != l { // it was removed
			return
		}

		l.record(err, time.Now(), s.tracker.speed)
		if err != nil {
			return
		}
		if r.Heartbeat > 0 {
			l.next = begun.Add(time.Duration(r.Heartbeat))
			return
		}

		s.tracker.delivered(r.Name, due)
		s.save(s.cfg.Leader)
	}
}

// send makes one attempt to send a message, or a heartbeat.
func (s *Set) send(ctx context.Context, r storedReceiver, m messenger.Message) error {
	address, err := s.cfg.Key.Decrypt(r.Encrypted, keyName(r.Name))
	if err != nil {
		return fmt.Errorf("its URL can't be decrypted, so remove it and add it again: %w", err)
	}
	if r.Heartbeat > 0 {
		return messenger.Ping(ctx, s.cfg.Dialer(r.AlertReceiver), string(address))
	}

	to, err := messenger.Parse(string(address))
	if err != nil {
		return err
	}
	return to.Send(ctx, s.cfg.Dialer(r.AlertReceiver), m)
}

// keyName is the name by which the URL of a receiver is encrypted. No secret can have it.
func keyName(receiver string) string { return "alert receiver " + receiver }

// Receivers returns all receivers, sorted by name and without the secrets of their URLs.
func (s *Set) Receivers() (all []app.AlertReceiver) {
	s.mu.Lock()
	defer s.mu.Unlock()

	for name, r := range s.receivers.All() {
		l := s.link(name)
		r.SentAt = l.sentAt
		r.Problem = l.problem
		r.FailingSince = l.failingSince
		all = append(all, r.AlertReceiver)
	}

	slices.SortFunc(all, func(a, b app.AlertReceiver) int { return cmp.Compare(a.Name, b.Name) })
	return all
}

// AddReceiver adds a valid receiver, and returns the result in the format of Receivers. Adding an existing receiver
// again without a name changes nothing. A name that is taken is an app.ErrConflict.
func (s *Set) AddReceiver(want app.AlertReceiver) (app.AlertReceiver, error) {
	r, err := describe(want)
	if err != nil {
		return r, err
	}
	defer s.checkSoon()

	err = s.receivers.Change(func(changes map[string]*storedReceiver) error {
		all := s.receivers.All()
		count := 0
		for name, other := range all {
			if other.Project == r.Project || (other.User == r.User && r.User != "") {
				count++
			}
			if other.Project != r.Project {
				continue
			}

			address, _ := s.cfg.Key.Decrypt(other.Encrypted, keyName(name)) // then it isn't the same
			if string(address) != want.URL || cmp.Or(r.Name, name) != name || (other.Heartbeat > 0) != (r.Heartbeat > 0) {
				continue
			}
			if other.User != r.User && r.User != "" { // nobody may test whether they've guessed a URL, or take over a receiver
				continue
			}

			r.Name = name
			if other.AlertReceiver != r {
				changes[name] = &storedReceiver{r, other.Encrypted}
			}
			return nil
		}
		if count >= app.MaxAlertReceivers {
			return app.Conflict("you and this project already have %d receivers: remove one with 'ltc alert receiver remove NAME'", count)
		}
		if _, taken := all[r.Name]; taken {
			return app.Conflict("the receiver %s already exists: choose another name, or run 'ltc alert receiver remove %[1]s' first", r.Name)
		}

		for i := 1; r.Name == "" || all[r.Name].Name != ""; i++ {
			r.Name = app.JoinName(r.Kind, r.Project)
			if i > 1 {
				r.Name = app.JoinName(fmt.Sprint(r.Kind, "-", i), r.Project)
			}
		}

		changes[r.Name] = &storedReceiver{r, s.cfg.Key.Encrypt([]byte(want.URL), keyName(r.Name))}
		return nil
	})
	return r, err
}

// describe returns the settings of a new receiver with the kind set and the URL redacted.
func describe(want app.AlertReceiver) (app.AlertReceiver, error) {
	r := app.AlertReceiver{Name: want.Name, Project: want.Project, Heartbeat: want.Heartbeat, User: want.User, Owner: want.Owner}
	if r.Heartbeat > 0 {
		if u, err := url.Parse(want.URL); err != nil || u.Host == "" || (u.Scheme != "http" && u.Scheme != "https") {
			return r, app.Invalid("the URL of a heartbeat must begin with https:// or http://")
		}
		r.Kind = "heartbeat"
		r.URL = messenger.Redact(want.URL)
		return r, nil
	}

	to, err := messenger.Parse(want.URL)
	if err != nil {
		return r, app.Invalid("%v", err)
	}

	r.Kind = string(to.Kind())
	r.URL = to.String()
	return r, nil
}

// RemoveReceiver removes a receiver, even if the record is damaged. The error is app.ErrNotFound if there is no such
// receiver.
func (s *Set) RemoveReceiver(name string) error {
	s.mu.Lock()
	defer s.mu.Unlock()

	if _, ok := s.receivers.Get(name); !ok && !slices.Contains(s.receivers.Damaged(), name) {
		return fmt.Errorf("receiver %.200q %w", name, app.ErrNotFound)
	}
	if err := s.receivers.Delete(name); err != nil {
		return err
	}

	delete(s.links, name)
	s.tracker.forget(name)
	s.checkSoon()
	return nil
}

// Work returns the receivers with their owners, sorted by name.
func (s *Set) Work() []app.Work {
	var all []app.Work
	for _, r := range s.Receivers() {
		all = append(all, app.Work{Kind: app.WorkReceiver, Name: r.Name, Project: r.Project, Owner: r.Owner, NeedsAdmin: r.User == ""})
	}
	return all
}

// TestReceiver sends a receiver a message, or a heartbeat, at once. It returns app.ErrNotFound if there is no such
// receiver, and an app.ErrConflict with the reason if the delivery fails.
func (s *Set) TestReceiver(ctx context.Context, name string) error {
	r, ok := s.receivers.Get(name)
	if !ok {
		return fmt.Errorf("receiver %.200q %w", name, app.ErrNotFound)
	}
	if err := s.send(ctx, r, s.testMessage(r.AlertReceiver)); err != nil {
		return app.Conflict("%s didn't accept the message: %v", name, err)
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.link(name).record(nil, time.Now(), s.tracker.speed)
	return nil
}

// Problems returns the receivers that keep failing, or are damaged.
func (s *Set) Problems() (all []app.Problem) {
	for _, r := range s.Receivers() {
		if r.Problem != "" && s.tracker.passed(failingAfter, r.FailingSince, time.Now()) {
			all = append(all, app.Problem{
				What:    cantReach + r.Name,
				Error:   r.Problem,
				Since:   r.FailingSince,
				Project: r.Project,
				Rule:    app.AlertDelivery,
				Command: "alert test " + r.Name,
				Advice:  "tries again now",
			})
		}
	}

	for _, name := range s.receivers.Damaged() {
		all = append(all, app.Problem{
			What:    cantReach + name,
			Error:   "its record is damaged",
			Since:   s.tracker.started,
			Rule:    app.AlertDelivery,
			Command: "alert receiver remove " + name,
			Advice:  "removes it, so that you can add it again",
		})
	}
	return all
}
