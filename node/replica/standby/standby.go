// Package standby keeps logs, events and the positions of log drains on all brains. This is too much data for the
// store, so each brain copies the leader's data to local files. A new leader first fetches any missing data from the
// other brains.
//
// Begin with Copier.
package standby

import (
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"sync"
	"time"

	"lattice/app"
	"lattice/events"
	"lattice/internal/atomicfile"
	"lattice/internal/backoff"
	"lattice/internal/table"
	"lattice/logs"
	"lattice/logs/drain"
	"lattice/node/replica/peer"
)

const (
	// A new leader goes on without a brain that doesn't respond within responseTimeout, as the last leader usually
	// doesn't, or that then sends nothing for stallTimeout.
	responseTimeout = time.Second
	stallTimeout    = 10 * time.Second

	firstRetry   = 100 * time.Millisecond
	longestRetry = 5 * time.Second

	// The store has the number above which the last leader has numbered its events.
	kindEvents, rowFloor = "events", "floor"
)

// A Copier copies between this brain's files and the other brains'. Set all fields and call Open before use.
type Copier struct {
	Name       string // this brain's name
	Logs       *logs.Store
	Events     *events.Journal
	DrainsFile string                                // see drain.OpenSet
	Brains     func() ([]app.Brain, <-chan struct{}) // quorum.Quorum.Brains
	Client     *http.Client                          // peer.Ports.Client
	Log        *slog.Logger
}

// Open lets other brains copy from this brain through mux.
func (c *Copier) Open(mux *http.ServeMux) {
	mux.HandleFunc("POST "+logsPath, serve(c.sendLogs))
	mux.HandleFunc("POST "+eventsPath, serve(c.sendEvents))
	c.pause()
}

// pause keeps this brain from adding new lines and events, unless there are no other brains.
func (c *Copier) pause() {
	if len(c.others()) > 0 {
		c.Logs.Pause()
		c.Events.Pause()
	}
}

func (c *Copier) others() []app.Brain {
	all, _ := c.Brains()
	return slices.DeleteFunc(slices.Clone(all), func(b app.Brain) bool { return b.Name == c.Name })
}

// Run follows whichever other brain leads, until ctx is done.
func (c *Copier) Run(ctx context.Context) error {
	var following sync.WaitGroup
	defer following.Wait()

	var from app.Brain
	stop := func() {}
	for {
		all, changed := c.Brains()
		if now := app.LeaderOf(all); now.Name != from.Name || now.API != from.API {
			stop()
			following.Wait()
			from = now
			stop = c.follow(ctx, now, &following)
		}

		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		}
	}
}

// follow starts to copy from a leader, if another brain leads.
func (c *Copier) follow(ctx context.Context, leader app.Brain, running *sync.WaitGroup) (stop func()) {
	ctx, stop = context.WithCancel(ctx)
	if leader.Name == "" || leader.Name == c.Name {
		return stop
	}

	saveDrains := func(states map[string]drain.State) error { return atomicfile.WriteJSON(c.DrainsFile, states) }
	for _, path := range []string{logsPath, eventsPath} {
		running.Go(func() {
			retry := backoff.Backoff{First: firstRetry, Longest: longestRetry}
			for {
				began := time.Now()
				err := c.fetch(ctx, leader, path, true, saveDrains)
				if ctx.Err() != nil {
					return
				}

				c.Log.Warn("can't copy logs and events from the leader, retrying", "brain", leader.Name, "err", err)
				if time.Since(began) > longestRetry {
					retry.Reset()
				}
				if !retry.Sleep(ctx) {
					return
				}
			}
		})
	}

	return stop
}

// Lead runs as part of a term. Lead fetches missing data from the other brains, and then lets this brain add lines and
// events until ctx is done. The term's other parts needn't wait for the fetch.
func (c *Copier) Lead(ctx context.Context, st table.Store, drains *drain.Set) error {
	defer c.pause()
	var fetchingLogs sync.WaitGroup
	defer fetchingLogs.Wait()

	fetchingLogs.Go(func() {
		c.catchUp(ctx, logsPath, drains)
		c.Logs.Resume()
	})

	c.catchUp(ctx, eventsPath, drains)
	c.Events.Resume(c.reserveNumbers(st))
	<-ctx.Done()
	return nil
}

func (c *Copier) catchUp(ctx context.Context, path string, drains *drain.Set) {
	advance := func(states map[string]drain.State) error {
		drains.Advance(states)
		return nil
	}

	var all sync.WaitGroup
	for _, b := range c.others() {
		all.Go(func() {
			if err := c.fetch(ctx, b, path, false, advance); err != nil && ctx.Err() == nil {
				c.Log.Info("continuing without the latest logs and events of a brain", "brain", b.Name, "err", err)
			}
		})
	}
	all.Wait()
}

// reserveNumbers returns the number above which this term's events begin. The number is in the store, because a leader
// can die before another brain has any of that leader's events.
func (c *Copier) reserveNumbers(st table.Store) (floor uint64) {
	warn := func(err error) {
		c.Log.Warn("can't reserve numbers for events, so the next leader may use some of them again", "err", err)
	}

	floors, err := table.Open[uint64](st, kindEvents)
	if err != nil {
		warn(err)
		return c.Events.NextFloor(0)
	}

	floor, _ = floors.Get(rowFloor)
	if floor == 0 && len(c.others()) == 0 {
		return 0 // a single brain knows all its events
	}

	floor = c.Events.NextFloor(floor)
	if err := floors.Put(rowFloor, floor); err != nil {
		warn(err)
	}
	return floor
}

// fetch copies missing data from a path of another brain. With follow, fetch only returns with an error.
func (c *Copier) fetch(ctx context.Context, from app.Brain, path string, follow bool, setDrains func(map[string]drain.State) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	stalled := time.AfterFunc(responseTimeout, cancel)
	defer stalled.Stop()

	alive := func() {
		stalled.Reset(stallTimeout)
		if follow { // a quiet cluster sends nothing
			stalled.Stop()
		}
	}

	if follow {
		stalled.Reset(stallTimeout)
	}
	r := request{Follow: follow, LastEvent: c.Events.Last()}
	if path == logsPath {
		r.LogEnds = c.Logs.Ends()
	}

	body, err := post(ctx, c.Client, peer.URL(from, path), r)
	if err != nil {
		return err
	}
	defer body.Close()

	for in := gob.NewDecoder(body); ; {
		alive()
		var m message
		if err := in.Decode(&m); err != nil {
			return fmt.Errorf("read from %s: %w", from.Name, err)
		}

		c.Events.Import(m.Events)
		err := c.Logs.Import(m.Logs)
		if err == nil && m.HasDrains {
			err = setDrains(m.Drains)
		}

		switch {
		case err != nil:
			return err
		case m.End && m.Error != "":
			return errors.New(m.Error)
		case m.End:
			return nil
		}
	}
}
