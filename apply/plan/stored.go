package plan

import (
	"slices"

	"lattice/app"
	"lattice/app/merge"
	"lattice/apply"
	"lattice/apply/manifest"
)

// Hold leaves an existing app as it is, whatever the files say, and reports whether that makes a difference.
func (d *Deployment) Hold(name string) bool {
	i := slices.IndexFunc(d.Steps, func(s Step) bool { return s.App == name && s.Action == Update })
	if i < 0 {
		return false
	}
	d.Steps[i].Action = Keep
	d.Steps[i].Changes = nil
	d.Steps[i].NewSecret = false
	d.Steps[i].Want = *d.Steps[i].Seen
	return true
}

// HoldOtherVersions keeps a deployment of source.LoadStored from changing versions, unless a variable chooses the image. An app
// can differ from its source after 'up SERVICE', a rollback or a failed release. jobs are one-shot services that are known
// to differ, or that were rolled back, and must not run. The result has the apps that would have changed.
func (d *Deployment) HoldOtherVersions(jobs []string) (held []string) {
	for i := range d.Steps {
		s := &d.Steps[i]
		if s.Seen == nil {
			continue
		}

		inputs, hasNewImage := d.Files.StoredInputs(s.App)
		lacksEdits := s.HasChanges() && (inputs.Skipped || inputs.Edition != s.Seen.LastDeclared().Edition)
		if hasNewImage && !lacksEdits {
			continue
		}
		keepsImage := s.Want.Image == s.Seen.Image || s.Want.ComposeImage() == s.Seen.ComposeImage()
		if keepsImage && !lacksEdits && !slices.Contains(jobs, s.App) {
			continue
		}

		if d.Hold(s.App) {
			held = append(held, s.App)
		}
		if s.OneShot {
			d.skipJob(s)
		}
	}
	return held
}

// skipJob keeps a one-shot service from running. The services that wait for it wait for its dependencies instead.
func (d *Deployment) skipJob(job *Step) {
	job.OneShot = false
	for i, s := range d.Steps {
		if k := slices.IndexFunc(s.DependsOn, func(o manifest.Dependency) bool { return o.App == job.App }); k >= 0 {
			d.Steps[i].DependsOn = slices.Concat(s.DependsOn[:k], job.DependsOn, s.DependsOn[k+1:])
		}
	}
}

// Source returns what d was made from, for its release. source.LoadStored loads the result.
func (d *Deployment) Source() app.ReleaseSource {
	// Services that d leaves alone still run with the earlier values of the variables.
	isPartial := d.Options.NoRecreate || d.Options.DepsOnly
	for name := range apply.LiveApps(d.State.Apps) {
		isInFiles := d.Files.Describes(name) || d.Files.Compose.Disables(name)
		isPartial = isPartial || (isInFiles && d.actionFor(name) == "")
	}
	return d.Files.ReleaseSource(d.editions, d.skipped, isPartial)
}

// setEdition sets app.Declared.Edition in the step of an existing app.
func (d *Deployment) setEdition(s *Step) {
	before := s.Seen.LastDeclared()
	record := s.Want.LastDeclared()
	before.Image = record.Image
	record.Edition = before.Edition

	// A rollback takes the edition from a revision, so it must only change together with the revision.
	if !d.Files.IsStored() && s.Recreates() && !merge.Equal(before.Spec, record.Spec) {
		record.Edition = d.Files.Edition
	}
	s.Want.Declared = &record
	d.editions[s.App] = record.Edition
}
