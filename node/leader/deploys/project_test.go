package deploys

import (
	"context"
	"errors"
	"strings"
	"testing"

	"lattice/app"
	"lattice/apply"
)

// forEachTakedown runs a test once with stopping the project shop, and once with removing it.
func forEachTakedown(t *testing.T, test func(t *testing.T, r *Runner, takeDown func() error)) {
	for _, name := range []string{"stop", "remove"} {
		t.Run(name, func(t *testing.T) {
			r := newRunner(t)
			<-r.serving
			test(t, r, func() (err error) {
				if name == "stop" {
					_, err = r.StopProject(t.Context(), "shop")
				} else {
					_, err = r.RemoveProject(t.Context(), "shop", nil)
				}
				return err
			})
		})
	}
}

// launchLocal begins a release like that of 'compose up', which lasts until the test ends.
func launchLocal(r *Runner, project string) error {
	rec := record{Deploy: newDeploy(Request{Project: project, Name: project, User: "ann", Trigger: app.TriggerUp})}
	_, err := r.launch(rec, nil, func(ctx context.Context, _ *live) { <-ctx.Done() })
	return err
}

func TestReleasesAndTakedownsExcludeEachOther(t *testing.T) {
	forEachTakedown(t, func(t *testing.T, r *Runner, takeDown func() error) {
		calls := 0
		r.cfg.WithEngine = func(context.Context, app.Principal, func(*apply.Engine) error) error {
			calls++
			if _, ok := r.projects.TryAcquire("shop"); ok {
				t.Error("a deploy on the brain can start meanwhile")
			}
			if err := launchLocal(r, "shop"); !errors.Is(err, app.ErrConflict) {
				t.Errorf("a local deploy meanwhile: got %v, want a conflict", err)
			}
			if err := takeDown(); !errors.Is(err, app.ErrConflict) {
				t.Errorf("a second request meanwhile: got %v, want a conflict", err)
			}
			if _, err := r.StartProject(t.Context(), "shop"); !errors.Is(err, app.ErrConflict) {
				t.Errorf("a start meanwhile: got %v, want a conflict", err)
			}
			_, err := r.RollBack(t.Context(), app.ProjectRollback{Project: "shop"}, nil)
			if err == nil || !strings.Contains(err.Error(), "is being stopped") {
				t.Errorf("a rollback meanwhile: got %v, want the reason", err)
			}
			return launchLocal(r, "blog")
		}

		if err := takeDown(); err != nil {
			t.Fatal(err)
		}
		release, ok := r.projects.TryAcquire("shop")
		if err := launchLocal(r, "shop"); err != nil || !ok {
			t.Fatalf("afterwards, a local deploy gets %v, and one on the brain can start: %v", err, ok)
		}
		release()

		if err := takeDown(); !errors.Is(err, app.ErrConflict) || calls != 1 {
			t.Errorf("during a release: got %v after %d calls, want a conflict after 1", err, calls)
		}
	})
}
