package serve

import (
	"fmt"
	"os"

	"lattice/app"
	"lattice/cli/cmdutil"
	"lattice/diagnose/doctor"
	"lattice/node/host/systemd"
)

// checkMachine returns an error if this machine can't run containers, and warns if it can only run some. It does nothing in a service or a
// detached process, for which 'install' or the parent has checked.
func checkMachine(st *cmdutil.Streams) error {
	if systemd.IsService() || os.Getenv(readyEnv) != "" {
		return nil
	}

	for _, f := range doctor.Cell() {
		if doctor.PreventsContainers(f) {
			return &cmdutil.Failure{Code: cmdutil.ExitFailed, Err: fmt.Errorf("containers can't run here\n%s: %s", f.Check, f.Message), Hint: f.Fix}
		}
		if f.State == app.FindingBroken {
			st.Warn("%s. To fix that, %s.", f.Message, f.Fix)
		}
	}
	return nil
}
