package scheduler

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"lattice/app"
)

// limitGroup treats the projects pr-1 and pr-2 as forks of shop.
func limitGroup(project string) string {
	if strings.HasPrefix(project, "pr-") {
		return app.LimitGroup(project, "shop")
	}
	return project
}

func TestTheForksOfAProjectShareOneLimit(t *testing.T) {
	put := func(name string) app.StoreChange { return app.StoreChange{PutTasks: []app.Task{{Name: name}}} }
	r := newRecordCounter()
	for i := range maxTasks {
		r.apply(put(fmt.Sprint("x", i, ".pr-1")))
	}

	if err := r.check(put("more.pr-2"), limitGroup); !errors.Is(err, app.ErrInvalid) {
		t.Errorf("in another fork: got %v", err)
	}
	if err := r.check(put("more.shop"), limitGroup); err != nil {
		t.Errorf("in the parent: %v", err)
	}
}

func TestRecordsAreLimitedForEachProject(t *testing.T) {
	big := app.Spec{Image: strings.Repeat("x", 1<<20)}
	for _, tt := range []struct {
		limit int
		put   func(name string) app.StoreChange
		first app.StoreChange // deletes the first one
	}{
		{maxTasks, func(name string) app.StoreChange { return app.StoreChange{PutTasks: []app.Task{{Name: name}}} },
			app.StoreChange{DeleteTasks: []string{"x0.shop"}}},
		{maxSchedules, func(name string) app.StoreChange { return app.StoreChange{PutSchedules: []app.Schedule{{Name: name}}} },
			app.StoreChange{DeleteSchedules: []string{"x0.shop"}}},
		{127, func(name string) app.StoreChange {
			return app.StoreChange{PutRevisions: []app.Revision{{App: app.App{Name: name, Spec: big}}}}
		}, app.StoreChange{DeleteRevisions: []app.RevisionKey{{App: "x0.shop"}}}},
	} {
		r := newRecordCounter()
		for i := range tt.limit {
			r.apply(tt.put(fmt.Sprint("x", i, ".shop")))
		}

		if err := r.check(tt.put("more.shop"), limitGroup); !errors.Is(err, app.ErrInvalid) {
			t.Errorf("one more than %d: got %v", tt.limit, err)
		}

		replaced := r.check(tt.put("x1.shop"), limitGroup)
		other := r.check(tt.put("more.blog"), limitGroup)
		r.apply(tt.first)
		if err := errors.Join(replaced, other, r.check(tt.put("more.shop"), limitGroup)); err != nil {
			t.Errorf("replacing one of %d, in another project, and after a deletion: %v", tt.limit, err)
		}
	}
}
