package cells

import (
	"slices"
	"strings"

	"lattice/app/vcap"
)

// NeedsLauncher reports whether a container with these variables is from Cloud Native Buildpacks, whose launcher sets PATH and others.
// Apps from 'cf push' don't count, because Cloud Foundry's shells lack those variables, too.
func NeedsLauncher(env []string) bool {
	has := func(name string) bool {
		return slices.ContainsFunc(env, func(v string) bool { return strings.HasPrefix(v, name+"=") })
	}
	return has("CNB_LAYERS_DIR") && has("CNB_PLATFORM_API") && !slices.Contains(env, "CNB_APP_DIR="+vcap.VCAPAppDir)
}

// Launched returns the arguments that run a command with the variables of the buildpacks.
func Launched(args []string) []string { return append([]string{HelperPath, "launch"}, args...) }
