package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"lattice/api"
	"lattice/api/client"
	"lattice/app"
	"lattice/app/wire"
	"lattice/auth"
	"lattice/internal/backoff"
	"lattice/internal/notify"
)

const (
	startTime   = 200 * time.Millisecond // of a container
	crashPause  = 100 * time.Millisecond
	reportPause = 50 * time.Millisecond // between two reports
)

// A crowd has the simulated cells.
type crowd struct {
	brain *brain
	cells []*cell
	ends  []context.CancelFunc
	parts sync.WaitGroup
}

// join starts n cells and lets them join.
func (c *crowd) join(ctx context.Context, n int) error {
	const atOnce, perToken = 8, 500
	token := ""
	for i := 0; i < n; {
		if i%perToken == 0 {
			t, err := c.brain.client.CreateJoinToken(ctx, api.JoinTokenRequest{})
			if err != nil {
				return err
			}
			token = t.Token
		}

		var group sync.WaitGroup
		failed := make(chan error, atOnce)
		for range min(atOnce, n-i, perToken-i%perToken) {
			one := &cell{
				id:        fmt.Sprintf("cell-%04d", i),
				zone:      fmt.Sprint("z", i%4),
				instances: map[string]*app.Instance{},
				dirty:     notify.NewSignal(),
			}
			c.cells = append(c.cells, one)
			group.Go(func() { failed <- one.join(ctx, c.brain, token) })
			i++
		}
		group.Wait()
		close(failed)
		for err := range failed {
			if err != nil {
				return fmt.Errorf("join: %w", err)
			}
		}
	}

	for _, one := range c.cells {
		ctx, end := context.WithCancel(context.Background())
		c.ends = append(c.ends, end)
		c.parts.Go(func() { one.run(ctx) })
	}
	return nil
}

func (c *crowd) stop() {
	for _, end := range c.ends {
		end()
	}
	c.parts.Wait()
}

// lose kills the first cell and returns how many instances it had.
func (c *crowd) lose() int {
	lost := c.cells[0]
	c.cells = c.cells[1:]
	c.ends[0]()
	_ = c.brain.announceCell(lost.seen(app.CellDead))
	lost.mu.Lock()
	defer lost.mu.Unlock()
	return len(lost.instances)
}

// crash makes perMinute instances crash each minute until stop is called.
func (c *crowd) crash(perMinute int) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var done sync.WaitGroup
	done.Go(func() {
		tick := time.NewTicker(time.Minute / time.Duration(max(1, perMinute)))
		defer tick.Stop()

		for {
			select {
			case <-ctx.Done():
				return
			case <-tick.C:
				c.cells[rand.IntN(len(c.cells))].crash()
			}
		}
	})
	return func() { cancel(); done.Wait() }
}

// A cell is a simulated cell, which runs no containers.
type cell struct {
	id, zone string
	cert     *tls.Certificate
	client   *client.Client

	dirty          notify.Signal // there is something to report
	reportInterval atomic.Int64  // time.Duration

	mu        sync.Mutex // guards what follows
	instances map[string]*app.Instance
}

// join gets a certificate like a real cell.
func (c *cell) join(ctx context.Context, b *brain, token string) error {
	csr, key, err := auth.NewRequest(c.id)
	if err != nil {
		return err
	}

	t, err := auth.ParseToken(token)
	if err != nil {
		return err
	}

	stranger, err := client.New(client.Config{URL: b.url, CA: b.ca, Token: string(t.Secret)})
	if err != nil {
		return err
	}
	defer stranger.Close()

	reply, err := stranger.Join(ctx, api.JoinRequest{Cell: c.id, Version: "bench", CSR: string(csr)})
	if err != nil {
		return err
	}
	if c.cert, err = auth.KeyPair([]byte(reply.Certificate), key); err != nil {
		return err
	}
	if c.client, err = client.New(client.Config{URL: b.url, CA: b.ca, Certificate: func() *tls.Certificate { return c.cert }}); err != nil {
		return err
	}
	return b.announceCell(c.seen(app.CellAlive))
}

// seen returns the cell as gossip would report it.
func (c *cell) seen(state app.CellState) app.Cell {
	return app.Cell{
		ID:       c.id,
		Zone:     c.zone,
		Version:  "bench",
		Address:  "127.0.0.1",
		State:    state,
		Labels:   map[string]string{"disk": "ssd"},
		Capacity: app.Resources{MemoryMB: 64 << 10, DiskMB: 1 << 20, Containers: 600, CPUMilli: 16_000},
	}
}

// run runs the cell until ctx is done.
func (c *cell) run(ctx context.Context) {
	defer c.client.Close()
	var parts sync.WaitGroup
	parts.Go(func() {
		c.follow(ctx, func() error { return c.client.WatchDesiredState(ctx, c.id, c.applyDesiredState) })
	})

	parts.Go(func() {
		c.follow(ctx, func() error {
			return c.client.WatchMembership(ctx, c.id, func(m api.Membership) error {
				return c.client.ConfirmKeyring(ctx, c.id, m.Keyring.Revision)
			})
		})
	})
	parts.Go(func() { c.report(ctx) })
	parts.Wait()
}

// follow keeps a stream open.
func (c *cell) follow(ctx context.Context, stream func() error) {
	for ctx.Err() == nil {
		if err := stream(); errors.Is(err, app.ErrUnauthorized) {
			return
		}
		backoff.Sleep(ctx, time.Second)
	}
}

// applyDesiredState starts new instances and stops instances that are no longer desired.
func (c *cell) applyDesiredState(w wire.CellDesiredState) error {
	c.mu.Lock()
	defer c.mu.Unlock()

	c.reportInterval.Store(int64(w.ReportInterval))
	wanted := make(map[string]bool, len(w.Assignments))
	for _, as := range w.Assignments {
		wanted[as.ID] = true
		if c.instances[as.ID] == nil {
			c.instances[as.ID] = &app.Instance{
				ID:       as.ID,
				App:      as.App.Name,
				Index:    as.Index,
				Revision: as.App.Revision,
				Cell:     c.id,
				MemoryMB: as.App.MemoryMB,
				DiskMB:   as.App.DiskMB,
				Host:     "127.0.0.1",
			}
			c.start(as.ID)
		}
	}

	for id := range c.instances {
		if !wanted[id] {
			delete(c.instances, id)
		}
	}

	c.dirty.Notify()
	return nil
}

// start simulates the start of a container. The caller holds c.mu.
func (c *cell) start(id string) {
	in := c.instances[id]
	in.State = app.Claimed
	in.Since = time.Now().UTC()
	in.GUID = ""
	in.IP = ""

	time.AfterFunc(startTime, func() {
		c.mu.Lock()
		defer c.mu.Unlock()

		if in := c.instances[id]; in != nil {
			in.State = app.Running
			in.Since = time.Now().UTC()
			in.GUID = app.NewGUID()
			in.IP = fmt.Sprintf("10.%d.%d.%d", rand.IntN(250), rand.IntN(250), rand.IntN(250))
			in.Ports = []app.PortMapping{
				{Container: 8080, Host: 20_000 + rand.IntN(40_000)},
			}
			c.dirty.Notify()
		}
	})
}

// crash ends one of the simulated containers.
func (c *cell) crash() {
	c.mu.Lock()
	defer c.mu.Unlock()

	for id, in := range c.instances {
		if !in.Started() {
			continue
		}

		in.State = app.Crashed
		in.Since = time.Now().UTC()
		in.Crashes = in.Crashes + 1
		in.Reason = "exited with code 1"
		c.dirty.Notify()

		time.AfterFunc(crashPause, func() {
			c.mu.Lock()
			defer c.mu.Unlock()
			if c.instances[id] != nil {
				c.start(id)
				c.dirty.Notify()
			}
		})
		return
	}
}

// report sends reports to the brain after each change, and at intervals.
func (c *cell) report(ctx context.Context) {
	began := time.Now().Add(-rand.N(time.Hour)) // so that the cells' reports are spread evenly
	for ctx.Err() == nil {
		if err := c.client.SendReport(ctx, c.whole()); err != nil && ctx.Err() == nil {
			backoff.Sleep(ctx, time.Second)
			c.dirty.Notify()
		}

		backoff.Sleep(ctx, reportPause)
		every := max(wire.MinReportInterval, time.Duration(c.reportInterval.Load()))
		select {
		case <-ctx.Done():
		case <-c.dirty:
		case <-time.After(every - time.Since(began)%every):
		}
	}
}

// whole returns a complete report, with resource usage.
func (c *cell) whole() wire.CellReport {
	c.mu.Lock()
	defer c.mu.Unlock()

	r := wire.CellReport{Cell: c.id, Instances: make([]app.Instance, 0, len(c.instances)), Images: []string{"lattice/hello"}}
	for _, in := range c.instances {
		one := *in
		one.MemoryBytes = 20<<20 + rand.Int64N(1<<20)
		one.CPUPercent = rand.Float64()
		r.Instances = append(r.Instances, one)
	}

	slices.SortFunc(r.Instances, func(a, b app.Instance) int {
		return cmp.Or(strings.Compare(a.App, b.App), cmp.Compare(a.Index, b.Index), strings.Compare(a.ID, b.ID))
	})
	return r
}
