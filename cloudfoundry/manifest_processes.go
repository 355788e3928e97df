package cloudfoundry

import (
	"cmp"
	"errors"
	"slices"

	"lattice/app"
)

func (p manifestProcess) isWeb() bool { return cmp.Or(p.Type, webProcess) == webProcess }

// otherProcesses returns the processes of a manifest besides web.
func (m manifestApp) otherProcesses() []manifestProcess {
	return slices.DeleteFunc(slices.Clone(m.Processes), manifestProcess.isWeb)
}

// checkProcesses returns an error unless an app, which need not exist yet, can have the processes of a manifest.
func (c *call) checkProcesses(a cfApp, m manifestApp) error {
	a.GUID = cmp.Or(a.GUID, "new") // each needs a Parent
	wanted := m.otherProcesses()
	for i, w := range wanted {
		if slices.ContainsFunc(wanted[:i], func(o manifestProcess) bool { return o.Type == w.Type }) {
			return unprocessable("Process %q may only be present once", w.Type)
		}

		p, err := a.processOfType(w.Type)
		if err != nil {
			if p, err = a.newProcess(w.Type); err != nil {
				return err
			}
		}
		if err := w.applyTo(&p.Change, p.next()); err != nil {
			return unprocessable("Process %q: %v", w.Type, err)
		}
		if err := p.check(); err != nil {
			return unprocessable("Process %q: %v", w.Type, err)
		}
		if err := c.checkQuota(p); err != nil {
			return unprocessable("Process %q: %v", w.Type, err)
		}
	}

	return nil
}

// applyProcesses adds or changes the processes of a manifest that has passed checkProcesses. As in Cloud Foundry,
// existing processes are scaled at once, and new processes wait for the app's next start.
func (c *call) applyProcesses(a *cfApp, m manifestApp) error {
	for _, w := range m.otherProcesses() {
		err := c.applyProcess(a, w)
		if err != nil && !errors.Is(err, errNoCommand) { // the droplet that is about to be pushed may have one
			return err
		}
	}

	return nil
}

func (c *call) applyProcess(a *cfApp, w manifestProcess) error {
	_, missing := a.processOfType(w.Type)
	p, err := c.addProcess(a, w.Type)
	if err != nil {
		return err
	}
	if err := c.scale(&p, scaleRequest{Instances: w.Instances}); err != nil {
		return err
	}

	w.Instances = nil
	if err := c.record(&p, func(rec *appRecord) { _ = w.applyTo(&rec.Change, p.next()) }); err != nil {
		return err
	}
	if missing != nil {
		return nil
	}
	return c.startScaled(p)
}

// described returns a process in the form used in a manifest, which omits a command that comes from the droplet.
func (a cfApp) described() app.App {
	next := a.next()
	if a.Parent != "" && a.Change.Command == nil {
		next.Command = nil
		next.Args = nil
	}
	return next
}
