package apps

import (
	"slices"
	"strings"

	"lattice/app"
	"lattice/cli/cmdutil"
)

// noteImageVolumes tells the user which data of a new app is persistent only because the image declares a volume.
func noteImageVolumes(st *cmdutil.Streams, a app.App) {
	if paths := pathsOf(a.ImplicitVolumes()); len(paths) > 0 {
		st.Info("note: data in %s is kept in a volume, because the image declares it; if it's only a cache, add --volume none:%s",
			strings.Join(paths, ", "), paths[0])
	}
}

// noteOwnVolumes says that the instances of an app don't share their volumes.
func noteOwnVolumes(st *cmdutil.Streams, a app.App) {
	if own := ownVolumes(a); a.Instances > 1 && len(own) > 0 {
		st.Info("note: each of the %d instances has its own volume at %s", a.Instances, strings.Join(pathsOf(own), ", "))
	}
}

// ownVolumes returns the volumes that each instance has for itself.
func ownVolumes(a app.App) []app.Volume {
	return slices.DeleteFunc(a.NamedVolumes(), func(v app.Volume) bool { return v.Shared })
}

func pathsOf(volumes []app.Volume) (paths []string) {
	for _, v := range volumes {
		paths = append(paths, v.Path)
	}
	return paths
}
