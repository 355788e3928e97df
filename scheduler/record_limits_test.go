package scheduler

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"lattice/app"
)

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

		if err := r.check(tt.put("more.shop")); !errors.Is(err, app.ErrInvalid) {
			t.Errorf("one more than %d: got %v", tt.limit, err)
		}

		replaced := r.check(tt.put("x1.shop"))
		other := r.check(tt.put("more.blog"))
		r.apply(tt.first)
		if err := errors.Join(replaced, other, r.check(tt.put("more.shop"))); err != nil {
			t.Errorf("replacing one of %d, in another project, and after a deletion: %v", tt.limit, err)
		}
	}
}
