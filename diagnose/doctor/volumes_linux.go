package doctor

import (
	"os/exec"
	"strings"

	"lattice/app"
)

// checkVolumeTools looks for the programs that snapshots, copies and backups of volumes need.
func checkVolumeTools() app.Finding {
	const check = "programs for volumes"
	var missing, features []string
	for _, tool := range []struct{ program, pkg, features string }{
		{"btrfs", "btrfs-progs", "snapshots, copies or size limits"}, {"restic", "restic", "backups"},
	} {
		if _, err := exec.LookPath(tool.program); err != nil {
			missing = append(missing, tool.pkg)
			features = append(features, tool.features)
		}
	}
	if len(missing) == 0 {
		return ok(check, "btrfs and restic are installed")
	}

	return warning(check, "apt install "+strings.Join(missing, " "), "without %s, volumes here have no %s",
		strings.Join(missing, " and "), strings.Join(features, ", and no "))
}
