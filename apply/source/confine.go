package source

import (
	"context"
	"fmt"
	"slices"

	"lattice/app"
	"lattice/apply"
	"lattice/apply/localpath"
	"lattice/internal/safefs"
)

// DirectoriesWrittenIn returns the directories of machines that containers can write to, or could before a 'compose
// down'. A link in such a directory may be a container's work. The cell makes no difference, because a directory can be
// on shared storage.
func DirectoriesWrittenIn(state apply.State) (dirs []string) {
	for _, p := range state.Projects {
		for _, use := range p.Directories {
			if use.IsMounted() && !use.File {
				dirs = append(dirs, use.HostPath())
			}
		}
	}
	for _, st := range state.Apps {
		dirs = append(dirs, DirectoriesWrittenBy(st.App)...)
	}

	slices.Sort(dirs)
	return slices.Compact(dirs)
}

// DirectoriesWrittenBy returns the directories of its machine that a can write to.
func DirectoriesWrittenBy(a app.App) (dirs []string) {
	for _, d := range a.WrittenData(0) {
		closed := d.Path == "/etc" // it belongs to root, and many projects read the link /etc/localtime
		if d.Kind == app.DataHostPath && !d.Mount.Grant.File && !closed {
			dirs = append(dirs, d.Path)
		}
	}
	return dirs
}

// Confine keeps reader from following links out of dirs, and returns a Failure if it has done so already. Nothing that reader has
// read may be sent to the cluster before that.
func Confine(reader *safefs.Reader, dirs []string) error {
	for _, dir := range dirs {
		if err := reader.Confine(localpath.WithoutLinks(dir)); err != nil {
			return apply.Fail(apply.BadInput, err)
		}
	}
	return nil
}

// ConfineByCluster is confine with the cluster's DirectoriesWrittenIn, for callers that have no State.
func ConfineByCluster(ctx context.Context, e *apply.Env, reader *safefs.Reader) error {
	dirs, err := WrittenDirectories(ctx, e)
	if err != nil {
		return err
	}
	return Confine(reader, dirs)
}

// WrittenDirectories returns the local directories in which containers may have made links or pipes, as paths without links.
func WrittenDirectories(ctx context.Context, e *apply.Env) (dirs []string, err error) {
	var state apply.State
	if state.Apps, err = e.Brain.Apps(ctx); err != nil {
		return nil, fmt.Errorf("list the apps: %w", err)
	}
	if state.Projects, err = e.Brain.Projects(ctx); err != nil {
		return nil, fmt.Errorf("list the projects: %w", err)
	}

	for _, dir := range DirectoriesWrittenIn(state) {
		dirs = append(dirs, localpath.WithoutLinks(dir))
	}
	return dirs, nil
}

// checkLinks applies confine before an Env has the files, because early errors and warnings can quote their content.
func (src *Source) checkLinks() error {
	if src.Written == nil || !src.reader.HasFollowedLinks() {
		return nil
	}
	return Confine(src.reader, src.Written())
}
