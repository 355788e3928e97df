package manifest

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"lattice/app"
)

// A receptorTask is a TaskCreateRequest of Diego's Receptor, with the fields that have
// a meaning here.
type receptorTask struct {
	GUID       string                     `json:"task_guid"`
	RootFS     string                     `json:"rootfs"`
	Action     map[string]json.RawMessage `json:"action"`
	Env        []lrpVariable              `json:"env"`
	CPUWeight  int                        `json:"cpu_weight"`
	MemoryMB   int                        `json:"memory_mb"`
	DiskMB     int                        `json:"disk_mb"`
	Privileged bool                       `json:"privileged"`
	ResultFile string                     `json:"result_file"`
	Callback   string                     `json:"completion_callback_url"`
	Egress     egressRules                `json:"egress_rules"`
}

// ignoredFields are the unsupported fields of a TaskCreateRequest.
var ignoredFields = []string{"annotation", "domain", "log_guid", "log_source", "metrics_guid"}

// ParseReceptorTask converts a TaskCreateRequest to a task, and lists the fields that have no meaning in Lattice.
// Features that can't be supported are errors.
func ParseReceptorTask(text []byte) (t app.Task, ignored []string, err error) {
	var r receptorTask
	var fields map[string]json.RawMessage
	if err := errors.Join(json.Unmarshal(text, &r), json.Unmarshal(text, &fields)); err != nil {
		return t, nil, err
	}

	known := []string{"task_guid", "rootfs", "action", "env", "cpu_weight", "memory_mb",
		"disk_mb", "privileged", "result_file", "completion_callback_url", "egress_rules"}
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		switch {
		case slices.Contains(ignoredFields, name):
			ignored = append(ignored, name)
		case !slices.Contains(known, name):
			return t, nil, fmt.Errorf("unknown field %q in a Receptor task", name)
		}
	}

	if err := r.Egress.check(); err != nil {
		return t, nil, err
	}

	t = app.Task{Name: r.GUID, TaskOptions: app.TaskOptions{ResultFile: r.ResultFile, CallbackURL: r.Callback}}
	t.App = app.App{
		Name:  r.GUID,
		Scale: app.Scale{Instances: 1},
		Spec: app.Spec{
			MemoryMB:   r.MemoryMB,
			DiskMB:     r.DiskMB,
			CPUWeight:  r.CPUWeight,
			Privileged: r.Privileged,
			Env:        map[string]string{},
		},
	}
	for _, v := range r.Env {
		t.App.Env[v.Name] = v.Value
	}

	if t.App.Image, err = lrpImage(r.RootFS); err != nil {
		return t, nil, err
	}

	err = receptorAction(&t, r.Action, &ignored)
	return t, ignored, err
}

// receptorAction applies an action to t: a run, possibly wrapped in a timeout.
func receptorAction(t *app.Task, action map[string]json.RawMessage, ignored *[]string) error {
	if len(action) != 1 {
		return errors.New(`"action" must be an object with exactly one action`)
	}

	for kind, body := range action {
		switch kind {
		case "run":
			return receptorRun(t, body, ignored)
		case "timeout":
			var inner struct {
				Action  map[string]json.RawMessage `json:"action"`
				Timeout time.Duration              `json:"timeout"`
			}
			if err := json.Unmarshal(body, &inner); err != nil {
				return err
			}
			if t.Timeout == 0 || app.Duration(inner.Timeout) < t.Timeout {
				t.Timeout = app.Duration(inner.Timeout)
			}
			return receptorAction(t, inner.Action, ignored)
		default:
			return fmt.Errorf("action %q is not supported: a task has one \"run\" action, optionally inside \"timeout\"", kind)
		}
	}

	return nil
}

func receptorRun(t *app.Task, body json.RawMessage, ignored *[]string) error {
	var run struct {
		runAction
		Source string `json:"log_source"`
	}
	if err := json.Unmarshal(body, &run); err != nil {
		return err
	}
	if run.Path == "" {
		return errors.New(`the action "run" has no path`)
	}

	if run.Source != "" {
		*ignored = append(*ignored, "action.run.log_source")
	}
	slices.Sort(*ignored)
	run.applyTo(&t.App)
	return nil
}
