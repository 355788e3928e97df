package volumesnapshots

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"lattice/app"
	"lattice/app/sessions"
)

const (
	orderTimeout  = 5 * time.Minute  // for all orders but clones, whose time depends on the data
	reportTimeout = 20 * time.Second // for a cell to report a change

	maxWarnings = 20 // from one cell for one order
)

// A reply is what cells say about an order.
type reply struct {
	volumes  []string // IDs; see sessions.SnapshotAction
	warnings []string
}

// order gives an order to the cells of volumes, each for its own, and returns their answers.
func (k *Keeper) order(ctx context.Context, volumes []app.StoredVolume, o sessions.SnapshotOrder) (answer reply, err error) {
	if o.Action != sessions.CloneSnapshot {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, orderTimeout)
		defer cancel()
	}

	ctx, giveUp := context.WithCancelCause(ctx)
	defer giveUp(nil)

	byCell := map[string][]app.StoredVolume{}
	for _, v := range volumes {
		byCell[v.Cell] = append(byCell[v.Cell], v)
	}

	var mu sync.Mutex // guards answer and err
	var running sync.WaitGroup
	all := &barrier{size: len(byCell), open: make(chan struct{})}
	for cell, its := range byCell {
		running.Go(func() {
			part, failure := k.orderCell(ctx, its, o, all)
			mu.Lock()
			defer mu.Unlock()

			answer.volumes = append(answer.volumes, part.volumes...)
			answer.warnings = append(answer.warnings, part.warnings...)
			if failure != nil && err == nil {
				err = fmt.Errorf("%s on cell %s: %w", namesOf(its), cell, failure)
				if o.Together {
					giveUp(err) // the others resume their instances at once
				}
			}
		})
	}
	running.Wait()
	return answer, err
}

// orderCell is order for the volumes of one cell.
func (k *Keeper) orderCell(
	ctx context.Context, volumes []app.StoredVolume, o sessions.SnapshotOrder, all *barrier,
) (answer reply, err error) {
	o.Volumes = idsOf(volumes)
	link, err := k.broker.Open(ctx, ctx, sessions.Spec{
		Actor:    app.ActorFromContext(ctx),
		NoEvents: true,
		Target:   app.Instance{App: "volume " + volumes[0].VolumeKey.String(), Cell: volumes[0].Cell, Index: app.NoIndex},
		Request:  sessions.Request{Kind: sessions.KindSnapshots, Snapshots: &o},
	})
	if err != nil {
		return reply{}, err
	}
	defer link.Close()

	for {
		ch, data, err := link.Receive()
		switch {
		case err != nil:
		case ch == sessions.ChanEnd:
			var end sessions.End
			if err = json.Unmarshal(data, &end); err == nil && end.Code != 0 {
				err = errors.New(end.Reason)
			}
			return answer, err
		case ch == sessions.ChanStderr && len(data) > 0 && len(answer.warnings) < maxWarnings:
			answer.warnings = append(answer.warnings, fmt.Sprintf("%.500s", data))
		case ch != sessions.ChanStdout:
		case len(data) == 0:
			if err = all.wait(ctx); err == nil {
				err = link.Send(sessions.ChanStdin, nil)
			}
		case slices.Contains(o.Volumes, string(data)) && len(answer.volumes) < len(o.Volumes):
			answer.volumes = append(answer.volumes, string(data))
		}
		if err != nil {
			return reply{}, err
		}
	}
}

// A barrier lets size goroutines wait for each other, any number of times.
type barrier struct {
	size int

	mu      sync.Mutex // guards the fields below
	waiting int
	open    chan struct{}
}

func (b *barrier) wait(ctx context.Context) error {
	b.mu.Lock()
	open := b.open
	b.waiting++
	if b.waiting == b.size {
		close(open)
		b.waiting = 0
		b.open = make(chan struct{})
	}
	b.mu.Unlock()

	select {
	case <-open:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// awaitReports waits until the cells of volumes have reported that a snapshot exists, or doesn't, so that the next
// request sees this request's effect. awaitReports gives up after reportTimeout.
func (k *Keeper) awaitReports(ctx context.Context, volumes []app.StoredVolume, name string, exists bool) {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()

	for len(volumes) > 0 && ctx.Err() == nil {
		changed := k.sched.Changed()
		if _, ok := k.volumes.ReportedSnapshot(volumes[0].ID, name)[volumes[0].Cell]; ok == exists {
			volumes = volumes[1:]
			continue
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}
