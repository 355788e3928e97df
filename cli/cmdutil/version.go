package cmdutil

import (
	"runtime/debug"
)

// version is set by -ldflags "-X lattice/cli/cmdutil.version=…".
var version string

// CurrentVersion returns the version of this program, as set by the linker or else recorded by the Go tool.
func CurrentVersion() string {
	if version != "" {
		return version
	}
	if info, ok := debug.ReadBuildInfo(); ok && info.Main.Version != "" && info.Main.Version != "(devel)" {
		return info.Main.Version
	}
	return "development"
}
