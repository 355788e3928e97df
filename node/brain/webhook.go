package brain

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
	"lattice/internal/backoff"
	"lattice/internal/egress"
	"lattice/internal/notify"
	"lattice/internal/ratelimit"
)

const (
	webhookTimeout      = 10 * time.Second // for one attempt
	maxWebhookTries     = 10
	firstWebhookRetry   = time.Second     // pause after the first attempt; doubles
	maxWebhookRetry     = 5 * time.Minute // longest pause
	maxParallelWebhooks = 8               // for each project
)

// webhookTasks provides the tasks that need a webhook. The scheduler implements
// it.
type webhookTasks interface {
	// Callbacks returns the tasks whose webhook is due now, and the time when
	// the next one is due; zero if there is none.
	DueCallbacks(now time.Time) (due []app.Task, next time.Time)
	// CalledBack stores the result of an attempt.
	RecordCallback(t app.Task, c app.CallbackStatus) error
	// Changed returns a channel that is closed when a webhook may be due.
	Changed() <-chan struct{}
}

// A webhookSender calls the callback URLs of tasks that have ended, and retries
// failed calls. The results are stored, so that a brain continues after a
// restart. If it crashes during a call, that call is made again.
type webhookSender struct {
	tasks  webhookTasks
	log    *slog.Logger
	dialer func(task string, restricted bool) egress.Dialer
	slots  ratelimit.Slots[string] // for calls, by project
	sent   notify.Signal           // a call has ended

	mu      sync.Mutex
	sending map[string]bool // names of tasks whose webhook is being sent
}

func newWebhookSender(tasks webhookTasks, dialer func(string, bool) egress.Dialer, log *slog.Logger) *webhookSender {
	return &webhookSender{
		tasks: tasks, dialer: dialer, log: log, slots: ratelimit.Slots[string]{PerKey: maxParallelWebhooks},
		sent: notify.NewSignal(), sending: map[string]bool{},
	}
}

// Run sends webhooks until ctx is done.
func (c *webhookSender) Run(ctx context.Context) error {
	var calls sync.WaitGroup
	defer calls.Wait()
	for {
		changed := c.tasks.Changed()
		due, next := c.tasks.DueCallbacks(time.Now())
		for _, t := range due {
			if c.begin(t.Name) {
				calls.Go(func() { c.sendWhenFree(ctx, t) })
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
		case <-c.sent:
		case <-later:
		}
	}
}

// begin reports whether the webhook of the task may be sent now, that is,
// whether it is not already being sent.
func (c *webhookSender) begin(task string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.sending[task] {
		return false
	}
	c.sending[task] = true
	return true
}

// sendWhenFree makes one attempt as soon as there is a free slot.
func (c *webhookSender) sendWhenFree(ctx context.Context, t app.Task) {
	_, project := app.SplitName(t.Name)
	if release, err := c.slots.Acquire(ctx, project); err == nil {
		c.send(ctx, t)
		release()
	}
	c.mu.Lock()
	delete(c.sending, t.Name)
	c.mu.Unlock()
	c.sent.Notify()
}

// send makes one attempt and stores the result.
func (c *webhookSender) send(ctx context.Context, t app.Task) {
	err := c.post(ctx, t)
	if ctx.Err() != nil {
		return // sent again after the restart
	}
	next := afterAttempt(*t.Callback, err, time.Now().UTC())
	switch {
	case next.GaveUp:
		c.log.Warn("giving up on the webhook of a task", "task", t.Name, "tries", next.Attempts, "err", err)
	case err != nil:
		c.log.Info("webhook of a task failed, retrying", "task", t.Name, "tries", next.Attempts, "err", err)
	}
	if err := c.tasks.RecordCallback(t, next); err != nil {
		c.log.Error("can't store the result of a webhook, sending it again", "task", t.Name, "err", err)
		backoff.Sleep(ctx, firstWebhookRetry) // don't retry immediately: the disk may be full
	}
}

// afterAttempt returns the state of a webhook after an attempt that ended with
// err.
func afterAttempt(c app.CallbackStatus, err error, now time.Time) app.CallbackStatus {
	c.Attempts++
	c.NextAt, c.Reason = time.Time{}, ""
	if err == nil {
		c.Delivered = true
		return c
	}
	c.Reason = err.Error()
	if c.Attempts >= maxWebhookTries {
		c.GaveUp = true
		return c
	}
	c.NextAt = now.Add(backoff.Delay(c.Attempts, firstWebhookRetry, maxWebhookRetry))
	return c
}

// post sends the task. Its errors don't contain the URL, which can include a
// secret.
func (c *webhookSender) post(ctx context.Context, t app.Task) error {
	address := t.CallbackURL
	t = app.HideSecrets(t)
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
		Timeout:   webhookTimeout,
		Transport: c.dialer(t.Name, t.Restricted).Transport(func(t *http.Transport) { t.DisableKeepAlives = true }),
		// Don't follow redirects, which could lead to internal services.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	resp, err := client.Do(req)
	if err != nil {
		var about *url.Error
		if errors.As(err, &about) {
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
