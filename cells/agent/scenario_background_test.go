package agent_test

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/app/sessions"
	"lattice/cells"
	"lattice/cells/exec"
	"lattice/test/exectest"
	"lattice/test/fakehost"
)

// background starts a background session that lasts until it is closed.
func (p *placement) background() (cells.Process, error) {
	return p.agent.ExecInBackground(p.Context(), p.status().GUID, cells.Command{Args: []string{"sleep"}})
}

// oneSession is a brain that asks for one session.
type oneSession struct {
	pending sessions.Pending
	conn    sessions.Conn
}

func (b oneSession) WatchPendingSessions(ctx context.Context, _ string, fn func([]sessions.Pending) error) error {
	err := fn([]sessions.Pending{b.pending})
	<-ctx.Done()
	return err
}

func (b oneSession) ConnectSession(context.Context, string, string) (sessions.Conn, error) {
	return b.conn, nil
}

// serveBackground runs a short background session as the cell does for the brain.
func (p *placement) serveBackground() error {
	ours, theirs := exectest.Pair()
	defer ours.Abort()
	r := sessions.Request{Kind: sessions.KindExec, Command: []string{"sleep", "0"}, Background: true}
	brain := oneSession{sessions.Pending{GUID: p.status().GUID, Request: r}, theirs}

	ctx, cancel := context.WithCancel(p.Context())
	defer cancel()
	go exec.New(exec.Config{Brain: brain, Sleepers: p.agent, Log: slog.New(slog.DiscardHandler)}).Run(ctx)
	return sessions.WaitEnd(ours)
}

// workInBackground keeps the container busy for the duration of a background session.
func (p *placement) workInBackground(duration time.Duration) {
	p.Helper()
	session, err := p.background()
	p.must(err)

	ctx, cancel := context.WithTimeout(p.Context(), duration)
	defer cancel()
	for ctx.Err() == nil && p.process().Work(time.Second) {
	}
	p.must(session.Close())
}

func TestBackgroundSessionsAreNoUse(t *testing.T) {
	eachSleeper(t, func(c *cell, sleeps option) {
		p := c.run("db", sleeps)
		for range 3 {
			time.Sleep(idleTime/3 - 12*time.Second)
			p.workInBackground(10 * time.Second)
		}
		c.must(p.serveBackground())
		c.want("it is awake until its time is over", !p.asleep())
		time.Sleep(15 * time.Second)
		c.want("it sleeps on time", p.asleep())

		err := p.serveBackground()
		c.want("a session is refused", err != nil && strings.Contains(err.Error(), "it is asleep"))
		time.Sleep(10 * time.Second)
		c.want("it sleeps on", p.asleep() && p.count(fakehost.Resume) == 0 && p.count(fakehost.Start) == 1)
	})
}

func TestSleepWaitsForABackgroundSession(t *testing.T) {
	eachSleeper(t, func(c *cell, sleeps option) {
		p := c.run("db", sleeps)
		p.workInBackground(3 * idleTime)
		p.wantCount(fakehost.Stop, 0)
		c.want("it wasn't frozen meanwhile", p.status().Sleep.Since.IsZero() || time.Since(p.status().Sleep.Since) < time.Second)

		time.Sleep(10 * time.Second)
		c.want("it sleeps right afterwards", p.asleep())
	})
}

func TestBackgroundSessionDelaysNoPauseAndNoStop(t *testing.T) {
	scenario(t, func(c *cell) {
		p := c.run("db", asService, withVolume, withHooks)
		session, err := p.background()
		c.must(err)
		defer session.Close()

		began := time.Now()
		end := c.beginBackup()
		c.want("it is paused at once", p.frozen() && time.Since(began) < 5*time.Second)
		c.must(end())

		p.order(app.OrderStop)
		_, _ = session.Wait()
		c.want("the session ends before the container does", p.process() != nil)
		c.await("it has stopped", func() bool { return p.process() == nil })
	})
}
