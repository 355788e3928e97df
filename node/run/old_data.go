package run

import (
	"os"
	"path/filepath"

	"lattice/app"
)

// oldBrainFiles are the files in a brain's directory whose content this version only looks for in the store.
var oldBrainFiles = []string{
	"secrets.json", "users.json", "ssh_host_key", "ssh_keys", "registries.json", "images/tags.json", "images/grants.json", "images/built.json",
}

// CheckDataDir returns an error that names the way to upgrade if dir has a layout that this version can't read. Nothing
// is written. A machine that has changed roles may still have the old data of the former role, which is not an error.
func CheckDataDir(dir string) error {
	hasOldBrain := HasOldBrain(filepath.Join(dir, "brain"))
	hasCell := exists(dir, "cell/bin") && exists(dir, "cell/secrets.key")

	// With the current layout, brains and cells create these files when they start.
	isUpgraded := exists(dir, "cell/grants.key") || (exists(dir, "brain/store.copy") && !hasOldBrain)
	if (hasOldBrain || hasCell) && !isUpgraded {
		return app.DataTooOld("the data in " + dir)
	}
	return nil
}

// CheckBrainData is CheckDataDir for a command that uses the brain's data.
func CheckBrainData(dir string) error {
	if HasOldBrain(filepath.Join(dir, "brain")) {
		return app.DataTooOld("the data in " + dir)
	}
	return CheckDataDir(dir)
}

// HasOldBrain reports whether a brain's directory has files that have yet to be moved into the store.
func HasOldBrain(dir string) bool {
	for _, name := range oldBrainFiles {
		if exists(dir, name) {
			return true
		}
	}
	return false
}

func exists(dir, name string) bool {
	_, err := os.Lstat(filepath.Join(dir, name))
	return err == nil
}
