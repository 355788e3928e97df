package apps

import (
	"context"
	"fmt"
	"slices"

	"lattice/app"
	"lattice/apply/compose"
	"lattice/cli/cmdutil"
)

// findExternalVolumes lets the apps of a Compose project use its external volumes. Those that
// belong to no Compose project are in the default project, where all find them.
func (d *manifests) findExternalVolumes(ctx context.Context, p compose.Project, project string) error {
	if len(p.ExternalVolumes) == 0 {
		return nil
	}
	brain, err := cmdutil.Client()
	if err != nil {
		return err
	}
	all, err := brain.Volumes(ctx)
	if err != nil {
		return fmt.Errorf("list the volumes: %w", err)
	}
	found := map[string]string{}
	for source, name := range p.ExternalVolumes {
		var exists bool
		if found[source], exists = externalVolume(all, source, name, project); !exists {
			d.notes = append(d.notes, fmt.Sprintf("the external volume %s doesn't exist yet: it starts empty", name))
		}
	}
	for _, s := range p.Specs {
		for i, v := range s.App.Volumes {
			if of, external := found[v.Source]; v.Shared && external {
				s.App.Volumes[i].Source = of
			}
		}
	}
	return nil
}

// externalVolume returns the source of the volume that is called name in Docker, for apps in a
// project, and whether it exists. A volume of another project counts only with the project in its
// name, because many have one called data. The project's own, called source, comes first.
func externalVolume(all []app.VolumeStatus, source, name, project string) (of string, exists bool) {
	has := func(project, name string) bool {
		return slices.ContainsFunc(all, func(v app.VolumeStatus) bool { return v.Project == project && v.Name == name })
	}
	if has(project, source) {
		return source, true
	}
	for _, v := range all {
		if v.IsShared() && v.Project+"_"+v.Name == name {
			return v.Name + "." + v.Project, true
		}
	}
	if project == app.DefaultProject {
		return source, false
	}
	return source + "." + app.DefaultProject, has(app.DefaultProject, source)
}
