package cmdutil

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"lattice/api"
	"lattice/api/client"
	"lattice/app"
)

// WatchDeletions is called before a command deletes volumes in some projects. Afterwards, note says how to bring them back, if their data
// is kept. What can't be listed is left out, because the command itself has worked. The error is for a brain that would keep nothing.
func (st *Streams) WatchDeletions(ctx context.Context, c *client.Client, projects ...string) (note func(), err error) {
	if err := c.Require(ctx, api.Protocol8); err != nil {
		return nil, fmt.Errorf("nothing is removed, because its data couldn't be kept: %w", err)
	}

	before, err := c.VolumesWithDeleted(ctx)
	if err != nil {
		return func() {}, nil
	}

	return func() {
		after, _ := c.VolumesWithDeleted(ctx)
		var all, current []string
		for _, v := range after {
			wasDeleted := slices.ContainsFunc(before, func(o app.VolumeStatus) bool { return o.ID == v.ID && o.IsDeleted() })
			if !v.IsDeleted() || wasDeleted || !slices.Contains(projects, app.ProjectOf(v.Owner())) {
				continue
			}

			all = append(all, v.VolumeKey.String())
			if !v.Deleted.WasKept {
				current = append(current, v.VolumeKey.String())
			}
		}

		if len(all) == 0 {
			return
		}
		st.Info("The data is kept for up to seven days.")
		if len(current) > 0 {
			st.Info("To bring it back, run: %s volume restore --undo %s", st.Program, strings.Join(current, " "))
		}
		st.Info("To delete it for good, run: %s volume remove --purge %s", st.Program, strings.Join(all, " "))
	}, nil
}

// ProjectsOf returns the projects of some unique names.
func ProjectsOf(names []string) (projects []string) {
	for _, name := range names {
		projects = append(projects, app.ProjectOf(name))
	}
	return projects
}
