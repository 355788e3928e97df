// Package gather reads the facts that the packages explain and doctor need from the API, and returns their results. ltc and
// the brain both use it, each with a client that has the user's rights, so a diagnosis reveals nothing that the user can't read.
package gather

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"lattice/api"
	"lattice/api/client"
	"lattice/app"
	"lattice/diagnose/explain"
)

// logLines is how many log lines are searched for the cause of a problem.
const logLines = 2000

// An Explainer explains the objects of a cluster. Its methods return app.ErrNotFound for an unknown name.
type Explainer struct {
	Brain      *client.Client
	Program    string // as in explain.Input
	CrashLines int    // as in explain.Input
}

// App explains an app by the instance with an index, which may be explain.AnyInstance.
func (ex Explainer) App(ctx context.Context, st app.Status, index int) (explain.Explanation, error) {
	name := st.App.Name
	facts, err := ex.facts(ctx, name, app.EventQuery{App: name}, app.EventQuery{Kind: "cell"})
	if err != nil {
		return explain.Explanation{}, err
	}

	projects, err := ex.Brain.Projects(ctx)
	if err != nil {
		return explain.Explanation{}, err
	}
	if i := slices.IndexFunc(projects, func(p app.Project) bool { return p.Name == app.ProjectOf(name) }); i >= 0 {
		facts.Project = projects[i]
	}
	if facts.Apps, err = ex.Brain.Apps(ctx); err != nil {
		return explain.Explanation{}, err
	}

	facts.Requests = map[string][]app.RequestCount{}
	if facts.Requests[name], err = ex.Brain.Requests(ctx, name); err != nil {
		return explain.Explanation{}, err
	}
	if len(st.App.NamedVolumes()) > 0 {
		if facts.Volumes, err = ex.Brain.Volumes(ctx); err != nil {
			return explain.Explanation{}, err
		}
	}
	return explain.App(facts, st, index), nil
}

// Task explains a task.
func (ex Explainer) Task(ctx context.Context, name string) (explain.Explanation, error) {
	task, err := ex.Brain.Task(ctx, name)
	if err != nil {
		return explain.Explanation{}, err
	}

	facts, err := ex.facts(ctx, task.Name, app.EventQuery{Task: task.Name})
	return explain.Task(facts, task), err
}

// Schedule explains a schedule.
func (ex Explainer) Schedule(ctx context.Context, name string) (explain.Explanation, error) {
	schedule, err := ex.Brain.Schedule(ctx, name)
	if err != nil {
		return explain.Explanation{}, err
	}

	facts, err := ex.facts(ctx, "")
	return explain.Schedule(facts, schedule), err
}

// Machine explains a current or former cell, or a brain that has no cell.
func (ex Explainer) Machine(ctx context.Context, name string) (explain.Explanation, error) {
	facts, err := ex.facts(ctx, "", app.EventQuery{Cell: name})
	if err != nil {
		return explain.Explanation{}, err
	}
	facts.Brains, err = ex.Brain.Brains(ctx)
	if err != nil {
		return explain.Explanation{}, err
	}

	cell := app.Cell{ID: name}
	i := slices.IndexFunc(facts.Cells, func(c app.Cell) bool { return c.ID == name })
	switch {
	case i >= 0:
		cell = facts.Cells[i]
	case len(facts.Events) > 0: // a former cell
	case slices.ContainsFunc(facts.Brains, func(b app.Brain) bool { return b.Name == name }):
		return explain.Brain(facts, name), nil
	default:
		return explain.Explanation{}, fmt.Errorf("cell %.200q %w", name, app.ErrNotFound)
	}

	apps, err := ex.Brain.Apps(ctx)
	return explain.Cell(facts, cell, apps), err
}

// facts reads the cells, the problems, the events that match any of queries, and the log called logName unless that is empty.
func (ex Explainer) facts(ctx context.Context, logName string, queries ...app.EventQuery) (in explain.Input, err error) {
	in = explain.Input{Program: ex.Program, CrashLines: ex.CrashLines, Now: time.Now()}
	if in.Cells, err = readCells(ctx, ex.Brain); err != nil {
		return in, err
	}
	if in.Problems, err = ex.Brain.Problems(ctx); err != nil {
		return in, err
	}

	for _, q := range queries {
		q.Limit = client.AllLines
		err := ex.Brain.Events(ctx, q, false, func(e app.Event) error {
			if e.Kind != app.EventsLost {
				in.Events = append(in.Events, e)
			}
			return nil
		})
		if err != nil {
			return in, err
		}
	}

	slices.SortFunc(in.Events, func(a, b app.Event) int { return cmp.Compare(a.Seq, b.Seq) })
	if logName == "" {
		return in, nil
	}

	err = ex.Brain.Logs(ctx, logName, api.LogOptions{Lines: logLines}, func(l app.LogLine) error {
		in.Logs = append(in.Logs, l)
		return nil
	})
	if errors.Is(err, app.ErrNotFound) || errors.Is(err, api.ErrForbidden) {
		return in, nil // there is no output yet, or it's a build's, which viewers can't read
	}
	return in, err
}

func readCells(ctx context.Context, c *client.Client) (cells []app.Cell, err error) {
	all, err := c.Cells(ctx)
	for _, status := range all {
		cells = append(cells, status.Cell)
	}
	return cells, err
}
