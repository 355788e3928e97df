package execute

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"lattice/app"
	"lattice/apply"
	"lattice/apply/manifest"
	"lattice/apply/plan"
)

func encodedPlan(t testing.TB, steps ...plan.Step) app.ReleasePlan {
	encoded, err := json.Marshal(newConvergence(New(&apply.Env{}), Job{Steps: steps}).sentJob())
	if err != nil {
		t.Fatal(err)
	}
	return app.ReleasePlan{Plan: encoded}
}

func dependent(name string, dependencies ...string) plan.Step {
	s := plan.Step{App: name, Action: plan.Create}
	for _, other := range dependencies {
		s.DependsOn = append(s.DependsOn, manifest.Dependency{App: other})
	}
	return s
}

func TestAcceptBoundsTheWork(t *testing.T) {
	many := make([]plan.Step, maxSteps+1)
	for i := range many {
		many[i] = dependent(fmt.Sprint("app-", i))
	}
	crowded := dependent("web")
	crowded.Want.Instances = app.MaxInstances + 1
	needy := dependent("web", make([]string, MaxDependencies+1)...)

	for name, c := range map[string]struct {
		plan app.ReleasePlan
		want string // empty: it is accepted
	}{
		"in order":          {encodedPlan(t, dependent("db"), dependent("web", "db", "left-out")), ""},
		"the most steps":    {encodedPlan(t, many[1:]...), ""},
		"too many steps":    {encodedPlan(t, many...), "at most 2000 apps"},
		"a cycle":           {encodedPlan(t, dependent("a", "b"), dependent("b", "a")), "must come after"},
		"its own":           {encodedPlan(t, dependent("a", "a")), "must come after"},
		"twice":             {encodedPlan(t, dependent("a"), dependent("a")), "two steps"},
		"many instances":    {encodedPlan(t, crowded), "instances"},
		"many dependencies": {encodedPlan(t, needy), "dependencies"},
		"a later version":   {app.ReleasePlan{Plan: []byte(`{"Steps": [{"Later": true}]}`)}, "the brain's version"},
	} {
		_, err := Accept(c.plan)
		isRefused := errors.Is(err, app.ErrInvalid) && strings.Contains(err.Error(), c.want)
		if (c.want == "" && err != nil) || (c.want != "" && !isRefused) {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
	}
}

func FuzzAccept(f *testing.F) {
	f.Add([]byte(encodedPlan(f, dependent("db"), dependent("web", "db")).Plan))
	f.Fuzz(func(t *testing.T, text []byte) {
		if _, err := Accept(app.ReleasePlan{Plan: text}); err != nil && !errors.Is(err, app.ErrInvalid) {
			t.Errorf("got %v, want an ErrInvalid", err)
		}
	})
}

func TestErrorsArriveAsTheyWereSent(t *testing.T) {
	refusal := app.WithRemedies(app.Conflict("web is busy"), app.NewRemedy("cancels it", "operation", "cancel", "1"))
	crash := &apply.Failure{
		Kind:           apply.NoRoom,
		Err:            errors.New("web fits nowhere"),
		Details:        []string{"cell a is full"},
		Hint:           "add a cell",
		Outlook:        "Lattice keeps trying.",
		HintIsFleeting: true,
	}

	// describe returns all that the command line reads from an error.
	var describe func(err error) []any
	describe = func(err error) []any {
		problem, remedies := app.SplitRemedies(err)
		facts := []any{err.Error(), problem, remedies, errors.Is(err, app.ErrConflict), errors.Is(err, context.Canceled)}
		if f, ok := errors.AsType[*apply.Failure](err); ok {
			facts = append(facts, f.Kind, f.Lines(), f.Hint, f.HintIsFleeting)
			for _, cause := range f.Causes {
				facts = append(facts, describe(cause))
			}
		}
		return facts
	}

	for _, sent := range []error{
		errors.New("plain"),
		context.Canceled,
		fmt.Errorf("update web: %w", refusal),
		fmt.Errorf("a hook has failed: %w", crash),
		apply.Outcome([]error{crash, refusal}, 3, "started"),
	} {
		encoded, _ := json.Marshal(newSentError(sent))
		var received *sentError
		if err := json.Unmarshal(encoded, &received); err != nil {
			t.Fatal(err)
		}
		if got, want := describe(received.err()), describe(sent); !reflect.DeepEqual(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	}
}

// Without a client, the first request of each service panics.
func TestPanicsOnlyFailTheJob(t *testing.T) {
	for name, steps := range map[string][]plan.Step{
		"in a service's goroutine": {dependent("db"), dependent("web", "db")},
		"in the removal of an app": {{App: "orphan", Action: plan.Remove}},
	} {
		j, err := Accept(encodedPlan(t, steps...))
		if err != nil {
			t.Fatal(err)
		}

		j.CarryOut(t.Context(), t.Context(), &apply.Env{Progress: apply.Silent{}}, func(any) {}, nil)
		if report := j.Report(app.DefaultProject); report.Progress != app.ReportedFailed || !strings.Contains(report.Error, "internal error") {
			t.Errorf("%s: got %+v", name, report)
		}
	}
}

func TestReportsKeepProjectsApart(t *testing.T) {
	secret := &apply.Failure{Kind: apply.Failed, Err: errors.New("web.bank has crashed"), Details: []string{"PIN=4711"}}
	r := release{steps: []plan.Step{{App: "web.bank", Err: secret}, {App: "web.shop"}}}

	for project, mayRead := range map[string]bool{"bank": true, "shop": false} {
		report := r.lastReport(project, app.ReportedFailed, secret)
		if strings.Contains(report.Error, "4711") != mayRead || report.Error == "" {
			t.Errorf("%s gets %q", project, report.Error)
		}
	}
}
