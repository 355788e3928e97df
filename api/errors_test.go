package api_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"testing"

	"lattice/api"
	"lattice/app"
)

func overTheWire(t *testing.T, err error) api.ErrorDetail {
	t.Helper()
	encoded, err := json.Marshal(api.NewErrorBody(err))
	if err != nil {
		t.Fatal(err)
	}
	var body api.ErrorBody
	if err := json.Unmarshal(encoded, &body); err != nil {
		t.Fatal(err)
	}
	return body.Error
}

func TestCausesGetThroughTheAPI(t *testing.T) {
	causes := []error{app.ErrChanged, app.ErrOperationUnderWay, app.ErrOutsideProject, app.ErrDirectoryNotAllowed, app.ErrRegistryDown}
	for _, sent := range causes {
		detail := overTheWire(t, app.WithCause(app.Conflict("no"), sent))
		if detail.Code != "conflict" { // an old client takes any new code for an internal error
			t.Errorf("%v: got the code %q", sent, detail.Code)
		}
		for _, cause := range causes {
			if got := errors.Is(detail.Err(), cause); got != (cause == sent) {
				t.Errorf("%v matches %v: %v", sent, cause, got)
			}
		}
	}

	if err := (api.ErrorDetail{Code: "conflict", Cause: "from_the_future"}).Err(); !errors.Is(err, app.ErrConflict) {
		t.Errorf("with an unknown cause: got %v", err)
	}
}

func TestRemediesGetThroughTheAPI(t *testing.T) {
	remedies := []app.Remedy{app.NewRemedy("starts it", "start", "web"), app.NewRemedy("says why", "explain", "web")}
	detail := overTheWire(t, fmt.Errorf("run it: %w", app.WithRemedies(app.Conflict("web is stopped"), remedies...)))

	const whole = "run it: web is stopped: 'ltc start web' starts it, and 'ltc explain web' says why"
	if detail.Message != whole { // which is all that an old client shows
		t.Errorf("got the message %q, want %q", detail.Message, whole)
	}

	err := detail.Err()
	problem, got := app.SplitRemedies(err)
	if err.Error() != whole || !errors.Is(err, app.ErrConflict) || problem != "run it: web is stopped" || !reflect.DeepEqual(got, remedies) {
		t.Errorf("got %q, split into %q and %v", err, problem, got)
	}
}
