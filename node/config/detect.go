package config

import (
	"os"
	"path/filepath"
	"strings"

	"lattice/internal/atomicfile"
)

// Names are the names under which a machine has started before. Volumes and subnets belong to these names, so the names
// stay when the host name changes.
type Names struct {
	Cell  string `json:"cell,omitempty"`  // ID of the cell in a brain's process
	Brain string `json:"brain,omitempty"` // the node name of a brain without a cell
}

// ReadNames returns the names in a data directory. Names that are unknown or can't be read are empty.
func ReadNames(dataDir string) (n Names) {
	_ = atomicfile.ReadJSON(filepath.Join(dataDir, "names.json"), &n) // the host name takes their place
	return n
}

// Save stores the names in a data directory, unless nothing has changed.
func (n Names) Save(dataDir string) error {
	if n == ReadNames(dataDir) {
		return nil
	}
	return atomicfile.WriteJSON(filepath.Join(dataDir, "names.json"), n)
}

// joinedID returns the ID with which the cell in a data directory has joined a brain elsewhere, or "".
func joinedID(dataDir string) string {
	var credentials struct {
		Cell string `json:"cell"`
	}
	_ = atomicfile.ReadJSON(filepath.Join(dataDir, "cell", "join.json"), &credentials) // the cell reports that when it starts
	return credentials.Cell
}

// hostID returns a cell ID made from the host's short name.
func hostID() string {
	name, err := os.Hostname()
	if err != nil {
		return "cell"
	}
	return cleanID(name)
}

// cleanID turns a host name into a valid cell ID: its part before the first
// dot, in lower case, with other characters replaced by hyphens.
func cleanID(name string) string {
	name, _, _ = strings.Cut(strings.ToLower(name), ".")
	name = strings.Map(func(c rune) rune {
		if isID(string(c)) {
			return c
		}
		return '-'
	}, name)

	name = strings.Trim(name[:min(len(name), 63)], "-")
	if name == "" {
		return "cell"
	}
	return name
}
