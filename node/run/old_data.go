package run

import (
	"os"
	"path/filepath"
)

// oldBrainFiles are the files in a brain's directory whose content this version only looks for in the store.
var oldBrainFiles = []string{
	"secrets.json", "users.json", "ssh_host_key", "ssh_keys", "registries.json", "images/tags.json", "images/grants.json", "images/built.json",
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
