package prepare

import (
	"context"

	"lattice/app"
	"lattice/apply"
	"lattice/apply/source"
)

// Reserve waits until no other operation changes the projects of f, and keeps it that way until their deploy has ended, ctx ends, or
// the caller calls end. Call it before prepare.Files, whose plan would otherwise go stale.
// Without it, a deploy that meets another is refused.
func Reserve(ctx context.Context, e *apply.Env, f *source.Files) (end func(), err error) {
	var projects []string
	for _, s := range f.Specs {
		projects = append(projects, app.ProjectOf(s.App.Name))
	}
	r, err := e.Reserve(ctx, projects)
	if err != nil {
		return nil, err
	}
	f.Reservation = r
	return r.GiveUp, nil
}
