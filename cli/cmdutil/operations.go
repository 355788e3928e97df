package cmdutil

import (
	"context"
	"sync"
	"time"

	"lattice/api/client"
	"lattice/app"
	"lattice/internal/backoff"
)

// ReportWaits says what the user's operations of a kind are waiting for, until stop is called. It is for uploads, whose response comes
// too late to say that.
func (st *Streams) ReportWaits(ctx context.Context, c *client.Client, kind app.OperationKind) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var polling sync.WaitGroup
	polling.Go(func() {
		told := ""
		for backoff.Sleep(ctx, 2*time.Second) {
			if o := newestOpen(ctx, c, kind); o.WaitsFor != "" && o.WaitsFor != told {
				told = o.WaitsFor
				st.Info("%s. '%s operation cancel %s' cancels that.", o.Step, st.Program, o.WaitsFor)
			}
		}
	})
	return func() {
		cancel()
		polling.Wait()
	}
}

// newestOpen returns the user's newest operation of a kind that hasn't ended. It returns the zero value otherwise, also after an error,
// which the upload reports itself.
func newestOpen(ctx context.Context, c *client.Client, kind app.OperationKind) app.Operation {
	user, _ := c.Session(ctx)
	all, _ := c.Operations(ctx)
	for _, o := range all {
		if o.Kind == kind && o.User == user.Name && !o.Ended() {
			return o
		}
	}
	return app.Operation{}
}
