package await

import (
	"context"
	"slices"
	"sync"
	"time"

	"lattice/api/client"
	"lattice/app"
	"lattice/internal/backoff"
)

// Job is Service for one that runs to an end, such as a migration. It shows what that has printed since a time, as it arrives.
func (q Quiet) Job(ctx context.Context, since time.Time, met Check) (app.Status, error) {
	var mu sync.Mutex
	seen := map[string]uint64{} // by GUID: the number of the last line
	name, _ := app.SplitName(q.App)
	t := client.LogTail{
		Logs:  q.Env.Brain.Logs,
		App:   q.App,
		Lines: client.AllLines,
		From:  since,
		All:   true,
		Warn:  func(string, ...any) {}, // the wait warns
		Emit: func(l app.LogLine) error {
			if l.Stream != app.Platform {
				q.Env.Progress.Info("%s | %s", name, l.Text)
			}
			mu.Lock()
			defer mu.Unlock()
			seen[l.GUID] = max(seen[l.GUID], l.Seq)
			return nil
		},
	}

	var tailing sync.WaitGroup
	defer tailing.Wait()
	following, stop := context.WithCancel(ctx)
	defer stop()
	tailing.Go(func() { _ = t.Follow(following) }) // the output only adds to the result

	s, err := q.Service(ctx, met)
	lacksLines := func(in app.Instance) bool {
		mu.Lock()
		defer mu.Unlock()
		exit := in.LastExit
		return exit != nil && (!exit.LogDone || seen[exit.GUID] < exit.LogSeq)
	}

	for last, began := s, time.Now(); slices.ContainsFunc(last.Instances, lacksLines) && time.Since(began) < lateLinesTimeout; {
		if !backoff.Sleep(ctx, TickInterval/5) {
			break
		}
		last, _ = q.Env.Brain.App(ctx, q.App) // without a status, the wait is over
	}
	return s, err
}
