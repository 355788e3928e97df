package deploys

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"lattice/app"
	"lattice/apply/plan"
	"lattice/apply/source"
)

// A rollback holds until its own source changes: a commit that leaves an app's files alone must not bring back the
// version that somebody has just rejected.

// fingerprints identify what a commit says about each app, by name. The empty name stands for all of the source's files.
type fingerprints map[string]string

// A hold is what a deploy has to know about earlier rollbacks.
type hold struct {
	Rejected fingerprints // of the last commit that was deployed
	Project  bool         // the project was rolled back since
	Apps     []string     // the apps that were rolled back since
	Jobs     []string     // see heldJobs
}

// errHeld ends a deploy, successfully, that would only undo the rollback of its project.
var errHeld = errors.New("the project stays rolled back")

func (h hold) coversProject(now fingerprints) bool {
	return h.Project && h.Rejected != nil && h.Rejected[""] == now[""]
}

func (h hold) coveredApps(now fingerprints) []string {
	return slices.DeleteFunc(slices.Clone(h.Apps), func(name string) bool {
		return h.Rejected == nil || (h.Rejected[""] != now[""] && h.Rejected[name] != now[name])
	})
}

// holdFor returns the hold that a deploy has to respect. Files that a user sends are always deployed.
func (r *Runner) holdFor(d app.Release, req Request) hold {
	if req.Force || req.Reset || (d.Trigger != app.TriggerGit && d.Trigger != app.TriggerPush && d.Trigger != app.TriggerVariables) {
		return hold{}
	}
	rec := r.current(d.Project, d.Name)
	kept, rolledBack := heldJobs(r.recordsOf(d.Project), d.Name)
	return hold{Rejected: rec.Fingerprints, Project: rec.RolledBack, Apps: rec.Held, Jobs: slices.Concat(kept, rolledBack)}
}

// heldJobs returns the one-shot services of a set whose versions are from a source that has failed or was rolled back, and
// those that have gone back with a rollback since its last source.
func heldJobs(newestFirst []record, set string) (kept, rolledBack []string) {
	for _, rec := range newestFirst {
		if rec.Name != set || rec.Trigger == app.TriggerVariables {
			continue
		}

		kept = append(kept, rec.KeptJobs...)
		rolledBack = append(rolledBack, rec.RolledBackJobs...)
		if rec.hasSetSource() {
			break
		}
	}
	return kept, rolledBack
}

// inheritHold passes a hold on to a release that has no new source.
func (rec *record) inheritHold(previous record) {
	if rec.Trigger.BringsSource() && !rec.RolledBack {
		return
	}

	rec.Fingerprints = previous.Fingerprints
	if rec.Trigger != app.TriggerRollback {
		rec.RolledBack = previous.RolledBack
		rec.Held = previous.Held
	}
}

// Hold implements server.Deploys.
func (r *Runner) Hold(name string) error {
	return r.records.Change(func(changes map[string]*record) error {
		all := r.recordsOf(app.ProjectOf(name))
		i := slices.IndexFunc(all, func(rec record) bool { return rec.State == app.ReleaseSucceeded && slices.Contains(rec.Members, name) })
		if i >= 0 && all[i].Fingerprints != nil && !slices.Contains(all[i].Held, name) {
			all[i].Held = append(slices.Clone(all[i].Held), name)
			changes[all[i].ID] = &all[i]
		}
		return nil
	})
}

// hasSetSource reports whether a release has succeeded, and hasn't merely inherited its source.
func (rec *record) hasSetSource() bool {
	isOwn := rec.Trigger == app.TriggerRollback || (rec.Trigger.BringsSource() && !rec.RolledBack)
	return rec.State == app.ReleaseSucceeded && isOwn
}

// checkHold notes the fingerprints of the commit, and returns errHeld if the project is to stay as it is.
func (c *child) checkHold(inputs map[string]source.Input) error {
	if c.Preview || c.Deploy.Commit == "" || !c.Deploy.Trigger.BringsSource() {
		return nil
	}

	trees := map[string]string{}
	c.result.Fingerprints = fingerprints{}
	for _, name := range slices.Sorted(maps.Keys(inputs)) {
		own := map[string]string{}
		for _, path := range inputs[name].Paths {
			if trees[path] == "" {
				trees[path] = digestOfTree(path)
			}
			own[path] = trees[path]
		}
		c.result.Fingerprints[name] = digestOf([]any{inputs[name].Settings, own})
	}

	if c.Hold.coversProject(c.result.Fingerprints) {
		c.Progress.Info("The project stays rolled back, because this commit changes none of its files. "+
			"'ltc releases --project %s' lists the releases that it can go to.", c.Deploy.Project)
		c.result.RolledBack = true
		return errHeld
	}
	return nil
}

// holdApps takes the apps that stay rolled back out of a deployment.
func (c *child) holdApps(d *plan.Deployment) {
	for _, name := range c.Hold.coveredApps(c.result.Fingerprints) {
		if d.Hold(name) {
			c.result.Held = append(c.result.Held, name)
			c.Progress.Info("%s stays rolled back, because this commit doesn't change it.", name)
		}
	}
}

// digestOfTree identifies the names, modes and contents of the files at a path in the sandbox. What can't be read counts as missing.
func digestOfTree(root string) string {
	h := sha256.New()
	root, _ = filepath.EvalSymlinks(root)
	_ = filepath.Walk(root, func(path string, info fs.FileInfo, err error) error {
		if err != nil {
			return nil
		}

		target, _ := os.Readlink(path)
		fmt.Fprintf(h, "%q %v %q\n", path, info.Mode(), target)
		if !info.Mode().IsRegular() {
			return nil
		}
		if f, err := os.Open(path); err == nil {
			defer f.Close()
			fmt.Fprintln(h, info.Size())
			_, _ = io.Copy(h, f)
		}
		return nil
	})
	return fmt.Sprintf("%x", h.Sum(nil))
}
