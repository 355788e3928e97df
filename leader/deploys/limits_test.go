package deploys

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"lattice/app"
)

// openRelease returns a release of the project shop that lasts until the test ends.
func openRelease(t *testing.T, r *Runner, id string) *runningRelease {
	rec := record{Release: app.Release{ID: id, Project: "shop", State: app.ReleaseRunning}}
	l, err := r.newLive(rec)
	if err != nil {
		t.Fatal(err)
	}
	if err := r.launch(l, func(ctx context.Context, _ *runningRelease) { <-ctx.Done() }); err != nil {
		t.Fatal(err)
	}
	return l
}

func TestEndingReleaseTakesNoOtherSource(t *testing.T) {
	r := newRunner(t)
	l := openRelease(t, r, app.ReleaseID(app.WithReleaseKey(t.Context(), "key"), "shop"))
	l.seal()

	forged := &app.ReleaseSource{Author: app.SourceAuthor{User: app.AdminName, Trigger: app.TriggerUp}}
	_, err := r.Begin(t.Context(), app.ReleaseRequest{Project: "shop", Trigger: app.TriggerUp, Key: "key", Source: forged})
	if !errors.Is(err, app.ErrConflict) || l.content().source != nil {
		t.Errorf("got %v, and the source %+v", err, l.content().source)
	}
}

func TestOpenJournalsShareTheirLimit(t *testing.T) {
	r := newRunner(t)
	openRelease(t, r, "a").journalBytes.Store(maxProjectBytes + 1)
	if err := r.journaled(openRelease(t, r, "b"), nil, func() error { return nil }); !errors.Is(err, app.ErrInvalid) {
		t.Errorf("got %v, want a refusal", err)
	}
}

func TestDependenciesAreBounded(t *testing.T) {
	many := make([]string, maxEntries)
	for _, data := range [][]app.DataUse{
		{{App: "a"}, {App: "a"}},
		{{App: "a", Needs: many}, {App: "b", Needs: many}, {App: "c", Needs: many}},
	} {
		req := app.ReleaseRequest{Project: app.DefaultProject, Trigger: app.TriggerUp, Key: "key", Apps: []string{"a", "b", "c"}, Data: data}
		if err := validateRelease(req); !errors.Is(err, app.ErrInvalid) {
			t.Errorf("%d uses: got %v, want a refusal", len(data), err)
		}
	}
}

func TestManySetsDisplaceNoOtherProject(t *testing.T) {
	var all []record
	for i := range keptPerProject + maxSpared + 1 {
		all = append(all, record{Release: app.Release{ID: "flood", Project: "flood", Name: fmt.Sprint(i), State: app.ReleaseSucceeded}})
	}
	if got := expired(append(all, history("cccc")...), func(record) bool { return true }); !slices.Equal(got, []string{"flood"}) {
		t.Errorf("%v expire, want only the oldest of the flood", got)
	}
}

func TestUnsetNamesAreBounded(t *testing.T) {
	r := newRunner(t)
	err := r.editVariables("shop", "", func(app.ProjectVariables) (app.ProjectVariables, error) {
		return app.ProjectVariables{Remembered: map[string]app.Remembered{"a": {}, "b": {}}}, nil
	})
	for i := range 12 {
		name := fmt.Sprint(strings.Repeat("A", 60<<10), i)
		err = errors.Join(err, r.StoreVariables(app.Owner{}, "shop", app.VariablesChange{Set: map[string]string{name: ""}}),
			r.StoreVariables(app.Owner{}, "shop", app.VariablesChange{Unset: []string{name}}))
	}

	vars, _ := r.Variables("shop")
	if size := len(encode(vars)); err != nil || size > maxRememberedBytes {
		t.Errorf("got %d bytes and %v", size, err)
	}
}
