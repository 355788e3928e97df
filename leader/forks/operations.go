package forks

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"lattice/app"
	"lattice/operations"
)

// recovery tells how the fork with a name has fared after a change of the leader. The work is sweep's, which also sees forks without an
// operation, as in a restored store.
var recovery = operations.Recovery[string]{Kinds: []app.OperationKind{app.OperationFork, app.OperationRefresh}}

// reportResult is the settler of recovery.
func (m *Manager) reportResult(ctx context.Context, _ app.Operation, name string) error {
	f, err := m.Await(app.WithPrincipal(operations.ForUndo(ctx), app.System()), name, func(string) {})
	switch {
	case errors.Is(err, app.ErrNotFound):
		return errors.New("the fork was removed")
	case err != nil:
		return err
	case f.Error != "":
		return errProblem(name)
	}
	return nil
}

// errProblem returns the error of an operation on a fork. The details can quote data, so only those who may enter the fork see them.
func errProblem(name string) error {
	return app.WithRemedies(errors.New("the fork has a problem"), app.NewRemedy("says which", "fork", "show", name))
}

// operate calls work as an operation, once no other operation is changing the parent. work gets an order for the parent as it is then.
func (m *Manager) operate(
	ctx context.Context, kind app.OperationKind, o order, progress func(string), work func(context.Context, order) error,
) error {
	f := o.project.Fork
	spec := operations.Spec{
		Kind:     kind,
		Projects: []string{f.Parent},
		Subject:  fmt.Sprintf("%s as %s", f.Parent, o.project.Name),
		NoEvent:  true,
	}
	if kind == app.OperationRefresh {
		spec.Subject = "fork " + o.project.Name
	}

	spec.Print = func(line string) {
		if warning, isWarning := strings.CutPrefix(line, "warning: "); isWarning {
			m.addWarning(o.project.Name, warning)
			return
		}
		progress(strings.TrimSuffix(line, "."))
	}

	copiesCurrentData := f.Source == app.ForkSource{}
	spec.ClaimsNothing = !copiesCurrentData || f.Purpose == app.ForkRehearsal // the deploy that it rehearses has the claim

	op, err := m.cfg.Operations.Begin(ctx, spec)
	if err != nil {
		return err
	}
	id := op.Record().ID
	m.editJob(o.project.Name, func(j *job) { j.operation = id })

	var failure error // with the details
	err = op.Run(func(ctx context.Context) error {
		recovery.Checkpoint(ctx, o.project.Name)
		o, failure = m.withCurrentParent(ctx, o)
		if failure == nil {
			o.progress = func(text string) {
				op.SetStep(text)
				progress(text)
			}
			failure = work(ctx, o)
		}

		if failure != nil && ctx.Err() != nil {
			failure = fmt.Errorf("%w: %w", context.Cause(ctx), failure)
		}
		if failure != nil {
			return errProblem(o.project.Name)
		}
		return nil
	})
	if failure != nil {
		return failure
	}
	return err
}

// withCurrentParent returns o, or a new order if the parent's apps have changed since o was made.
func (m *Manager) withCurrentParent(ctx context.Context, o order) (order, error) {
	isSame := func(a, b app.App) bool { return a.Name == b.Name && a.Revision == b.Revision && a.Stopped == b.Stopped }
	if slices.EqualFunc(o.apps, m.appsIn(o.parent.Name), isSame) {
		return o, nil
	}

	p := o.project
	p.Fork = new(*p.Fork)
	return m.prepare(ctx, p)
}

// editJob changes the job of a fork, if it has one.
func (m *Manager) editJob(name string, change func(*job)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if j := m.jobs[name]; j != nil {
		change(j)
	}
}

// addWarning keeps a warning about the data that a fork's job is copying, until takeWarnings is called.
func (m *Manager) addWarning(name, text string) {
	m.editJob(name, func(j *job) { j.warnings = append(j.warnings, text) })
}

func (m *Manager) takeWarnings(name string) (all []string) {
	m.editJob(name, func(j *job) { all, j.warnings = j.warnings, nil })
	return all
}
