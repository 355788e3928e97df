package app

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestOnlyRedactWithholdsOutput(t *testing.T) {
	const result = `{"error":"marker"}`
	shows := func(v any) bool {
		text, _ := json.Marshal(v)
		return strings.Contains(string(text), "marker")
	}

	build := TaskOptions{Build: &Build{}}
	for _, v := range []any{
		[]Deploy{{State: DeployFailed, Error: "marker"}},
		DeployOutput{Deploy: Deploy{State: DeployFailed, Error: "marker"}},
		&RepositoryStatus{Error: "marker"},
		[]Alert{{Rule: AlertDeploy, Cause: "marker"}},
		Task{TaskOptions: TaskOptions{Build: &Build{Inline: "marker"}}},
		Task{TaskOptions: build, Result: result},
		Task{TaskOptions: build, Result: "marker"},
		Task{TaskOptions: build, Instance: &Instance{Task: &AttemptStatus{Result: result}}},
	} {
		if shows(Redact(v)) || !shows(HideSecrets(v)) {
			t.Errorf("viewers get %+v, and editors %+v", Redact(v), HideSecrets(v))
		}
	}
	if !shows(Redact(Task{Result: result})) {
		t.Error("the result of an ordinary task is withheld")
	}
}
