package apply

import (
	"context"
	"fmt"
	"slices"

	"lattice/app"
	"lattice/internal/safefs"
)

// writtenDirectories returns the directories of machines that containers can write to, or could before a 'compose
// down'. A link in such a directory may be a container's work. The cell makes no difference, because a directory can be
// on shared storage.
func writtenDirectories(state State) (dirs []string) {
	for _, p := range state.Projects {
		for _, use := range p.Directories {
			if use.IsMounted() && !use.File {
				dirs = append(dirs, use.HostPath())
			}
		}
	}
	for _, st := range state.Apps {
		dirs = append(dirs, directoriesWrittenBy(st.App)...)
	}

	slices.Sort(dirs)
	return slices.Compact(dirs)
}

func directoriesWrittenBy(a app.App) (dirs []string) {
	for _, d := range a.WrittenData(0) {
		closed := d.Path == "/etc" // it belongs to root, and many projects read the link /etc/localtime
		if d.Kind == app.DataHostPath && !d.Mount.Grant.File && !closed {
			dirs = append(dirs, d.Path)
		}
	}
	return dirs
}

// confine keeps reader from following links out of dirs, and returns a Failure if it has done so already. Nothing that reader has
// read may be sent to the cluster before that.
func confine(reader *safefs.Reader, dirs []string) error {
	for _, dir := range dirs {
		if err := reader.Confine(withoutLinks(dir)); err != nil {
			return fail(BadInput, err)
		}
	}
	return nil
}

// confineByCluster is confine with the cluster's writtenDirectories, for callers that have no State.
func (e *Engine) confineByCluster(ctx context.Context, reader *safefs.Reader) error {
	dirs, err := e.WrittenDirectories(ctx)
	if err != nil {
		return err
	}
	return confine(reader, dirs)
}

// WrittenDirectories returns the local directories in which containers may have made links or pipes, as paths without links.
func (e *Engine) WrittenDirectories(ctx context.Context) (dirs []string, err error) {
	var state State
	if state.Apps, err = e.Brain.Apps(ctx); err != nil {
		return nil, fmt.Errorf("list the apps: %w", err)
	}
	if state.Projects, err = e.Brain.Projects(ctx); err != nil {
		return nil, fmt.Errorf("list the projects: %w", err)
	}

	for _, dir := range writtenDirectories(state) {
		dirs = append(dirs, withoutLinks(dir))
	}
	return dirs, nil
}

// checkLinks applies confine before an Engine has the files, because early errors and warnings can quote their content.
func (src *Source) checkLinks() error {
	if src.Written == nil || !src.reader.HasFollowedLinks() {
		return nil
	}
	return confine(src.reader, src.Written())
}

// remindOfGuests names the apps that aren't in the files, but will reach a directory that the files mount. An editor
// may have put such an app into a service's network while nothing was mounted.
func (b *binder) remindOfGuests() {
	var mounts app.Mounts
	for i := range b.specs {
		mounts.Specs = append(mounts.Specs, &b.specs[i].App)
	}

	for _, st := range b.state.Apps {
		guest := st.App
		inFiles := slices.ContainsFunc(mounts.Specs, func(a *app.App) bool { return a.Name == guest.Name })
		if inFiles || guest.NetworkOf == "" || guest.HasGrants() {
			continue
		}
		if reached := mounts.Reach(&guest); reached != "" {
			b.remind("%s isn't in the files, but reaches %s: remove it unless you trust it", guest.Name, reached)
		}
	}
}
