package scheduler_test

import (
	"slices"
	"testing"
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/store/storetest"
)

// What a plan or a report changes without the store is in the feed, too. schedulertest finds what
// is missing, here and in all other tests.
func TestFeedHasObservedChanges(t *testing.T) {
	s := start(t, storetest.Open(t), newFakeMembers(aliveCell("a", 1000)), time.Minute)
	small := app.Spec{Image: "img", MemoryMB: 1}
	large := app.Spec{Image: "img", MemoryMB: 1 << 30}
	for _, a := range []app.App{{Name: "small", Spec: small}, {Name: "large", Spec: large}} {
		a.Instances = 1
		if _, err := s.Create(asAdmin(t), a.WithDefaults()); err != nil {
			t.Fatal(err)
		}
	}

	if _, err := s.CreateTask(asAdmin(t), app.Task{Name: "task", App: app.App{Name: "task", Spec: large}}.WithDefaults()); err != nil {
		t.Fatal(err)
	}

	until(t, s, "all are placed or refused", func() bool {
		task, err := s.Task("task")
		sts := s.Statuses()
		return err == nil && task.Reason != "" && sts[0].Instances[0].Reason != "" && sts[1].Instances[0].State == app.Claimed
	})

	r := wire.CellReport{Cell: "a", Instances: s.Statuses()[1].Instances}
	for _, change := range []func(*app.Instance){
		func(in *app.Instance) {},
		func(in *app.Instance) { in.Pull = &app.PullProgress{Done: 1} },
		func(in *app.Instance) { in.MemoryBytes = 1 },
	} {
		r.Instances = slices.Clone(r.Instances)
		change(&r.Instances[0])
		if err := s.Report(r); err != nil {
			t.Fatal(err)
		}
	}

	if err := s.Drain(asAdmin(t), "a", 1); err != nil {
		t.Fatal(err)
	}
}
