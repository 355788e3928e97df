package redact

import (
	"encoding/json"
	"strings"
	"testing"

	"lattice/app"
)

func TestOnlyRedactWithholdsOutput(t *testing.T) {
	const result = `{"error":"marker"}`
	shows := func(v any) bool {
		text, _ := json.Marshal(v)
		return strings.Contains(string(text), "marker")
	}

	build := app.TaskOptions{Build: &app.Build{}}
	for _, v := range []any{
		[]app.Release{{State: app.ReleaseFailed, Error: "marker"}},
		app.ReleaseOutput{Deploy: app.Release{State: app.ReleaseFailed, Error: "marker"}},
		&app.RepositoryStatus{Error: "marker"},
		[]app.Alert{{Rule: app.AlertDeploy, Cause: "marker"}},
		app.Task{TaskOptions: app.TaskOptions{Build: &app.Build{Inline: "marker"}}},
		app.Task{TaskOptions: build, Result: result},
		app.Task{TaskOptions: build, Result: "marker"},
		app.Task{TaskOptions: build, Instance: &app.Instance{Task: &app.AttemptStatus{Result: result}}},
	} {
		if shows(ForViewer(v)) || !shows(HideSecrets(v)) {
			t.Errorf("viewers get %+v, and editors %+v", ForViewer(v), HideSecrets(v))
		}
	}

	if !shows(ForViewer(app.Task{Result: result})) {
		t.Error("the result of an ordinary task is withheld")
	}
}
