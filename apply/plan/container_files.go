package plan

import (
	"fmt"
	"slices"
	"strings"

	"lattice/app"
	"lattice/apply"
	"lattice/apply/directories"
)

// checkContainerFiles returns a Failure if new containers would take away what services have written to their copies of single files.
// A fork never got those writes from its parent, so its deploys go on.
func (d *Deployment) checkContainerFiles(state apply.State) error {
	var names []string
	for _, s := range d.Steps {
		isReplaced := (s.Recreates() || s.isForcedBy(d.Options.UpOptions)) && !d.leavesAlone(s) && len(s.Have.Instances) > 0
		if !isReplaced || s.Have.App.AppliedFrom == "" || state.Project(app.ProjectOf(s.App)).Fork != nil {
			continue
		}

		for _, f := range s.Have.App.ConfigFiles {
			name := directories.NameInContainer(s.Want, f.Path)
			if directories.IsInContainer(s.Have.App, f.Path) && writesTo(s.Want, f.Path) && !d.Files.Leaves(name) {
				names = append(names, name)
			}
		}
	}
	if len(names) == 0 {
		return nil
	}

	failure := &apply.Failure{
		Kind: apply.BadInput,
		Err:  fmt.Errorf("nothing was changed, because new containers would lose what was written to %s", strings.Join(names, ", ")),
		Hint: "if the service only reads such a file, append :ro to its mount; otherwise save it first, " +
			"and " + d.howToLeave(names) + "; from then on, the file outlasts containers",
	}
	for _, name := range names {
		failure.Details = append(failure.Details, fmt.Sprintf("'%s cp %s FILE' saves it; name the file that the service mounts",
			apply.ComposeCommand(d.Files.Compose.Name), apply.ShellWord(name)))
	}
	return failure
}

// writesTo reports whether an app has a writable file or volume at a path. If it no longer does, the files have asked for that.
func writesTo(a app.App, at string) bool {
	isWritable := func(v app.Volume) bool { return v.Path == at && !v.ReadOnly }
	return directories.IsInContainer(a, at) || slices.ContainsFunc(a.Volumes, isWritable)
}
