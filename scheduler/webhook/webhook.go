// Package webhook calls the callback URLs of tasks that have ended.
package webhook

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"sync"
	"time"

	"lattice/app"
	"lattice/app/redact"
	"lattice/internal/backoff"
	"lattice/internal/egress"
	"lattice/internal/notify"
	"lattice/internal/ratelimit"
)

const (
	timeout     = 10 * time.Second // for one attempt
	maxTries    = 10
	firstRetry  = time.Second     // pause after the first attempt; doubles
	maxRetry    = 5 * time.Minute // longest pause
	maxParallel = 8               // for each project
)

// Tasks provides the tasks that need a webhook, and is implemented by the scheduler.
type Tasks interface {
	// DueCallbacks returns the tasks whose webhook is due now, and the time when the next webhook is due, or the zero
	// time if no other is pending.
	DueCallbacks(now time.Time) (due []app.Task, next time.Time)
	// RecordCallback stores the result of an attempt.
	RecordCallback(t app.Task, c app.CallbackStatus) error
	// Changed returns a channel that is closed when a webhook may be due.
	Changed() <-chan struct{}
}

// A Sender calls the callback URLs of tasks that have ended, and retries failed calls. The results are stored, so that
// a brain continues after a restart. If the brain crashes during a call, that call is made again.
type Sender struct {
	tasks  Tasks
	log    *slog.Logger
	dialer func(task string, restricted bool) egress.Dialer
	slots  ratelimit.Slots[string] // for calls, by project
	sent   notify.Signal           // a call has ended

	sending sync.Map // names of tasks whose webhook is being sent
}

// NewSender returns a Sender. dialer returns how to connect for a task, which a restricted user may have created.
func NewSender(tasks Tasks, dialer func(string, bool) egress.Dialer, log *slog.Logger) *Sender {
	return &Sender{
		tasks:  tasks,
		dialer: dialer,
		log:    log,
		slots:  ratelimit.Slots[string]{PerKey: maxParallel},
		sent:   notify.NewSignal(),
	}
}

// Run sends webhooks until ctx is done.
func (s *Sender) Run(ctx context.Context) error {
	var calls sync.WaitGroup
	defer calls.Wait()

	for {
		changed := s.tasks.Changed()
		due, next := s.tasks.DueCallbacks(time.Now())
		for _, t := range due {
			if _, already := s.sending.LoadOrStore(t.Name, true); !already {
				calls.Go(func() { s.sendWhenFree(ctx, t) })
			}
		}

		var later <-chan time.Time
		if !next.IsZero() {
			later = time.After(time.Until(next))
		}

		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-s.sent:
		case <-later:
		}
	}
}

// sendWhenFree makes one attempt as soon as there is a free slot.
func (s *Sender) sendWhenFree(ctx context.Context, t app.Task) {
	if release, err := s.slots.Acquire(ctx, app.ProjectOf(t.Name)); err == nil {
		s.send(ctx, t)
		release()
	}
	s.sending.Delete(t.Name)
	s.sent.Notify()
}

// send makes one attempt and stores the result.
func (s *Sender) send(ctx context.Context, t app.Task) {
	err := s.post(ctx, t)
	if ctx.Err() != nil {
		return // sent again after the restart
	}

	next := afterAttempt(*t.Callback, err, time.Now().UTC())
	switch {
	case next.GaveUp:
		s.log.Warn("giving up on the webhook of a task", "task", t.Name, "tries", next.Attempts, "err", err)
	case err != nil:
		s.log.Info("webhook of a task failed, retrying", "task", t.Name, "tries", next.Attempts, "err", err)
	}

	if err := s.tasks.RecordCallback(t, next); err != nil {
		s.log.Error("can't store the result of a webhook, sending it again", "task", t.Name, "err", err)
		backoff.Sleep(ctx, firstRetry) // don't retry immediately: the disk may be full
	}
}

// afterAttempt returns the state of a webhook after an attempt that ended with
// err.
func afterAttempt(c app.CallbackStatus, err error, now time.Time) app.CallbackStatus {
	c.Attempts++
	c.NextAt = time.Time{}
	c.Reason = ""
	if err == nil {
		c.Delivered = true
		return c
	}

	c.Reason = err.Error()
	if c.Attempts >= maxTries {
		c.GaveUp = true
		return c
	}

	c.NextAt = now.Add(backoff.Delay(c.Attempts, firstRetry, maxRetry))
	return c
}

// post sends the task. Its errors don't contain the URL, which can include a
// secret.
func (s *Sender) post(ctx context.Context, t app.Task) error {
	address := t.CallbackURL
	t = redact.HideSecrets(t)
	t.Callback = nil

	body, err := json.Marshal(t)
	if err != nil {
		return err
	}

	req, err := http.NewRequestWithContext(ctx, http.MethodPost, address, bytes.NewReader(body))
	if err != nil {
		return errors.New("invalid URL")
	}

	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("User-Agent", "lattice")
	client := http.Client{
		Timeout:   timeout,
		Transport: s.dialer(t.Name, t.Restricted).Transport(func(t *http.Transport) { t.DisableKeepAlives = true }),
		// Don't follow redirects, which could point to internal services.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}

	resp, err := client.Do(req)
	if err != nil {
		if about, ok := errors.AsType[*url.Error](err); ok {
			err = about.Err
		}
		return err
	}
	defer resp.Body.Close()

	if resp.StatusCode/100 != 2 {
		return fmt.Errorf("the server responded with %q", resp.Status)
	}
	return nil
}
