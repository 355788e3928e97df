package clustertest_test

import (
	"strings"
	"sync"
	"testing"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/diagnose/explain"
	"lattice/diagnose/gather"
	"lattice/test/clustertest"
)

// TestLongRestoreIsNoFault looks at a database whose container has run no server for half an hour.
func TestLongRestoreIsNoFault(t *testing.T) {
	for as, name := range map[string]string{"": "db.shop", "rescue": "rescue.shop"} {
		t.Run(name, func(t *testing.T) {
			clustertest.Virtual(t, func(t *testing.T) { watchLongRestore(t, as, name) })
		})
	}
}

func watchLongRestore(t *testing.T, as, name string) {
	ctx := t.Context()
	c, _ := newDatabaseCluster(t)
	good := c.writeAndMark("good rows")
	c.replayDelay.Store(int64(31 * time.Minute))

	var restore sync.WaitGroup
	restore.Go(func() {
		if _, err := c.RestoreDatabase(ctx, "db.shop", api.DatabaseRestore{At: good, As: as}, ignoreStep); err != nil {
			t.Error(err)
		}
	})
	time.Sleep(30 * time.Minute)

	status := c.Status(name)
	if status.App.Maintenance() != app.Restoring || status.Instances[0].Reason != "" {
		t.Errorf("the database is %q, and its instance has the reason %q", status.App.Maintenance(), status.Instances[0].Reason)
	}
	e := must(gather.Explainer{Brain: c.Client, Program: "ltc"}.App(ctx, status, explain.AnyInstance))(t)
	if !e.Healthy || !strings.Contains(e.Summary, "is being restored") {
		t.Errorf("got the explanation %+v", e)
	}
	for _, f := range must(gather.Findings(ctx, c.Client, must(c.Info(ctx))(t), "ltc", ""))(t) {
		if f.State != app.FindingOK && f.State != app.FindingNote && strings.Contains(f.Check+f.Message, name) {
			t.Errorf("got the finding %+v", f)
		}
	}

	restore.Wait()
	if m := c.Status(name).App.Maintenance(); m != "" {
		t.Errorf("after the restore, the database is %s", m)
	}
	check(t, c.Events(ctx, app.EventQuery{App: name, Kind: app.EventInstanceUnreachable, Limit: 1}, false, func(e app.Event) error {
		t.Errorf("got the event %+v", e)
		return nil
	}))
	for _, a := range must(c.Alerts(ctx))(t) {
		if a.Subject == name {
			t.Errorf("got the alert %+v", a)
		}
	}
}
